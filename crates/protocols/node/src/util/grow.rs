//! Vector growth with little spare capacity.

/// Extends `list` to `length`, overallocating by an eighth instead of doubling like [`Vec::resize`]. Every
/// node has lists with an entry per member, so spare capacity adds up.
pub(crate) fn extend_to<T: Clone + Default>(list: &mut Vec<T>, length: usize) {
    if length > list.capacity() {
        list.reserve_exact(length + length / 8 - list.len());
    }
    if length > list.len() {
        list.resize(length, T::default());
    }
}
