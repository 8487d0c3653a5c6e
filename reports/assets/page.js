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

function countsOf(raw, operations) {
  return {
    operations: operations.count, total: operations.total, ofClients: raw.operations.of_clients, threads: 0, threadsTotal: 0, boxes: 0,
    bands: raw.bands.length, clocks: raw.clocks.length, lanes: raw.lanes.length, isRaft: raw.lanes.some((lane) => lane.applied.length), findings: raw.findings.length,
    marks: raw.lanes.reduce((sum, lane) => sum + lane.marks.length, 0),
  };
}

// Return the panels; the first is the ruler.
function addPanels(stage, view, choice, { raw, operations, bands, counts }) {
  const ruler = document.createElement("canvas");
  ruler.setAttribute("aria-hidden", "true");
  document.getElementById("ruler").append(ruler);
  const panels = [new Panel(view, { canvas: ruler, height: 26, draw: drawRuler })];
  if (view.story) {
    const story = addPanel(stage, view, "Events of the finding", [], storyPanel(view, choice));
    view.followers.unshift(() => story.resize(storyHeight(view.story)));
    panels.push(story);
  }
  if (bands.length) panels.push(addPanel(stage, view, "Faults", [], faultsPanel(bands, raw.band_kinds)));
  if (raw.lanes.length) {
    panels.push(addPanel(stage, view, counts.isRaft ? "Replicas" : "Nodes", lanesLegend(raw.lanes), lanesPanel(raw.lanes, raw.findings, view)));
  }
  const outcomes = outcomesLegend(operations);
  if (operations.count) {
    const legend = outcomes.map(([colour, words]) => [colour, words]);
    if (raw.of_findings.length) legend.push(["invalid", "named by a finding", "▭"]);
    panels.push(addPanel(stage, view, "Operations", legend, operationsPanel(operations, raw.bands, raw.of_findings, counts)));
    filterOperations(panels.at(-1), choice, operations, raw.operations);
  }
  if (raw.clocks.length) {
    panels.push(addPanel(stage, view, "Clock offsets", raw.clocks.map((series, number) => [seriesColour(number), clockName(series)]), clockPanel(raw.clocks, raw.bands)));
  }
  if (operations.count) {
    panels.push(addPanel(stage, view, "Latency of operations", outcomes, latencyPanel(operations, raw.bands)));
    if (raw.rates.outcome.length) panels.push(...addRatePanels(stage, view, raw.rates, raw.bands));
  }
  return panels;
}

// Let the operations follow the filter, and say above their chart what it could not search.
function filterOperations(panel, choice, operations, raw) {
  const note = tag("p", "aside filtered");
  note.hidden = true;
  panel.canvas.before(note);
  choice.filterFollowers.push(() => {
    const { filter } = choice;
    const { first, counts } = operations.keys;
    note.hidden = !filter.isSet;
    note.textContent = `The filter shows ${amount(filter.hideOperations(operations))} of ${amount(raw.of_clients)} operations.`;
    if (filter.text && raw.packed) note.append(" This page lacks the values of most operations; history.jsonl has them.");
    if (filter.key && counts.length < operations.count) {
      note.append(` This page has keys only from ${seconds(operations.start[first])} to ${seconds(operations.start[first + counts.length - 1])}.`);
    }
  });
}

// Draw the moment as a line through all charts, and move them if it lies outside.
function followMoment(stage, ruler, choice, stories) {
  const { view } = ruler;
  const cursor = addOverlay(stage, "cursor");
  const isInView = () => choice.moment?.at >= view.left && choice.moment.at <= view.right;
  const place = () => {
    cursor.hidden = !isInView();
    if (isInView()) cursor.style.left = `${ruler.canvas.parentElement.offsetLeft + ruler.pen().x(choice.moment.at)}px`;
  };
  view.followers.push(place);
  choice.filterFollowers.push(() => view.changed());
  choice.momentFollowers.push(() => {
    const { moment } = choice;
    const story = stories.find((one) => one.number === moment?.card);
    if (story && story !== view.story) view.showStory(story);
    if (moment && !isInView()) {
      // The reader has not zoomed, so the wheel must go on to scroll the page.
      const { isOnStory } = view;
      view.move(moment.at - (view.left + view.right) / 2);
      view.isOnStory = isOnStory;
    }
    place();
  });
}

// The charts may show a story without its violation, and the moment stays with them.
function momentOfStory(story) {
  const isShown = story.at_us >= 0 && story.at_us <= story.right_us;
  const at = isShown ? story.at_us : story.events.findLast((event) => event.at_us <= story.right_us).at_us;
  return { at, card: story.number };
}

function momentOfButton({ dataset }) {
  return { at: Number(dataset.at), card: Number(dataset.card) };
}

// A page opens at its first finding.
function defaultMoment(stories) {
  if (stories.length) return { ...momentOfStory(stories[0]), isDefault: true };
  const button = document.querySelector(".jump[data-card]");
  return button && { ...momentOfButton(button), isDefault: true };
}

function connectButtons(view, choice, stories) {
  const showStory = (story) => {
    view.showStory(story);
    choice.select({ ...momentOfStory(story), anchor: "charts", isJump: true });
  };
  const words = document.getElementById("window");
  view.followers.push(() => { words.textContent = `${seconds(view.left, view.span / 1000)} to ${seconds(view.right, view.span / 1000)}` + (view.span < view.end ? ` of ${duration(view.end)}` : ""); });
  document.getElementById("whole").addEventListener("click", () => view.whole());
  document.getElementById("to-story")?.addEventListener("click", () => showStory(view.story));
  for (const button of document.querySelectorAll(".jump")) {
    button.addEventListener("click", () => {
      const chosen = stories.find((one) => one.number === Number(button.dataset.card));
      if (chosen) view.showStory(chosen);
      else view.focus(Number(button.dataset.at));
      choice.select({ ...momentOfButton(button), anchor: "charts", isJump: true });
      goTo(document.getElementById("charts"));
    });
  }
}

async function main() {
  const raw = JSON.parse(document.getElementById("data").textContent);
  const operations = await loadOperations(raw.operations);
  const choice = new Choice(raw.nodes);
  // Followers run in this order. The Raft logs decide the height of the bar, and that the logs'.
  if (raw.replica_logs) await connectReplicaLogs(choice, raw);
  dockBar(choice);
  connectLogs(choice);
  const storyLines = connectStories(choice);

  const stage = document.getElementById("stage");
  const view = new View(raw.end_us);
  if (raw.stories.length) view.showStory(raw.stories[0]);
  const counts = countsOf(raw, operations);
  const faultNames = new Map(Object.entries(raw.fault_names));
  const bands = raw.bands.map((band) => ({ ...band, name: faultNames.get(band.label) ?? band.label }));
  const panels = addPanels(stage, view, choice, { raw, operations, bands, counts });
  const overlays = { hair: addOverlay(stage, "hair"), range: addOverlay(stage, "range") };
  listen(stage, view, panels, choice, overlays);
  listenToKeys(stage, view);
  connectTips(stage, panels, choice, operations);
  followMoment(stage, panels[0], choice, raw.stories);
  connectButtons(view, choice, raw.stories);

  connectSteps(choice, eventsOf(raw, bands, storyLines));
  connectFilter(choice, operations.keys.names);
  connectShortcuts();
  choice.select(defaultMoment(raw.stories));
  // An observer also reports the first size, and to draw a long run twice takes time.
  let drawnWidth = stage.clientWidth;
  new ResizeObserver(() => {
    if (stage.clientWidth !== drawnWidth) view.changed();
    drawnWidth = stage.clientWidth;
  }).observe(stage);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => view.changed());

  document.getElementById("counts").textContent = countWords(counts);
  // This draws the charts, and only then goes to a place, which they move.
  new Address(choice, view, storyLines).connect();
  window.REPRISE = Object.assign(counts, { view });
  window.DONE = true;
}

main();
