// A new connector: what it reads, its name and its settings, or an existing configuration as text.
import {ask, h, show, toast} from "./ui.js";
import {at, button, concealed, dialog, failed, how, limits, main, sluice, text} from "./kit.js";
import {form, versionLimit} from "./form.js";
import {databasePicker, obstacles} from "./database.js";
import {topicPicker} from "./pick.js";

const told = {
  LakehouseSink: ["Kafka topics", "Change events, rows or plain events become bronze and silver tables."],
  PostgresSource: ["PostgreSQL", "Copies its tables, and then follows their changes."],
  MySQLSource: ["MySQL or MariaDB", "Copies its tables, and then follows their changes."],
  MongoSource: ["MongoDB", "Copies its collections, and then follows their changes."],
  LakehouseGold: ["A SELECT", "Keeps the result of a query current, as a gold table."],
  EventStore: ["An application", "Handles its commands, and stores its events."],
};

let kind = new URLSearchParams(location.search).get("class") ?? "LakehouseSink";
const values = {};
const name = h("input", {id: "name", required: true, autocomplete: "off", autocapitalize: "none", spellcheck: "false",
  "aria-describedby": "name-error", oninput: renamed});
const choices = h("fieldset", {class: "choices"}, h("legend", {class: "hidden"}, "What it reads"));
const stopped = h("input", {type: "checkbox"});
const count = h("span", {class: "muted", role: "status"}), command = h("div");

const above = h("div", {class: "group-list"}), below = h("div", {class: "group-list"}), mirror = h("input", {type: "checkbox", checked: true, onchange: showStatus});
const versions = h("input", {id: "sink-versions", type: "number", min: 0});
const versionsField = h("label", {class: "field"}, h("span", {}, "Versions to keep ", h("code", {}, "versions.max")), versions,
  h("small", {}, "How many versions each of these tables keeps for time travel. 0 means no limit."));
const nameError = h("small", {class: "error", id: "name-error"});
let existing = []; // the names of the cluster's connectors
const readsDatabase = () => /Source$|^io\.debezium\./.test(kind);
const settings = h("details", {class: "group"}, h("summary", {}, "Settings ", h("small", {}, "· TLS, columns, types, snapshots")));
let topics = null, database = null, proposed = ""; // the name follows the topics or the database until somebody types one

const f = form({values, about: () => ({name: name.value.trim(), class: kind}), sampled: () => topics?.verdict(), adopt(found) {
  if (found.name) name.value = found.name;
  if (found.class && found.class !== kind) choose(found.class);
  settings.open = true; // it has the text that was pasted
}, changed(problems, report) {
  checked = {problems, report};
  if (report) versions.placeholder = versionLimit(report.versions);
  topics?.update(problems.every(([key]) => key === "name"));
  showStatus();
  say();
}});

let checked = {}; // the result of the form's last check

// takenName returns a name that this form needs and that a connector has already. Validation would take that for a change of the connector.
function takenName() {
  const wanted = name.value.trim();
  return [wanted, readsDatabase() && mirror.checked && wanted + "-lake"].find((n) => existing.includes(n));
}

async function loadNames() {
  existing = await ask("/connectors");
  showStatus();
}

function nameFault() {
  if (takenName()) return `The connector ${takenName()} exists already. Choose another name.`;
  return name.value.trim() && (checked.problems?.find(([key]) => key === "name")?.[1] ?? "");
}

function showStatus() {
  text(nameError, nameFault());
  name.setAttribute("aria-invalid", String(!!nameFault()));
  versionsField.hidden = !mirror.checked;
  text(count, status(checked, topics?.verdict() ?? {}));
}

function status({problems, report}, sample) {
  if (nameFault()) return takenName() ? "The name is taken" : "The name is not allowed";
  if (!report) return problems?.length > 0 ? "The text has a mistake" : "";
  if (readsDatabase() && Object.keys(values).length === 0) return "Enter the URL of the database";
  if (problems.length > 0) return problems.length > 1 ? `${problems.length} things are missing or wrong` : "One thing is missing or wrong";
  if (!report.reached || sample.pending) return "Checking…";
  const doubt = sample.doubt ?? report.warnings[0] ?? (report.masks && "see the warning about masks");
  return doubt ? "Valid, but " + doubt : "Ready";
}

const draft = {
  config: () => ({...values, "connector.class": kind, ...(name.value.trim() && {name: name.value.trim()})}),
  set(key, value) {
    if (key === "topics" && (name.value === "" || name.value === proposed)) name.value = proposed = value.split(/[.,]/)[0];
    f.set({[key]: value});
  },
};

function choose(c) {
  kind = c;
  for (const i of choices.querySelectorAll("input")) i.checked = i.value === c;
  topics = c === "LakehouseSink" ? topicPicker(draft, () => { showStatus(); f.warnOfMasks(); }) : null;
  database = readsDatabase() ? databasePicker(draft, adoptURL) : null;
  show(above, (topics ?? database)?.element);
  if (database) settings.append(f.element);
  show(below, !database ? f.element : [settings,
    h("label", {class: "row"}, mirror, "Also create the connector NAME-lake, which keeps these tables in the lake"),
    versionsField]);
}

// adoptURL takes the settings that a URL stands for. The picker stays, even if the URL is that of another kind of database.
function adoptURL({name: suggested, "connector.class": c, ...config}, before) {
  for (const key of c === kind ? before : Object.keys(values)) delete values[key];
  kind = c;
  for (const i of choices.querySelectorAll("input")) i.checked = i.value === c;
  if (name.value === "" || name.value === proposed) name.value = proposed = suggested;
  Object.assign(values, config, {"topic.prefix": prefixed = name.value.trim()});
  f.refresh();
}

let prefixed = null; // the topic prefix follows the name until somebody types one

function renamed() {
  if (values["topic.prefix"] === prefixed) values["topic.prefix"] = prefixed = name.value.trim();
  f.refresh();
  say();
}

let shown = "";

// say shows the command that creates the same connector.
function say() {
  const words = ["connector", "create", name.value || "NAME", "connector.class=" + kind,
    ...Object.entries(values).map(([k, v]) => `${k}=${concealed(k, v)}`)];
  if (words.join("\0") === shown) return;
  shown = words.join("\0");
  const open = command.querySelector("details")?.open;
  show(command, how(sluice(...words)));
  if (open) command.querySelector("details").open = true;
}

choose(kind);
show(main, h("div", {class: "head"}, h("h1", {}, h("a", {class: "crumb", href: "/console"}, "Connectors"), " / New")), limits("operator"), choices, above,
  h("div", {class: "field"}, h("label", {for: "name"}, h("b", {}, "Name")), name, nameError,
    h("small", {}, "Commands and the API refer to the connector by this name.")), below, command,
  h("div", {class: "actions stick"}, count, h("label", {class: "row"}, stopped, "Create it stopped"), button("Create", "operator", create, {class: "primary"})));

async function create() {
  await f.settle();
  await database?.settle();
  if (!name.value.trim()) { name.setAttribute("aria-invalid", "true"); name.focus(); toast("Enter a name.", "bad"); return; }
  await loadNames();
  if (takenName()) { name.focus(); toast(nameError.textContent, "bad"); return; }
  if (versions.checkVisibility() && !versions.reportValidity()) return;
  if (!await f.check()) return;
  const lacks = readsDatabase() ? await obstacles(draft.config()) : [];
  if (lacks.length > 0 && !await dialog("The database is not ready", (done) => [...lacks, h("div", {class: "actions"},
    h("button", {type: "button", onclick: () => done(false)}, "Cancel"), h("button", {type: "button", onclick: () => done(true)}, "Create anyway"))], true)) return;
  const given = name.value.trim();
  const post = (name, config) => ask("/connectors", {method: "POST", body: {name, config, ...(stopped.checked && {initial_state: "STOPPED"})}});
  const sink = readsDatabase() && mirror.checked && await ask("/sluice/v1/database/sink", {method: "POST", body: draft.config()});
  if (sink && versions.value) sink["versions.max"] = String(versions.valueAsNumber);
  await post(given, {"connector.class": kind, ...values});
  if (sink) await post(sink.name, sink).catch((e) => { throw new Error(`${given} was created, but not ${sink.name}: ${e.message}`); });
  location.href = at("console", "connectors", given);
}

try {
  await loadNames();
  const foreign = /^io\.debezium\.|\.IcebergSinkConnector$/; // these are for pasted configurations
  const all = (await ask("/connector-plugins")).filter((p) => !foreign.test(p.class));
  const place = (p) => (Object.keys(told).indexOf(p.class) + 1) || 99;
  all.sort((a, b) => place(a) - place(b));
  choices.append(...all.map((p) => h("label", {}, h("input", {type: "radio", name: "class", value: p.class, checked: p.class === kind, onchange: () => {
    for (const key of Object.keys(values)) delete values[key]; // they belong to the other class
    choose(p.class);
    f.refresh();
  }}),
    h("span", {}, h("b", {}, told[p.class]?.[0] ?? p.class), h("small", {}, told[p.class]?.[1] ?? `A ${p.type} of version ${p.version}.`)))));
} catch (e) {
  failed(choices, e);
}
