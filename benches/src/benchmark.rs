use std::hint::black_box;

/// One iteration of a benchmark.
pub type Operation = Box<dyn FnMut()>;

/// The iterations whose instructions are counted together. Rare work, such as the growth of a table, is then a part of the count.
const COUNTED_ITERATIONS: u32 = 100;

/// An operation with its name.
pub struct Benchmark {
    /// The group and the case, such as `decode/ping`.
    pub name: String,
    /// The iterations of one count of instructions. `None` if the instructions differ from run to run.
    pub counted_iterations: Option<u32>,
    setup: Box<dyn Fn() -> Operation>,
}

impl Benchmark {
    /// Creates a benchmark. `setup` creates the inputs and returns the operation. Only the operation is measured.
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

    /// Leaves the benchmark out of the counts of instructions.
    pub(crate) fn timed_only(self) -> Self {
        Self { counted_iterations: None, ..self }
    }

    /// Creates the inputs, and returns the operation. It has run once, which fills buffers and creates zstd's contexts.
    pub fn prepare(&self) -> Operation {
        let mut operation = (self.setup)();
        operation();
        operation
    }
}
