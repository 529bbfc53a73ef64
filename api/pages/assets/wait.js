// @ts-check
// Why a table does not show some records yet.
import {duration, h} from "./ui.js";

/** @typedef {{cause: string, reason: string, property?: string, since_ms: number, until_ms?: number, turn_ms?: number, behind?: boolean}} Wait */

const clock = (/** @type {number} */ ms) => (Math.abs(Date.now() - ms) < 43200000 ? new Date(ms).toLocaleTimeString() : new Date(ms).toLocaleString());

/** waitText returns the reason for a wait, its expected end, and the property that changes it. */
export function waitText(/** @type {Wait} */ w) {
  const paced = w.turn_ms && (w.cause === "cost-limit" || w.cause === "interval");
  return [w.until_ms ? `Records wait for ${w.reason} until about ${clock(w.until_ms)}. `
    : `Records have been waiting for ${w.reason} since ${clock(w.since_ms)}. `,
    paced ? `A turn takes ${duration(w.turn_ms)}. ` : "", w.property ? ["To change that, set ", h("code", {}, w.property), "."] : ""];
}
