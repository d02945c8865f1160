/**
 * @param {string} selector
 * @returns {HTMLElement[]}
 */
function all(selector) {
  return [...document.querySelectorAll(selector)].filter((element) => element instanceof HTMLElement);
}

/**
 * @param {number} by
 * @returns {void}
 */
function moveFocus(by) {
  const rows = all("summary, tbody tr").flatMap((row) => (row.tagName === "SUMMARY" ? row : (row.querySelector("a") ?? [])));
  rows[Math.max(rows.findIndex((row) => row === document.activeElement) + by, 0)]?.focus();
}

/** @type {Record<string, () => unknown>} */
const actions = {
  "/": () => all("[type=search]")[0]?.focus(),
  "?": () => all("#keys")[0]?.togglePopover(),
  j: () => moveFocus(1),
  k: () => moveFocus(-1),
  l: () => all("#tail")[0]?.click(),
};

let going = false;

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || document.activeElement?.matches("input, select, textarea")) return;
  if (going) {
    all(".side nav a").find((link) => link.textContent[0].toLowerCase() === event.key)?.click();
  } else if (Object.hasOwn(actions, event.key)) {
    event.preventDefault();
    actions[event.key]();
  }
  going = !going && event.key === "g";
});
