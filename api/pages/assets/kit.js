// What the pages of the console share: the board that keeps them up to date, the caller's rights, and equivalent commands.
import {ask, badge, follow, h, linked, notice, number, Refused, show, textOf, timeOfDay, toast} from "./ui.js";
import {cell, membersOf, parse} from "./value.js";

export const main = document.getElementById("main");

// part returns a part of the address: part(2) of /console/connectors/a%2Fb is "connectors".
export const part = (n) => decodeURIComponent(location.pathname.split("/")[n] ?? "");

export const at = (...parts) => "/" + parts.map(encodeURIComponent).join("/");

// tablePage returns the address of the page of a table.
export const tablePage = (path, lake) => at("tables", ...path.split("/")) + (lake ? "?lake=" + encodeURIComponent(lake) : "");

// tableLink returns where a table of the board leads: to its page, or to the list if it stands for many tables or for a topic.
export const tableLink = (/** @type {Table} */ t) => (t.path && !(t.path + t.lake).includes("${") ? tablePage(t.path, t.lake)
  : "/tables?q=" + encodeURIComponent(t.path ? t.connector : t.topics[0]));

// ---- the board ----

/**
 * @typedef {object} Connector an entry of the board
 * @property {string} name @property {string} class @property {boolean} [source] @property {string} state @property {string} health
 * @property {string} [health_reason] @property {string} [trouble] @property {number} failed @property {number} notices
 * @property {number} dead_letters @property {string} [dead_letter_reason] @property {import("./figure.js").Log} [log]
 * @property {number} [information] @property {string} [mirror_sink] @property {string} [mirror_source]
 *
 * @typedef {object} Table an entry of the board; a topic that only goes to bronze has no path
 * @property {string} connector @property {string} [path] @property {string} [lake] @property {string[]} [topics] @property {string[]} [reads]
 * @property {string} [source] @property {string} state @property {string} health @property {string} [trouble] @property {number} [notices]
 * @property {number} [dead_letters] @property {number} [rows] @property {number} [events] @property {number} [rate] @property {number} [lag]
 * @property {boolean} [no_bronze] @property {boolean} [abandoned] @property {string} [upstream] the connector that has caused its problem, if that is another one
 * @property {number} [delay_ms] @property {number} [last_commit_ms] @property {string} [behind] @property {string} [health_reason]
 * @property {import("./wait.js").Wait} [wait]
 */

// entries returns the values of one kind among those of a board.
export const entries = (all, kind) => [...all].filter(([id]) => id.startsWith(kind + "/")).map(([, value]) => value);

// severity ranks the health of a connector or table, from 0 if it is healthy to 3 if it has failed.
export const severity = (x) => x.abandoned && x.health === "attention" ? 0
  : Math.max(["ok", "attention", "stalled", "failed"].indexOf(x.health), x.dead_letters > 0 ? 1 : 0);

// board keeps a page up to date. of lists kinds of entries (connector, table, task, place, node, total), connector restricts them to one connector.
// changed(all, ids, news) gets a Map from id to value, and the ids that were added, changed or removed. board returns {live, lost}: a badge, and a
// notice that is shown while the connection is lost or the cluster has no leader. doubt gets the text of that notice, or "".
export function board({of, connector}, changed, doubt) {
  const all = new Map(), nodes = new Map(), wanted = of.split(",");
  const live = h("span", {class: "badge wait", role: "status"}, "Connecting"), lost = h("p", {class: "notice wait", hidden: true});
  let last = null, leaderless = null;
  const warn = (why) => { lost.hidden = !why; lost.textContent = why; doubt?.(why); };
  follow(`/sluice/v1/watch?of=${of},node` + (connector ? "&connector=" + encodeURIComponent(connector) : ""), {
    news(n) {
      const gone = n.all ? [...all.keys(), ...nodes.keys()].filter((id) => !(id in n.set)) : n.gone ?? [];
      for (const id of gone) { all.delete(id); nodes.delete(id); }
      for (const [id, value] of Object.entries(n.set)) {
        if (id.startsWith("node/")) nodes.set(id, value);
        if (wanted.includes(id.split("/")[0])) all.set(id, value);
      }
      last = new Date();
      board.ahead = Date.now() - n.now;
      changed(all, [...Object.keys(n.set), ...gone].filter((id) => wanted.includes(id.split("/")[0])), n);
      const led = [...nodes.values()].some((node) => node.leader);
      if (led && leaderless) { clearTimeout(leaderless); leaderless = null; warn(""); }
      if (!led) leaderless ??= setTimeout(() => warn("The cluster has no leader. No task can start or move, and nothing can be changed, until a majority of its nodes is running. This page shows the last known state."), 3000);
    },
    state(connected, why) {
      live.className = "badge " + (connected ? "ok" : "wait");
      live.textContent = connected ? "Live" : "Reconnecting";
      warn(connected ? "" : why + (last ? ` This page shows the state of ${timeOfDay(last)}. It reconnects automatically.` : ""));
      clearTimeout(leaderless);
      leaderless = null;
    },
  });
  return {live, lost};
}
board.ahead = 0; // how far this machine's clock is ahead of the node's, in milliseconds

// since returns the age of a timestamp of the node.
export const since = (ms) => Math.max(0, Date.now() - board.ahead - ms);

// ---- rights ----

const roles = ["nobody", "reader", "operator", "admin"];

// me is the caller: {name, role}. Callers who may not even read see the reason instead of the content.
export const me = await ask("/sluice/v1/caller").catch((e) => ({name: "", role: "nobody", why: e.message}));

export const may = (role) => roles.indexOf(me.role) >= roles.indexOf(role);

// limits returns a notice about what the caller may not do here, or false.
export const limits = (role) => !may(role) && notice(me.why ?? `${me.name} has the role ${me.role}. Changes need the role ${role}.`, "wait");

// button returns a button for an action that needs a role. For other callers it only explains that.
export function button(text, role, run, props = {}) {
  const b = h("button", {type: "button", ...props, "aria-disabled": !may(role) && "true",
    title: may(role) ? props.title : `This needs the role ${role}; yours is ${me.role}.`}, text);
  b.addEventListener("click", async () => {
    if (!may(role)) { toast(`This needs the role ${role}, but ${me.name || "you"} may only read.`, "bad"); return; }
    if (b.getAttribute("aria-busy")) return;
    b.setAttribute("aria-busy", "true");
    try {
      await run();
    } catch (e) {
      toast(e.message, "bad");
    } finally {
      b.removeAttribute("aria-busy");
    }
  });
  return b;
}

// ---- equivalent commands ----

// sh quotes the words of a command for a shell.
export const sh = (...words) => words.map((w) => (/^[\w.,:=@%+\/-]+$/.test(w) ? w : "'" + w.replaceAll("'", "'\\''") + "'")).join(" ");

// sluice returns a sluice command for this node.
export const sluice = (...words) => sh("sluice", ...words) + (location.host === "localhost:8083" ? "" : " --url " + sh(location.origin));

export const curl = (method, path, body) =>
  sh("curl", ...(method === "GET" ? [] : ["-X", method]), location.origin + path, ...(body ? ["-H", "Content-Type: application/json", "-d", body] : []));

// how shows the commands that are equivalent to the buttons next to it.
export const how = (...lines) => h("details", {class: "how"}, h("summary", {}, "Command line"), copyable(lines.flat().filter(Boolean).join("\n")));

const secretKey = new RegExp("password|secret|token|jaas|credential|passphrase|user.info|mask.salt|key.pem|azure.sas|connection-string|" +
  "(private|keystore|api|account).key|catalog.header|header.authorization", "i");

// concealed returns the value of a property with a placeholder for its secrets, which the node refuses if a copied command sends it.
// A reference to a secret is not secret.
export function concealed(/** @type {string} */ key, /** @type {string} */ value) {
  if (/^\$\{[^}]*}$/.test(value)) return value;
  return secretKey.test(key) ? "[hidden]" : value.replace(/(:\/\/[^\s/:@]*:)(?!\$\{)[^\s/]+@/g, "$1[hidden]@");
}

// isLiteral reports whether an entry of columns.approved can name a column without approving others too.
export const isLiteral = (/** @type {string} */ column) => !/[,\\*]|\s$/.test(column);

// copyable shows a text to paste, with a button that copies it.
export function copyable(text) {
  return h("div", {}, h("pre", {tabindex: "0"}, linked(text, (path) => path)),
    h("button", {type: "button", class: "quiet", onclick: async () => {
      await navigator.clipboard?.writeText(text);
      toast(navigator.clipboard ? "Copied" : "Select the text to copy it. Browsers allow this button only on pages with TLS.");
    }}, "Copy"));
}

// condition returns the badge of a connector or task. Only one that runs and is healthy is green.
export function condition({state, health}) {
  const worse = health === "stalled" || health === "failed" || (health === "attention" && state === "RUNNING");
  return worse ? badge(health.toUpperCase(), health === "attention" ? "wait" : "bad") : badge(state);
}

// tableCondition shows the one word that every list has for a table: its health, or that it is abandoned.
export function tableCondition({health, abandoned}) {
  return abandoned ? badge("abandoned", "idle") : badge(health, {ok: "ok", attention: "wait"}[health] ?? "bad");
}

/** joinMirrors returns connectors in which the source of each mirror also stands for its sink. @param {Connector[]} connectors */
export function joinMirrors(connectors) {
  const byName = new Map(connectors.map((c) => [c.name, c]));
  return connectors.filter((c) => !byName.has(c.mirror_source)).map((c) => {
    const sink = byName.get(c.mirror_sink);
    if (!sink) return c;
    const {health, health_reason, trouble, trouble_harmless} = severity(sink) > severity(c) ? sink : c, {lag, newest_ms, dead_letter_reason} = sink;
    const sums = ["tasks", "running", "failed", "troubled", "notices", "dead_letters"].map((field) => [field, c[field] + sink[field]]);
    return {...c, ...Object.fromEntries(sums), class: "Mirror", state: c.state === "RUNNING" ? sink.state : c.state,
      health, health_reason, trouble, trouble_harmless, lag, newest_ms, dead_letter_reason};
  });
}

// dialog opens a window with the result of fill(close), and resolves to the value passed to close. wide is true, or "drawer" for one at the side.
export function dialog(heading, fill, wide) {
  return new Promise((done) => {
    const d = h("dialog", {class: wide === true ? "wide" : wide, "aria-labelledby": "dialog"});
    let answer;
    const close = (with_) => { answer = with_; d.close(); };
    show(d, h("h2", {id: "dialog"}, heading), fill(close));
    d.addEventListener("close", () => { d.remove(); done(answer); });
    document.body.append(d);
    d.showModal();
    d.querySelector("input:not([type=checkbox]), .actions .primary, .actions button")?.focus();
  });
}

// ---- queries ----

// If a query fails after its answer has begun, the node ends the answer with this marker and the reason. No value contains it.
const marker = "error-" + crypto.getRandomValues(new Uint32Array(4)).join("-");

function brokenOff(/** @type {Error} */ e) {
  throw e.name === "AbortError" ? e : new Refused(0, "The connection to the node broke before the result was complete. Try again.");
}

// answer sends a request whose answer is not JSON. ask handles the sign-in.
async function answer(path, {accept, body, signal}) {
  for (let again = false; ; again = true) {
    const headers = {Accept: accept, "Content-Type": "application/json", "X-Requested-With": "sluice", "Sluice-Error-Marker": marker};
    const access = sessionStorage.getItem("sluice.access");
    if (access) headers.Authorization = access;
    const got = await fetch(path, {method: "POST", headers, body: JSON.stringify(body), signal}).catch((e) => {
      throw e.name === "AbortError" ? e : new Refused(0, "The node does not answer.");
    });
    if (got.ok) return got;
    if (got.status === 401 && !again) { await ask("/sluice/v1/caller"); continue; }
    const text = await got.text();
    let why = text;
    try { why = JSON.parse(text).message; } catch { /* then the text says it */ }
    throw new Refused(got.status, why);
  }
}

/** withoutPosition removes from an error the place in the query at which it is. */
export const withoutPosition = (/** @type {string} */ message) => message.replace(/ \(at character \d+(: .*|, .*)?\)$/s, "");

// rows runs a SELECT that the page has written, in the dialect "sluice" whatever the node's default is. Its errors do not quote it.
export const rows = (sql, options) => runQuery(sql, "sluice", options).catch((e) => {
  throw e instanceof Refused ? new Refused(e.status, withoutPosition(e.message)) : e;
});

// runQuery runs a SELECT and returns at most so many rows: {rows, more, hint, warning, tables}. Numbers keep all their digits.
export async function runQuery(sql, dialect, {params = [], most = 1000, signal} = {}) {
  const stop = new AbortController();
  signal?.addEventListener("abort", () => stop.abort());
  const got = await answer("/sluice/v1/sql", {accept: "application/x-ndjson", body: {sql, params, dialect}, signal: stop.signal});
  const reader = got.body.pipeThrough(new TextDecoderStream()).getReader(), hint = got.headers.get("Sluice-Hint");
  const warning = got.headers.get("Sluice-State-Warning");
  const tables = (got.headers.get("Sluice-Table-Version") ?? "").split(/@v\d+(?:, |$)/).filter(Boolean);
  const out = [];
  for (let text = ""; ;) {
    const {value = "", done} = await reader.read().catch(brokenOff);
    text += value;
    if (text.includes(marker) && done) throw new Refused(500, text.split(marker)[1]);
    if (text.includes(marker)) continue;

    const lines = text.split("\n");
    text = done ? "" : lines.pop();
    for (const line of lines) {
      if (line === "") continue;
      if (out.length === most) { stop.abort(); return {rows: out, more: true, hint, warning, tables}; }
      out.push(parse(line));
    }
    if (done) return {rows: out, more: false, hint, warning, tables};
  }
}

// csv returns the complete result of a SELECT as a file.
export async function csv(sql, dialect, /** @type {boolean} */ forSpreadsheets) {
  const got = await answer("/sluice/v1/sql", {accept: "text/csv; spreadsheet=" + forSpreadsheets, body: {sql, dialect}});
  const file = await got.blob().catch(brokenOff), [, why] = (await file.slice(-longestReason).text()).split(marker);
  if (why !== undefined) throw new Refused(500, why);
  return forSpreadsheets ? new Blob(["\ufeff", file], {type: file.type}) : file; // Without this mark, Excel does not read UTF-8.
}

const longestReason = 8192; // in bytes, with its marker

// grid shows rows as a table.
export function grid(list, label) {
  const names = [...new Set(membersOf(list[0]).map(([name]) => name))];
  const number = new Set(names.filter((n) => list.every((r) => r[n] === null || typeof r[n] === "number" || /^-?\d+(\.\d+)?$/.test(r[n]))));
  const kind = (n) => number.has(n) && {class: "number"};
  return h("div", {class: "panel flush scroll tall", tabindex: "0", role: "region", "aria-label": label}, h("table", {class: "rows"},
    h("thead", {}, h("tr", {}, names.map((n) => h("th", {scope: "col", ...kind(n)}, n)))),
    h("tbody", {}, list.map((r) => h("tr", {}, names.map((n) => h("td", kind(n) || {}, cell(r[n]))))))));
}

// ---- small parts ----

// ownColumn reports whether Sluice has added a column to those of the source.
export const ownColumn = (name) => /^(_cdc_(operation|timestamp|loaded_at|sequence|carried|source|deleted|end_sequence)|_event_id|_rescued_data|__START_AT|__END_AT)$/.test(name);

// count returns a number with its noun: 1 table, 2 tables.
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

// matcher returns a function that reports whether a text has all words of a search.
export function matcher(search) {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  return (about) => words.every((w) => about.toLowerCase().includes(w));
}

// stat shows a figure with its name, for a .stats.
export const stat = (name, value) => h("div", {class: "stat"}, h("span", {}, name), h("b", {}, value));

const drawn = new WeakMap();

// redraw fills an element with the result of fill, unless what it shows, which is any JSON, is the same as last time.
export function redraw(into, what, fill) {
  const now = JSON.stringify([what]);
  if (drawn.get(into) === now) return;
  drawn.set(into, now);
  show(into, fill() || null);
}

export const svg = (tag, props, ...children) => {
  const e = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, v] of Object.entries(props)) e.setAttribute(name, v);
  e.append(...children);
  return e;
};

// trend draws the age of the newest row over the last ten minutes, or since somebody has been watching.
export function trend() {
  const path = svg("path", {});
  const element = svg("svg", {class: "trend", viewBox: "0 0 100 20", preserveAspectRatio: "none", "aria-hidden": "true"}, path);
  return {element, set(points) {
    const now = Date.now() - board.ahead, span = Math.min(600000, Math.max(60000, now - (points[0]?.[0] ?? now)));
    const top = Math.max(5000, ...points.map(([, age]) => age));
    let d = "", before = null;
    for (const [t, age] of points) {
      const x = 100 - (now - t) / span * 100, y = 19 - age / top * 18;
      // Times when nobody was watching are a gap, unless nothing has arrived since: then the age has simply grown.
      const known = before && (t - before[0] < 30000 || Math.abs(age - before[1] - (t - before[0])) < 5000);
      d += (known ? "L" : "M") + x.toFixed(1) + " " + y.toFixed(1);
      before = [t, age];
    }
    path.setAttribute("d", d);
  }};
}

// keyed keeps rows by key. set(list of [key, ...]) adds, moves and removes rows, and does not touch the others, so that nothing
// closes or loses the focus. make(item) returns {element, set(item)}.
export function keyed(body, make, keyOf) {
  const have = new Map();
  return (list) => {
    const keep = new Set();
    let next = body.firstElementChild;
    for (const item of list) {
      const key = keyOf(item);
      keep.add(key);
      let row = have.get(key);
      if (!row) have.set(key, row = make(item));
      row.set(item);
      if (row.element === next) next = next.nextElementSibling;
      else body.insertBefore(row.element, next);
    }
    for (const [key, row] of have) if (!keep.has(key)) { row.element.remove(); have.delete(key); }
    return have;
  };
}

// text sets the text of an element if it is different.
export function text(e, t) { if (e.textContent !== t) show(e, textOf(e, String(t ?? ""))); }

// failed shows an error instead of the content.
export const failed = (into, e) => show(into, notice(e.message, "bad"));
