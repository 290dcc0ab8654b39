/// Extends a list to `length`. The spare capacity is at most an eighth, not half as with [`Vec::resize`],
/// because each node has such a list for all members.
pub(crate) fn extend_to<T: Clone + Default>(list: &mut Vec<T>, length: usize) {
    if length > list.capacity() {
        list.reserve_exact(length + length / 8 - list.len());
    }
    if length > list.len() {
        list.resize(length, T::default());
    }
}
