//! Compresses the parts of a page that start out hidden. `page.js` unpacks each when it is opened.

use std::io::Write;

use base64::{Engine, prelude::BASE64_STANDARD};
use flate2::{Compression, write::ZlibEncoder};
use maud::{Html, html};

use super::without_hidden;

/// Less markup than this stays readable for scripts and for viewers without JavaScript.
const MAX_PLAIN_BYTES: usize = 200_000;

/// Higher levels take twice the time to save a few percent.
const LEVEL: u32 = 3;

pub(super) fn if_large(content: Html) -> Html {
    let markup = content.into_string();
    if markup.len() > MAX_PLAIN_BYTES { pack(&markup) } else { Html::from_already_escaped(markup) }
}

pub(super) fn pack(markup: &str) -> Html {
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::new(LEVEL));
    let written = encoder.write_all(without_hidden(markup).as_bytes());
    let bytes = written.and_then(|()| encoder.finish()).expect("writing to memory cannot fail");
    html! { div data-packed=(BASE64_STANDARD.encode(bytes)) { p.note { "This part needs JavaScript." } } }
}
