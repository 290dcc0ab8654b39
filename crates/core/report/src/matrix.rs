//! A study of many runs in the terminal.

use crate::{
    Index, MergedHistograms,
    answers::index_header,
    header::{blocks, lines},
    notes::Detail,
    study::{Shape, Study, curve, limits::checklist, map, table},
};

/// The answer, a table, and the limits. Several variants with lists get a short table, unless `detail` asks for all rows.
pub fn matrix(index: &Index, merged: &MergedHistograms, detail: Detail) -> String {
    let study = Study::new(index);
    let short = match study.shape() {
        Shape::Curve(parameter) if study.has_variants() => {
            curve::table(&study, parameter).render() + &lines(&curve::legend(&study))
        }
        Shape::Map(parameters) => map::table(&study, parameters).render() + &lines(map::LEGEND),
        _ => String::new(),
    };
    let has_all_rows = (short.is_empty() || detail == Detail::Full) && study.rows().next().is_some();
    let all_rows = has_all_rows.then(|| table::table(&study).render() + &lines(&table::legend(&study)));
    let mut text = index_header(index).around(&blocks([short].into_iter().chain(all_rows)));
    text.extend(index.warning_lines().iter().map(|warning| lines(warning)));
    text.extend(index.omissions().into_iter().map(lines));
    let histograms = (detail == Detail::Full || !study.has_variants()).then(|| merged.text());
    blocks([text, checklist(&study).text()].into_iter().chain(histograms))
}
