"use strict";
// What each stored page does: copy a command, and go to a part of itself.

// Without the clipboard, which a page from plain HTTP lacks, the command is selected.
async function copyCommand(button) {
  const command = button.previousElementSibling;
  try {
    await navigator.clipboard.writeText(command.textContent);
    button.textContent = "Copied";
  } catch {
    getSelection().selectAllChildren(command);
    button.textContent = "Selected";
  }
  setTimeout(() => { button.textContent = "Copy"; }, 1500);
}

for (const button of document.querySelectorAll(".copy")) button.addEventListener("click", () => copyCommand(button));

// Open the folds around a part, scroll to it, and let the keyboard go on from there.
function goTo(part) {
  if (!part) return;
  for (let fold = part.closest("details"); fold; fold = fold.parentElement.closest("details")) fold.open = true;
  const focused = part.querySelector("#stage") ?? part;
  if (!focused.hasAttribute("tabindex")) focused.tabIndex = -1;
  focused.focus({ preventScroll: true });
  part.scrollIntoView();
}

// A browser opens the folds around the target of a link, but not a target that is a fold.
function openTarget() {
  document.querySelector("details:target")?.setAttribute("open", "");
}

addEventListener("hashchange", openTarget);
addEventListener("load", openTarget);
