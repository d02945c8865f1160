import { load, on, parse, report } from "./page.js";

const pageRows = 50;
const maxRows = 1000;
const rows = document.getElementById("rows");
const stop = document.getElementById("stop");
const tail = document.getElementById("tail");

let loading = false;

/**
 * Appends the next page, and those of a search until the list has so many rows or the user stops it.
 * @param {number} wanted
 * @returns {Promise<void>}
 */
async function loadMore(wanted) {
  const href = document.getElementById("more")?.getAttribute("href");
  if (!rows || !stop || !href || loading) return;
  loading = true;
  stop.hidden = !document.querySelector("progress");
  const page = await load(href);
  loading = false;
  // The tail takes the link away when it drops rows, which it may have done meanwhile.
  if (page && document.getElementById("more")) {
    const focused = document.activeElement?.id === "more";
    const first = page.querySelector("summary");
    rows.append(...page.querySelectorAll("#rows > *"));
    // Only the page on which the expression first failed names that record.
    const failed = document.getElementById("failures")?.textContent;
    for (const id of failed ? ["progress", "end"] : ["progress", "failures", "end"]) {
      document.getElementById(id)?.replaceChildren(...(page.getElementById(id)?.childNodes ?? []));
    }
    if (focused) (first ?? document.getElementById("more"))?.focus();
  }
  const goesOn = page && !stop.hidden && rows.childElementCount < wanted && document.querySelector("[data-searching]");
  if (goesOn) await loadMore(wanted);
  else stop.hidden = true;
}

on("click", "#more", (_, event) => {
  if (!rows || rows.childElementCount >= maxRows || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  void loadMore(rows.childElementCount + pageRows);
});
on("click", "#stop", (button) => button.setAttribute("hidden", ""));
if (document.querySelector("[data-searching]")) void loadMore(pageRows);

/** @type {EventSource | undefined} */
let stream;
const source = new URL(tail?.dataset.href ?? "", location.href);

/**
 * Opens or closes the tail's stream, as the button and the tab's visibility say. The URL has the last
 * cursor, so a new stream goes on without a gap or a repeat.
 * @returns {void}
 */
function connect() {
  stream?.close();
  if (!rows || tail?.ariaPressed !== "true" || document.hidden) return;
  stream = new EventSource(source);
  stream.addEventListener("open", () => report(""));
  stream.addEventListener("row", (event) => {
    source.searchParams.set("cursor", event.lastEventId);
    rows.prepend(parse(JSON.parse(event.data)));
    while (rows.childElementCount > maxRows) {
      rows.lastElementChild?.remove();
      document.getElementById("end")?.replaceChildren(); // the older records would follow a gap
    }
  });
  stream.addEventListener("failure", (event) => {
    follow(false);
    report(`The tail has ended. ${JSON.parse(event.data)}`);
  });
  stream.addEventListener("error", () => {
    stream?.close();
    report("The tail is interrupted, and will go on where it was. Reload the page if that lasts.");
    setTimeout(connect, 2000);
  });
}

/**
 * @param {boolean} wanted
 * @returns {void}
 */
function follow(wanted) {
  if (!tail) return;
  tail.ariaPressed = String(wanted);
  history.replaceState(null, "", wanted ? "#live" : location.search);
  report("");
  connect();
}

on("click", "#tail", (button) => follow(button.ariaPressed !== "true"));
on("click", "#rows summary", () => follow(false)); // or the record would scroll away
document.addEventListener("visibilitychange", connect);
if (location.hash === "#live") follow(true);
