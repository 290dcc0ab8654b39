//! Message types and their wire encoding.

mod codec;
mod message;
mod quorum;
mod reconcile;
mod update_list;

pub use self::{
    message::{Body, Compression, Digest, Hello, Message, StateChecksum, Wave},
    quorum::{Ballot, Candidacy, ElectionBody, ElectionMessage, Promises, Proposal, ProposalBody, Votes},
    reconcile::{Branch, Reconcile},
    update_list::{Update, UpdateList},
};
