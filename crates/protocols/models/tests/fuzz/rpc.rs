use rumormill_models::Rpc;
use rumormill_protocol::Wire;

/// Any bytes are either rejected or decoded. A decoded message keeps its value when it is encoded and decoded again.
pub(crate) fn rpc(bytes: &[u8]) {
    let Ok(message) = Rpc::decode(bytes) else { return };
    let mut encoded = Vec::new();
    assert_eq!(message.encode(&mut encoded).payload, encoded.len());
    assert_eq!(Rpc::decode(&encoded), Ok(message));
}
