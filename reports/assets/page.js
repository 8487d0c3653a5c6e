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
    if (view.story) drawMoments(pen, view.story.events.map((event) => event.at_us), pen.colour.faint, 1);
    if (view.story) drawMoments(pen, [view.story.at_us], pen.colour.invalid, 4);
    parts.draw(pen);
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
  const words = [`${counts.ofClients.toLocaleString("en")} operations`];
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
  if (raw.stories.length) view.showStory(raw.stories[0]);
  const counts = {
    operations: operations.count, total: operations.total, ofClients: raw.operations.of_clients, threads: 0, threadsTotal: 0, boxes: 0,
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
  const story = view.story && addPanel(stage, view, "Events of the finding", [], storyPanel(view));
  if (story) panels.push(story);
  if (bands.length) panels.push(addPanel(stage, view, "Faults", [], faultsPanel(bands, raw.band_kinds)));
  if (raw.lanes.length) {
    panels.push(addPanel(stage, view, counts.isRaft ? "Replicas" : "Nodes", lanesLegend(raw.lanes), lanesPanel(raw.lanes, raw.findings, view)));
  }
  const outcomes = outcomesLegend(operations);
  if (operations.count) {
    panels.push(addPanel(stage, view, "Operations", outcomes.map(([colour, words]) => [colour, words]), operationsPanel(operations, raw.bands, counts)));
  }
  if (raw.clocks.length) {
    panels.push(addPanel(stage, view, "Clock offsets", raw.clocks.map((series, number) => [seriesColour(number), clockName(series)]), clockPanel(raw.clocks, raw.bands)));
  }
  if (operations.count) {
    panels.push(addPanel(stage, view, "Latency of operations", outcomes, latencyPanel(operations, raw.bands)));
    if (raw.rates.outcome.length) panels.push(...addRatePanels(stage, view, raw.rates, raw.bands));
  }
  const hair = addOverlay(stage, "hair");
  const range = addOverlay(stage, "range");
  listen(stage, view, panels, document.getElementById("tip"), hair, range);

  const words = document.getElementById("window");
  view.followers.push(() => { words.textContent = `${seconds(view.left, view.span / 1000)} to ${seconds(view.right, view.span / 1000)}` + (view.span < view.end ? ` of ${duration(view.end)}` : ""); });
  document.getElementById("whole").addEventListener("click", () => view.whole());
  document.getElementById("to-story")?.addEventListener("click", () => view.showStory(view.story));
  for (const button of document.querySelectorAll(".jump")) {
    button.addEventListener("click", () => {
      const chosen = raw.stories.find((one) => one.number === Number(button.dataset.card));
      if (chosen) {
        story.resize(storyHeight(chosen));
        view.showStory(chosen);
      } else {
        view.focus(Number(button.dataset.at));
      }
      document.getElementById("charts").scrollIntoView();
    });
  }
  connectLogs(stage, panels[0], hair);
  new ResizeObserver(() => view.changed()).observe(stage);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => view.changed());

  for (const follow of view.followers) follow();
  document.getElementById("counts").textContent = countWords(counts);
  window.REPRISE = { ...counts, view };
  window.DONE = true;
}

main();
