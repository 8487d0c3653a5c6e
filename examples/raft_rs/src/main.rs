//! A replicated key-value store on the crate `raft`.
//!
//! One thread owns all state, in `node`. The others only move bytes between sockets and channels.

mod clients;
mod events;
mod files;
mod logger;
mod machine;
mod node;
mod peers;
mod requests;
mod storage;
mod wal;

use std::error::Error;
use std::net::{IpAddr, TcpListener};
use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc;

const USAGE: &str = "usage: raft-rs-store NUMBER FOLDER ADDRESS,ADDRESS,... SNAPSHOT_EVERY";
const CLIENT_PORT: u16 = 7000;
const PEER_PORT: u16 = 7001;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> ExitCode {
    // After a failed write or sync, nobody knows what the disk has. Only a new start finds out.
    if let Err(error) = serve() {
        eprintln!("stopping: {error}");
    }
    ExitCode::FAILURE
}

fn serve() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [id, folder, addresses, snapshot_every] = &arguments[..] else {
        return Err(USAGE.into());
    };
    let id: u64 = id.parse()?;
    // A node's number is the place of its address in the list, from 1.
    let mut members: Vec<(u64, IpAddr)> = Vec::new();
    for (number, address) in (1..).zip(addresses.split(',')) {
        members.push((number, address.parse()?));
    }
    let &(_, own_address) = members.iter().find(|m| m.0 == id).ok_or(USAGE)?;

    let voters = members.iter().map(|m| m.0).collect();
    let storage = storage::DiskStorage::open(Path::new(folder), voters)?;
    let peers = peers::Peers::new(members.into_iter().filter(|m| m.0 != id));
    let node = node::Node::new(id, storage, peers, snapshot_every.parse()?)?;

    let (inbox, inputs) = mpsc::sync_channel(1024);
    peers::listen(TcpListener::bind((own_address, PEER_PORT))?, inbox.clone());
    clients::listen(TcpListener::bind((own_address, CLIENT_PORT))?, inbox);
    node.run(inputs)
}
