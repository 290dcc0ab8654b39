//! The page's embedded assets.

/// The name and contents of each file.
pub static SITE: [(&str, &str); 10] = [
    ("clock.js", include_str!("../site/clock.js")),
    ("metrics.js", include_str!("../site/metrics.js")),
    ("index.html", include_str!("../site/index.html")),
    ("main.js", include_str!("../site/main.js")),
    ("menu.js", include_str!("../site/menu.js")),
    ("panel.js", include_str!("../site/panel.js")),
    ("chart.js", include_str!("../site/chart.js")),
    ("replay.js", include_str!("../site/replay.js")),
    ("style.css", include_str!("../site/style.css")),
    ("units.js", include_str!("../site/units.js")),
];

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs};

    use super::*;

    #[test]
    fn every_site_file_is_embedded() {
        let folder = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/site")).expect("the folder exists");
        let files: BTreeSet<_> =
            folder.map(|file| file.expect("readable").file_name().into_string().expect("plain")).collect();
        assert_eq!(files, SITE.map(|(name, _)| name.to_owned()).into());
    }
}
