//! Reads the data behind the charts of a result's rows.

use std::path::Path;

use rumormill_protocol::Error;
use rumormill_report::{Answer, read_main_histograms, read_series};
use rumormill_results::{Report, RowCharts, Run};

use super::{
    confined,
    result::{self, RESULT},
};

/// Fills in [`Report::row_charts`] from a result's directory.
///
/// Missing or damaged files only cost their own chart. Returns the errors for the damaged ones.
pub fn load_row_charts(report: &mut Report, directory: &Path) -> Vec<Error> {
    let summary = &report.summary;
    let stems = summary.file_stems();
    let answer = Answer::new(summary);
    let mut errors = Vec::new();

    for index in summary.charted_rows() {
        let mut charts = RowCharts::default();
        match read_main_histograms(&stems[index], &|name| confined::read_if_present(directory, name)) {
            Ok(histograms) => charts.histograms = histograms,
            Err(error) => errors.push(Error::input(format!("in {}: {error}", directory.display()))),
        }

        if let Some(shown) = answer.shown_run(&summary.rows[index])
            && let path = directory.join(&shown.run.directory)
            && path.join(RESULT).exists()
        {
            charts.choice = shown.choice;
            match read_run(&path) {
                Ok(run) => charts.run = Some(run),
                Err(error) => errors.push(error.context(format!("in {}", path.display()))),
            }
        }
        report.row_charts.insert(index, charts);
    }
    errors
}

fn read_run(directory: &Path) -> Result<Run, Error> {
    let mut run = result::read(&directory.join(RESULT))?;
    let series = read_series(&|name| confined::read_if_present(directory, name));
    run.recording.series = series.map_err(|error| Error::input(error.to_string()))?;
    Ok(run)
}
