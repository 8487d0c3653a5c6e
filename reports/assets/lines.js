"use strict";
// The stories and the logs: lists of lines that select a moment, and follow moment and filter.

function momentOfLine(line) {
  return { at: line.at, line, node: line.who, card: line.card, anchor: line.anchor };
}

// Each of `lines` has its `element`, `at`, `who` and `text`. `box` takes clicks and keys.
class LineList {
  constructor(box, lines, choice) {
    Object.assign(this, { box, lines, choice, chosen: undefined });
    box.tabIndex = 0;
    box.addEventListener("click", (event) => this.clicked(event));
    box.addEventListener("keydown", (event) => this.pressed(event));
  }

  get visible() {
    return this.lines.filter((line) => !line.element.hidden);
  }

  clicked({ target }) {
    const line = this.lines.find(({ element }) => element.contains(target));
    if (!line || line.element.contains(target.closest("details, a, button"))) return;
    // A reader who drags over text wants to copy it.
    if (String(getSelection()) && line.element.contains(getSelection().focusNode)) return;
    this.select(line);
  }

  pressed(event) {
    if (event.target !== this.box || hasModifier(event)) return;
    const { visible } = this;
    const place = visible.indexOf(this.chosen);
    const line = {
      ArrowUp: visible[Math.max(0, place - 1)],
      ArrowDown: visible[Math.min(visible.length - 1, place + 1)],
      Home: visible[0],
      End: visible.at(-1),
      Enter: this.chosen,
    }[event.key];
    if (!line) return;
    event.preventDefault();
    this.select(line);
  }

  select(line) {
    this.choice.select(momentOfLine(line));
    line.element.scrollIntoView({ block: "nearest" });
  }

  // Mark the line of the moment, or else the last one before it.
  mark() {
    const { moment } = this.choice;
    this.chosen?.element.removeAttribute("aria-current");
    this.chosen = moment && this.lineOf(moment);
    this.chosen?.element.setAttribute("aria-current", "time");
    this.chosen?.element.classList.toggle("earlier", this.chosen.at < moment.at);
  }

  lineOf({ at, line, card }) {
    const { visible } = this;
    const then = visible.filter((one) => one.at === at);
    return then.find((one) => one === line)
      ?? then.find((one) => one.who === line?.who && line.text.startsWith(one.text))
      ?? then.find((one) => one.who === `finding ${card}`)
      ?? visible.findLast((one) => one.at <= at);
  }
}

// Hide the lines that `keeps` refuses, and say so in `note`.
function hideLines(lines, keeps, note) {
  for (const line of lines) line.element.hidden = !keeps(line);
  const left = lines.filter((line) => !line.element.hidden).length;
  note.hidden = left === lines.length;
  note.textContent = `The filter shows ${amount(left)} of ${amount(lines.length)} lines.`;
}

function storyLine(element) {
  const anchor = element.closest(".card")?.id;
  // The filter must not find what the reader cannot see, such as folded source code.
  const words = element.querySelector(".text").cloneNode(true);
  for (const folded of words.querySelectorAll("details > :not(summary)")) folded.remove();
  for (const part of words.querySelectorAll("*")) part.before(" ");
  return {
    element,
    anchor,
    card: Number(anchor?.replace("finding-", "")),
    at: Number(element.dataset.at),
    who: element.querySelector(".who").textContent,
    text: words.textContent,
  };
}

// Return the lines of all stories.
function connectStories(choice) {
  return [...document.querySelectorAll("ol.lines")].flatMap((box) => {
    const lines = [...box.querySelectorAll("li[data-at]")].map(storyLine);
    const list = new LineList(box, lines, choice);
    const note = tag("p", "aside filtered");
    note.hidden = true;
    box.after(note);
    box.setAttribute("aria-label", "What led to it. The arrow keys select a line.");
    choice.filterFollowers.push(() => hideLines(lines, (line) => choice.filter.keepsLine(line), note));
    choice.followBoth(() => list.mark());
    return lines;
  });
}

function logLine(element) {
  return {
    element,
    anchor: "charts",
    at: Number(element.dataset.at),
    who: element.parentElement.dataset.node ?? element.querySelector("b").textContent,
    text: element.lastElementChild.textContent,
  };
}

function keepsLogLine(filter, line) {
  if (line.element.matches(".log-finding")) return true;
  // What the reader looks for may be in the part that is left out.
  if (line.element.matches(".log-gap")) return filter.keepsNode(line.who);
  return filter.keepsLine(line);
}

// reports/merged_logs.py makes the rows. Those without a time can only be filtered.
function connectLogs(choice) {
  const box = document.querySelector("#logs .rows");
  if (!box) return;
  const lines = [...box.querySelectorAll("li")].map(logLine);
  const list = new LineList(box, lines.filter((line) => !Number.isNaN(line.at)), choice);
  const scroll = () => {
    if (!choice.moment || !list.lines.length) return;
    // What led to a moment stands above it, so it gets most of the room.
    box.scrollTop = (list.chosen?.element.offsetTop ?? 0) - box.clientHeight * 0.6;
  };
  choice.momentFollowers.push(() => {
    list.mark();
    // A line must not move away under the pointer.
    if (!lines.includes(choice.moment?.line)) scroll();
  });
  choice.filterFollowers.push(() => {
    const note = document.querySelector("#logs .filtered");
    hideLines(lines, (line) => keepsLogLine(choice.filter, line), note);
    list.mark();
    scroll();
  });
}
