//! Saves charts as SVG, PDF or PNG, depending on the file extension.

use std::{
    io::Write,
    path::Path,
    process::{Command, Stdio},
};

use rumormill_protocol::Error;
use rumormill_sweep::files::{user_path_error, write};

use crate::export_path;

/// librsvg's command-line converter.
const CONVERTER: &str = "rsvg-convert";

/// Writes an SVG chart to a file whose name ends in `.svg`, `.pdf` or `.png`.
pub(crate) fn save_chart(file: &Path, svg: &str) -> Result<(), Error> {
    let extension = export_path::check("--plot", file, &["svg", "pdf", "png"])?;
    let content = if extension == "svg" { svg.as_bytes().to_vec() } else { convert_svg(svg, &extension)? };
    write(file, &content)
        .map_err(|error| user_path_error(&format!("failed to write {}", file.display()), &error))
}

/// Converts an SVG chart to `pdf` or `png`. PNGs are rendered at 2× so that they look sharp on slides.
fn convert_svg(svg: &str, format: &str) -> Result<Vec<u8>, Error> {
    let zoom = if format == "png" { "--zoom=2" } else { "--zoom=1" };
    let started = Command::new(CONVERTER)
        .args(["--format", format, zoom])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let mut converter = started.map_err(|_| {
        Error::input(format!("saving a .{format} plot requires `{CONVERTER}`"))
            .hint("install it (`apt install librsvg2-bin`), or save the plot as .svg")
    })?;

    // This can't deadlock, because the converter reads all of its input before writing.
    let sent = converter.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(svg.as_bytes()));
    let output = sent.and_then(|()| converter.wait_with_output());
    match output {
        Ok(output) if output.status.success() => Ok(output.stdout),
        _ => Err(Error::failed(format!("`{CONVERTER}` failed to create the .{format} file"))
            .hint("save the plot as .svg instead")),
    }
}
