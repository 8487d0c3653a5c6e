"use strict";
// The tooltip of the charts, for a mouse, a finger and the keyboard.

// The rows of all charts are higher than this.
const ROW_STEP = 3;

// `x` and `y` are in the window. Without `words`, the tooltip goes.
function showTip(words, x, y) {
  const tip = document.getElementById("tip");
  tip.hidden = !words;
  if (!words) return;
  const [title, ...lines] = words;
  tip.replaceChildren(tag("b", "", title), ...lines.filter(Boolean).map((line) => tag("div", "", line)));
  const { width, height } = tip.getBoundingClientRect();
  const left = x + 16 + width > document.documentElement.clientWidth ? x - 16 - width : x + 16;
  const top = y + 16 + height > innerHeight ? y - 16 - height : y + 16;
  tip.style.left = `${scrollX + Math.max(4, left)}px`;
  tip.style.top = `${scrollY + Math.max(4, top)}px`;
}

// Return each tooltip that a mouse would get from top to bottom at the time `at`, with its place.
function tipsAt(panels, at) {
  const tips = new Map();
  for (const panel of panels.filter((one) => one.find)) {
    const pen = panel.pen();
    for (let y = 1; y < pen.height; y += ROW_STEP) {
      const words = panel.find(pen.x(at), y, pen);
      if (words && !tips.has(String(words))) tips.set(String(words), { words, panel, y });
    }
  }
  return [...tips.values()];
}

// Return the row of the next operation that the filter keeps, or with a `step` of -1 of the one before.
function nextOperation(operations, moment, step) {
  const later = firstAtLeast(operations.start, moment?.at ?? 0);
  let row = moment?.row === undefined ? later + Math.min(0, step) : moment.row + step;
  while (operations.hidden[row]) row += step;
  return row >= 0 && row < operations.count ? row : undefined;
}

function connectTips(stage, panels, choice, operations) {
  const show = ({ words, panel, y }) => {
    const top = () => panel.canvas.getBoundingClientRect().top + y;
    if (top() < innerHeight / 6 || top() > innerHeight * 2 / 3) scrollBy({ top: top() - innerHeight / 2 });
    showTip(words, panel.canvas.getBoundingClientRect().left + panel.pen().x(choice.moment.at), top());
  };
  const selectOperation = (step) => {
    const row = nextOperation(operations, choice.moment, step);
    if (row === undefined) return;
    const words = operationWords(operations, row);
    choice.select({ at: operations.start[row], row, anchor: "charts" });
    const panel = panels.find((one) => one.canvas.ariaLabel === "Operations");
    show(tipsAt([panel], choice.moment.at).find((tip) => String(tip.words) === String(words)) ?? { words, panel, y: 0 });
  };
  let place = -1;
  const readOn = () => {
    const tips = choice.moment ? tipsAt(panels, choice.moment.at) : [];
    if (tips.length) show(tips[++place % tips.length]);
  };
  choice.momentFollowers.push(() => {
    place = -1;
    showTip(null);
  });
  stage.addEventListener("keydown", (event) => {
    const act = { n: () => selectOperation(1), p: () => selectOperation(-1), Enter: readOn }[event.key];
    if (event.target === stage && !hasModifier(event)) act?.();
  });
  // These come first, so that what a key or a finger does next can show another tooltip.
  for (const type of ["keydown", "pointerdown"]) addEventListener(type, () => showTip(null), { capture: true });
}
