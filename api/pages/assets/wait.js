// @ts-check
// Why a table does not show some records yet.
import {dateAndTime, duration, h, timeOfDay} from "./ui.js";
import {count} from "./kit.js";

/** @typedef {{cause: string, reason: string, property?: string, since_ms: number, until_ms?: number, turn_ms?: number, behind?: boolean}} Wait */

const clock = (/** @type {number} */ ms) => (Math.abs(Date.now() - ms) < 43200000 ? timeOfDay(ms) : dateAndTime(ms));

/** waitText returns the reason for a wait, its expected end, and the property that changes it. For the cost limit, paceText has the advice. */
export function waitText(/** @type {Wait} */ w) {
  const paced = w.turn_ms && (w.cause === "cost-limit" || w.cause === "interval");
  return [w.until_ms ? `Records wait for ${w.reason} until about ${clock(w.until_ms)}. `
    : `Records have been waiting for ${w.reason} since ${clock(w.since_ms)}. `,
    paced ? `The commit interval is ${duration(w.turn_ms)}. ` : "",
    w.property && w.cause !== "cost-limit" ? ["To change that, set ", h("code", {}, w.property), "."] : ""];
}

/** waitSummary returns one sentence for each reason for which tables wait. */
export function waitSummary(/** @type {Wait[]} */ waits) {
  const byReason = Map.groupBy(waits, (w) => w.reason + (w.property ? ` (${w.property})` : ""));
  return [...byReason].map(([reason, all]) => `The records of ${count(all.length, "table")} wait for ${reason}.`).sort().join(" ");
}

/** paceText returns how often a connector commits, what that costs, and how far its catalog is behind. */
export function paceText(/** @type {{pace?: string, store_dollars_a_day?: number, catalog_delay_ms?: number}} */ c) {
  return [c.store_dollars_a_day && `At the rate of the last ten minutes, its requests cost $${c.store_dollars_a_day.toFixed(2)} a day.`,
    c.catalog_delay_ms && `Recent commits have waited up to ${duration(c.catalog_delay_ms)} for the catalog.`, c.pace].filter(Boolean).join(" ");
}
