"use strict";
// The address of a report, which holds its place, moment, zoom and filter, as in
// #finding-1&at=2.91&line=4&from=2.5&to=3&node=n1&node=n3&key=r2&text=read.

// Browsers refuse a page that changes its address many times a second.
const ZOOM_PAUSE_MS = 120;

function microseconds(text) {
  return Math.round(parseFloat(text) * 1e6);
}

class Address {
  // The page must be as it opens without an address.
  constructor(choice, view, storyLines) {
    Object.assign(this, { choice, view, storyLines, anchor: "" });
    this.opening = { moment: choice.moment, story: view.story, left: view.left, right: view.right };
  }

  connect() {
    this.arrive(true);
    // Entries that the page has seen have a state. The browser scrolls back to those by itself.
    addEventListener("popstate", () => this.arrive(!history.state));
    this.choice.momentFollowers.push(() => {
      const { anchor, isJump } = this.choice.moment ?? {};
      this.write(isJump ? "" : "moment", anchor);
    });
    this.choice.filterFollowers.push(() => this.write("filter"));
    this.view.followers.push(() => {
      this.timer ||= setTimeout(() => {
        this.timer = 0;
        this.write("zoom", "charts");
      }, ZOOM_PAUSE_MS);
    });
  }

  arrive(scrolls) {
    const [first] = location.hash.slice(1).split("&");
    this.anchor = first.includes("=") ? "" : first;
    // A plain link to a part of the page must not undo the choice.
    const isPlainLink = !history.state && !location.hash.includes("=");
    if (!isPlainLink) this.read(new URLSearchParams(location.hash.slice(1)));
    this.written = this.fields();
    this.lastChange = "";
    history.replaceState({}, "", location.hash || this.written ? this.hash() : location.href);
    if (!scrolls) return;
    this.view.redraw();
    goTo(document.getElementById(this.anchor));
    const { line } = this.choice.moment ?? {};
    if (line && this.anchor === line.anchor) {
      line.element.closest("details")?.setAttribute("open", "");
      line.element.scrollIntoView({ block: "nearest" });
    }
  }

  read(fields) {
    const { choice, view, opening } = this;
    this.isReading = true;
    choice.narrow({ nodes: fields.getAll("node"), key: fields.get("key") ?? "", text: fields.get("text") ?? "" });
    if (opening.story) view.showStory(opening.story);
    else view.whole();
    choice.select(this.momentOf(fields));
    const [left, right] = ["from", "to"].map((name) => microseconds(fields.get(name)));
    if (left < right && !this.shows(left, right)) view.show(left, right);
    this.isReading = false;
  }

  shows(left, right) {
    return Math.abs(this.view.left - left) < 1 && Math.abs(this.view.right - right) < 1;
  }

  momentOf(fields) {
    const at = microseconds(fields.get("at"));
    if (!Number.isFinite(at)) return this.opening.moment;
    const line = this.storyLines[Number(fields.get("line")) - 1];
    if (line?.at === at) return momentOfLine(line);
    return { at: Math.min(this.view.end, at), card: Number(fields.get("finding")) };
  }

  fields() {
    const { choice: { moment, filter }, view, opening } = this;
    const fields = new URLSearchParams();
    if (moment && !moment.isDefault) {
      fields.set("at", moment.at / 1e6);
      const line = this.storyLines.indexOf(moment.line) + 1;
      if (line) fields.set("line", line);
      else if (moment.card) fields.set("finding", moment.card);
    }
    if (fields.has("at") || !this.shows(opening.left, opening.right)) {
      fields.set("from", Math.round(view.left) / 1e6);
      fields.set("to", Math.round(view.right) / 1e6);
    }
    for (const node of filter.nodes) fields.append("node", node);
    if (filter.key) fields.set("key", filter.key);
    if (filter.text) fields.set("text", filter.text);
    return String(fields);
  }

  hash() {
    return "#" + [this.anchor, this.written].filter(Boolean).join("&");
  }

  // Changes of one kind in a row share an entry of the history, or Back would never leave the page.
  // A jump has no kind, and always gets an entry.
  write(change, anchor = this.anchor) {
    if (this.isReading || (change && this.fields() === this.written)) return;
    Object.assign(this, { anchor, written: this.fields() });
    if (change && change === this.lastChange) history.replaceState({}, "", this.hash());
    else history.pushState({}, "", this.hash());
    this.lastChange = change;
  }
}
