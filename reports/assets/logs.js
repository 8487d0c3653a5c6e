"use strict";
// The logs beside the charts: they open at the first finding, and follow clicks on the charts. reports/merged_logs.py makes their rows.

function connectLogs(stage, panel, hair) {
  const box = document.querySelector("#logs .rows");
  if (!box) return;
  const rows = [...box.querySelectorAll(".merged li")];
  // What led to a moment stands above it, so it gets most of the room.
  const scrollTo = (row) => { if (row) box.scrollTop = row.offsetTop - box.clientHeight * 0.7; };
  const show = (at) => {
    const visible = rows.filter((row) => !row.hidden);
    const row = visible.findLast((one) => Number(one.dataset.at) <= at) || visible[0];
    box.querySelector(".chosen")?.classList.remove("chosen");
    row?.classList.add("chosen");
    scrollTo(row);
  };

  const findings = rows.filter((row) => row.matches(".log-finding"));
  scrollTo(findings.find((row) => row.children[1].textContent === "finding 1") || findings[0]);
  // The charts may show a story without its violation, and the logs stay with them.
  const { view } = panel;
  if (view.story?.at_us > view.right) show(view.right);
  for (const button of document.querySelectorAll(".jump")) button.addEventListener("click", () => show(Math.min(view.right, Number(button.dataset.at))));
  let pressedX = 0;
  stage.addEventListener("pointerdown", (event) => { pressedX = event.clientX; });
  stage.addEventListener("pointerup", (event) => {
    if (event.target.tagName !== "CANVAS" || Math.abs(event.clientX - pressedX) >= 4) return;
    show(panel.pen().us(event.clientX - panel.canvas.getBoundingClientRect().left));
  });

  box.addEventListener("pointerover", (event) => {
    const at = Number(event.target.closest("li")?.dataset.at);
    const pen = panel.pen();
    hair.hidden = !(at >= pen.left && at <= pen.right);
    hair.style.left = pen.x(at) + panel.canvas.getBoundingClientRect().left - stage.getBoundingClientRect().left + "px";
  });
  box.addEventListener("pointerleave", () => { hair.hidden = true; });
  for (const choice of document.querySelectorAll("#logs input")) {
    choice.addEventListener("change", () => {
      const middle = rows.find((row) => !row.hidden && row.offsetTop >= box.scrollTop + box.clientHeight * 0.7 - 1);
      for (const row of rows) if (row.matches(".log-line, .log-gap") && row.children[1].textContent === choice.value) row.hidden = !choice.checked;
      if (middle) scrollTo(rows.slice(rows.indexOf(middle)).find((row) => !row.hidden));
    });
  }
}
