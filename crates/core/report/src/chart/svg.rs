//! A minimal SVG writer.

use rumormill_results::{is_hidden, text::paragraph};

use super::{color, style};
use crate::link::RowLink;

/// Approximate width of a character in labels.
const CHARACTER_PX: f64 = 7.4;

/// Width of bold letters relative to other labels.
pub(super) const BOLD: f64 = 1.15;

/// Minimum spacing between axis labels.
const GAP: f64 = 2.0;

/// Half the width of an arrowhead.
const CROSS: f64 = 4.0;

/// Marker vertices relative to the center. The empty shape is a circle.
const SHAPES: [&[(f64, f64)]; 8] = [
    &[],
    &[(-3.2, -3.2), (3.2, -3.2), (3.2, 3.2), (-3.2, 3.2)],
    &[(0.0, -4.4), (4.2, 3.0), (-4.2, 3.0)],
    &[(0.0, -4.8), (4.0, 0.0), (0.0, 4.8), (-4.0, 0.0)],
    &[(0.0, 4.4), (4.2, -3.0), (-4.2, -3.0)],
    &[(-1.8, -4.6), (1.8, -4.6), (1.8, 4.6), (-1.8, 4.6)],
    &[(-4.6, -1.8), (4.6, -1.8), (4.6, 1.8), (-4.6, 1.8)],
    &[(-5.0, -5.0), (0.0, -2.8), (5.0, -5.0), (2.8, 0.0), (5.0, 5.0), (0.0, 2.8), (-5.0, 5.0), (-2.8, 0.0)],
];

/// A point in CSS pixels, from the top left.
pub(super) type Position = (f64, f64);

/// An SVG document under construction. All text is escaped.
#[derive(Clone, Debug, Default)]
pub(crate) struct Svg {
    width: f64,
    height: f64,
    body: Vec<Fragment>,
    metadata: String,
}

/// A part of a document. Classes remain data, because a page and a standalone file write them differently.
#[derive(Clone, Debug)]
enum Fragment {
    Markup(String),
    Classes(Vec<String>),
    /// Markup for links and the keyboard, which a standalone file omits.
    Interactive(String),
}

/// Horizontal text alignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Anchor {
    Start,
    Middle,
    End,
}

impl Svg {
    pub(super) const fn new(width: f64, height: f64) -> Self {
        Self { width, height, body: Vec::new(), metadata: String::new() }
    }

    /// Arranges charts from top to bottom.
    pub(super) fn stack(parts: &[Self]) -> Self {
        let mut svg = Self::new(0.0, 0.0);
        for part in parts {
            svg.nest((0.0, svg.height), part);
            svg.width = svg.width.max(part.width);
            svg.height += part.height;
        }
        svg
    }

    /// Embeds text for the page's script. It is dropped if the chart is nested in another.
    pub(super) fn metadata(&mut self, text: &str) {
        // Quotes needn't be escaped outside attributes, and JSON has a lot of them.
        self.metadata = format!("<metadata>{}</metadata>", escape(text).replace("&quot;", "\""));
    }

    pub(super) const fn width(&self) -> f64 {
        self.width
    }

    pub(super) const fn height(&self) -> f64 {
        self.height
    }

    pub(super) fn line(&mut self, class: &str, from: Position, to: Position) {
        let [x1, y1, x2, y2] = [from.0, from.1, to.0, to.1].map(px);
        self.put("line", class, &format!(r#"x1="{x1}" y1="{y1}" x2="{x2}" y2="{y2}"/>"#));
    }

    /// A horizontal or vertical arrow.
    pub(super) fn arrow(&mut self, class: &str, from: Position, to: Position) {
        self.line(class, from, to);
        let back_x = (from.0 - to.0).clamp(-CROSS, CROSS);
        let back_y = (from.1 - to.1).clamp(-CROSS, CROSS);
        let (across, along) = if back_x == 0.0 { (CROSS, 0.0) } else { (0.0, CROSS) };
        for side in [-1.0, 1.0] {
            self.line(class, to, (to.0 + back_x + side * across, to.1 + back_y + side * along));
        }
    }

    pub(super) fn rect(&mut self, class: &str, at: Position, size: (f64, f64), title: &str) {
        let x = px(at.0);
        let y = px(at.1);
        let width = px(size.0.max(0.0));
        let height = px(size.1.max(0.0));
        let title = tooltip(title);
        self.put(
            "rect",
            class,
            &format!(r#"x="{x}" y="{y}" width="{width}" height="{height}">{title}</rect>"#),
        );
    }

    /// A line through points.
    pub(super) fn path(&mut self, class: &str, points: &[Position]) {
        if let Some(path) = path(points) {
            self.put("path", class, &format!(r#"d="{path}"/>"#));
        }
    }

    /// The area between two lines with points in the same order.
    pub(super) fn area(&mut self, class: &str, top: &[Position], bottom: &[Position]) {
        let around: Vec<_> = top.iter().chain(bottom.iter().rev()).copied().collect();
        if let Some(path) = path(&around) {
            self.put("path", class, &format!(r#"d="{path}Z"/>"#));
        }
    }

    pub(super) fn circle(&mut self, class: &str, center: Position, radius: f64, title: &str) {
        let [x, y] = [center.0, center.1].map(px);
        let title = tooltip(title);
        self.put("circle", class, &format!(r#"cx="{x}" cy="{y}" r="{radius}">{title}</circle>"#));
    }

    /// Draws a marker in a color, with a shape that identifies that color even in grayscale.
    pub(super) fn marker(&mut self, class: &str, number: usize, at: Position, title: &str) {
        let class = format!("{class} {}", color(number));
        let corners: Vec<_> =
            SHAPES[number % SHAPES.len()].iter().map(|(x, y)| (at.0 + x, at.1 + y)).collect();
        match path(&corners) {
            Some(path) => {
                self.put("path", &class, &format!(r#"d="{path}Z">{}</path>"#, tooltip(title)));
            }
            None => self.circle(&class, at, 3.5, title),
        }
    }

    /// Draws a label, shifting it to stay inside the chart. If it can't fit, it overflows on the right.
    pub(super) fn text(&mut self, class: &str, anchor: Anchor, at: Position, text: &str) {
        let (left, right) = extent(anchor, at.0, text);
        let inwards = (right - self.width).clamp(0.0, left.max(0.0));
        self.text_at(class, anchor, (at.0 - left.min(0.0) - inwards, at.1), text);
    }

    /// Draws a label without adjusting its position.
    pub(super) fn text_at(&mut self, class: &str, anchor: Anchor, at: Position, text: &str) {
        let x = px(at.0);
        let anchor = format!("{anchor:?}").to_lowercase();
        let y = px(at.1);
        let text = escape(text);
        self.put("text", class, &format!(r#"text-anchor="{anchor}" x="{x}" y="{y}">{text}</text>"#));
    }

    /// Draws a label at the left edge, directly followed by a smaller one.
    pub(super) fn text_with_suffix(&mut self, class: &str, y: f64, parts: [&str; 2]) {
        let [text, suffix] = parts.map(escape);
        self.open("text", class);
        self.body.push(Fragment::Markup(format!(r#" y="{}">{text}"#, px(y))));
        self.put("tspan", "tick", &format!(r#"dx="6" font-weight="normal">{suffix}</tspan></text>"#));
    }

    /// Draws vertical grid lines and their labels, skipping labels that would overlap, but never the last.
    pub(super) fn axis(&mut self, ticks: impl IntoIterator<Item = (f64, String)>, (top, bottom): (f64, f64)) {
        let mut labels: Vec<(f64, String, f64)> = Vec::new();
        let mut ticks = ticks.into_iter().peekable();
        while let Some((x, label)) = ticks.next() {
            self.line("grid", (x, top), (x, bottom));
            let (left, right) = extent(Anchor::Middle, x, &label);
            // Labels at the sides are moved inwards.
            let moved = (right - self.width).max(0.0) + left.min(0.0);
            if ticks.peek().is_none() {
                labels.retain(|&(.., end)| left - moved >= end);
            }
            if labels.last().is_none_or(|&(.., end)| left - moved >= end) {
                labels.push((x, label, right - moved + GAP));
            }
        }

        for (x, label, _) in labels {
            self.text("tick", Anchor::Middle, (x, bottom + 15.0), &label);
        }
    }

    /// Makes whatever `draw` adds lead to a row's page. The tab key skips it unless it `is_tab_stop`.
    pub(super) fn link(&mut self, link: Option<&RowLink>, is_tab_stop: bool, draw: impl FnOnce(&mut Self)) {
        let Some(RowLink { id, name }) = link else { return draw(self) };
        let skip = if is_tab_stop { "" } else { r#" tabindex="-1""# };
        self.body.push(Fragment::Interactive(format!(
            r##"<a href="#{id}" aria-label="{}"{skip}>"##,
            escape(name)
        )));
        draw(self);
        self.body.push(Fragment::Interactive("</a>".to_owned()));
    }

    /// Makes whatever `draw` adds show or hide the line with this color.
    pub(super) fn toggle(&mut self, number: usize, draw: impl FnOnce(&mut Self)) {
        let start =
            format!(r#"<g data-color="{}" role="button" tabindex="0" aria-pressed="true">"#, color(number));
        self.body.push(Fragment::Interactive(start));
        draw(self);
        self.body.push(Fragment::Interactive("</g>".to_owned()));
    }

    /// Inserts another chart.
    pub(super) fn nest(&mut self, at: Position, svg: &Self) {
        let x = px(at.0);
        let y = px(at.1);
        self.body.push(Fragment::Markup(format!(r#"<g transform="translate({x} {y})">"#)));
        self.body.extend_from_slice(&svg.body);
        self.body.push(Fragment::Markup("</g>\n".to_owned()));
    }

    /// Serializes the chart as a standalone file.
    pub(super) fn finish_standalone(&self, label: &str, fonts: &str) -> String {
        let root = format!(r#"svg xmlns="http://www.w3.org/2000/svg" font-family="{fonts}""#);
        let mut still = self.clone();
        still.body.retain(|fragment| !matches!(fragment, Fragment::Interactive(_)));
        still.serialize(&root, label, style::attributes) + "\n"
    }

    /// Serializes the chart for a page. `label` describes it for screen readers.
    pub(crate) fn finish(&self, label: &str) -> String {
        self.serialize("svg", label, |classes| format!(r#"class="{}""#, classes.join(" ")))
    }

    fn serialize(&self, root: &str, label: &str, attributes: fn(&[String]) -> String) -> String {
        let width = px(self.width);
        let height = px(self.height);
        let label = escape(label);
        // Screen readers don't look inside an image.
        let is_interactive = self.body.iter().any(|fragment| matches!(fragment, Fragment::Interactive(_)));
        let role = if is_interactive { "group" } else { "img" };
        let mut text = format!(
            "<{root} viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\" role=\"{role}\" \
             aria-label=\"{label}\">"
        );
        for fragment in &self.body {
            match fragment {
                Fragment::Markup(markup) | Fragment::Interactive(markup) => text += markup,
                Fragment::Classes(classes) => text += &attributes(classes),
            }
        }
        text + &self.metadata + "</svg>"
    }

    /// Adds an element. `rest` is everything after its classes.
    fn put(&mut self, name: &str, class: &str, rest: &str) {
        self.open(name, class);
        self.body.push(Fragment::Markup(format!(" {rest}\n")));
    }

    fn open(&mut self, name: &str, class: &str) {
        self.body.push(Fragment::Markup(format!("<{name} ")));
        self.body.push(Fragment::Classes(class.split(' ').map(str::to_owned).collect()));
    }
}

/// Approximate width of a label.
pub(super) fn text_width(text: &str) -> f64 {
    // A percent sign is about as wide as two digits.
    (text.chars().count() + text.matches('%').count()) as f64 * CHARACTER_PX
}

/// Shortens a label to `width` pixels. It loses its middle, because similar names often differ at the end.
pub(super) fn truncate(text: &str, width: f64) -> String {
    let letters: Vec<_> = text.chars().collect();
    let kept = ((width / CHARACTER_PX) as usize).saturating_sub(1) / 2;
    if letters.len() <= 2 * kept + 2 {
        return text.to_owned();
    }
    letters[..kept].iter().chain(&['…']).chain(&letters[letters.len() - kept..]).collect()
}

/// Word-wraps `text` to `width` pixels.
pub(super) fn wrap(text: &str, width: f64) -> Vec<String> {
    paragraph((width / CHARACTER_PX) as usize, "", text).trim_end().lines().map(str::to_owned).collect()
}

fn tooltip(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("<title>{}</title>", escape(text)) }
}

/// Left and right end of a label.
fn extent(anchor: Anchor, x: f64, text: &str) -> (f64, f64) {
    let width = text_width(text);
    match anchor {
        Anchor::Start => (x, x + width),
        Anchor::Middle => (x - width / 2.0, x + width / 2.0),
        Anchor::End => (x - width, x),
    }
}

/// Escapes text for XML content and quoted attributes. Control and invisible characters become spaces.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\'' => escaped += "&#39;",
            c if is_hidden(c) => escaped.push(' '),
            c => escaped.push(c),
        }
    }
    escaped
}

fn path(points: &[Position]) -> Option<String> {
    let points: Vec<_> = points.iter().map(|&(x, y)| format!("{},{}", px(x), px(y))).collect();
    (points.len() > 1).then(|| format!("M{}", points.join("L")))
}

/// Rounds to a tenth of a pixel. Infinite and undefined values become 0.
fn px(value: f64) -> String {
    // Integers are much faster to print than floats.
    let tenths = if value.is_finite() { (value * 10.0).round() as i64 } else { 0 };
    let sign = if tenths < 0 { "-" } else { "" };
    match (tenths.unsigned_abs() / 10, tenths.unsigned_abs() % 10) {
        (whole, 0) => format!("{sign}{whole}"),
        (whole, tenth) => format!("{sign}{whole}.{tenth}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_escaped() {
        assert_eq!(escape(r#"</script>"'&"#), "&lt;/script&gt;&quot;&#39;&amp;");
        let mut svg = Svg::new(10.0, 10.0);
        svg.rect("a", (0.0, 0.0), (1.0, 1.0), "<b>\u{0}");
        let text = svg.finish("\"><img>");
        assert!(!text.contains("<b>"), "{text}");
        assert!(!text.contains("<img>"), "{text}");
        assert!(!text.contains('\u{0}'), "{text}");
    }

    #[test]
    fn edge_labels_are_shifted_inside_the_chart() {
        let mut svg = Svg::new(100.0, 10.0);
        svg.text("a", Anchor::Middle, (0.0, 5.0), "0123456789");
        svg.text("a", Anchor::Middle, (100.0, 5.0), "0123456789");
        let text = svg.finish("");
        assert!(text.contains(r#"x="37" y="5""#), "{text}");
        assert!(text.contains(r#"x="63" y="5""#), "{text}");
    }

    #[test]
    fn numbers_are_short_and_finite() {
        assert_eq!([1.0, 1.26, f64::NAN, f64::INFINITY].map(px), ["1", "1.3", "0", "0"]);
    }
}
