//! A benchmark definition shared by criterion and the instruction counter.

use std::hint::black_box;

/// One iteration of a benchmark.
pub type Operation = Box<dyn FnMut()>;

/// Counting many iterations includes amortized work, such as growing a table.
const COUNTED_ITERATIONS: u32 = 100;

/// The work in one iteration, from which criterion derives the throughput.
pub enum Work {
    /// A number of items, such as writes.
    Elements(u64),
    /// A number of bytes. It is computed on demand, because building every input under valgrind is slow.
    Bytes(Box<dyn Fn() -> usize>),
}

/// A named operation and its setup.
pub struct Benchmark {
    /// The group and the case, such as `decode/ping`.
    pub name: String,
    /// Iterations per instruction count, or `None` if the count isn't deterministic.
    pub counted_iterations: Option<u32>,
    /// One element, unless the benchmark says otherwise.
    pub work: Work,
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
        Self {
            name: name.into(),
            counted_iterations: Some(COUNTED_ITERATIONS),
            work: Work::Elements(1),
            setup,
        }
    }

    /// Sets the work in one iteration.
    pub(crate) fn with_work(self, work: Work) -> Self {
        Self { work, ..self }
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
