//! Renders an explanation as an SVG sequence diagram. All lengths are in pixels.

use std::fmt::Write;

use crate::{Explanation, Step};

/// The maximum number of lifelines. Steps of any further nodes are omitted.
const NODES_MAX: usize = 8;

const LINE_HEIGHT: f64 = 15.0;
/// The average width of a character.
const CHAR_WIDTH: f64 = 6.3;
const BOLD_CHAR_WIDTH: f64 = 7.4;
/// The width of the text column, to the left of the lifelines.
const TEXT_WIDTH: f64 = 250.0;
const NODE_WIDTH: f64 = 40.0;

/// How far a lost message's line extends toward its receiver.
const LOST_LINE_FRACTION: f64 = 0.8;

/// The horizontal margin around a paragraph.
const TEXT_MARGIN: f64 = 4.0;
/// The gap between the headline and the node names.
const HEADLINE_GAP: f64 = 20.0;
/// The gap between a node's name and its lifeline, which also extends this far past the last step.
const NODE_LINE_PADDING: f64 = 6.0;
/// The space above each step.
const STEP_GAP: f64 = 6.0;
/// The height of a dot or arrowhead above the text baseline.
const MARK_RISE: f64 = 4.0;
/// An arrow ends this far below its start.
const ARROW_DROP: f64 = 8.0;
/// The baseline of a lost message's cross is this far below the end of its line.
const CROSS_DROP: f64 = 5.0;
/// The space above the notes.
const NOTES_GAP: f64 = 10.0;
/// The space below the notes.
const BOTTOM_MARGIN: f64 = 10.0;

/// Draws a monochrome SVG sequence diagram, with a lifeline for each node and an arrow for each message.
pub fn chart(explanation: &Explanation) -> String {
    let mut nodes = explanation.nodes();
    nodes.truncate(NODES_MAX);
    nodes.sort_unstable();
    let width = TEXT_WIDTH + NODE_WIDTH * nodes.len().max(2) as f64;
    let column = |node: u32| {
        let index = nodes.iter().position(|shown| *shown == node)?;
        Some(TEXT_WIDTH + NODE_WIDTH * (index as f64 + 0.5))
    };

    let mut body = String::new();
    let mut y = 0.0;
    paragraph(&mut body, &mut y, width, true, &explanation.headline);
    y += HEADLINE_GAP;
    let top = y + NODE_LINE_PADDING;
    for &node in &nodes {
        let x = column(node).unwrap_or(TEXT_WIDTH);
        text(&mut body, (x, y), "text-anchor=\"middle\"", &format!("n{node}"));
    }

    y = top;
    for step in &explanation.steps {
        let Some(x) = column(step.node) else { continue };
        y += STEP_GAP;
        draw(&mut body, step, (x, y + LINE_HEIGHT - MARK_RISE), column);
        let line = format!("{:.3} s  {}", step.at_us as f64 / 1e6, step.text);
        paragraph(&mut body, &mut y, TEXT_WIDTH, false, &line);
        if let Some(proof) = &step.proof {
            paragraph(&mut body, &mut y, TEXT_WIDTH, true, &format!("→ {}", proof.text));
        }
    }

    let mut lines = String::new();
    // Lifelines are built last, once their length is known.
    for &node in &nodes {
        let x = column(node).unwrap_or(TEXT_WIDTH);
        let bottom = y + NODE_LINE_PADDING;
        let _ = write!(lines, "<line x1=\"{x}\" y1=\"{top}\" x2=\"{x}\" y2=\"{bottom}\" stroke=\"#888\"/>");
    }

    y += NOTES_GAP;
    paragraph(&mut body, &mut y, width, false, &explanation.notes.join(" "));
    let height = y + BOTTOM_MARGIN;

    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" \
         height=\"{height}\" font-family=\"sans-serif\" font-size=\"12\"><defs><marker id=\"tip\" \
         markerWidth=\"9\" markerHeight=\"8\" refX=\"8\" refY=\"4\" orient=\"auto\">\
         <path d=\"M0,0 L9,4 L0,8 z\"/></marker></defs><rect width=\"100%\" height=\"100%\" \
         fill=\"#fff\"/>{lines}{body}</svg>\n"
    )
}

/// Writes wrapped text below `y`, and advances `y` to its last line.
fn paragraph(body: &mut String, y: &mut f64, width: f64, is_bold: bool, words: &str) {
    let (char_width, style) =
        if is_bold { (BOLD_CHAR_WIDTH, "font-weight=\"bold\"") } else { (CHAR_WIDTH, "") };
    let columns = ((width - 2.0 * TEXT_MARGIN) / char_width) as usize;
    for line in rumormill_protocol::text::paragraph(columns, "", words).lines() {
        *y += LINE_HEIGHT;
        text(body, (TEXT_MARGIN, *y), style, line);
    }
}

/// Draws a step's message, or a dot on its node's lifeline if there is no message to show.
fn draw(body: &mut String, step: &Step, (x, y): (f64, f64), column: impl Fn(u32) -> Option<f64>) {
    let ends =
        step.message.and_then(|message| Some((column(message.from)?, column(message.to)?, message.is_lost)));
    let Some((from, to, is_lost)) = ends else {
        let _ = write!(body, "<circle cx=\"{x:.1}\" cy=\"{y}\" r=\"4\"/>");
        return;
    };

    let end = if is_lost { from + LOST_LINE_FRACTION * (to - from) } else { to };
    let style = if is_lost { "stroke-dasharray=\"4 3\"" } else { "marker-end=\"url(#tip)\"" };
    let above = y - ARROW_DROP;
    let _ = write!(
        body,
        "<line x1=\"{from:.1}\" y1=\"{above}\" x2=\"{end:.1}\" y2=\"{y}\" stroke=\"#000\" \
         stroke-width=\"1.5\" {style}/>"
    );
    if is_lost {
        text(body, (end, y + CROSS_DROP), "text-anchor=\"middle\" font-size=\"16\"", "✕");
    }
}

fn text(body: &mut String, (x, y): (f64, f64), style: &str, text: &str) {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let _ = write!(body, "<text x=\"{x:.1}\" y=\"{y:.1}\" {style}>{text}</text>");
}
