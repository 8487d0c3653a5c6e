//! The connections of clients. A request is a line of JSON, such as `["write", "x", 1]`.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, SyncSender};
use std::thread;

use serde_json::{Value, json};

use crate::node::Input;

pub enum Answer {
    Ok(Value),
    /// The request has had no effect, and never will.
    Fail(&'static str),
    /// The request may have taken effect, or may still do so.
    Unknown(&'static str),
}

/// The way back to a client that waits.
pub struct Reply(mpsc::Sender<Answer>);

impl Reply {
    pub fn send(self, answer: Answer) {
        let _ = self.0.send(answer);
    }
}

pub fn listen(listener: TcpListener, inbox: SyncSender<Input>) {
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let inbox = inbox.clone();
            thread::spawn(move || serve(&stream, &inbox));
        }
    });
}

fn serve(mut stream: &TcpStream, inbox: &SyncSender<Input>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    for line in BufReader::new(stream).lines() {
        let answer = match serde_json::from_str(&line?) {
            Ok(request) => ask(request, inbox),
            Err(_) => Answer::Fail("a request is a list in JSON"),
        };
        let answer = match answer {
            Answer::Ok(result) => json!({ "ok": result }),
            Answer::Fail(reason) => json!({ "fail": reason }),
            Answer::Unknown(reason) => json!({ "unknown": reason }),
        };
        stream.write_all(format!("{answer}\n").as_bytes())?;
    }
    Ok(())
}

fn ask(request: Vec<Value>, inbox: &SyncSender<Input>) -> Answer {
    let (reply, answer) = mpsc::channel();
    let _ = inbox.send(Input::Request(request, Reply(reply)));
    answer.recv().unwrap_or(Answer::Unknown("the node stops"))
}
