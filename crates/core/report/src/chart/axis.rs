//! The axes of a line chart.

use rumormill_results::{Parameter, Unit};

use crate::scale::{Scale, tick_label};

/// The approximate number of labels on an axis.
const TICKS: usize = 6;
/// With at most this many values, each value of a parameter gets its own tick.
const MAX_PARAMETER_TICKS: usize = 8;

#[derive(Clone, Debug)]
pub(super) struct Axis {
    /// The title, which mentions a log scale.
    pub(super) name: String,
    pub(super) scale: Scale,
    pub(super) ticks: Vec<(f64, String)>,
}

impl Axis {
    pub(super) fn new(name: &str, unit: Unit, scale: Scale) -> Self {
        let ticks = scale.ticks(TICKS).into_iter().map(|tick| (tick, tick_label(unit, tick))).collect();
        let name = match (name, scale) {
            ("", Scale::Log(..)) => "log scale".to_owned(),
            _ => format!("{name}{}", scale.note()),
        };
        Self { name, scale, ticks }
    }

    /// An axis for the values of a parameter, which must be numbers.
    pub(super) fn over(parameter: &Parameter) -> Self {
        let positions: Vec<_> = parameter.values.iter().filter_map(|value| parameter.number(value)).collect();
        let scale = Scale::through(&positions, parameter.is_size());
        let ticks = if positions.len() > MAX_PARAMETER_TICKS { scale.ticks(TICKS) } else { positions };
        let ticks = ticks.into_iter().map(|tick| (tick, parameter.label_at(tick))).collect();
        Self { name: parameter.title() + scale.note(), scale, ticks }
    }
}
