//! The lines with which Reprise checks Raft's rules; see docs/raft-events.md.
//!
//! Nothing here changes what the node does. Each line tells what has happened, not what should
//! have: a vote is read from the message that carries it, and a snapshot's state from its bytes.

use std::collections::{BTreeMap, BTreeSet};

use raft::prelude::{Entry, Message, MessageType};
use raft::{INVALID_ID, StateRole, Storage};
use serde_json::json;

use crate::logger::print;
use crate::machine::Machine;
use crate::storage::DiskStorage;

type Raft = raft::Raft<DiskStorage>;
/// The index and the term of the last entry of a log.
type LogEnd = (u64, u64);

pub fn started(raft: &Raft, machine: &Machine) {
    let (last_index, last_term) = log_end(raft);
    print(json!({
        "raft": "started", "applied": machine.applied, "state": machine.hash,
        "term": raft.term, "vote": (raft.vote != INVALID_ID).then_some(raft.vote),
        "last_index": last_index, "last_term": last_term,
    }));
}

pub fn applied(machine: &Machine, entry: &Entry) {
    print(json!({
        "raft": "applied", "first": entry.index, "index": entry.index, "state": machine.hash,
        "entry_term": entry.term, "hash": hash_of(entry),
    }));
}

pub fn snapshot(saved: &Machine) {
    print(json!({"raft": "snapshot", "index": saved.applied, "state": saved.hash}));
}

pub fn installed(machine: &Machine) {
    print(json!({"raft": "installed", "index": machine.applied, "state": machine.hash}));
}

pub fn appended(raft: &Raft, entries: &[Entry]) {
    for of_one_term in entries.chunk_by(|a, b| a.term == b.term) {
        let (first, last) = (&of_one_term[0], &of_one_term[of_one_term.len() - 1]);
        print(json!({
            "raft": "appended", "first": first.index, "index": last.index, "term": raft.term,
            "entry_term": last.term, "hash": hash_of(last),
            "previous_term": raft.store().term(first.index - 1).ok(),
        }));
    }
}

pub fn read(machine: &Machine, read_index: u64, term: u64) {
    print(json!({
        "raft": "read", "index": machine.applied, "read_index": read_index, "term": term,
    }));
}

/// Finds the events that happen inside the crate, from its messages and its public fields.
#[derive(Default)]
pub struct Observer {
    /// For each term and candidate, the ends of our log and of its log when its request came.
    /// By the time that the vote leaves, the same batch may have brought the winner's entries.
    vote_requests: BTreeMap<(u64, u64), (LogEnd, LogEnd)>,
    /// The terms and senders of the votes for us. The crate forgets them as soon as it has won.
    votes: BTreeSet<(u64, u64)>,
    /// Whether the last message was a pre-vote or the answer to one.
    after_pre_vote: bool,
    /// The end of the log at the last look, which is before a new leader's empty entry.
    log_end: LogEnd,
    candidate_in: u64,
    leader_in: u64,
    own_copy: u64,
    committed: u64,
}

impl Observer {
    pub fn new(raft: &Raft) -> Self {
        Self {
            log_end: log_end(raft),
            committed: raft.raft_log.committed,
            ..Self::default()
        }
    }

    /// Call this before Raft gets a message.
    pub fn arriving(&mut self, raft: &Raft, message: &Message) {
        use MessageType::*;
        let (kind, sender) = (message.get_msg_type(), (message.term, message.from));
        if kind == MsgRequestVote {
            let ends = (log_end(raft), (message.index, message.log_term));
            self.vote_requests.insert(sender, ends);
        } else if kind == MsgRequestVoteResponse && !message.reject {
            self.votes.insert(sender);
        }
        self.after_pre_vote = matches!(kind, MsgRequestPreVote | MsgRequestPreVoteResponse);
    }

    /// Call this just before a message leaves.
    pub fn leaving(&mut self, message: &Message) {
        let term = message.term;
        match message.get_msg_type() {
            // Each peer gets a request, but they stand for one vote.
            MessageType::MsgRequestVote if term != self.candidate_in => {
                self.candidate_in = term;
                let end = (message.index, message.log_term);
                voted(term, message.from, Some((end, end)));
            }
            MessageType::MsgRequestVoteResponse => {
                let ends = self.vote_requests.remove(&(term, message.to));
                self.vote_requests.retain(|&(of, _), _| of >= term);
                if !message.reject {
                    voted(term, message.to, ends);
                }
            }
            // With the index 0, this only tells an old leader of the new term.
            MessageType::MsgAppendResponse if !message.reject && message.index > 0 => {
                acknowledged(term, message.index);
            }
            _ => {}
        }
    }

    /// Call this after each message, tick and batch, since the next may undo what it has done.
    pub fn look(&mut self, raft: &Raft) {
        if raft.state == StateRole::Leader {
            let own_copy = raft.prs().get(raft.id).map_or(0, |own| own.matched);
            if raft.term != self.leader_in {
                self.leader(raft);
            } else if own_copy != self.own_copy {
                acknowledged(raft.term, own_copy);
            }
            (self.leader_in, self.own_copy) = (raft.term, own_copy);
        }
        if raft.raft_log.committed > self.committed {
            self.committed(raft);
        }
        self.committed = raft.raft_log.committed;
        self.log_end = log_end(raft);
        self.after_pre_vote = false;
    }

    fn leader(&mut self, raft: &Raft) {
        let votes = std::mem::take(&mut self.votes).into_iter();
        let peers = votes.filter_map(|(term, peer)| (term == raft.term).then_some(peer));
        let by: BTreeSet<u64> = peers.chain([raft.id]).collect();
        print(json!({
            "raft": "leader", "term": raft.term, "by": by, "voters": voters(raft),
            "last_index": self.log_end.0, "last_term": self.log_end.1,
        }));
    }

    fn committed(&self, raft: &Raft) {
        let index = raft.raft_log.committed;
        let entry_term = raft.raft_log.term(index).ok();
        let mut event = json!({"raft": "committed", "index": index, "entry_term": entry_term});
        // In this crate a pre-vote carries a commit index too, but does not raise our term. So the
        // entry may have been committed in a later term than ours.
        if !self.after_pre_vote {
            event["term"] = json!(raft.term);
        }
        if raft.state == StateRole::Leader {
            let have_it = raft.prs().iter().filter(|(_, peer)| peer.matched >= index);
            event["by"] = json!(have_it.map(|(id, _)| id).collect::<BTreeSet<_>>());
            event["voters"] = json!(voters(raft));
        }
        print(event);
    }
}

fn voted(term: u64, candidate: u64, ends: Option<(LogEnd, LogEnd)>) {
    let mut event = json!({"raft": "voted", "term": term, "candidate": candidate});
    if let Some((own, theirs)) = ends {
        event["last_index"] = json!(own.0);
        event["last_term"] = json!(own.1);
        event["candidate_index"] = json!(theirs.0);
        event["candidate_term"] = json!(theirs.1);
    }
    print(event);
}

fn acknowledged(term: u64, index: u64) {
    print(json!({"raft": "acknowledged", "term": term, "index": index}));
}

fn log_end(raft: &Raft) -> LogEnd {
    (raft.raft_log.last_index(), raft.raft_log.last_term())
}

fn voters(raft: &Raft) -> BTreeSet<u64> {
    raft.prs().conf().voters().ids().iter().collect()
}

fn hash_of(entry: &Entry) -> u32 {
    crc32fast::hash(&[&entry.context[..], &entry.data[..]].concat())
}
