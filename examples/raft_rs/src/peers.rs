//! The connections between nodes. A message may be lost, but is never sent twice: a forwarded
//! write would then be applied twice.

use std::collections::HashMap;
use std::io::{BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::Duration;

use protobuf::Message as _;
use raft::prelude::Message;

use crate::node::Input;
use crate::{PEER_PORT, Result};

const QUEUE_LENGTH: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(1);
/// A sender closes its connection after this time without a message.
const IDLE: Duration = Duration::from_secs(5);

/// A queue and a thread for each peer, so that a slow one holds up nobody.
pub struct Peers(HashMap<u64, SyncSender<Message>>);

impl Peers {
    pub fn new(peers: impl Iterator<Item = (u64, IpAddr)>) -> Self {
        let queues = peers.map(|(id, address)| {
            let (queue, messages) = mpsc::sync_channel(QUEUE_LENGTH);
            thread::spawn(move || keep_sending((address, PEER_PORT).into(), &messages));
            (id, queue)
        });
        Self(queues.collect())
    }

    pub fn send(&self, message: Message) {
        if let Some(queue) = self.0.get(&message.to) {
            let _ = queue.try_send(message);
        }
    }
}

fn keep_sending(address: SocketAddr, messages: &Receiver<Message>) {
    let mut connection = None;
    loop {
        connection = match messages.recv_timeout(IDLE) {
            Ok(first) => {
                let more = messages.try_iter().take(QUEUE_LENGTH);
                let batch: Vec<_> = [first].into_iter().chain(more).collect();
                let stream = connection.map_or_else(|| connect(address), Ok);
                stream.and_then(|stream| deliver(stream, &batch)).ok()
            }
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => return,
        };
    }
}

fn connect(address: SocketAddr) -> Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

fn deliver(mut stream: TcpStream, batch: &[Message]) -> Result<TcpStream> {
    let mut bytes = Vec::new();
    for message in batch {
        bytes.extend(message.compute_size().to_le_bytes());
        message.write_to_vec(&mut bytes)?;
    }
    stream.write_all(&bytes)?;
    // The peer confirms each message with a byte. Without that, we would stay on a connection
    // that TCP retries ever more rarely, long after a partition has healed.
    stream.read_exact(&mut vec![0; batch.len()])?;
    Ok(stream)
}

pub fn listen(listener: TcpListener, inbox: SyncSender<Input>) {
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let inbox = inbox.clone();
            thread::spawn(move || receive(&stream, &inbox).ok());
        }
    });
}

fn receive(mut stream: &TcpStream, inbox: &SyncSender<Input>) -> Result<()> {
    stream.set_nodelay(true)?;
    // A peer that has lost power never closes its connection.
    stream.set_read_timeout(Some(2 * IDLE))?;
    let mut reader = BufReader::new(stream);
    loop {
        let mut length = [0; 4];
        reader.read_exact(&mut length)?;
        let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
        reader.read_exact(&mut bytes)?;
        inbox.send(Input::Message(Message::parse_from_bytes(&bytes)?.into()))?;
        stream.write_all(&[0])?;
    }
}
