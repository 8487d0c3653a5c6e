"use strict";
// What the reader has chosen, a moment and a filter.
// All parts of the page follow one `Choice`; they do not know of each other.

class Choice {
  constructor(nodes) {
    // `at` is in µs. Several lines may share that time, so `line` is the one that was chosen.
    // `node` is whom the moment is about, `card` the number of its finding, and `anchor` the part
    // of the page where it was chosen. `isJump` says that the page scrolls there, and `row` is that
    // of an operation. All but `at` may be missing.
    this.moment = null;
    this.filter = new Filter(nodes);
    this.momentFollowers = [];
    this.filterFollowers = [];
  }

  // Whether the page differs from how it opens.
  get isMade() {
    return this.filter.isSet || Boolean(this.moment && !this.moment.isDefault);
  }

  select(moment) {
    this.moment = moment;
    for (const follow of this.momentFollowers) follow();
  }

  narrow(changes) {
    this.filter = this.filter.with(changes);
    for (const follow of this.filterFollowers) follow();
  }

  followBoth(follow) {
    this.momentFollowers.push(follow);
    this.filterFollowers.push(follow);
  }
}
