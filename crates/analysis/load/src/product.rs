//! The products that have no load test.

use rumormill_harness::Error;
use rumormill_protocol::Product;

/// Checks that a rate of writes means something to the users of a product.
///
/// # Errors
/// If they cannot gossip values at a rate of their choice. The message names a library instead.
pub fn check_product(product: &Product) -> Result<(), Error> {
    let Some(library) = product.nearest_library else { return Ok(()) };
    Err(Error::BadInput(format!(
        "users of {} cannot gossip values at a rate of their choice, so it has no load test: test the library \
         {library} instead, with --protocol {library}",
        product.title
    )))
}
