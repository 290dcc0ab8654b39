//! A benchmark definition shared by criterion and the instruction counter.

use std::hint::black_box;

/// One iteration of a benchmark.
pub type Operation = Box<dyn FnMut()>;

/// Counting many iterations includes amortized work, such as growing a table.
const COUNTED_ITERATIONS: u32 = 100;

/// A named operation and its setup.
pub struct Benchmark {
    /// The group and the case, such as `decode/ping`.
    pub name: String,
    /// Iterations per instruction count, or `None` if the count isn't deterministic.
    pub counted_iterations: Option<u32>,
    setup: Box<dyn Fn() -> Operation>,
}

impl Benchmark {
    /// Creates a benchmark. `setup` creates the inputs and returns the operation. Only the operation is
    /// measured.
    pub(crate) fn new<F, Output>(name: impl Into<String>, setup: impl Fn() -> F + 'static) -> Self
    where
        F: FnMut() -> Output + 'static,
    {
        let setup = Box::new(move || -> Operation {
            let mut operation = setup();
            Box::new(move || drop(black_box(operation())))
        });
        Self { name: name.into(), counted_iterations: Some(COUNTED_ITERATIONS), setup }
    }

    /// Counts a single iteration, because valgrind needs seconds for it.
    pub(crate) fn counted_once(self) -> Self {
        Self { counted_iterations: Some(1), ..self }
    }

    /// Excludes the benchmark from instruction counting.
    pub(crate) fn timed_only(self) -> Self {
        Self { counted_iterations: None, ..self }
    }

    /// Runs the setup and one warm-up iteration, which allocates buffers and zstd contexts, and returns the
    /// operation.
    pub fn prepare(&self) -> Operation {
        let mut operation = (self.setup)();
        operation();
        operation
    }
}
