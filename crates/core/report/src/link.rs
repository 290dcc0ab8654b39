//! Links from tables and charts to the page of one row.

use rumormill_results::{Row, Summary};

use crate::format::row_name;

/// Leads to a row's page within the HTML report. Other formats ignore it.
#[derive(Clone, Debug)]
pub(crate) struct RowLink {
    /// The ID of the page's element.
    pub(crate) id: String,
    /// The row's full name, for screen readers.
    pub(crate) name: String,
}

/// Returns a function that links to one of the summary's own rows, if they have pages.
pub(crate) fn row_links(summary: &Summary) -> impl Fn(&Row) -> Option<RowLink> {
    let parameters = summary.parameters();
    move |row| {
        let index = summary.rows.element_offset(row).filter(|_| summary.has_row_pages())?;
        Some(RowLink { id: format!("row-{}", index + 1), name: row_name(summary, row, &parameters) })
    }
}
