import { on } from "./page.js";

on("pointermove", ".chart svg", (plot, event) => {
  const chart = plot.parentElement;
  if (!chart?.dataset.values) return;
  const values = chart.dataset.values.split("|");
  const last = values.length - 1;
  const box = plot.getBoundingClientRect();
  const step = Math.min(Math.max(Math.round(((event.clientX - box.left) / box.width) * last), 0), last);
  const time = new Date(Number(chart.dataset.end) - (last - step) * Number(chart.dataset.step));
  plot.querySelector(".pointer")?.setAttribute("d", `M${(100 * step) / last} 0V100`);
  chart.querySelector(".pointed")?.replaceChildren(`${values[step]} at ${time.toISOString().slice(11, 19)} UTC`);
});
