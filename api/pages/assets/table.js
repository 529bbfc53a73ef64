// @ts-check
// One table: its rows, columns, history and place in the lake.
import {ago, ask, bytes, dateAndTime, h, notice, number, show, title} from "./ui.js";
import {at, board, button, count, entries, failed, how, main, redraw, severity, sh, stat, tableCondition} from "./kit.js";
import {remake} from "./anew.js";
import {breakable, commonPrefix} from "./names.js";
import {snippets} from "./snippets.js";
import {recordBrowser} from "./table-records.js";
import {rowBrowser} from "./table-rows.js";
import {tableHistory} from "./table-history.js";
import {verificationText, verify} from "./verification.js";
import {waitText} from "./wait.js";

const path = decodeURIComponent(location.pathname.slice("/tables/".length)).replace(/\/+$/, ""), lake = new URLSearchParams(location.search).get("lake");
const state = h("span"), kind = h("span"), buttons = h("div", {class: "row"}), warning = h("div", {class: "group-list"}), figures = h("div", {class: "group-list"});
const why = h("div", {class: "group-list"}), verified = h("div", {class: "row verified", hidden: true});
const waiting = h("p", {class: "notice", hidden: true});
const tabs = h("nav", {class: "tabs", "aria-label": path}), section = h("section", {class: "group-list"}, h("p", {class: "muted"}, "Reading the log of the table…"));
const sections = {
  records: ["Records", recordBrowser],
  rows: ["Rows", (t) => (t.query ? rowBrowser(t) : notice("This table is not in the lake of this node. Use `sluice table cat` to read it."))],
  columns: ["Columns", columns], history: ["History", tableHistory], details: ["Details", details],
};
let table = null, watching = false, followed = false;

const shortName = path.slice(commonPrefix([path]).length);
title(`${shortName} · ${path}`);
show(main, h("div", {class: "head"}, h("div", {},
  h("div", {class: "row"}, h("h1", {}, h("a", {class: "crumb", href: "/tables"}, "Tables"), " / ", shortName), kind, state),
  h("p", {class: "mono muted"}, breakable(path))), buttons), warning, why, waiting, figures, verified, tabs, section);
addEventListener("hashchange", open);

// A table's name in the catalog depends on all other tables. Finding it lists the lake, so only the details ask for it.
const route = (/** @type {boolean} */ withName) =>
  `/sluice/v1${at("tables", path)}?catalog_name=${withName}` + (lake ? "&lake=" + encodeURIComponent(lake) : "");

// Opening a large table takes a while, so there is only one request at a time. Callers share the one that is pending.
let pending = null;
const describe = () => pending ??= ask(route(false)).finally(() => { pending = null; });

load();

async function load() {
  try {
    const t = table = await describe();
    t.key = JSON.parse(t.configuration?.["sluice.keys"] ?? "null") ?? [];
    show(kind, h("span", {class: "tag"}, t.kind));
    show(buttons, t.query && h("a", {class: "button", href: "/sql?sql=" + encodeURIComponent(`SELECT * FROM ${t.query} LIMIT 100`)}, "Open in SQL"),
      (t.kind === "silver" || t.kind === "gold") && t.connector && !t.abandoned && button("Rebuild…", "operator", async () => { await remake(t.connector, {table: path}); load(); }),
      button("Refresh", "reader", load));
    head(t);
    open();
    if (t.connector && !watching) watch(t.connector);
  } catch (e) {
    failed(section, e);
  }
}

// head shows the figures of a version, which may be newer than the one in the tabs.
function head(t) {
  showHealth(t);
  show(figures, t.rows_made_anew !== null &&
    notice(`This table is being rebuilt: ${number(t.rows_made_anew)} rows so far. Until the new table is complete you see the old one.`, "wait"),
  h("div", {class: "stats plain"}, stat("Rows", (t.rows_exact ? "" : "≥ ") + number(t.rows)), t.kind !== "bronze" && stat("Key", table.key.join(", ") || "none"),
    stat("Size", `${bytes(t.bytes)} in ${count(t.files, "file")}`), stat("Last commit", ago(t.committed)),
    t.connector && stat("Complete as of", t.complete_as_of_ms ? dateAndTime(t.complete_as_of_ms) : "unknown"),
    t.connector && stat("Written by", t.abandoned ? "no connector" : h("a", {href: at("console", "connectors", t.connector)}, t.connector))),
  t.version !== table.version && h("p", {class: "muted"}, `The table is at version ${number(t.version)}, but this page shows version ` +
    `${number(table.version)}. Refresh to see the newest.`));
}

// The head is read again after a commit or a change of health, at most every five seconds, since that opens the table.
let committed = false;
setInterval(() => {
  if (!committed || pending || document.hidden) return;
  committed = false;
  describe().then(head, () => { committed = true; });
}, 5000);

// showHealth shows what the node says about the table, so that stale rows do not look current.
function showHealth(t) {
  redraw(state, [t.health, t.abandoned, t.connector], () => t.connector && tableCondition(t));
  redraw(why, t.health_reason, () => t.health_reason && h("p", {class: "notice " + (severity(t) >= 2 ? "bad" : "wait")},
    `This table may be stale or wrong: ${t.health_reason} `, !t.abandoned && h("a", {href: "/"}, "Repair it")));
}

// watch has the head read again when the table's connector reports a change.
function watch(connector) {
  watching = true;
  let last = null;
  const {lost} = board({of: "connector,table", connector}, (all) => {
    const tables = entries(all, "table"), mine = tables.filter((t) => t.path === path);
    const now = JSON.stringify([entries(all, "connector").map((c) => [c.state, c.health, c.health_reason, c.notices]),
      (mine.length > 0 ? mine : tables).map((t) => [t.path, t.last_commit_ms, t.events, t.health_reason])]);
    committed ||= now !== last;
    last = now;
    const wait = mine[0]?.wait;
    waiting.hidden = !wait;
    redraw(waiting, wait, () => wait && waitText(wait));
    if (!followed && table.kind === "silver" && mine[0]?.source) followVerification(mine[0]);
  }, (doubt) => { state.hidden = doubt !== ""; });
  show(warning, lost);
}

// followVerification shows when the table was last compared with the database of its source.
function followVerification(/** @type {import("./kit.js").Table} */ {source, topics}) {
  followed = true;
  const said = h("div");
  let originals = [];
  const look = () => ask("/sluice/v1" + at("connectors", source, "source")).then((status) => {
    originals = status.tables.filter((t) => topics.includes(t.topic));
    const oldest = originals.map((t) => t.verification ?? {}).sort((a, b) => (a.verified_ms ?? 0) - (b.verified_ms ?? 0))[0];
    verified.hidden = originals.length === 0;
    show(said, verificationText(oldest));
  }, () => { verified.hidden = true; }); // only a running source knows, and the table's health says if it does not run
  show(verified, said, button("Verify now", "operator", () => verify(source, originals.map((t) => t.name)).then(look)));
  look();
  setInterval(() => { if (!document.hidden) look(); }, 30000);
}

function open() {
  if (!table) return;
  const offered = Object.keys(sections).filter((id) => id !== "records" || table.kind === "bronze" && table.query);
  const first = /[?&](column|sort|page)=/.test(location.search) ? "rows" : offered[0]; // These parameters choose rows.
  const here = offered.includes(location.hash.slice(1)) ? location.hash.slice(1) : first, focused = tabs.contains(document.activeElement);
  show(tabs, offered.map((id) => h("a", {href: "#" + id, "aria-current": id === here && "page"}, sections[id][0])));
  if (focused) tabs.querySelector("[aria-current]").focus();
  show(section, sections[here][1](table));
}

function details(t) {
  const set = Object.entries(t.configuration ?? {});
  const fact = (name, ...value) => [h("dt", {}, name), h("dd", {}, ...value)];
  return [h("dl", {class: "panel facts"}, fact("Location", h("span", {class: "mono"}, t.url)), fact("Version", number(t.version)),
    fact("Files", number(t.files) + (t.deletion_vectors ? `, ${number(t.deletion_vectors)} of them with deleted rows` : "")),
    t.partition_columns?.length > 0 && fact("Partitioned by", t.partition_columns.join(", ")),
    fact("Protocol", `reader ${t.min_reader_version}, writer ${t.min_writer_version}` + (t.writer_features?.length ? ": " + t.writer_features.join(", ") : "")),
    set.length > 0 && fact("Properties", set.map(([k, v]) => h("div", {class: "mono"}, `${k} = ${v}`)))),
  t.query && otherEngines(),
  how(sh("sluice", "table", "info", t.url), sh("sluice", "table", "history", t.url), sh("sluice", "table", "cat", t.url, "--limit", "10"),
    t.kind === "silver" && t.connector && sh("sluice", "table", "rebuild", t.url, "--connector", t.connector, "--yes"))];
}

function otherEngines() {
  const place = h("div", {class: "group-list"}, h("p", {class: "muted"}, "Looking up the table's name in the catalog…"));
  ask(route(true)).then(
    (t) => show(place, t.catalog_name && [h("h2", {}, "Read this table with other engines"), snippets(t.catalog_name)]),
    (e) => failed(place, e));
  return place;
}

function columns(t) {
  return h("div", {class: "panel flush scroll", tabindex: "0", role: "region", "aria-label": "Columns"}, h("table", {},
    h("thead", {}, h("tr", {}, ["Column", "Type", "NULL"].map((name) => h("th", {scope: "col"}, name)))),
    h("tbody", {}, t.columns.map((c) => h("tr", {}, h("td", {class: "mono"}, c.name, " ", t.key.includes(c.name) && h("span", {class: "tag"}, "key")),
      h("td", {class: "mono"}, c.type), h("td", {class: "muted"}, c.nullable ? "allowed" : "never"))))));
}
