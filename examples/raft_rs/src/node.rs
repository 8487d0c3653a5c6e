//! The loop of a node: it feeds Raft with messages, requests and ticks, and does what Raft asks for.

use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use raft::prelude::{Config, Entry, Message, MessageType, RawNode, Snapshot};
use raft::{INVALID_ID, SnapshotStatus, StateRole};
use serde_json::{Value, json};

use crate::clients::{Answer, Reply};
use crate::events::{self, Observer};
use crate::machine::Machine;
use crate::peers::Peers;
use crate::requests::Requests;
use crate::storage::DiskStorage;
use crate::{Result, logger};

const TICK: Duration = Duration::from_millis(50);
const INPUTS_PER_BATCH: usize = 256;

pub enum Input {
    Message(Box<Message>),
    Request(Vec<Value>, Reply),
}

pub struct Node {
    raw: RawNode<DiskStorage>,
    machine: Machine,
    peers: Peers,
    requests: Requests,
    observer: Observer,
    snapshot_every: u64,
    /// The peers to which the current batch has sent a snapshot.
    snapshots_sent: Vec<u64>,
}

impl Node {
    pub fn new(id: u64, storage: DiskStorage, peers: Peers, snapshot_every: u64) -> Result<Self> {
        let machine = Machine::load(storage.last_snapshot())?;
        let config = Config {
            id,
            // Raft hands out the committed entries after this one again.
            applied: machine.applied,
            heartbeat_tick: 1,
            election_tick: 8,
            // A node that was cut off must not depose a working leader when it comes back.
            pre_vote: true,
            check_quorum: true,
            max_size_per_msg: 1 << 20,
            ..Config::default()
        };
        let raw = RawNode::new(&config, storage, &logger::for_raft())?;
        events::started(&raw.raft, &machine);
        Ok(Self {
            observer: Observer::new(&raw.raft),
            raw,
            machine,
            peers,
            requests: Requests::new(),
            snapshot_every,
            snapshots_sent: Vec::new(),
        })
    }

    pub fn run(mut self, inputs: Receiver<Input>) -> Result<()> {
        let mut next_tick = Instant::now() + TICK;
        loop {
            let first = inputs.recv_timeout(next_tick.saturating_duration_since(Instant::now()));
            // All that has come meanwhile shares one sync.
            let more = inputs.try_iter().take(INPUTS_PER_BATCH);
            for input in first.into_iter().chain(more) {
                match input {
                    Input::Message(message) => self.step(*message),
                    Input::Request(request, reply) => self.begin(&request, reply)?,
                }
            }
            if Instant::now() >= next_tick {
                next_tick = Instant::now() + TICK;
                self.raw.tick();
                self.observer.look(&self.raw.raft);
            }
            while self.raw.has_ready() {
                self.handle_ready()?;
            }
            self.requests.settle(&self.machine);
            if self.machine.applied - self.raw.store().snapshot_index() >= self.snapshot_every {
                self.take_snapshot()?;
            }
        }
    }

    fn step(&mut self, message: Message) {
        self.observer.arriving(&self.raw.raft, &message);
        // An error means that Raft has dropped the message, as the network might have.
        let _ = self.raw.step(message);
        self.observer.look(&self.raw.raft);
    }

    /// Begins a client's request. At a follower, Raft forwards reads and writes to the leader.
    fn begin(&mut self, request: &[Value], reply: Reply) -> Result<()> {
        let raft = &self.raw.raft;
        let (term, leads) = (raft.term, raft.state == StateRole::Leader);
        match (request.first().and_then(Value::as_str), request) {
            (Some("status"), _) => reply.send(Answer::Ok(json!({"term": term, "leads": leads}))),
            (Some("digest"), _) => reply.send(Answer::Ok(self.machine.digest())),
            (Some("snapshot"), _) => {
                self.take_snapshot()?;
                reply.send(Answer::Ok(Value::Null));
            }
            _ if raft.leader_id == INVALID_ID => reply.send(Answer::Fail("no leader is known")),
            (Some("read"), [_, key]) => {
                let ticket = self.requests.ticket();
                self.raw.read_index(ticket.clone());
                self.requests.add_read(ticket, reply, key.clone(), term);
            }
            _ => {
                let (ticket, command) = (self.requests.ticket(), serde_json::to_vec(request)?);
                match self.raw.propose(ticket.clone(), command) {
                    Ok(()) => self.requests.add_write(ticket, reply),
                    Err(_) => reply.send(Answer::Fail("Raft has refused the write")),
                }
            }
        }
        Ok(())
    }

    /// Does the work of one batch. The order of these steps is what makes the store safe.
    fn handle_ready(&mut self) -> Result<()> {
        let mut ready = self.raw.ready();
        // Only a leader has these. It may send entries while it writes them itself.
        self.send(ready.take_messages());

        if !ready.snapshot().is_empty() {
            self.install(ready.snapshot())?;
        }
        let hard_state = self.raw.raft.hard_state();
        self.raw.mut_store().save(hard_state, ready.entries())?;
        events::appended(&self.raw.raft, ready.entries());
        // Votes and acknowledgements are promises, so they leave only after the sync.
        self.send(ready.take_persisted_messages());

        self.apply(&ready.take_committed_entries());
        for allowed in ready.read_states() {
            self.requests.allow_read(allowed, self.raw.raft.term);
        }

        // Now a leader counts its own copy, which may commit more.
        let mut rest = self.raw.advance_append(ready);
        self.observer.look(&self.raw.raft);
        self.send(rest.take_messages());
        self.apply(&rest.take_committed_entries());
        self.raw.advance_apply();

        // Until this report, Raft sends the peer no entries. If the snapshot is lost, the peer
        // refuses the next ones, and gets it again.
        for peer in self.snapshots_sent.drain(..) {
            self.raw.report_snapshot(peer, SnapshotStatus::Finish);
        }
        Ok(())
    }

    /// Every message leaves through here.
    fn send(&mut self, messages: Vec<Message>) {
        for message in messages {
            if message.get_msg_type() == MessageType::MsgSnapshot {
                self.snapshots_sent.push(message.to);
            }
            self.observer.leaving(&message);
            self.peers.send(message);
        }
    }

    fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            let result = self.machine.apply(entry);
            events::applied(&self.machine, entry);
            let answer = result.map_or(Answer::Fail("there is no such command"), Answer::Ok);
            self.requests.answer(&entry.context, answer);
        }
    }

    fn install(&mut self, snapshot: &Snapshot) -> Result<()> {
        logger::print("installing a snapshot");
        let hard_state = self.raw.raft.hard_state();
        self.raw.mut_store().install(hard_state, snapshot.clone())?;
        self.machine = Machine::load(snapshot)?;
        events::installed(&self.machine);
        Ok(())
    }

    fn take_snapshot(&mut self) -> Result<()> {
        let storage = self.raw.mut_store();
        if self.machine.applied > storage.snapshot_index() {
            storage.compact(self.machine.applied, self.machine.dump()?)?;
            events::snapshot(&Machine::load(storage.last_snapshot())?);
        }
        Ok(())
    }
}
