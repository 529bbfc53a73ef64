// The task map: the tasks of each node, their moves, and what they wait for.
import {ask, badge, h, number, show, timeOfDay, toast} from "./ui.js";
import {at, board, button, count, dialog, how, keyed, limits, main, redraw, sluice} from "./kit.js";
import {absence} from "./absence.js";
import {compare} from "./names.js";
import {paging} from "./paging.js";

const head = h("tr"), body = h("tbody"), table = h("div", {class: "panel flush scroll tall", tabindex: "0", role: "region", "aria-label": "Tasks by connector and node"},
  h("table", {class: "map"}, h("thead", {}, head), body));
const waiting = h("ul", {class: "plain"}), moves = h("ul", {class: "plain", "aria-live": "polite"}), quiet = h("p", {class: "muted"}, "No task has moved since you opened this page.");
const pages = paging("connectors", arrange);
const search = h("input", {type: "search", "aria-label": "Filter connectors", placeholder: "Filter connectors", oninput: pages.restart});
const away = h("div", {hidden: true});
const nowhere = "";
let nodes = [], tasks = new Map(), before = new Map(), byConnector = new Map(), lonely = false, first = true;

const {live, lost} = board({of: "place,node"}, (all) => {
  nodes = [...all].filter(([id]) => id.startsWith("node/")).map(([, n]) => n).sort((a, b) => a.id.localeCompare(b.id));
  tasks = new Map([...all].filter(([id]) => id.startsWith("place/")));
  byConnector = Map.groupBy(tasks, ([, t]) => t.connector);
  lonely = [...tasks.values()].some((t) => !t.node);
  const missing = absence(nodes);
  away.hidden = !missing;
  redraw(away, missing.textContent, () => missing);
  follow();
  heads();
  loads();
  arrange();
  troubles();
  first = false;
});

const key = (kind, what) => h("span", {}, h("span", {class: "squares"}, h("i", {class: kind})), what);
show(main, h("div", {class: "head"}, h("h1", {}, "Nodes and their tasks"), live), lost, limits("admin"), away,
  h("div", {class: "tools-row"}, search, h("div", {class: "key-row"}, key("", "partitions"), key("table", "table"), key("idle", "paused"), key("wait", "waits"), key("bad", "failed")), pages.element), table,
  h("div", {class: "halves"}, h("section", {class: "panel group-list"}, h("h2", {}, "Waiting or failed"), waiting), h("section", {class: "panel group-list"}, h("h2", {}, "Moves"), quiet, moves)),
  how(sluice("cluster", "status"), sluice("cluster", "drain", "NODE"), sluice("cluster", "undrain", "NODE")));

const kindOf = (t) => (t.state === "FAILED" || t.health === "stalled" ? "bad" : t.state === "PAUSED" ? "idle" : t.state !== "RUNNING" || t.health !== "ok" ? "wait" : "");
const what = (t) => (t.kind === "source" ? "the database" : t.kind === "debezium" ? "Debezium"
  : t.kind === "table" ? t.table : `${t.topic}/${(t.partitions ?? []).join(",")}`);

// follow records which tasks have moved.
function follow() {
  for (const [id, t] of tasks) {
    const was = before.get(id);
    before.set(id, {node: t.node, epoch: t.epoch, moved: was?.moved ?? 0});
    if (first || !was || was.node === t.node) continue;
    before.get(id).moved = Date.now();
    quiet.hidden = true;
    moves.prepend(h("li", {}, h("time", {class: "muted"}, timeOfDay(Date.now())), " ", h("b", {}, t.connector), ` ${what(t)}: ${was.node || "nowhere"} → ${t.node || "nowhere"}`));
    while (moves.childElementCount > 50) moves.lastElementChild.remove();
  }
  for (const id of before.keys()) if (!tasks.has(id)) before.delete(id);
}

let drawn = "";

function heads() {
  const now = JSON.stringify([nodes.map((n) => ({...n, load: null})), lonely]);
  if (now === drawn) return;
  drawn = now;
  const focused = head.contains(document.activeElement) && document.activeElement.dataset.node;
  show(head, h("th", {scope: "col"}, "Connector"), nodes.map((n) => h("th", {scope: "col"}, h("b", {}, n.id), ` · ${number(n.tasks)} ${n.tasks === 1 ? "task" : "tasks"}`,
    h("div", {class: "small muted", "data-load": n.id}), h("div", {class: "row"}, n.unfit && badge("unfit", "bad"),
    n.leader && badge("leader", "idle"), !n.alive && badge("away", "bad"), n.draining && badge("drained", "wait"),
    n.draining ? button("Undrain", "admin", () => drain(n, false), {"data-node": n.id, "aria-label": "Undrain " + n.id}) :
      button("Drain…", "admin", () => drain(n, true), {"data-node": n.id, class: "quiet", "aria-label": "Drain " + n.id})))),
  lonely && h("th", {scope: "col"}, h("b", {}, "nowhere")));
  if (focused) head.querySelector(`[data-node="${CSS.escape(focused)}"]`)?.focus();
}

// loads updates the figures in the heads by themselves, since they change too often to redraw the buttons with them.
function loads() {
  for (const n of nodes) {
    const figures = n.load && `CPU ${n.load.cpu_percent} % · memory ${n.load.memory_percent} %`;
    head.querySelector(`[data-load="${CSS.escape(n.id)}"]`).textContent = [n.zone, figures].filter(Boolean).join(" · ");
  }
}

const tablesShown = 8;
const millicores = (node, connector) => nodes.find((n) => n.id === node)?.load?.millicores[connector] ?? {};

// busiest lists the tables among some tasks with the CPU that they use, the busiest first.
function busiest(here, used) {
  const tables = here.filter(([, t]) => t.kind === "table").map(([, t]) => ({name: t.table, cpu: used[t.table] ?? 0})).sort((a, b) => b.cpu - a.cpu);
  const lines = tables.slice(0, tablesShown).map((t) => t.name + (t.cpu ? ` · ${(t.cpu / 1000).toFixed(3)} cores` : ""));
  if (tables.length > tablesShown) lines.push(`and ${tables.length - tablesShown} more`);
  return lines.map((line) => h("div", {class: "small muted"}, line));
}

async function drain(n, on) {
  if (on) {
    if (!nodes.some((m) => m.id !== n.id && m.alive && !m.draining)) {
      throw new Error(`${n.id} was not drained, because no other node could take its tasks. Start or undrain another node first.`);
    }

    const yes = await dialog(`Drain ${n.id}?`, (done) => [
      h("p", {}, "Its tasks move to the other nodes, each after its current batch. The node gets no tasks until it is undrained."),
      how(sluice("cluster", "drain", n.id)),
      h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done(false)}, "Cancel"), h("button", {type: "button", class: "primary", onclick: () => done(true)}, "Drain"))]);
    if (!yes) return;
  }
  await ask("/sluice/v1" + at("cluster", "members", n.id, "drain"), {method: on ? "PUT" : "DELETE"});
  toast(on ? `${n.id} hands over its tasks.` : `${n.id} gets tasks again.`);
}

const draw = keyed(body, (name) => {
  const cells = h("tr", {}, h("th", {scope: "row"}, h("a", {href: at("console", "connectors", name)}, name)));
  let said = "";
  return {element: cells, set() {
    const mine = byConnector.get(name);
    const places = [...nodes.map((n) => n.id), ...(lonely ? [nowhere] : [])];
    const now = JSON.stringify([places, places.map((node) => millicores(node, name)), mine.map(([, t]) => [t.node, t.state, t.trace, t.epoch])]);
    if (now === said) return;
    said = now;
    while (cells.childElementCount > 1) cells.lastElementChild.remove();
    cells.append(...places.map((node) => {
      const here = mine.filter(([, t]) => (t.node || nowhere) === node).sort(([, a], [, b]) => a.id - b.id);
      const bad = here.filter(([, t]) => kindOf(t) === "bad").length, wait = here.filter(([, t]) => kindOf(t) === "wait").length;
      return h("td", {}, here.length > 0 && h("span", {class: "hidden"}, `${here.length} ${here.length === 1 ? "task" : "tasks"}` + (bad ? `, ${bad} failed` : "") + (wait ? `, ${wait} waiting` : "")),
        h("div", {class: "squares", "aria-hidden": "true"}, here.map(([id, t]) => h("i", {
          class: `${t.kind === "table" ? "table" : ""} ${kindOf(t)} ${Date.now() - (before.get(id)?.moved ?? 0) < 4000 ? "moved" : ""}`, title: `${what(t)}: ${t.state.toLowerCase()}${t.trace ? ". " + t.trace : ""}`}))),
        busiest(here, millicores(node, name)));
    }));
  }};
}, (name) => name);

// arrange draws a page of the connectors that match. Those with a failed or stalled task come first.
function arrange() {
  const word = search.value.toLowerCase(), names = [...byConnector.keys()].filter((name) => name.toLowerCase().includes(word));
  const bad = new Set([...tasks.values()].filter((t) => kindOf(t) === "bad").map((t) => t.connector));
  draw(pages.current(names.sort((a, b) => bad.has(b) - bad.has(a) || compare(a, b))));
}

let told = "";

// calm describes the tasks if none of them waits or has failed.
function calm() {
  const paused = [...tasks.values()].filter((t) => kindOf(t) === "idle").length;
  if (!nodes.some((n) => n.leader)) return "Without a leader, it is not known which tasks are running.";
  if (tasks.size === 0) return "There are no tasks.";
  if (paused === 0) return "All tasks are running.";
  return `${number(paused)} of ${count(tasks.size, "task")} ${paused === 1 ? "is" : "are"} paused.`;
}

// troubles lists what tasks wait for, grouped by reason.
function troubles() {
  const by = new Map();
  for (const t of tasks.values()) {
    if (kindOf(t) !== "bad" && kindOf(t) !== "wait") continue;
    const why = t.trace || (t.node ? "is starting" : "is waiting for a node");
    const k = t.connector + "\0" + why;
    by.set(k, [...(by.get(k) ?? []), t]);
  }
  const unfit = nodes.filter((n) => n.unfit).map((n) => `${n.id}: ${n.unfit}`);
  const now = JSON.stringify([unfit, calm(), [...by].map(([k, list]) => [k, list.length])]);
  if (now === told) return;
  told = now;
  show(waiting, unfit.map((text) => h("li", {}, badge("unfit", "bad"), " ", text)),
    by.size === 0 ? h("li", {class: "muted"}, calm()) : [...by].slice(0, 100).map(([k, list]) => h("li", {},
    badge(kindOf(list[0]) === "bad" ? list[0].health : "waits", kindOf(list[0])), " ",
    h("a", {href: at("console", "connectors", list[0].connector)}, list[0].connector), list.length > 3 ? ` ${list.length} tasks: ` : ` ${list.map(what).join(", ")}: `, k.split("\0")[1])),
    by.size > 100 && h("li", {}, h("a", {href: "/console"}, `and ${number(by.size - 100)} more`)));
}
