"use strict";
// The time axis that all charts share: the visible period, the gestures that change it, and the canvases that follow it.
// panels.js draws the charts.

const GUTTER = 104;
const ZOOM_MIN_US = 50;

class View {
  constructor(end) {
    this.end = end;
    this.left = 0;
    this.right = end;
    this.followers = [];
  }

  get span() { return this.right - this.left; }

  show(left, right) {
    const span = Math.min(this.end, Math.max(ZOOM_MIN_US, right - left));
    const middle = (left + right) / 2;
    this.left = Math.max(0, Math.min(this.end - span, middle - span / 2));
    this.right = this.left + span;
    this.isOnStory = false;
    this.changed();
  }

  showStory(story) {
    this.story = story;
    this.show(story.left_us, story.right_us);
    this.isOnStory = true;
  }

  zoom(factor, around) { this.show(around - (around - this.left) * factor, around + (this.right - around) * factor); }
  move(distance) { this.show(this.left + distance, this.right + distance); }
  whole() { this.show(0, this.end); }
  focus(at) {
    const span = Math.min(this.end, Math.max(this.end / 12, 2 * ZOOM_MIN_US));
    this.show(at - span / 2, at + span / 2);
  }

  // Redraw once per frame, however many events a gesture causes.
  changed() {
    this.frame ||= requestAnimationFrame(() => this.redraw());
  }

  redraw() {
    cancelAnimationFrame(this.frame);
    this.frame = 0;
    for (const follow of this.followers) follow();
  }
}

// The colours of report.css by name, which differ between light and dark mode.
function palette() {
  const style = getComputedStyle(document.documentElement);
  return new Proxy({}, { get: (_, name) => style.getPropertyValue("--" + name).trim() });
}

// The colours of lines that stand for a name, such as an operation or a node, and mean nothing else.
function seriesColour(number) {
  return `series-${number % 6}`;
}

function tag(name, className, ...children) {
  const element = document.createElement(name);
  element.className = className;
  element.append(...children);
  return element;
}

// Such keys belong to the browser.
function hasModifier(event) {
  return event.ctrlKey || event.metaKey || event.altKey;
}

// Return a tooltip with the moment that a click selects: a pixel is too coarse to hit an event's time.
function withMoment(moment, words) {
  return Object.assign(words, { moment });
}

class Panel {
  // `draw(pen)` paints; `find(x, y, pen)` returns the tooltip at a point, [title, ...lines], or null.
  constructor(view, { canvas, height, draw, find }) {
    Object.assign(this, { view, canvas, draw, find });
    this.resize(height);
    view.followers.push(() => this.paint());
  }

  resize(height) {
    this.height = height;
    this.canvas.style.height = height + "px";
  }

  pen() {
    const width = this.canvas.clientWidth;
    const { left, span } = this.view;
    const scale = (width - GUTTER) / span;
    return {
      width, height: this.height, left, right: this.view.right, span,
      x: (us) => GUTTER + (us - left) * scale,
      us: (x) => left + (x - GUTTER) / scale,
    };
  }

  paint() {
    const ratio = window.devicePixelRatio || 1;
    const pen = this.pen();
    this.canvas.width = Math.round(pen.width * ratio);
    this.canvas.height = Math.round(this.height * ratio);
    pen.ratio = ratio;
    pen.context = this.canvas.getContext("2d");
    pen.context.scale(ratio, ratio);
    pen.colour = palette();
    pen.sans = getComputedStyle(document.body).fontFamily;
    this.draw(pen);
  }
}

function ticks(pen) {
  // A step is up to 2.5 times what is wanted, so even a phone has two ticks.
  const wanted = pen.span / Math.max(5, (pen.width - GUTTER) / 110);
  const power = 10 ** Math.floor(Math.log10(wanted));
  const step = Math.max(1, [1, 2, 5, 10].map((factor) => factor * power).find((size) => size >= wanted));
  const found = [];
  for (let at = Math.ceil(pen.left / step) * step; at <= pen.right; at += step) found.push(at);
  return { step, found };
}

function drawGrid(pen) {
  const { context, colour } = pen;
  context.strokeStyle = colour.grid;
  context.lineWidth = 1;
  context.beginPath();
  for (const at of ticks(pen).found) {
    const x = Math.round(pen.x(at)) + 0.5;
    context.moveTo(x, 0);
    context.lineTo(x, pen.height);
  }
  context.stroke();
}

function drawRuler(pen) {
  const { context, colour } = pen;
  const { step, found } = ticks(pen);
  context.fillStyle = colour.soft;
  context.font = "12px " + pen.sans;
  context.textBaseline = "middle";
  let taken = -Infinity;
  for (const at of found) {
    const words = seconds(at, step);
    const x = pen.x(at);
    const half = context.measureText(words).width / 2;
    context.fillRect(Math.round(x), pen.height - 5, 1, 5);
    const left = Math.max(GUTTER - half, Math.min(pen.width - 2 * half, x - half));
    if (left < taken + 6) continue;
    context.fillText(words, left, pen.height / 2 - 3);
    taken = left + 2 * half;
  }
}

// Clear the area left of the axis and draw the labels there.
function drawLabels(pen, labels) {
  const { context, colour } = pen;
  context.fillStyle = colour.card;
  context.fillRect(0, 0, GUTTER - 1, pen.height);
  context.textBaseline = "middle";
  for (const { y, text, small, bold } of labels) {
    context.fillStyle = small || !bold ? colour.soft : colour.ink;
    context.font = (bold ? "600 13px " : small ? "11px " : "12.5px ") + pen.sans;
    context.fillText(text, 0, y, GUTTER - 12);
  }
}

// Draw `text` if it fits and return whether it did, so that callers can try a shorter one.
function drawText(pen, text, x, y, space, ink, font) {
  if (space < 14) return false;
  const { context } = pen;
  context.font = font || "11.5px " + pen.sans;
  if (context.measureText(text).width > space) return false;
  context.fillStyle = ink;
  context.textBaseline = "middle";
  context.fillText(text, x, y);
  return true;
}

// Handle gestures on all charts.
function listen(stage, view, panels, choice, { hair, range }) {
  const place = (event) => {
    const box = stage.getBoundingClientRect();
    const canvas = panels[0].canvas.getBoundingClientRect();
    const pen = panels[0].pen();
    const x = Math.max(GUTTER, Math.min(pen.width, event.clientX - canvas.left));
    return { x, us: pen.us(x), onStage: x + canvas.left - box.left };
  };
  let drag = null;

  stage.addEventListener("wheel", (event) => {
    if (event.target.tagName !== "CANVAS") return;
    const sideways = Math.abs(event.deltaX) > Math.abs(event.deltaY);
    // Unless the reader has zoomed in, scrolling down scrolls the page.
    if (!sideways && event.deltaY > 0 && (view.isOnStory || view.span >= view.end)) return;
    event.preventDefault();
    if (sideways) view.move((event.deltaX / 800) * view.span);
    else view.zoom(1.0018 ** event.deltaY, place(event).us);
  }, { passive: false });

  stage.addEventListener("pointerdown", (event) => {
    if (event.target.tagName !== "CANVAS" || event.button !== 0) return;
    drag = { from: place(event), moving: event.shiftKey, left: view.left, right: view.right };
    event.target.setPointerCapture(event.pointerId);
  });

  stage.addEventListener("pointermove", (event) => {
    const here = place(event);
    if (drag && drag.moving) {
      const shift = ((drag.from.x - here.x) / (panels[0].pen().width - GUTTER)) * view.span;
      view.show(drag.left + shift, drag.right + shift);
      return;
    }
    if (drag) {
      range.hidden = Math.abs(here.x - drag.from.x) < 4;
      range.style.left = Math.min(here.onStage, drag.from.onStage) + "px";
      range.style.width = Math.abs(here.onStage - drag.from.onStage) + "px";
      return;
    }
    const panel = panels.find((candidate) => candidate.canvas === event.target);
    hair.hidden = !panel;
    hair.style.left = here.onStage + "px";
    showTip(panel && wordsAt(panel, event), event.clientX, event.clientY);
  });

  stage.addEventListener("pointerup", (event) => {
    if (!drag) return;
    const here = place(event);
    if (!drag.moving && !range.hidden) view.show(Math.min(drag.from.us, here.us), Math.max(drag.from.us, here.us));
    const panel = panels.find((candidate) => candidate.canvas === event.target);
    if (panel && !drag.moving && range.hidden && event.offsetX >= GUTTER) {
      const words = wordsAt(panel, event);
      choice.select({ at: Math.round(here.us), ...words?.moment, anchor: "charts" });
      showTip(words, event.clientX, event.clientY);
    }
    range.hidden = true;
    drag = null;
  });

  // A finger that goes on to scroll the page.
  stage.addEventListener("pointercancel", () => {
    range.hidden = true;
    drag = null;
  });

  stage.addEventListener("pointerleave", (event) => {
    hair.hidden = true;
    // A finger leaves as soon as it has tapped.
    if (event.pointerType === "mouse") showTip(null);
  });
  stage.addEventListener("dblclick", (event) => { if (event.target.tagName === "CANVAS") view.whole(); });
}

function listenToKeys(stage, view) {
  stage.addEventListener("keydown", (event) => {
    const middle = (view.left + view.right) / 2;
    const act = {
      ArrowLeft: () => view.move(-view.span / 5), ArrowRight: () => view.move(view.span / 5),
      "+": () => view.zoom(0.6, middle), "=": () => view.zoom(0.6, middle), "-": () => view.zoom(1 / 0.6, middle), 0: () => view.whole(),
    }[event.key];
    if (!act || hasModifier(event)) return;
    event.preventDefault();
    act();
  });
}

function wordsAt(panel, event) {
  const box = panel.canvas.getBoundingClientRect();
  return panel.find?.(event.clientX - box.left, event.clientY - box.top, panel.pen());
}
