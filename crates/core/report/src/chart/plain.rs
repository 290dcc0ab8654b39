//! Inlines the stylesheet as SVG attributes, so that standalone files look the same in every viewer.

use std::collections::BTreeMap;

use super::STYLESHEET;

pub(super) fn inline_styles(svg: &str) -> String {
    let mut parts = svg.split(r#" class=""#);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for (classes, rest) in parts.filter_map(|part| part.split_once('"')) {
        plain += &attributes(classes);
        plain += rest;
    }
    plain
}

fn attributes(classes: &str) -> String {
    let mut properties = BTreeMap::new();
    for (class, rule) in STYLESHEET.lines().filter_map(|line| line.strip_prefix('.')?.split_once(" { ")) {
        if classes.split(' ').any(|own| own == class) {
            properties.extend(rule.split("; ").filter_map(|declaration| declaration.split_once(": ")));
        }
    }

    let color = properties.remove("color").unwrap_or_default();
    let attributes = properties.into_iter().map(|(name, value)| {
        let value = if value == "currentColor" { color } else { value };
        format!(r#" {name}="{}""#, light_color(value).unwrap_or(value))
    });
    attributes.collect()
}

/// Resolves `var(--name)` and `light-dark(light, dark)`.
fn light_color(value: &str) -> Option<&str> {
    let definition = match value.strip_prefix("var(") {
        Some(name) => STYLESHEET.split_once(&name.replace(')', ": "))?.1,
        None => value,
    };
    definition.strip_prefix("light-dark(")?.split(',').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_become_attributes() {
        assert_eq!(
            inline_styles(r#"<path class="thin s1" d="M0,0"/><rect class="background"/>"#),
            r##"<path fill="none" stroke="#d55e00" stroke-width="1" d="M0,0"/><rect fill="#ffffff"/>"##
        );
    }
}
