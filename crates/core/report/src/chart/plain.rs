//! Inlines CSS classes as SVG attributes, so that standalone files look the same in every viewer. Lines also
//! get distinct dash patterns for grayscale printing.

/// The font stack for standalone files.
pub(super) const FONTS: &str = "Inter, Helvetica, Arial, 'Liberation Sans', 'DejaVu Sans', sans-serif";

/// The light-mode values of classes `s0` to `s15`.
#[rustfmt::skip]
const COLORS: [&str; super::VARIANTS_MAX] = [
    "#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#222222", "#6b7078",
    "#b0289c", "#5c8a14", "#8a5430", "#c22f2f", "#4b3fc4", "#b07d00", "#0b5d66", "#3d4650",
];
const DASHES: [&str; 8] = ["", "7 3", "2 3", "9 3 2 3", "4 4", "12 3", "1 4", "9 3 2 3 2 3"];

const INK: &str = "#1c2024";
const SOFT: &str = "#545b63";

/// The attributes for each class. The uppercase words are placeholders that [`attributes`] fills in.
const CLASSES: [(&str, &str); 25] = [
    ("title", r#"fill="INK" font-size="18" font-weight="bold""#),
    ("small", r#"fill="SOFT" font-size="11.5""#),
    ("label", r#"fill="INK" font-size="13" font-weight="bold""#),
    ("tick", r#"fill="SOFT" font-size="11.5""#),
    ("name", r#"fill="SOFT" font-size="11.5""#),
    ("step", r#"fill="SOFT" font-size="12.5""#),
    ("value", r#"fill="INK" font-size="12.5" font-weight="bold""#),
    ("grid", r##"stroke="#e4e7e9" stroke-width="1""##),
    ("axis", r##"stroke="#b6bcc2" stroke-width="1""##),
    ("main", r##"fill="#1f4e8c""##),
    ("card", r##"fill="#ffffff""##),
    ("interval", r#"stroke="INK" stroke-width="1.5""#),
    ("limit", r##"stroke="#b3261e" stroke-width="1.5" stroke-dasharray="6 3""##),
    ("fault", r##"stroke="#b3261e" stroke-dasharray="3 3""##),
    ("fault-time", r##"fill="#b3261e" opacity="0.1""##),
    ("fault-label", r##"fill="#b3261e" font-size="11.5""##),
    ("recovery", r##"stroke="#1a7f4b""##),
    ("recovery-label", r##"fill="#1a7f4b" font-size="11.5""##),
    ("stage", r#"stroke="SOFT" stroke-dasharray="1 3""#),
    ("stage-label", r#"fill="SOFT" font-size="11.5""#),
    ("phase", r#"fill="COLOR" opacity="0.2""#),
    ("band", r#"fill="COLOR" fill-opacity="0.15" stroke="COLOR" stroke-opacity="0.5""#),
    ("theory-dot", r#"fill="none" stroke="SOFT" stroke-width="1.5""#),
    ("tag", r#"fill="COLOR" font-size="13" font-weight="bold""#),
    ("fill", r#"fill="COLOR""#),
];

/// Classes whose attributes also depend on the variant.
const VARIANT_CLASSES: [(&str, &str); 7] = [
    (
        "line",
        r#"fill="none" stroke="COLOR" stroke-width="2" stroke-linejoin="round" stroke-dasharray="DASHES""#,
    ),
    ("solid", r#"fill="none" stroke="COLOR" stroke-width="2" stroke-linejoin="round""#),
    ("dashed", r#"fill="none" stroke="COLOR" stroke-width="2" stroke-dasharray="3 3""#),
    ("hint", r#"fill="COLOR" font-size="10""#),
    ("spot", r#"fill="COLOR" stroke="COLOR" stroke-width="2""#),
    ("dot", r##"fill="#ffffff" stroke="COLOR" stroke-width="2""##),
    ("range", r#"fill="none" stroke="COLOR" stroke-width="1""#),
];

pub(super) fn inline_styles(svg: &str) -> String {
    let mut plain = String::with_capacity(svg.len());
    let mut rest = svg;
    while let Some((before, after)) = rest.split_once(r#"class=""#) {
        let (classes, after) = after.split_once('"').unwrap_or((after, ""));
        plain += before;
        plain += &attributes(classes);
        rest = after;
    }
    plain + rest
}

fn attributes(classes: &str) -> String {
    let variant = classes.split(' ').find_map(|class| class.strip_prefix('s')?.parse::<usize>().ok());
    let color = COLORS[variant.unwrap_or(0) % COLORS.len()];
    let dashes = DASHES[variant.unwrap_or(0) % DASHES.len()];

    // The last known class wins.
    let known = CLASSES.iter().chain(&VARIANT_CLASSES);
    let found = classes.rsplit(' ').find_map(|class| known.clone().find(|(name, _)| *name == class));
    let attributes = found.map_or("", |(_, attributes)| attributes);

    let attributes = if dashes.is_empty() {
        attributes.replace(r#" stroke-dasharray="DASHES""#, "")
    } else {
        attributes.replace("DASHES", dashes)
    };
    attributes.replace("COLOR", color).replace("INK", INK).replace("SOFT", SOFT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_become_attributes() {
        let dashed = inline_styles(r#"<path class="line s1" d="M0,0"/><rect class="bar main" x="1"/>"#);
        assert!(dashed.contains(r##"stroke="#d55e00""##));
        assert!(dashed.contains(r#"stroke-dasharray="7 3" d="M0,0""#));
        assert!(dashed.ends_with(r##"<rect fill="#1f4e8c" x="1"/>"##), "{dashed}");
    }
}
