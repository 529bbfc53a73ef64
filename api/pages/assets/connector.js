// One connector: what is wrong with it, its tables, tasks, progress and configuration, and the actions on it.
import {ask, duration, h, notice, number, show, title, toast} from "./ui.js";
import {at, board, button, condition, dialog, entries, failed, how, joinMirrors, keyed, limits, main, part, redraw, severity, sluice, stat,
  tablePage, text} from "./kit.js";
import {hasOwnProblem, problem} from "./attention.js";
import {activityList} from "./connector-activity.js";
import {columnList} from "./connector-columns.js";
import {configuration} from "./configuration.js";
import {goldFigures, goldQuery} from "./connector-gold.js";
import {tableList} from "./connector-tables.js";
import {taskList} from "./connector-tasks.js";
import {shortener} from "./names.js";
import {notices} from "./notices.js";
import {sorting} from "./sorting.js";
import {sourceSection} from "./source.js";
import {paceText} from "./wait.js";

const name = part(3), rest = at("connectors", name), own = "/sluice/v1" + rest;
title(name);

const state = h("span", {class: "row"}), buttons = h("div", {class: "row"}), commands = h("div"), figures = h("div", {class: "stats plain", hidden: true});
const section = h("section", {class: "group-list"}), tabs = h("nav", {class: "tabs", "aria-label": name});
const wrong = h("section", {"aria-label": "Needs attention", hidden: true}), remarks = h("div", {class: "causes"}), heading = h("span", {}, name);
const information = h("section", {class: "panel group-list", "aria-label": "Information", hidden: true}, h("h2", {}, "Information"), remarks);
const putProblems = keyed(wrong, (c) => problem(c.name, 20), (c) => c.name);
const putInformation = keyed(remarks, (c) => {
  const list = notices(c.name, 20, true);
  return {element: list.element, set: (now) => list.update(now.information, false)};
}, (c) => c.name);
const pace = h("p", {class: "muted", hidden: true});
const gone = h("div", {class: "group-list"}, notice(`There is no connector ${name}. If it was deleted, its tables still exist.`, "wait"),
  h("p", {}, h("a", {href: "#activity"}, "Show its activity")));
let connector = null, tasks = [], tables = [], shown = "", close = null;
gone.hidden = true;

const {live, lost} = board({of: "connector,table,task", connector: name}, (all) => {
  const parts = entries(all, "connector"); // the source of a mirror also gets its sink
  connector = parts.find((c) => c.name === name) ?? null;
  tasks = entries(all, "task").sort((a, b) => a.id - b.id);
  tables = entries(all, "table");
  gone.hidden = connector !== null;
  for (const e of [state, buttons, commands, tabs]) e.hidden = !connector;
  figures.hidden = !connector || !!connector.source;
  wrong.hidden = !connector || parts.every((c) => severity(c) === 0);
  information.hidden = !connector || !parts.some((c) => c.information);
  text(pace, paceText(parts.find((c) => !c.source) ?? {}));
  pace.hidden = !pace.textContent;
  open();
  if (!connector) return;
  head(parts);
  draw?.();
});

show(main, h("div", {class: "head"}, h("div", {class: "row"}, h("h1", {}, h("a", {class: "crumb", href: "/console"}, "Connectors"), " / ", heading), state), live, buttons),
  lost, limits("operator"), gone, wrong, figures, pace, tabs, section, information, commands);

// ---- its state, and the actions on it ----

const isGold = () => /LakehouseGold/.test(connector.class);

function head(parts) {
  const c = connector, sum = (of) => tables.reduce((n, t) => n + (of(t) ?? 0), 0), delay = Math.max(0, ...tables.map((t) => t.delay_ms ?? 0));
  const [whole] = joinMirrors(parts);
  wrong.className = "panel problem " + (severity(whole) >= 2 ? "bad" : "wait");
  putProblems(parts.filter((p) => severity(p) > 0 && (p === c || severity(c) === 0 || hasOwnProblem(p))));
  putInformation(parts.filter((p) => p.information));
  redraw(heading, c.mirror_source ?? "", () =>
    (c.mirror_source ? [h("a", {class: "crumb", href: at("console", "connectors", c.mirror_source)}, c.mirror_source), " / Lake"] : name));
  redraw(state, [whole.state, whole.health, whole.class], () => [condition(whole), h("span", {class: "tag"}, whole.class)]);
  show(figures, isGold() ? goldFigures(tables[0]) : [stat("Tables", number(tables.length)), stat("Rows", number(sum((t) => t.rows))),
    stat("Events per second", number(Math.round(sum((t) => t.rate) * 10) / 10)),
    stat("Lag", number(c.state === "RUNNING" ? c.lag : null)), stat("Freshness", delay ? duration(delay) : "–")]);
  const focused = buttons.contains(document.activeElement);
  actions(c);
  if (focused && !buttons.contains(document.activeElement)) buttons.querySelector("button").focus();
}

const put = (what, done) => async () => { await ask(rest + "/" + what, {method: "PUT"}); toast(done); };

function actions(c) {
  const running = c.state !== "PAUSED" && c.state !== "STOPPED";
  const command = (...words) => sluice("connector", ...words);
  redraw(buttons, c.state, () => [
    running && button("Pause", "operator", put("pause", "It reads nothing until it is resumed."), {title: "Stop reading, but keep the tasks"}),
    !running && button("Resume", "operator", put("resume", "It continues where it was.")),
    c.state !== "STOPPED" && button("Stop", "operator", put("stop", "It has released its tasks. You can change offsets now."), {title: "Stop reading, and release the tasks"}),
    running && button("Restart", "operator", restart, {title: "Restart the connector and all its tasks"}),
    button("Delete…", "operator", remove)]);
  redraw(commands, [c.state, c.failed > 0], () => how(running ? command("pause", name) : command("resume", name), c.state !== "STOPPED" && command("stop", name),
    running && command("restart", name, "--tasks"), c.failed > 0 && command("restart", name, "--tasks", "--failed"), command("delete", name), command("describe", name),
    command("activity", name), c.signals && sluice("source", "snapshot", name, "SCHEMA.TABLE"),
    c.source && [sluice("source", "verify", name), sluice("source", "snapshot", name, "SCHEMA.TABLE")]));
}

async function restart() {
  await ask(rest + "/restart?includeTasks=true", {method: "POST"});
  toast("The tasks restart.");
}

async function remove() {
  const sure = await dialog(`Delete ${name}?`, (done) => {
    const yes = h("button", {class: "danger", disabled: true}, "Delete");
    const typed = h("input", {autocomplete: "off", autocapitalize: "none", spellcheck: "false", oninput: () => { yes.disabled = typed.value !== name; }});
    return h("form", {onsubmit: (e) => { e.preventDefault(); done(true); }},
      connector.source ? h("p", {}, "This removes the connector from the cluster. Its topics and its progress remain. ",
        /Postgres/.test(connector.class) && h("b", {}, "So does its replication slot, for which PostgreSQL keeps all WAL until you drop it with pg_drop_replication_slot."))
      : h("p", {}, "This removes the connector from the cluster. Its tables remain, with their progress: a new connector with the same name continues where this one ends."),
      h("label", {class: "field"}, h("span", {}, "Type its name to delete it: ", h("code", {}, name)), typed),
      how(sluice("connector", "delete", name)),
      h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done(false)}, "Cancel"), yes));
  });
  if (!sure) return;
  await ask(rest, {method: "DELETE"});
  location.href = "/console";
}

// ---- sections ----

const sections = {tables: ["Tables", tableSection], configuration: ["Configuration", () => configuration(section, name)], progress: ["Progress", progress],
  columns: ["Columns", () => columnList(section, name)], tasks: ["Tasks", taskSection], activity: ["Activity", () => activityList(section, name)]};
let draw = null;

function open() {
  const here = Object.hasOwn(sections, location.hash.slice(1)) ? location.hash.slice(1) : "tables";
  section.hidden = !connector && here !== "activity"; // That outlives the connector.
  if (!section.hidden && here !== shown) {
    if (close && close() === false) { history.replaceState(null, "", "#" + shown); return; }
    shown = here;
    draw = null;
    show(section);
    close = sections[here][1]() ?? null;
  }
  if (connector) redraw(tabs, shown, tabLinks);
}
addEventListener("hashchange", open);

function tabLinks() {
  const lakeTab = (id, label) => connector.mirror_sink && h("a", {href: at("console", "connectors", connector.mirror_sink) + "#" + id}, label);
  return [Object.entries(sections).filter(([id]) => id !== "progress" || !connector.source && !connector.mirror_source)
    .filter(([id]) => id !== "columns" || connector.source || connector.mirror_sink || /Sink/.test(connector.class))
    .map(([id, [t]]) => h("a", {href: "#" + id, "aria-current": id === shown && "page"}, t)),
  lakeTab("configuration", "Lake settings"), lakeTab("activity", "Lake activity")];
}

function taskSection() {
  const set = taskList(section, connector);
  draw = () => set(tasks);
  draw();
}

// progress shows the offsets of each partition in bronze and in Kafka.
function progress() {
  if (connector.source) return tableSection();
  const place = h("div", {}, h("p", {class: "muted"}, "Reading the lake and the broker…")), topics = h("p", {class: "muted"});
  show(section, place, topics);
  let timer = null, ended = false;
  const partitions = partitionTable();
  const look = async () => {
    try {
      const [list, active, offsets] = await Promise.all([ask(own + "/partitions"), ask(rest + "/topics").catch(() => null), ask(rest + "/offsets")]);
      if (ended) return;
      const sources = offsets.offsets.filter((o) => o.partition.table);
      const used = active?.[name]?.topics ?? [];
      show(topics, used.length > 10 ? `${number(used.length)} topics have had records.` : used.length > 0 && "Topics with records: " + used.join(", "));
      const content = sources.length ? sourceTable(sources) : list.length ? partitions(list) : h("p", {class: "muted"}, "It reads no topics yet.");
      if (!content.isConnected) show(place, content);
    } catch (e) {
      if (!ended) failed(place, e);
    }
    if (!ended) timer = setTimeout(look, document.hidden ? 30000 : 5000);
  };
  look();
  return () => { ended = true; clearTimeout(timer); };
}

const sourceTable = (list) => h("div", {class: "panel flush scroll"}, h("table", {}, h("thead", {}, h("tr", {}, h("th", {scope: "col"}, "Source"), h("th", {scope: "col", class: "number"}, "Version included"))),
  h("tbody", {}, list.map((o) => h("tr", {}, h("td", {}, h("a", {href: tablePage(o.partition.table)}, o.partition.table)), h("td", {class: "number"}, o.offset.version))))));

// partitionTable returns a function that puts partitions into one table, which keeps its order, and returns that table.
function partitionTable() {
  let list = [];
  const body = h("tbody"), figure = (name, by) => ({name, class: "number", by});
  const order = sorting([{name: "Topic", by: (p) => p.topic}, figure("Partition", (p) => p.partition), figure("Next offset", (p) => p.next),
    figure("End offset", (p) => p.end), figure("Lag", (p) => p.lag), {name: "Actions"}], fill);
  const element = h("div", {class: "panel flush scroll tall"}, h("table", {}, order.head, body));
  function fill() {
    const nameOf = shortener(list, (p) => p.topic, () => "");
    show(body, order.sorted(list).map((p) => h("tr", {}, h("td", {title: p.topic}, nameOf(p), p.problem && h("p", {class: "error"}, p.problem)),
      [p.partition, number(p.next), p.problem ? "–" : number(p.end), p.problem ? "–" : number(p.lag)].map((n) => h("td", {class: "number"}, n)),
      h("td", {}, connector?.state === "STOPPED" &&
        button("Move…", "operator", () => move(p), {class: "quiet", "aria-label": `Move the offset of ${p.topic}, partition ${p.partition}`})))));
  }
  return (now) => {
    list = now;
    fill();
    return element;
  };
}

// move skips records of a partition. Moving back rebuilds silver, and is left to the command line.
async function move(p) {
  const to = await dialog("Skip records", (done) => {
    const next = h("input", {type: "number", min: p.next ?? 0, max: p.end, value: p.end, required: true, oninput: () => text(command, commandFor())});
    const commandFor = () => sluice("connector", "offsets", "set", name, `${p.topic}/${p.partition}=${next.value}`);
    const command = h("pre", {tabindex: "0"}, commandFor());
    return h("form", {onsubmit: (e) => { e.preventDefault(); done(Number(next.value)); }},
      h("p", {}, `Records of ${p.topic}, partition ${p.partition}, from ${number(p.next ?? 0)} up to the new offset will be missing from the tables, unless you move the offset back while Kafka has them.`),
      h("label", {class: "field"}, h("span", {}, "Continue from offset"), next), command,
      h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done()}, "Cancel"), h("button", {class: "danger"}, "Skip them")));
  });
  if (to === undefined) return;
  await ask(rest + "/offsets", {method: "PATCH", body: {offsets: [{partition: {kafka_topic: p.topic, kafka_partition: p.partition}, offset: {kafka_offset: to}}]}});
  toast("It continues from there when it is resumed.");
}

function tableSection() {
  const list = connector.source ? sourceSection(section, connector) : tableList(section, connector);
  if (isGold()) section.prepend(goldQuery(name));
  draw = () => list.set(tables);
  draw();
  return list.close;
}
