// @ts-check
// The tasks of a connector. Those with a problem come first, and the others are one line until somebody asks for them.
import {ask, duration, h, number, show, toast} from "./ui.js";
import {at, button, condition, count, curl, keyed, matcher, redraw, severity, since, tableLink, text} from "./kit.js";
import {compare, shortener, untiered} from "./names.js";
import {paging} from "./paging.js";
import {sorting} from "./sorting.js";

// A connector with at most this many tasks lists them all.
const few = 10;

const subject = (task) => untiered(task.table ?? task.topic ?? "");
const isQuiet = (task) => (task.state === "RUNNING" ? severity(task) === 0 : task.state === "PAUSED" && !task.trace);

// ranges writes 0, 1, 2, 5 as 0–2, 5.
function ranges(/** @type {number[]} */ list) {
  const out = [];
  for (const n of list) {
    const last = out.at(-1);
    if (last && n === last[1] + 1) last[1] = n; else out.push([n, n]);
  }
  return out.map(([a, b]) => (a === b ? a : `${a}–${b}`)).join(", ");
}

function purpose(task, connector, /** @type {string} */ shortName) {
  if (task.kind === "source") return h("a", {href: "#tables"}, "reads the database");
  if (task.kind === "debezium") return "follows Debezium";
  if (task.kind === "table") {
    return h("a", {href: tableLink({connector: connector.name, path: task.table}), title: task.table}, "merges " + shortName);
  }
  if (connector.mirror_source) return `stores the changes of ${shortName}`;
  return `reads ${shortName}, ${task.partitions?.length === 1 ? "partition" : "partitions"} ${ranges(task.partitions ?? [])}`;
}

function traceOf({trace, state}) {
  const [first, ...more] = trace.split("\n");
  return [h("p", {class: state === "FAILED" ? "error" : "muted"}, first),
    more.length > 0 && h("details", {}, h("summary", {}, "Details"), h("pre", {class: "trace", tabindex: "0"}, trace))];
}

function taskRow(task, connector, /** @type {string} */ shortName) {
  const state = h("td"), node = h("td"), lag = h("td", {class: "number"}), newest = h("td"), why = h("div");
  const route = at("connectors", connector.name, "tasks", task.id, "restart");
  const restart = button("Restart", "operator", async () => {
    await ask(route, {method: "POST"});
    toast(`Task ${task.id} restarts.`);
  }, {class: "quiet", "aria-label": `Restart task ${task.id}`, title: curl("POST", route)});

  return {
    element: h("tr", {}, h("td", {}, task.id), h("td", {}, purpose(task, connector, shortName), why),
      state, node, lag, newest, h("td", {}, restart)),
    set(now) {
      redraw(state, [now.state, now.health], () => condition(now));
      redraw(why, [now.state, now.trace], () => now.trace && traceOf(now));
      text(node, now.node || "–");
      text(lag, number(now.figures?.lag));
      text(newest, now.figures?.last_commit_ms ? duration(since(now.figures.last_commit_ms)) + " old" : "–");
    },
  };
}

// summaries returns a state and a sentence for the quiet tasks in each state.
function summaries(tasks) {
  return [...Map.groupBy(tasks.filter(isQuiet), (task) => task.state)].map(([state, alike]) => {
    const nodes = [...Map.groupBy(alike, (task) => task.node || "no node")].sort(([a], [b]) => compare(a, b));
    const places = nodes.map(([node, own]) => `${number(own.length)} on ${node}`).join(", ");
    return [state, `${number(alike.length)} of ${count(tasks.length, "task")} without a problem: ${places}`];
  });
}

/** taskList fills a section. It returns a function that gets the tasks whenever one has changed. */
export function taskList(/** @type {HTMLElement} */ section, /** @type {import("./kit.js").Connector} */ connector) {
  let tasks = [], nameOf = subject;

  const pages = paging("tasks", draw);
  const search = h("input", {type: "search", "aria-label": "Filter tasks",
    placeholder: "Filter: table, state, node", oninput: pages.restart});
  const all = h("input", {type: "checkbox", onchange: pages.restart});
  const tools = h("div", {class: "tools-row"}, search, h("label", {class: "row"}, all, "Show all tasks"), pages.element);
  const order = sorting([{name: "Task", by: (t) => t.id}, {name: "What it does", by: subject}, {name: "State", by: severity, down: true},
    {name: "Node", by: (t) => t.node}, {name: "Lag", class: "number", by: (t) => t.figures?.lag},
    {name: "Newest row", by: (t) => t.figures?.last_commit_ms || null, down: true}, {name: "Actions"}], pages.restart);
  const body = h("tbody"), summary = h("div", {class: "panel group-list task-summary"}), none = h("p", {class: "muted"});
  const table = h("div", {class: "panel flush scroll"}, h("table", {class: "tasks"}, order.head, body));
  const put = keyed(body, (task) => taskRow(task, connector, nameOf(task)), (task) => `${task.id} ${task.name}`);
  show(section, tools, table, summary, none);

  function draw() {
    const isFolded = tasks.length > few && !all.checked && !search.value;
    const matches = matcher(search.value);
    const listed = tasks.filter((t) => (isFolded ? !isQuiet(t) : matches([subject(t), t.state, t.health, t.node].join(" "))))
      .sort((a, b) => severity(b) - severity(a) || Number(isQuiet(a)) - Number(isQuiet(b)));
    nameOf = shortener(tasks, subject, (task) => task.kind);
    put(pages.current(order.sorted(listed)));

    const lines = isFolded ? summaries(tasks) : [];
    redraw(summary, lines, () => lines.map(([state, sentence]) => h("p", {class: "row"}, condition({state}), sentence)));

    tools.hidden = tasks.length <= few && !search.value;
    table.hidden = listed.length === 0;
    none.hidden = listed.length + lines.length > 0;
    text(none, tasks.length > 0 ? "No task matches." : "No tasks. They are assigned when the connector runs and has found its input.");
  }

  return (now) => {
    tasks = now;
    draw();
  };
}
