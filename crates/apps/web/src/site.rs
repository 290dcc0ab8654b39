/// The files of the page, by name. In this page, the program simulates. In that of `scripts/playground.sh`, the browser does.
pub static SITE: [(&str, &str); 15] = [
    ("address.js", include_str!("../site/address.js")),
    ("clock.js", include_str!("../site/clock.js")),
    ("cluster.js", include_str!("../site/cluster.js")),
    ("metrics.js", include_str!("../site/metrics.js")),
    ("index.html", include_str!("../site/index.html")),
    ("main.js", include_str!("../site/main.js")),
    ("menu.js", include_str!("../site/menu.js")),
    ("panel.js", include_str!("../site/panel.js")),
    ("chart.js", include_str!("../site/chart.js")),
    ("replay.js", include_str!("../site/replay.js")),
    ("scenario.js", include_str!("../site/scenario.js")),
    ("simulator.js", include_str!("../program/simulator.js")),
    ("story.js", include_str!("../site/story.js")),
    ("style.css", include_str!("../site/style.css")),
    ("units.js", include_str!("../site/units.js")),
];

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs};

    use super::*;

    #[test]
    fn the_page_has_all_files_except_those_of_the_browsers_simulator() {
        let folder = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/site")).expect("the folder exists");
        let mut files: BTreeSet<_> =
            folder.map(|file| file.expect("readable").file_name().into_string().expect("plain")).collect();
        assert!(files.remove("worker.js"));
        assert_eq!(files, SITE.map(|(name, _)| name.to_owned()).into());
    }
}
