//! Prints the story of `../record.py` in one form: `tracing-story FORM WAY`.

use std::collections::BTreeSet;

use tracing::{info, info_span};

fn as_fields() {
    let (vote, applied) = (None::<u64>, None::<u64>);
    info!(raft = "started", term = 0, ?vote, ?applied, last_index = ?Some(0), "read the disk");
    info!(raft = "follower", term = 0, "new role");
    info!(raft = "voted", term = 1, candidate = %"node-2", synced = false);
    let (by, voters) = (
        ["node-1", "node-2"],
        BTreeSet::from(["node-1", "node-2", "node-3"]),
    );
    info!(
        raft = "leader",
        term = 1,
        ?by,
        ?voters,
        "won, and term=7 is only a word"
    );
    info!(raft = %"committed", index = 0, term = 1, by = ?[1, 2], voters = ?vec![1, 2, 3]);
    info!(
        raft = "applied",
        index = 0,
        hash = u64::MAX,
        state = "12e4",
        "it's \"done\""
    );
    info!(raft = "snapshot", index = %0, state = %"007", group = "a b");
}

fn as_message() {
    for line in include_str!("../../story.jsonl").lines() {
        info!("{line}");
    }
}

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, form, way] = &arguments[..] else {
        panic!("usage: tracing-story FORM WAY");
    };
    let (form, has_spans) = form
        .strip_suffix("-spans")
        .map_or((&form[..], false), |f| (f, true));
    let builder = tracing_subscriber::fmt().with_ansi(false);
    match form {
        "text" => builder.init(),
        "colours" => builder.with_ansi(true).init(),
        "compact" => builder.compact().init(),
        "compact-colours" => builder.compact().with_ansi(true).init(),
        "pretty" => builder.pretty().with_ansi(true).init(),
        "json" => builder.json().init(),
        "json-flat" => builder.json().flatten_event(true).init(),
        _ => panic!("{form} is no form"),
    }
    // The spans have fields with the names of an event's, and other values.
    let _spans = has_spans.then(|| {
        (
            info_span!("node", id = "n1", term = 99).entered(),
            info_span!("step", index = 98).entered(),
        )
    });
    if way == "fields" {
        as_fields()
    } else {
        as_message()
    }
}
