// Runs a SELECT over the lake, shows its result, and keeps it as a gold table or a tile.
import {ask, confirm, h, notice, number, show} from "./ui.js";
import {at, button, csv, curl, dialog, how, main, runQuery, withoutPosition} from "./kit.js";
import {add} from "./dashboard-edit.js";
import {editor} from "./sql-editor.js";
import {keep} from "./sql-gold.js";
import {result} from "./sql-result.js";
import {side} from "./sql-side.js";
import {sources, tokens} from "./sql-words.js";

const always = "(TIMESTAMP '0001-01-01')";
const query = editor(run), shown = result();
const lists = side({insert: query.insert, run(sql) { query.replace(sql); run(); }});
const fault = h("div", {id: "fault", class: "group-list", role: "alert"}), made = h("div", {class: "group-list", role: "status"});
const said = h("span", {class: "muted said", role: "status"}), command = h("div");
const stop = h("button", {type: "button", hidden: true, onclick() { running?.abort(); query.focus(); }}, "Stop");
const hint = h("div", {class: "group-list", role: "status"});
const dialect = h("select", {id: "dialect", onchange() { if (query.text().trim()) run(); }},
  h("option", {value: "sluice"}, "Sluice"), h("option", {value: "postgres"}, "PostgreSQL"));
const kbd = (text) => h("kbd", {}, text);
/** @type {AbortController|null} */
let running = null;
let answered = ""; // the query whose result is shown

show(main, h("div", {class: "head"}, h("h1", {}, "SQL"),
  h("span", {id: "keys", class: "muted small"}, kbd("Ctrl+Enter"), " runs, ", kbd("Tab"), " completes")),
h("div", {class: "sql"}, h("div", {class: "group-list"}, query.element,
  h("div", {class: "row"}, h("button", {type: "button", class: "primary", onclick: run}, "Run"),
    h("label", {class: "dialect"}, h("span", {class: "muted"}, "Dialect"), dialect), stop, said,
    h("div", {class: "row"}, button("Keep as a gold table…", "operator", gold), button("Add to a dashboard…", "operator", tile),
      button("Download CSV…", "nobody", download))),
  fault, hint, made, shown.element, command), lists.element));
const linked = new URLSearchParams(location.search);
query.load(linked.get("sql") ?? "");
const dialects = await ask("/sluice/v1/sql/dialects").catch(() => ({})); // whoever may not query gets the reason with the first query
const usual = dialects.default === "postgres" || dialects.mirrors_postgres ? "postgres" : "sluice";
dialect.value = ["sluice", "postgres"].includes(linked.get("dialect")) ? linked.get("dialect") : usual;
run();

// pieces returns the tokens of a text as they are sent. This page has no time range, so the $from of a tile is the beginning of time.
function pieces(/** @type {string} */ text) {
  return tokens(text).map((t) => ({...t, sent: t.text.toLowerCase() === "$from" ? always : t.text}));
}

function sent(/** @type {string} */ text) { return /\$from/i.test(text) ? pieces(text).map((t) => t.sent).join("") : text; }

async function run() {
  const text = query.text(), sql = text.trim();
  if (!sql) { query.focus(); return; }
  running?.abort();
  const mine = running = new AbortController(), began = performance.now();
  const address = "/sql?sql=" + encodeURIComponent(sql) + "&dialect=" + dialect.value;
  history.replaceState(null, "", address.length < 8000 ? address : "/sql"); // a longer one could not be loaded again
  show(fault);
  show(hint);
  show(made);
  query.mark(-1);
  said.textContent = "Running…";
  stop.hidden = false;
  answered = "";
  try {
    const r = await runQuery(sent(text), dialect.value, {signal: mine.signal}), n = r.rows.length;
    if (mine !== running) return;
    const seconds = ((performance.now() - began) / 1000).toFixed(2);
    said.textContent = `${r.more ? "The first " : ""}${number(n)} ${n === 1 ? "row" : "rows"} in ${seconds} s`;
    answered = sql;
    shown.set(r);
    show(hint, r.warning && h("p", {class: "notice wait"}, `Warning: ${r.warning}.`), r.hint && h("p", {class: "notice wait"}, r.hint));
    warnOfTables(r.tables, mine);
    lists.ran(sql);
    show(command, how(curl("POST", "/sluice/v1/sql", JSON.stringify({sql: sent(sql), dialect: dialect.value}))));
  } catch (e) {
    if (mine !== running) return;
    shown.clear();
    show(command);
    said.textContent = mine.signal.aborted ? "Stopped" : "";
    if (!mine.signal.aborted) explain(e.message, text);
  } finally {
    if (mine === running) stop.hidden = true;
  }
}

// warnOfTables adds each reason not to trust a table of a result, unless another query has begun. The result does not wait for that.
async function warnOfTables(/** @type {string[]} */ paths, /** @type {AbortController} */ query) {
  const describe = (path) => ask(`/sluice/v1${at("tables", path)}?catalog_name=false`).catch(() => ({}));
  const described = await Promise.all([...new Set(paths)].map(describe));
  if (query !== running) return;

  const reasons = new Set(described.map((t) => t.health_reason).filter(Boolean));
  for (const reason of reasons) hint.append(h("p", {class: "notice wait"}, `The result may be stale or wrong: ${reason}`));
}

/** position returns where in the text an error is, or -1. The node counts characters, from 1. */
function position(/** @type {string} */ message, /** @type {string} */ text) {
  if (message.includes("(at the end of the query)")) return text.trimEnd().length;
  let left = Number(/\(at character (\d+)/.exec(message)?.[1] ?? 0) - 1;
  if (left < 0) return -1;
  for (const t of pieces(text)) {
    const letters = [...t.sent];
    if (left < letters.length) return t.at + (t.sent === t.text ? letters.slice(0, left).join("").length : 0);
    left -= letters.length;
  }
  return text.length;
}

/** explain shows an error with its line and a mark below it, and moves the cursor there. */
function explain(/** @type {string} */ message, /** @type {string} */ text) {
  const i = position(message, text);
  if (i < 0) { show(fault, notice(message, "bad")); return; }
  const lines = text.slice(0, i).split("\n"), before = lines.at(-1).slice(-30), after = text.slice(i).split("\n")[0].slice(0, 60);
  show(fault, h("div", {class: "notice bad"},
    h("p", {}, h("b", {}, `Line ${lines.length}: `), withoutPosition(message)),
    h("pre", {class: "fault", "aria-hidden": "true"}, before + after + "\n" + before.replace(/[^\t]/gu, " ") + "^")));
  if (text === query.text()) query.mark(i); // otherwise the user has gone on typing
}

// current returns the query of the editor once its result is shown, or "" if it has none.
async function current() {
  if (!answered || answered !== query.text().trim()) await run();
  return answered === query.text().trim() ? answered : "";
}

async function gold() {
  if (!await current()) return;
  const sql = query.text(); // with its leading spaces, which count for the position of an error
  if (sent(sql) !== sql) { explain("A gold table has no time range. Use $from in the tile that reads the table.", sql); return; }
  const table = sources(sql)[0]?.name.split(".").at(-1).replace(/\W/g, "_").replace(/^\d/, "_$&") ?? "query";
  const name = await keep(sql, table + "_summary", dialect.value).catch((e) => explain(e.message, sql));
  if (!name) return;
  show(made, h("p", {class: "notice done"}, `The connector ${name} is created, and computes gold.${name}. `,
    h("a", {href: at("console", "connectors", name)}, "Open the connector")));
}

// offerDialectOfTiles offers to run the query as a tile would. That two dialects agree on today's rows says nothing about tomorrow's.
async function offerDialectOfTiles() {
  if (!await confirm({title: "Tiles use Sluice's dialect", action: "Run it in Sluice's dialect",
    text: "The result can differ there: for example, 7/2 is 3.5 instead of 3. Check the result in that dialect, and then add it. " +
      "To keep PostgreSQL's result, keep the query as a gold table, and add that table to the dashboard."})) return;

  dialect.value = "sluice";
  await run();
}

async function tile() {
  if (dialect.value !== "sluice") return offerDialectOfTiles();

  const sql = await current(), name = sql && await add({...shown.tile(), sql});
  if (!name) return;
  show(made, h("p", {class: "notice done"}, `The tile is on ${name}. `, h("a", {href: at("dashboards", name)}, "Open the dashboard")));
}

async function download() {
  if (!await current()) return;

  const text = query.text();
  const forSpreadsheets = await dialog("Download CSV", (close) => [
    h("p", {}, "A spreadsheet runs a text that begins with =, +, - or @ as a formula. The file for spreadsheets prevents that: " +
      "it has ' before such a text, as in '+49 170. The exact file has every value as it is stored."),
    h("div", {class: "actions"}, h("button", {type: "button", class: "primary", onclick: () => close(true)}, "For spreadsheets"),
      h("button", {type: "button", onclick: () => close(false)}, "Exact"),
      h("button", {type: "button", onclick: () => close()}, "Cancel"))]);
  if (forSpreadsheets === undefined) return;

  try {
    const url = URL.createObjectURL(await csv(sent(text), dialect.value, forSpreadsheets));
    h("a", {href: url, download: "rows.csv"}).click();
    setTimeout(() => URL.revokeObjectURL(url), 60000);
  } catch (e) {
    explain("No file was saved: " + e.message, text);
  }
}
