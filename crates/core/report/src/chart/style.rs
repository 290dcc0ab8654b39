//! The styles of charts, as CSS for the HTML report and as attributes for standalone files.

use std::collections::BTreeMap;

use self::Property::{Fill, Literal, Stroke, Tint, Tinted};
use super::color;
use itertools::Itertools;

/// A color of the theme, which `style.css` can use as `var(--name)`.
#[derive(Clone, Copy)]
struct ThemeColor {
    name: &'static str,
    light: &'static str,
    dark: &'static str,
}

const PAGE: ThemeColor = ThemeColor { name: "page", light: "#f6f7f9", dark: "#0f1216" };
const CARD: ThemeColor = ThemeColor { name: "card", light: "#ffffff", dark: "#171b21" };
const INK: ThemeColor = ThemeColor { name: "ink", light: "#14181f", dark: "#e8ebef" };
const SOFT: ThemeColor = ThemeColor { name: "soft", light: "#5d6673", dark: "#98a2b0" };
const RULE: ThemeColor = ThemeColor { name: "rule", light: "#e3e6eb", dark: "#282e37" };
const GOOD: ThemeColor = ThemeColor { name: "good", light: "#13794a", dark: "#5ac18e" };
const WARN: ThemeColor = ThemeColor { name: "warn", light: "#9a6400", dark: "#e0ab4a" };
const BAD: ThemeColor = ThemeColor { name: "bad", light: "#c0362c", dark: "#f2807a" };
const THEME: [ThemeColor; 8] = [PAGE, CARD, INK, SOFT, RULE, GOOD, WARN, BAD];

/// The light and dark version of each numbered [`color`].
const PALETTE: [[&str; 2]; 24] = [
    // The sync strategies, in the order of chart.rs. Most are from Okabe and Ito's color-blind safe palette.
    ["#0072b2", "#4aa8ee"],
    ["#d55e00", "#f0762b"],
    ["#009e73", "#20c997"],
    ["#a855a0", "#d98fd0"],
    ["#56b4e9", "#b3e2ff"],
    ["#e69f00", "#f0e442"],
    ["#ee7f9d", "#ffb3c7"],
    ["#8fb339", "#c4e07a"],
    // Everything else
    ["#4b3fc4", "#a59df5"],
    ["#8a5430", "#cf9f7c"],
    ["#0b5d66", "#5fd6d6"],
    ["#c2185b", "#ff6b9d"],
    ["#8a8000", "#c9bd3c"],
    ["#222222", "#ffffff"],
    ["#858c96", "#8b929b"],
    ["#3f6b12", "#7fb04a"],
    ["#8f7fe8", "#7a6fd0"],
    ["#b8906a", "#a87850"],
    ["#4fa3a8", "#3a9aa0"],
    ["#701030", "#c04870"],
    ["#554d00", "#948a20"],
    ["#1b2a6b", "#8fa0e0"],
    ["#505860", "#c0c6ce"],
    ["#5a1a7a", "#b070d8"],
];

#[derive(Clone, Copy)]
enum Property {
    Fill(ThemeColor),
    Stroke(ThemeColor),
    /// Sets the element's color, unless it has one from the palette.
    Tint(ThemeColor),
    /// A property that takes the element's color.
    Tinted(&'static str),
    /// A name and a value.
    Literal(&'static str, &'static str),
}

const BOLD: Property = Literal("font-weight", "bold");
const SMALL: Property = Literal("font-size", "11.5px");
const NO_FILL: Property = Literal("fill", "none");

/// The classes of lines that must differ without color.
pub(super) const DASH_PATTERNS: [&str; 5] =
    ["solid", "solid long-dashes", "solid dots", "solid dash-dots", "solid short-dashes"];

/// The properties of each class. As in CSS, later rows win.
const CLASSES: &[(&str, &[Property])] = &[
    // Text
    ("title", &[Fill(INK), Literal("font-size", "18px"), BOLD]),
    ("value", &[Tint(INK), Tinted("fill"), Literal("font-size", "18px"), BOLD]),
    ("label", &[Tint(INK), Tinted("fill"), Literal("font-size", "13px"), BOLD]),
    ("tag", &[Tinted("fill"), Literal("font-size", "13px"), BOLD]),
    ("hint", &[Tint(INK), Tinted("fill"), SMALL, BOLD]),
    ("tick", &[Fill(SOFT), SMALL]),
    ("stage-label", &[Fill(SOFT), SMALL]),
    ("fault-label", &[Fill(BAD), SMALL]),
    ("peak-label", &[Tinted("fill"), SMALL]),
    ("recovery-label", &[Fill(GOOD), SMALL]),
    // Axes and guides
    ("background", &[Fill(CARD)]),
    ("grid", &[Stroke(RULE)]),
    ("marker", &[Stroke(INK)]),
    ("stage", &[Stroke(SOFT), Literal("stroke-dasharray", "2 3")]),
    ("recovery", &[Stroke(GOOD)]),
    ("fault", &[Stroke(BAD), Literal("stroke-dasharray", "4 3")]),
    ("fault-time", &[Fill(BAD), Literal("opacity", "0.1")]),
    // Data
    (
        "solid",
        &[NO_FILL, Tinted("stroke"), Literal("stroke-width", "2"), Literal("stroke-linejoin", "round")],
    ),
    ("long-dashes", &[Literal("stroke-dasharray", "8 4")]),
    ("dots", &[Literal("stroke-dasharray", "2 2.5")]),
    ("dash-dots", &[Literal("stroke-dasharray", "8 3 2 3")]),
    ("short-dashes", &[Literal("stroke-dasharray", "4 5")]),
    (
        "dashed",
        &[NO_FILL, Tinted("stroke"), Literal("stroke-width", "1.25"), Literal("stroke-dasharray", "3 4")],
    ),
    ("thin", &[NO_FILL, Tinted("stroke"), Literal("stroke-width", "1")]),
    (
        "band",
        &[
            Tinted("fill"),
            Literal("fill-opacity", "0.15"),
            Tinted("stroke"),
            Literal("stroke-opacity", "0.5"),
        ],
    ),
    ("fill", &[Tinted("fill"), Literal("rx", "1.5px")]),
    ("badge", &[Tinted("fill"), Literal("opacity", "0.13"), Literal("rx", "9px")]),
    ("phase", &[Tinted("fill"), Literal("opacity", "0.2")]),
    ("spot", &[Tinted("fill"), Tinted("stroke"), Literal("stroke-width", "2")]),
    ("hollow", &[Fill(CARD), Tinted("stroke"), Literal("stroke-width", "2")]),
    ("faded", &[Literal("opacity", "0.4")]),
    // Tones
    ("key", &[Tint(SOFT)]),
    ("good", &[Tint(GOOD)]),
    ("warn", &[Tint(WARN)]),
    ("bad", &[Tint(BAD)]),
];

/// The theme and all classes as CSS.
pub(crate) fn stylesheet() -> String {
    let mut css = ":root {\n  color-scheme: light dark;\n".to_owned();
    for ThemeColor { name, light, dark } in THEME {
        css += &format!("  --{name}: light-dark({light}, {dark});\n");
    }
    css += "}\n";

    for (class, properties) in CLASSES {
        let mut declarations = properties.iter().map(|property| match property {
            Fill(color) => format!("fill: var(--{});", color.name),
            Stroke(color) => format!("stroke: var(--{});", color.name),
            Tint(color) => format!("color: var(--{});", color.name),
            Tinted(name) => format!("{name}: currentColor;"),
            Literal(name, value) => format!("{name}: {value};"),
        });
        css += &format!(".{class} {{ {} }}\n", declarations.join(" "));
    }
    for (number, [light, dark]) in PALETTE.iter().enumerate() {
        css += &format!(".{} {{ color: light-dark({light}, {dark}); }}\n", color(number));
    }
    css
}

/// The light theme's attributes for an element with these classes. Unlike CSS, they work in every viewer.
pub(super) fn attributes(classes: &[String]) -> String {
    let rows = CLASSES.iter().filter(|(class, _)| classes.iter().any(|own| own == class));
    let mut tint = INK.light;
    let mut values = BTreeMap::new();
    for &property in rows.flat_map(|(_, properties)| *properties) {
        let (name, value) = match property {
            Fill(color) => ("fill", Some(color.light)),
            Stroke(color) => ("stroke", Some(color.light)),
            Tinted(name) => (name, None),
            Literal(name, value) => (name, Some(value)),
            Tint(color) => {
                tint = color.light;
                continue;
            }
        };
        values.insert(name, value);
    }
    for (number, [light, _]) in PALETTE.into_iter().enumerate() {
        if classes.contains(&color(number)) {
            tint = light;
        }
    }

    let mut attributes =
        values.into_iter().map(|(name, value)| format!(r#"{name}="{}""#, value.unwrap_or(tint)));
    attributes.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_class_is_both_a_rule_and_attributes() {
        assert!(stylesheet().contains(".thin { fill: none; stroke: currentColor; stroke-width: 1; }"));
        assert_eq!(
            attributes(&["thin".to_owned(), color(1)]),
            r##"fill="none" stroke="#d55e00" stroke-width="1""##
        );
        assert!(attributes(&["label", "bad"].map(str::to_owned)).contains(BAD.light));
    }
}
