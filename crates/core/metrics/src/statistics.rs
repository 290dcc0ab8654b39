//! Statistical tests. All functions are pure.

mod exact;
mod student;

pub use exact::fisher;
pub use student::{student_quantile, student_tail};
