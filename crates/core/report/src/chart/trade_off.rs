//! Trade-off plots of two metrics, with a marker per configuration and a line along each Pareto front.

use rumormill_results::Metric;

use super::{
    Chart, Drawing, Size, Sweep, VARIANTS_MAX, color, colors,
    frame::{Axis, Frame, in_unit},
    group_by,
    pareto::{Panel, Series, Setting, has_order, panels, setting_parameters},
    scale::Scale,
    svg::{Anchor, Svg, text_width},
    sweep::STDDEV_CAPTION,
};

/// The max/min ratio at which an axis becomes logarithmic.
const LOG_SCALE_RATIO: f64 = 10.0;
const RING_RADIUS: f64 = 8.5;
/// Length of the arrow that marks a lower bound.
const ARROW_LENGTH: f64 = 12.0;
const LABEL_HEIGHT: f64 = 12.0;
const KEY_ROW_HEIGHT: f64 = 18.0;
/// Length of a line sample in the legend.
const KEY_LINE_LENGTH: f64 = 30.0;
const KEY_GAP: f64 = 5.0;
/// Minimum plot height, excluding the legend.
const PLOT_HEIGHT_MIN: f64 = 380.0;

/// The parts that all charts of a sweep have in common.
#[derive(Clone)]
struct Shared {
    metrics: [Metric; 2],
    scales: [Scale; 2],
    /// The name and color index of each plotted series.
    colors: Vec<(String, usize)>,
    caption: String,
}

/// Creates one chart per combination of the non-tunable parameters. Requires at least two valid rows.
pub(crate) fn trade_off_charts<'a>(sweep: &Sweep<'_>, metrics: &[Metric; 2]) -> Vec<Drawing<'a>> {
    let panels = panels(sweep, metrics);
    let all_series: Vec<_> = panels.iter().flat_map(|panel| &panel.all_series).collect();
    let settings: Vec<_> = all_series.iter().flat_map(|series| &series.settings).collect();
    if settings.len() < 2 {
        return Vec::new();
    }

    let names: Vec<_> =
        group_by(&all_series, |series| series.name.clone()).into_iter().map(|(name, _)| name).collect();
    let mut caption = caption(sweep, metrics, &all_series, &settings);
    if names.len() > VARIANTS_MAX {
        caption += &format!(" The chart has the first {VARIANTS_MAX} of {} variants.", names.len());
    }

    let numbers = colors(names.iter().take(VARIANTS_MAX).map(String::as_str));
    let shared = Shared {
        metrics: *metrics,
        scales: [0, 1].map(|axis| scale(&settings, axis, metrics[axis])),
        colors: names.into_iter().zip(numbers).collect(),
        caption,
    };

    let drawing = |panel: Panel| -> Drawing<'a> {
        let shared = shared.clone();
        Box::new(move |size| Some(shared.draw(&panel, size)))
    };
    panels.into_iter().map(drawing).collect()
}

fn scale(settings: &[&Setting], axis: usize, metric: Metric) -> Scale {
    let (factor, _) = in_unit(metric.unit);
    let means = settings.iter().map(|setting| setting.mean(axis) * factor);
    let scale = Scale::fitting(
        0.9 * means.clone().fold(f64::INFINITY, f64::min),
        means.fold(0.0, f64::max),
        LOG_SCALE_RATIO,
    );

    if settings.iter().any(|setting| setting.values[axis].is_lower_bound) {
        scale.with_room_above()
    } else {
        scale
    }
}

/// Explains the marker styles that appear in the charts.
fn caption(
    sweep: &Sweep<'_>,
    metrics: &[Metric; 2],
    all_series: &[&Series],
    settings: &[&Setting],
) -> String {
    let has = |kind: fn(&Setting) -> bool| settings.iter().any(|setting| kind(setting));
    let nouns: Vec<_> = setting_parameters(sweep).iter().map(|parameter| parameter.noun()).collect();
    let labels = format!("Labels name the {}.", nouns.join(", then the "));
    let omitted = format!(
        "{} of {} rows lack a valid value.",
        sweep.summary.rows.len() - settings.len(),
        sweep.summary.rows.len()
    );
    let thresholds: Vec<_> =
        sweep.summary.thresholds.iter().map(|result| result.threshold.as_str()).collect();
    let failed = format!("A hollow mark failed {}.", thresholds.join(" or "));

    let sentences = [
        (has_order(sweep, metrics), "Lines follow each variant's Pareto front. Other settings are faded."),
        (!nouns.is_empty(), labels.as_str()),
        (has(|setting| setting.is_default), "A ring marks the default."),
        (all_series.iter().any(|series| series.is_model), "A dashed line marks a model."),
        (has(|setting| setting.has_failed), failed.as_str()),
        (has(Setting::is_lower_bound), "An arrow marks a lower bound."),
        (has(|setting| setting.values.iter().any(|value| value.stddev.is_some())), STDDEV_CAPTION),
        (settings.len() < sweep.summary.rows.len(), omitted.as_str()),
    ];
    sentences.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text).collect::<Vec<_>>().join(" ")
}

impl Shared {
    fn draw(&self, panel: &Panel, size: Size) -> Chart {
        let drawn: Vec<_> = self
            .colors
            .iter()
            .filter_map(|(name, number)| {
                Some((panel.all_series.iter().find(|own| own.name == *name)?, *number))
            })
            .collect();
        let key = key(&drawn, size.width);
        let height = (size.height - key.height()).max(PLOT_HEIGHT_MIN);

        let names = [0, 1].map(|axis| {
            self.metrics[axis].label()
                + if matches!(self.scales[axis], Scale::Log(..)) { ", log scale" } else { "" }
        });
        let [x, y] = [0, 1].map(|axis| Axis {
            scale: self.scales[axis],
            label: in_unit(self.metrics[axis].unit).1,
            name: &names[axis],
        });
        let mut frame = Frame::new(&x, &y, Size { height, ..size });

        for &(series, number) in &drawn {
            let best = series.settings.iter().filter(|setting| setting.is_best);
            let points: Vec<_> = best.map(|setting| self.place(&frame, setting)).collect();
            frame.svg.path(&line_class(series, number), &points);
        }
        for &(series, number) in &drawn {
            for setting in &series.settings {
                self.draw_setting(&mut frame, &series.name, setting, number);
            }
        }
        self.add_labels(&mut frame, &drawn);

        // A slide grows until the name of each axis fits.
        let width = names.iter().map(|name| 0.8 * text_width(name)).fold(size.width, f64::max);
        let mut svg = Svg::new(width, height + key.height());
        svg.nest((0.0, 0.0), &frame.svg);
        svg.nest((0.0, height), &key);

        Chart {
            kind: "trade-off",
            title: panel.conditions.clone(),
            captions: vec![self.caption.clone()],
            legend: Vec::new(),
            svg,
        }
    }

    fn place(&self, frame: &Frame, setting: &Setting) -> (f64, f64) {
        frame.to_pixels([0, 1].map(|axis| setting.mean(axis) * in_unit(self.metrics[axis].unit).0).into())
    }

    fn draw_setting(&self, frame: &mut Frame, name: &str, setting: &Setting, number: usize) {
        let (x, y) = self.place(frame, setting);
        let [across, up] = [0, 1]
            .map(|axis| setting.values[axis].range().map(|end| end * in_unit(self.metrics[axis].unit).0));
        let thin = format!("range {}", color(number));
        let mut pale = Svg::new(frame.svg.width(), frame.svg.height());

        if setting.values[0].is_lower_bound {
            pale.arrow(&thin, (x, y), (x + RING_RADIUS + ARROW_LENGTH, y));
        } else {
            pale.line(&thin, (frame.x(across[0]), y), (frame.x(across[1]), y));
        }
        if setting.values[1].is_lower_bound {
            pale.arrow(&thin, (x, y), (x, y - RING_RADIUS - ARROW_LENGTH));
        } else {
            pale.line(&thin, (x, frame.y(up[0])), (x, frame.y(up[1])));
        }

        let values = [0, 1].map(|axis| setting.values[axis].show(self.metrics[axis].unit)).join(", ");
        let title = format!("{}: {values}", format!("{name} {}", setting.label).trim_end());
        let data = format!(r#"data-best="{}" data-default="{}""#, setting.is_best, setting.is_default);
        let layer = if setting.is_best { &mut frame.svg } else { &mut pale };
        layer.marker(number, setting.has_failed, (x, y), &title, &data);
        frame.svg.overlay_pale(&pale);
        if setting.is_default {
            frame.svg.circle(&thin, (x, y), RING_RADIUS);
        }
    }

    /// Labels each marker, unless the label would overlap something.
    fn add_labels(&self, frame: &mut Frame, drawn: &[(&Series, usize)]) {
        let mut marks = Vec::new();
        for (series, number) in drawn {
            marks
                .extend(series.settings.iter().map(|setting| (self.place(frame, setting), setting, *number)));
        }
        marks.sort_by_key(|(_, setting, _)| !setting.is_best);

        // The center and half the width of each mark and label.
        let mut taken: Vec<_> = marks.iter().map(|(place, ..)| (*place, RING_RADIUS)).collect();
        for ((x, y), setting, number) in marks.into_iter().filter(|(_, setting, _)| !setting.label.is_empty())
        {
            let half_width = 0.4 * text_width(&setting.label);
            let distance = RING_RADIUS + half_width + 1.0;
            let is_free = |center: &f64| {
                (frame.left() + half_width..frame.right() - half_width).contains(center)
                    && taken.iter().all(|(other, half)| {
                        (center - other.0).abs() >= half_width + half || (y - other.1).abs() >= LABEL_HEIGHT
                    })
            };

            if let Some(center) = [x + distance, x - distance].into_iter().find(is_free) {
                frame.svg.text(
                    &format!("hint {}", color(number)),
                    Anchor::Middle,
                    (center, y - 2.0),
                    &setting.label,
                );
                taken.push(((center, y), half_width));
            }
        }
    }
}

fn line_class(series: &Series, number: usize) -> String {
    format!("{} {}", if series.is_model { "dashed" } else { "solid" }, color(number))
}

/// Draws the legend, wrapped to `width`.
fn key(drawn: &[(&Series, usize)], width: f64) -> Svg {
    let mut places = Vec::new();
    let mut x = 0.0;
    let mut y = KEY_ROW_HEIGHT / 2.0;
    for (series, _) in drawn {
        let length = KEY_LINE_LENGTH + text_width(&series.name) + 3.0 * KEY_GAP;
        if x > 0.0 && x + length > width {
            x = 0.0;
            y += KEY_ROW_HEIGHT;
        }
        places.push((x, y));
        x += length;
    }

    let mut svg = Svg::new(width, y + KEY_ROW_HEIGHT / 2.0);
    for (&(series, number), (x, y)) in drawn.iter().zip(places) {
        svg.line(&line_class(series, number), (x, y), (x + KEY_LINE_LENGTH, y));
        svg.marker(number, false, (x + KEY_LINE_LENGTH / 2.0, y), "", "");
        svg.text("step", Anchor::Start, (x + KEY_LINE_LENGTH + KEY_GAP, y + 4.0), &series.name);
    }
    svg
}
