//! Statistical tests. All functions are pure.

mod exact;
mod mean;
mod student;

pub use exact::fisher;
pub use mean::mean;
pub use student::student_tail;
