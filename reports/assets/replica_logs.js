"use strict";
// The Raft log of each replica at the selected moment. reports/reference/replica_logs.py makes the data.

const PHASES = ["running", "halted", "down", "other disk"];
const LOG_MARKS = { snapshot: "S", applied: "A", committed: "C", durable: "D" };
const PROCESS_ENDS = { kill: "Killed", power: "Lost power", stop: "Stopped" };

// Return the replicas in the order of their lanes.
async function loadReplicas(raw, lanes) {
  await Promise.all(raw.replicas.flatMap(({ columns }) => Object.keys(columns).map(async (name) => {
    columns[name] = addUp(new Float64Array(await inflate(columns[name])));
  })));
  return lanes.flatMap((lane) => raw.replicas
    .filter(({ node, group }) => node === lane.node && group === lane.group)
    .map((replica) => ({ ...replica, lane })));
}

// Return the log of a replica after all events up to `at`.
function logAt(replica, at) {
  const place = firstAtLeast(replica.columns.at_us, at + 1) - 1;
  const state = Object.fromEntries(Object.entries(replica.columns).map(([name, column]) => [name, column[place] ?? 0]));
  const phase = place < 0 ? "not started" : PHASES[state.phase];
  const process = replica.processes[state.process];
  const next = phase === "down" ? replica.processes[state.process + 1] : undefined;
  const replaying = phase === "running" || phase === "halted" ? process : next;
  return {
    ...state,
    replica,
    phase,
    end: process.end,
    role: replica.lane.spans.findLast(([start]) => start <= at)?.[2] ?? "down",
    terms: replica.terms[state.terms],
    haltedAt: phase === "halted" ? process.halted_at : 0,
    replayed: replaying?.replayed ?? [],
    nextHaltsAt: next?.halted_at,
    lostFrom: next && next.found_last < state.last ? next.found_last + 1 : 0,
    isOld: state.lasts_us > 0 && at >= state.at_us + state.lasts_us,
  };
}

function termOf(terms, index) {
  return terms.findLast(([first]) => first <= index)?.[1];
}

function entriesWords([first, last]) {
  return first === last ? `entry ${amount(first)}` : `entries ${amount(first)} to ${amount(last)}`;
}

function logWords(log) {
  if (log.phase === "not started") return "Not started yet.";
  if (log.phase === "other disk") return "Its disk was replaced; the log is unknown until it starts.";
  const sentences = [];
  const replayed = log.replayed.map(entriesWords).join(", ");
  if (log.isOld) sentences.push(`As at ${seconds(log.at_us)}; later changes are left out.`);
  if (log.phase === "down") {
    const end = PROCESS_ENDS[log.end] ?? "Exited";
    const exposed = entriesWords([log.snapshot + 1, log.applied]);
    sentences.push(log.applied > log.snapshot ? `${end} with ${exposed} applied and in no snapshot.` : `${end}.`);
    const halts = log.nextHaltsAt === log.replayed.at(-1)?.[1] ? ", and halts" : "";
    if (replayed) sentences.push(`The next start replays ${replayed}${halts}.`);
    if (log.lostFrom) sentences.push(`The next start lacks ${entriesWords([log.lostFrom, log.last])}.`);
  } else if (replayed) {
    const isDone = log.haltedAt || log.applied >= log.replayed.at(-1)[1];
    sentences.push(isDone ? `Replayed ${replayed} after its start.` : `Replays ${replayed}.`);
  }
  if (log.haltedAt) sentences.push(`Halted at entry ${amount(log.haltedAt)}.`);
  return sentences.join(" ");
}

// Return the columns that the logs of a group share, each as its first and last index. Every marked
// entry has its own, and so have its neighbours while there is `room`. The others are folded.
function logColumns(logs, room) {
  const marked = logs.flatMap((log) => [
    ...Object.keys(LOG_MARKS).map((name) => log[name]),
    ...log.replayed.flat().filter((index) => index > log.snapshot),
    log.last,
    log.haltedAt,
    log.lostFrom,
  ]).filter((index) => index > 0).sort((one, other) => one - other);
  const within = (reach) => {
    const columns = [];
    let next = 1;
    for (const index of marked) {
      if (index - reach > next) {
        columns.push([next, index - reach - 1]);
        next = index - reach;
      }
      for (; next <= Math.min(index + reach, marked.at(-1)); next++) columns.push([next, next]);
    }
    return columns;
  };
  let reach = 0;
  while (reach < room && within(reach + 1).length <= room) reach++;
  return within(reach);
}

// Return the classes of an entry, which the legend in moment_bar.html explains.
function entryStates(log, index) {
  if (index <= log.snapshot) return ["in-snapshot"];
  if (index > log.last) return ["absent"];
  return [
    index <= log.committed && "committed",
    index <= log.applied && "applied",
    index > log.durable && "not-durable",
    log.replayed.some(([first, last]) => first <= index && index <= last) && "replayed",
    log.lostFrom && index >= log.lostFrom && "lost",
    index === log.haltedAt && (log.role === "planned" ? "planned-halt" : "halt"),
  ].filter(Boolean);
}

// Return the time nearest to `at` at which a replica applied an entry; undefined if the page has none.
function timeOfApply({ columns, terms }, index, term, at) {
  const times = columns.at_us.filter((_, place) => columns.applied[place - 1] < index
    && columns.applied[place] >= index
    && !columns.lasts_us[place - 1]
    && termOf(terms[columns.terms[place]], index) === term);
  return times.sort((one, other) => Math.abs(one - at) - Math.abs(other - at))[0];
}

function entryCell(log, [first, last], descriptions, choice) {
  const states = entryStates(log, first);
  const entry = tag("i", ["entry", ...states].join(" "));
  const marks = Object.keys(LOG_MARKS).filter((name) => log[name] === last);
  const cell = tag("span", "", entry, tag("small", "", marks.map((name) => LOG_MARKS[name]).join("")));
  cell.title = [entriesWords([first, last]), ...states].join(", ").replaceAll("-", " ");
  if (first <= log.snapshot || first > log.last) return cell;
  if (first < last) {
    entry.append("…");
    return cell;
  }
  const { replica } = log;
  const term = termOf(log.terms, first);
  const description = descriptions[`${replica.group} ${first} ${term}`];
  if (description) cell.title += `\nAt its first apply: ${description}`;
  entry.append(term ?? "?");
  entry.dataset.index = first;
  entry.tabIndex = 0;
  const explain = ({ left, top }) => showTip(cell.title.split("\n"), left, top);
  entry.addEventListener("focus", () => explain(entry.getBoundingClientRect()));
  entry.addEventListener("keydown", (event) => { if (event.key === "Enter") entry.click(); });
  entry.addEventListener("click", () => {
    const box = entry.getBoundingClientRect();
    const at = timeOfApply(replica, first, term, choice.moment.at);
    if (at !== undefined) choice.select({ at, node: replica.node, group: replica.group });
    explain(box);
  });
  return cell;
}

function logRow(log, cells) {
  const { node, group } = log.replica;
  const marks = Object.keys(LOG_MARKS).map((name) => `${name} ${log[name]}`);
  const entries = tag("div", "entries", ...cells);
  entries.setAttribute("role", "group");
  entries.setAttribute("aria-label", [...marks, `last ${log.last}`].join(", "));
  const name = tag("div", "whose", tag("b", "", node), " ", STATE_WORDS[log.role] ?? log.role);
  const row = tag("div", log.isOld ? "replica old" : "replica", name, entries, tag("p", "", logWords(log)));
  Object.assign(row.dataset, { node, group });
  return row;
}

function drawGroup(box, title, logs, cellOf) {
  const indexes = tag("div", "entries");
  const group = tag("div", "group", tag("div", "replica indexes", tag("div", "whose", title), indexes));
  box.append(group);
  const digits = String(Math.max(...logs.map((log) => log.last))).length;
  const width = Math.max(32, 7 * digits + 6);
  const columns = logColumns(logs, Math.floor(indexes.clientWidth / width));
  group.style.setProperty("--entry", `${width}px`);
  indexes.append(...columns.map(([first, last]) => tag("span", "", first === last ? first : "…")));
  group.append(...logs.map((log) => logRow(log, columns.map((column) => cellOf(log, column)))));
}

// Scroll to the replica that the moment is about, and to its applied index.
function revealReplica(box, node, group) {
  const row = [...box.querySelectorAll(`[data-group="${group}"]`)].find((one) => one.dataset.node === node);
  if (!row) return;
  row.classList.add("of-moment");
  box.scrollTop = row.offsetTop + row.offsetHeight - box.clientHeight;
  const applied = [...row.querySelectorAll(".applied, .in-snapshot")].at(-1);
  box.scrollLeft = (applied?.offsetLeft ?? 0) - box.clientWidth * 0.6;
}

async function connectReplicaLogs(choice, raw) {
  const replicas = await loadReplicas(raw.replica_logs, raw.lanes);
  const groups = [...new Set(replicas.map((replica) => replica.group))];
  const fold = document.getElementById("replica-logs");
  const box = fold.querySelector(".groups");
  const cellOf = (log, column) => entryCell(log, column, raw.replica_logs.entries, choice);
  const draw = () => {
    const { moment, filter } = choice;
    fold.hidden = !moment;
    if (!moment || !fold.open) return;
    const { scrollTop, scrollLeft } = box;
    box.replaceChildren();
    for (const group of groups) {
      const shown = replicas.filter((replica) => replica.group === group && filter.keepsNode(replica.node));
      const title = groups.length > 1 ? `group ${group}, index` : "index";
      if (shown.length) drawGroup(box, title, shown.map((replica) => logAt(replica, moment.at)), cellOf);
    }
    box.scrollTo(scrollLeft, scrollTop);
    const finding = raw.findings.find((one) => one.number === moment.card);
    revealReplica(box, moment.node ?? finding?.node, moment.group ?? finding?.group ?? 0);
  };
  choice.followBoth(draw);
  fold.addEventListener("toggle", draw);
  addEventListener("resize", draw);
}
