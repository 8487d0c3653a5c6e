"use strict";
// Build the page: data, panels, buttons. For tests, window.DONE is set when everything is drawn, and window.REPRISE holds counts.

function fillLegend(key, legend) {
  key.replaceChildren();
  for (const [colour, words, sign] of legend) {
    const item = document.createElement("span");
    const swatch = document.createElement("i");
    if (sign) {
      swatch.className = "text";
      swatch.textContent = sign;
      swatch.style.color = `var(--${colour})`;
    } else {
      swatch.style.background = `var(--${colour})`;
    }
    item.append(swatch, words);
    key.append(item);
  }
}

function addPanel(stage, view, title, legend, parts) {
  const section = document.createElement("div");
  section.className = "panel";
  const header = document.createElement("header");
  const heading = document.createElement("h3");
  heading.textContent = title;
  const key = document.createElement("div");
  key.className = "legend";
  fillLegend(key, legend);
  header.append(heading, key);
  const canvas = document.createElement("canvas");
  canvas.setAttribute("role", "img");
  canvas.setAttribute("aria-label", title);
  section.append(header, canvas);
  stage.append(section);
  const draw = (pen) => {
    parts.draw(pen);
    if (!(view.finding >= pen.left && view.finding <= pen.right)) return;
    pen.context.fillStyle = pen.colour.invalid;
    for (let y = 0; y < parts.height; y += 7) pen.context.fillRect(pen.x(view.finding) - 0.5, y, 1, 4);
  };
  return new Panel(view, { canvas, ...parts, draw });
}

function addOverlay(stage, id) {
  const overlay = document.createElement("div");
  overlay.id = id;
  overlay.hidden = true;
  stage.append(overlay);
  return overlay;
}

function countWords(counts) {
  const words = [`${counts.operations.toLocaleString("en")} operations`];
  if (counts.operations < counts.total) words[0] = `showing ${counts.operations.toLocaleString("en")} of ${counts.total.toLocaleString("en")} operations`;
  if (counts.threads < counts.threadsTotal) words.push(`showing ${counts.threads} of ${counts.threadsTotal} client rows`);
  const count = (number, word) => words.push(`${number} ${word}${number === 1 ? "" : "s"}`);
  if (counts.bands) count(counts.bands, "fault");
  if (counts.lanes) count(counts.lanes, counts.isRaft ? "replica" : "node");
  return words.join(" · ");
}

async function main() {
  const raw = JSON.parse(document.getElementById("data").textContent);
  const operations = await loadOperations(raw.operations);
  const stage = document.getElementById("stage");
  const view = new View(raw.end_us);
  view.finding = document.querySelector(".verdict.invalid") ? raw.findings[0]?.at_us : undefined;
  const counts = {
    operations: operations.count, total: operations.total, threads: 0, threadsTotal: 0, boxes: 0,
    bands: raw.bands.length, clocks: raw.clocks.length, lanes: raw.lanes.length, isRaft: raw.lanes.some((lane) => lane.applied.length), findings: raw.findings.length,
    marks: raw.lanes.reduce((sum, lane) => sum + lane.marks.length, 0),
  };

  const ruler = document.createElement("canvas");
  ruler.setAttribute("aria-hidden", "true");
  document.getElementById("ruler").append(ruler);
  const panels = [new Panel(view, { canvas: ruler, height: 26, draw: drawRuler })];
  const faultNames = new Map(Object.entries(raw.fault_names));
  const nameOf = (label) => faultNames.get(label) ?? label;
  const bands = raw.bands.map((band) => ({ ...band, name: nameOf(band.label) }));
  const faults = PROCESS_FAULTS.filter((label) => bands.some((band) => band.label === label)).map((label) => [label, nameOf(label)]);
  if (bands.length) panels.push(addPanel(stage, view, "Faults", faults, faultsPanel(bands, raw.band_kinds)));
  if (raw.lanes.length) {
    const ends = [["hit", "crash point", "▼"], ["soft", "process exited", "▮"], ["valid", "start", "▲"], ["hit", "false durability claim", "●"]];
    const isLed = raw.lanes.some((lane) => lane.spans.some((span) => span.includes("leader")));
    const roles = isLed ? [["leader", "leader"], ["follower", "follower"]] : [["follower", "running"]];
    panels.push(addPanel(stage, view, counts.isRaft ? "Replicas" : "Nodes", !counts.isRaft ? [...roles, ["paused", "paused"], ...ends] : [
      ["leader", "leader"], ["follower", "follower"], ["candidate", "candidate"], ["paused", "paused"], ["halted", "halted"], ["planned", "halted as planned"],
      ["applied", "applied index"], ...ends, ["applied", "snapshot", "◆"], ["leader", "snapshot installed", "◆"],
    ], lanesPanel(raw.lanes, raw.findings)));
  }
  if (raw.clocks.length) {
    panels.push(addPanel(stage, view, "Clock offsets", raw.clocks.map((series, number) => [clockColour(number), clockName(series)]), clockPanel(raw.clocks, raw.bands)));
  }
  if (operations.count) {
    const types = [["ok", "ok", "●"], ["info", "info: outcome unknown", "▲"], ["fail", "fail: no effect", "✕"]];
    panels.push(addPanel(stage, view, "Latency of operations", types, latencyPanel(operations, raw.bands)));
    if (raw.rates.outcome.length) panels.push(...addRatePanels(stage, view, raw.rates, raw.bands));
    panels.push(addPanel(stage, view, "Operations", types.map(([colour, words]) => [colour, words]), operationsPanel(operations, raw.bands, counts)));
  }
  const hair = addOverlay(stage, "hair");
  const range = addOverlay(stage, "range");
  listen(stage, view, panels, document.getElementById("tip"), hair, range);
  connectLogs(stage, panels[0], hair);

  const words = document.getElementById("window");
  view.followers.push(() => { words.textContent = `${seconds(view.left, view.span / 1000)} to ${seconds(view.right, view.span / 1000)}`; });
  document.getElementById("whole").addEventListener("click", () => view.whole());
  for (const button of document.querySelectorAll(".jump")) {
    button.addEventListener("click", () => {
      view.focus(Number(button.dataset.at));
      document.getElementById("charts").scrollIntoView();
    });
  }
  new ResizeObserver(() => view.changed()).observe(stage);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => view.changed());

  for (const follow of view.followers) follow();
  document.getElementById("counts").textContent = countWords(counts);
  window.REPRISE = { ...counts, view };
  window.DONE = true;
}

main();
