//! The clients that wait: writes for their entry, reads for the leader's word and then for the state.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use raft::ReadState;
use serde_json::Value;

use crate::clients::{Answer, Reply};
use crate::events;
use crate::machine::Machine;

/// Raft drops a request silently, for example when the leader changes.
const PATIENCE: Duration = Duration::from_secs(1);

/// Travels with a request through Raft, and so leads back to its client.
pub type Ticket = Vec<u8>;

struct Read {
    key: Value,
    term: u64,
    /// The least index at which it may be answered, once the leader has told it.
    index: Option<u64>,
}

struct Waiting {
    reply: Reply,
    deadline: Instant,
    read: Option<Read>,
}

pub struct Requests {
    waiting: BTreeMap<Ticket, Waiting>,
    last_ticket: u64,
}

impl Requests {
    pub fn new() -> Self {
        Self {
            waiting: BTreeMap::new(),
            // Random, because the log also has the tickets of other nodes and of earlier starts.
            last_ticket: RandomState::new().hash_one(0),
        }
    }

    pub fn ticket(&mut self) -> Ticket {
        self.last_ticket = self.last_ticket.wrapping_add(1);
        self.last_ticket.to_be_bytes().to_vec()
    }

    pub fn add_write(&mut self, ticket: Ticket, reply: Reply) {
        self.add(ticket, reply, None);
    }

    pub fn add_read(&mut self, ticket: Ticket, reply: Reply, key: Value, term: u64) {
        let index = None;
        self.add(ticket, reply, Some(Read { key, term, index }));
    }

    fn add(&mut self, ticket: Ticket, reply: Reply, read: Option<Read>) {
        let waiting = Waiting {
            reply,
            deadline: Instant::now() + PATIENCE,
            read,
        };
        self.waiting.insert(ticket, waiting);
    }

    pub fn answer(&mut self, ticket: &[u8], answer: Answer) {
        if let Some(waiting) = self.waiting.remove(ticket) {
            waiting.reply.send(answer);
        }
    }

    /// Notes that a leader has confirmed a read. If the term is still that of the request, it was
    /// the leader of that term; the crate does not say so itself.
    pub fn allow_read(&mut self, allowed: &ReadState, term: u64) {
        let waiting = self.waiting.get_mut(&allowed.request_ctx);
        match waiting.and_then(|waiting| waiting.read.as_mut()) {
            Some(read) if read.term == term => read.index = Some(allowed.index),
            Some(_) => self.answer(&allowed.request_ctx, Answer::Fail("the term has changed")),
            None => {}
        }
    }

    /// Answers the reads that the state has caught up with, and gives up on old requests.
    pub fn settle(&mut self, machine: &Machine) {
        let now = Instant::now();
        for (ticket, waiting) in std::mem::take(&mut self.waiting) {
            let answer = match &waiting.read {
                Some(Read {
                    key,
                    term,
                    index: Some(index),
                }) if *index <= machine.applied => {
                    events::read(machine, *index, *term);
                    Answer::Ok(machine.read(key))
                }
                _ if now < waiting.deadline => {
                    self.waiting.insert(ticket, waiting);
                    continue;
                }
                Some(_) => Answer::Fail("the read was not confirmed in time"),
                None => Answer::Unknown("the write was not applied in time"),
            };
            waiting.reply.send(answer);
        }
    }
}
