// @ts-check
// A number with the graph of its last hour.
import {ask, h} from "./ui.js";
import {svg, text} from "./kit.js";

/**
 * @typedef {{retained_bytes: number, held_by?: {sink?: string, topic?: string}}} Log what a database keeps for a source
 * @typedef {{ms: number, rate: number, lag: number, delay_ms: number, store_dollars_a_day: number, store_writes_a_day: number,
 *   store_burst_writes_a_day?: number, lag_unknown?: boolean,
 *   logs?: Record<string, Log>}} Point
 */

const hour = 3600000, step = 10000;

/**
 * everyStep reads a resource now and for each new point of the history, until the function that it returns is called. It ignores failures,
 * which the board reports as a lost connection.
 * @param {string} path @param {(answer: any) => void} got
 */
export function everyStep(path, got) {
  const read = () => ask(path).then(got, () => {});
  const timer = setInterval(() => { if (!document.hidden) read(); }, step);
  read();
  return () => clearInterval(timer);
}

/**
 * figure returns a number with its graph.
 * @param {string} name
 * @param {(p: Point) => number|undefined} of returns the value of a point; the graph has a gap where there is none
 * @param {(n: number) => string} format
 * @param {number} least the lowest top of the graph, so that small changes look small
 */
export function figure(name, of, format, least) {
  const heading = h("h2", {}, name), value = h("b", {}), note = h("small", {}), span = h("span", {}), peak = h("span", {});
  const area = svg("path", {class: "area"}), line = svg("path", {class: "line"});
  const element = h("section", {class: "panel stat"}, heading, value, note,
    svg("svg", {viewBox: "0 0 300 40", preserveAspectRatio: "none", "aria-hidden": "true"}, area, line), h("p", {class: "axis"}, span, peak));
  return {element, heading, set(/** @type {Point[]} */ points, /** @type {string} */ says, /** @type {boolean} */ warn) {
    const last = points.at(-1), now = of(last), most = Math.max(...points.map((p) => of(p) ?? 0)), top = Math.max(least, most * 1.1);
    const width = Math.min(hour, Math.max(60000, last.ms - points[0].ms));
    const runs = [[]];
    for (const p of points) {
      if (of(p) === undefined) runs.push([]);
      else runs.at(-1).push([(300 - (last.ms - p.ms) / width * 300).toFixed(1), (39 - of(p) / top * 38).toFixed(1)]);
    }
    const drawn = runs.filter((run) => run.length > 0);
    line.setAttribute("d", drawn.map((run) => "M" + run.join("L")).join(""));
    area.setAttribute("d", drawn.map((run) => `M${run[0][0]},40L${run.join("L")}V40Z`).join(""));
    text(value, now === undefined || warn && now === 0 ? "–" : format(now));
    text(note, says);
    note.className = warn ? "error" : "muted";
    text(span, width > hour - 60000 ? "last hour" : `last ${Math.round(width / 60000)} min`);
    text(peak, most > 0 ? "peak " + format(most) : "");
  }};
}

/** holdup says what a source waits for. @param {Log["held_by"]} by @param {(topic: string) => string} nameOf */
export const holdup = (by, nameOf) => (by.sink ? `held up by ${nameOf(by.topic)} in ${by.sink}` : "held up: no sink reads this source");
