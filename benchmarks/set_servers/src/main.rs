//! A set on disk, with tokio's threads: see system.py.

use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::{fs, net, runtime, sync::Mutex};

async fn answer(stream: net::TcpStream, log: Arc<Mutex<fs::File>>) -> std::io::Result<()> {
    let (reader, mut writer) = stream.into_split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(element) = lines.next_line().await? {
        let mut log = log.lock().await;
        log.write_all(format!("{element:>16}").as_bytes()).await?;
        log.sync_all().await?;
        let reply = if element.is_empty() { fs::read_to_string("log").await? } else { element };
        writer.write_all(format!("{reply}\n").as_bytes()).await?;
    }
    Ok(())
}

fn main() -> std::io::Result<()> {
    runtime::Builder::new_multi_thread().worker_threads(4).enable_all().build()?.block_on(async {
        let file = fs::OpenOptions::new().create(true).append(true).open("log").await?;
        let log = Arc::new(Mutex::new(file));
        let listener = net::TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            tokio::spawn(answer(listener.accept().await?.0, log.clone()));
        }
    })
}
