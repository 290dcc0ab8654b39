//! Charts in the format that the name of their file asks for.

use std::{
    io::Write,
    path::Path,
    process::{Command, Stdio},
};

use rumormill_harness::Error;
use rumormill_sweep::files::{unusable, write};

/// The program of librsvg that converts an SVG chart.
const CONVERTER: &str = "rsvg-convert";

/// Checks that the name of a file ends in `.svg`, `.pdf` or `.png`, and returns this extension.
pub(crate) fn check_chart_name(file: &Path) -> Result<String, Error> {
    let extension =
        file.extension().and_then(|extension| extension.to_str()).unwrap_or_default().to_lowercase();
    if !["svg", "pdf", "png"].contains(&extension.as_str()) {
        let problem = format!("--plot {}: the name must end in .svg, .pdf or .png", file.display());
        return Err(Error::BadInput(problem));
    }
    Ok(extension)
}

/// Writes an SVG chart to a file whose name ends in `.svg`, `.pdf` or `.png`.
pub(crate) fn save_chart(file: &Path, svg: &str) -> Result<(), Error> {
    let extension = check_chart_name(file)?;
    let content = if extension == "svg" { svg.as_bytes().to_vec() } else { convert_svg(svg, &extension)? };
    write(file, &content).map_err(|error| unusable(&format!("cannot write {}", file.display()), &error))
}

/// Converts an SVG chart to `pdf` or `png`. A PNG has twice the size, so that it is sharp on slides.
fn convert_svg(svg: &str, format: &str) -> Result<Vec<u8>, Error> {
    let zoom = if format == "png" { "--zoom=2" } else { "--zoom=1" };
    let started = Command::new(CONVERTER)
        .args(["--format", format, zoom])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let mut converter = started.map_err(|_| {
        Error::BadInput(format!(
            "--plot: a {format} file needs the program {CONVERTER}. Install it (apt install librsvg2-bin), or \
             choose a file name that ends in .svg"
        ))
    })?;
    // The converter reads the whole chart before it writes.
    let sent = converter.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(svg.as_bytes()));
    let output = sent.and_then(|()| converter.wait_with_output());
    match output {
        Ok(output) if output.status.success() => Ok(output.stdout),
        _ => Err(Error::Failed(format!("{CONVERTER} could not make a {format} file"))),
    }
}
