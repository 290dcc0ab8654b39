//! Encoding of election and consensus messages.

use std::sync::Arc;

use rumormill_protocol::{DecodeError, MAX_PROPOSAL_BYTES, Reader, Sink, Value};

use super::write::Writer;
use crate::{
    id_encoding::member_id,
    wire::{Ballot, Candidacy, ElectionBody, ElectionMessage, Promises, Proposal, ProposalBody, Votes},
};

const PREPARE: u64 = 0;
const ACCEPT: u64 = 1;
const PREPARED: u64 = 2;
const ACCEPTED: u64 = 3;
const DECIDED: u64 = 4;

impl<S: Sink> Writer<'_, S> {
    pub(super) fn put_election(&mut self, election: &ElectionMessage) {
        let Candidacy { term, epoch, candidate } = election.candidacy;
        self.put_member_id(candidate);
        self.put_number(term);
        self.put_number(epoch);

        // The lowest bit of the next number is 0 for a wave and 1 for an echo.
        match election.content {
            ElectionBody::Wave { electorate } => self.put_number(u64::from(electorate) << 1),
            ElectionBody::Echo(votes) => {
                self.put_number((u64::from(votes.count) << 1) | 1);
                self.put_number(votes.term);
            }
        }
    }

    pub(super) fn put_proposal(&mut self, proposal: &Proposal) {
        self.put_number(proposal.slot);
        self.put_ballot(proposal.ballot);

        match &proposal.content {
            ProposalBody::Prepare { electorate, generations } => {
                self.put_number(PREPARE);
                self.put_number(u64::from(*electorate));
                self.put_number(u64::from(*generations));
            }
            ProposalBody::Accept { generations, value } => {
                self.put_number(ACCEPT);
                self.put_number(u64::from(*generations));
                self.put_bytes(value);
            }
            ProposalBody::Echo { accept, tally } => {
                self.put_number(if *accept { ACCEPTED } else { PREPARED });
                self.put_number(u64::from(tally.count));
                self.put_number(tally.number);
                if let Some((ballot, value)) = &tally.accepted {
                    self.put_ballot(*ballot);
                    self.put_bytes(value);
                }
            }
            ProposalBody::Decided(value) => {
                self.put_number(DECIDED);
                self.put_bytes(value);
            }
        }
    }

    fn put_ballot(&mut self, ballot: Ballot) {
        self.put_number(ballot.number);
        self.put_member_id(ballot.proposer);
    }
}

pub(super) fn election(reader: &mut Reader<'_>) -> Result<ElectionMessage, DecodeError> {
    let candidate = member_id(reader)?;
    let candidacy = Candidacy { term: reader.varint()?, epoch: reader.varint()?, candidate };
    let number = reader.varint()?;
    let count = u32::try_from(number >> 1).map_err(|_| DecodeError::Range)?;
    let content = match number & 1 {
        0 => ElectionBody::Wave { electorate: count },
        _ => ElectionBody::Echo(Votes { count, term: reader.varint()? }),
    };
    Ok(ElectionMessage { candidacy, content })
}

pub(super) fn proposal(reader: &mut Reader<'_>) -> Result<Proposal, DecodeError> {
    let slot = reader.varint()?;
    let ballot = ballot(reader)?;

    let content = match reader.varint()? {
        PREPARE => {
            ProposalBody::Prepare { electorate: reader.varint_u32()?, generations: reader.varint_u32()? }
        }
        ACCEPT => ProposalBody::Accept { generations: reader.varint_u32()?, value: value(reader)? },
        kind @ (PREPARED | ACCEPTED) => {
            let count = reader.varint_u32()?;
            let number = reader.varint()?;
            let accepted = match reader.remaining() {
                0 => None,
                _ => Some((self::ballot(reader)?, value(reader)?)),
            };
            ProposalBody::Echo { accept: kind == ACCEPTED, tally: Promises { count, number, accepted } }
        }
        DECIDED => ProposalBody::Decided(value(reader)?),
        other => return Err(DecodeError::Tag(u8::try_from(other).unwrap_or(u8::MAX))),
    };

    Ok(Proposal { slot, ballot, content })
}

fn ballot(reader: &mut Reader<'_>) -> Result<Ballot, DecodeError> {
    Ok(Ballot { number: reader.varint()?, proposer: member_id(reader)? })
}

fn value(reader: &mut Reader<'_>) -> Result<Value, DecodeError> {
    Ok(Arc::from(reader.bytes(MAX_PROPOSAL_BYTES)?))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rumormill_protocol::{NodeId, Wire};

    use super::*;
    use crate::{
        id_encoding::IdEncoding,
        wire::{Body, Compression, Message},
    };

    fn ballots() -> impl Strategy<Value = Ballot> {
        (any::<u64>(), 0u32..300).prop_map(|(number, id)| Ballot { number, proposer: NodeId(id) })
    }

    fn values() -> impl Strategy<Value = Value> {
        proptest::collection::vec(any::<u8>(), 0..=MAX_PROPOSAL_BYTES).prop_map(Into::into)
    }

    fn bodies() -> impl Strategy<Value = Body> {
        let candidacy = (any::<u64>(), any::<u64>(), 0u32..300)
            .prop_map(|(term, epoch, candidate)| Candidacy { term, epoch, candidate: NodeId(candidate) });
        let election_body = prop_oneof![
            any::<u32>().prop_map(|electorate| ElectionBody::Wave { electorate }),
            any::<(u32, u64)>().prop_map(|(count, term)| ElectionBody::Echo(Votes { count, term })),
        ];

        let tally = (any::<(bool, u32, u64)>(), proptest::option::of((ballots(), values())));
        let content = prop_oneof![
            any::<(u32, u32)>()
                .prop_map(|(electorate, generations)| ProposalBody::Prepare { electorate, generations }),
            (any::<u32>(), values())
                .prop_map(|(generations, value)| ProposalBody::Accept { generations, value }),
            tally.prop_map(|((accept, count, number), accepted)| ProposalBody::Echo {
                accept,
                tally: Promises { count, number, accepted },
            }),
            values().prop_map(ProposalBody::Decided),
        ];

        prop_oneof![
            (candidacy, election_body)
                .prop_map(|(candidacy, content)| Body::Election(ElectionMessage { candidacy, content })),
            (any::<u64>(), ballots(), content).prop_map(|(slot, ballot, content)| Body::Proposal(Proposal {
                slot,
                ballot,
                content
            })),
        ]
    }

    proptest! {
        #[test]
        fn messages_round_trip_with_the_predicted_size(body in bodies(), initial_count in 0u32..400) {
            let id_encoding =
                if initial_count == 0 { IdEncoding::FullId } else { IdEncoding::Indexed(initial_count) };
            let message = Message { id_encoding, compression: Compression::Zstd, body };
            let mut bytes = Vec::new();
            prop_assert_eq!(message.sizes(), message.encode(&mut bytes));
            prop_assert_eq!(Message::decode(&bytes).map(|read| read.body), Ok(message.body));
        }
    }

    #[test]
    fn lease_renewal_takes_eight_bytes() {
        // One wave per second for 4.5 hours, in a cluster of 10,000 nodes.
        let candidacy = Candidacy { term: 100, epoch: 16_383, candidate: NodeId(9_999) };
        let body =
            Body::Election(ElectionMessage { candidacy, content: ElectionBody::Wave { electorate: 8_000 } });
        let message =
            Message { id_encoding: IdEncoding::Indexed(10_000), compression: Compression::None, body };
        assert_eq!(message.sizes().payload, 8);
    }

    #[test]
    fn oversized_value_is_rejected() {
        let value = Arc::from(vec![0; MAX_PROPOSAL_BYTES + 1]);
        let content = ProposalBody::Decided(value);
        let body = Body::Proposal(Proposal { slot: 1, ballot: Ballot::default(), content });
        let mut bytes = Vec::new();
        Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body }.encode(&mut bytes);
        assert_eq!(Message::decode(&bytes), Err(DecodeError::TooLong));
    }
}
