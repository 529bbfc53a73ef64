// What a new sink would make of the newest records of its topics: counts for all of them, and the rows of one.
import {ask, h, notice, number, show} from "./ui.js";
import {at, count, failed, ownColumn} from "./kit.js";
import {cell} from "./value.js";
import {payload} from "./payload.js";

const typingPause = 750; // in milliseconds; a sample contacts the broker, the lake and the schema registry

const muted = (text) => h("p", {class: "muted"}, text);

// sinkPreview returns {element, update, prefer, verdict}. verdict() returns {pending, doubt, approvals}. doubt is a clause about what the sample has
// found wrong, if anything, and approvals has its visible columns as TOPIC.COLUMN. changed is called when a sample has arrived.
export function sinkPreview(draft, changed) {
  const summary = h("div", {class: "group-list"}), details = h("div", {class: "group-list"});
  let topic = "", sampled = null, verdict = {}, timer = null;
  let summaryRequest = new AbortController(), rowsRequest = new AbortController();
  const config = () => ({name: "NAME", ...draft.config()});

  function update(valid) {
    const hasTopics = config().topics || config()["topics.regex"];
    const wanted = JSON.stringify([valid, config()]);
    if (wanted === sampled) return;

    sampled = wanted;
    clearTimeout(timer);
    summaryRequest.abort();
    rowsRequest.abort();
    verdict = {pending: valid && hasTopics};
    if (verdict.pending) {
      show(summary, muted("Trying the newest records…"));
      timer = setTimeout(loadSummary, typingPause);
      return;
    }

    show(summary, muted(hasTopics ? "Correct the settings below to see the table." : "Pick a topic to see the rows that its records would become."));
    show(details);
  }

  async function loadSummary() {
    summaryRequest = new AbortController();
    const {signal} = summaryRequest;
    try {
      const path = "/connector-plugins/LakehouseSink/config/validate?reach=false&sample=true";
      const {sample = {topics: []}} = await ask(path, {method: "PUT", body: config(), signal});
      // If the sample leaves out some listed topics, their rows can be shown nevertheless.
      const listed = config().topics?.split(",").map((name) => name.trim());
      const topics = listed && sample.more_topics > 0 ? listed : sample.topics;
      if (!topics.includes(topic)) topic = topics[0] ?? "";

      verdict = {doubt: doubtAbout(sample), approvals: sample.by_topic?.flatMap((t) => t.approvals ?? [])};
      show(summary, counts(sample), sample.by_topic?.map((t) => aboutTopic(t, draft)),
        sample.pace && h("p", {class: "muted"}, sample.pace.join(" ")), topics.length > 1 && chooser(topics));
      loadRows();
    } catch (e) {
      if (signal.aborted) return;
      verdict = {doubt: "the topics could not be sampled"};
      failed(summary, e);
      show(details);
    }
    changed();
  }

  function chooser(topics) {
    const choose = (e) => { topic = e.target.value; loadRows(); };
    return h("label", {class: "row"}, "Show", h("select", {onchange: choose}, topics.map((t) => h("option", {selected: t === topic}, t))));
  }

  async function loadRows() {
    rowsRequest.abort();
    rowsRequest = new AbortController();
    const {signal} = rowsRequest;
    if (!topic) { show(details, muted("There is no topic to sample.")); return; }

    try {
      const s = await ask("/sluice/v1" + at("topics", topic, "sample"), {method: "POST", body: config(), signal});
      show(details, s.records > 0 ? [suggestions(topic, s, draft), rows(s), otherRecords(s), newestRecord(topic, s)]
        : muted(`${topic} has no records yet. Its table gets its columns from the first ones.`));
    } catch (e) {
      if (!signal.aborted) show(details, notice("The rows cannot be shown: " + e.message, "wait"));
    }
  }

  return {element: h("div", {class: "group-list preview"}, summary, details), update, prefer(name) { topic = name; }, verdict: () => verdict};
}

const isFailure = (outcome) => outcome.fate === "dead-letter" || outcome.fate === "blocked";

function doubtAbout(sample) {
  if (sample.records > 0 && sample.rows === 0) return "no sampled record would become a row";
  const failures = (sample.others ?? []).filter(isFailure).reduce((n, group) => n + group.records, 0);
  if (failures > 0) return `${number(failures)} of ${count(sample.records, "sampled record")} would not be applied`;
  if (sample.doubts) return sample.doubts[0];
  return sample.problems && "not all topics could be sampled";
}

function counts(sample) {
  const sentence = (group) => `${number(group.records)} of the records in ${group.topics.join(", ")} would ${group.reason}.`;
  return [
    sample.records > 0 && h("p", {}, h("b", {}, `Sampled ${sample.tally ?? count(sample.records, "record")}.`),
      sample.more_topics > 0 && ` The sample covers ${sample.topics.length} of ${number(sample.topics.length + sample.more_topics)} topics.`),
    sample.others?.map((group) => isFailure(group) ? notice(sentence(group), "wait") : muted(sentence(group))),
    sample.doubts?.map((doubt) => notice(doubt, "wait")),
    sample.problems?.map((problem) => notice(problem, "wait"))];
}

const offer = (draft, text, key, value, label = `Set ${key}=${value}`) =>
  h("div", {class: "row"}, h("span", {}, text), h("button", {type: "button", onclick: () => draft.set(key, value)}, label));

const aboutTopic = (topic, draft) => [
  topic.summary && h("p", {}, topic.summary + "."),
  topic.append_property && offer(draft, `If each record of ${topic.name} is an event, such as a click, append it.`, topic.append_property, "append")];

// suggestions returns the settings that a sample calls for, each with a button that sets that one property.
function suggestions(topic, s, draft) {
  const config = draft.config(), appends = config["cdc.format"] === "append";
  const keepsBronze = Object.keys(config).some((key) => /(^|\.)(bronze\.|silver\.keys$|silver\.enabled$|columns\.new$)/.test(key));
  const typed = (column) => [config["silver.columns.types"], column + ":timestamp"].filter(Boolean).join(",");
  return [
    appends && !keepsBronze && offer(draft, "Without a bronze table, each event is stored only once, but the raw records are not kept.", "bronze.enabled", "false"),
    !appends && config[`topic.override.${topic}.cdc.format`] !== "append" && s.columns && !s.key?.length &&
      notice("These records have no key. If some columns identify a row, name them in silver.keys.", "wait"),
    s.timestamps?.map((column) => offer(draft, `The column ${column} contains times as text.`, "silver.columns.types", typed(column), `Make ${column} a timestamp`))];
}

const grid = (label, headings, lines) => h("div", {class: "scroll", tabindex: "0", role: "region", "aria-label": label},
  h("table", {}, h("thead", {}, h("tr", {}, headings.map((heading) => h("th", {scope: "col"}, heading)))),
    h("tbody", {}, lines.map((cells) => h("tr", {}, cells.map((content) => h("td", {}, content)))))));

function rows(s) {
  if (!s.columns) return null;
  const values = s.preview.rows ?? [];
  // Of Sluice's own columns, only those are shown that change the meaning of a row.
  const matters = (c, i) => /^(_rescued_data|_cdc_deleted|__END_AT)$/.test(c.name) && values.some((row) => row[i] !== "null");
  const isShown = (_, i) => !ownColumn(s.columns[i].name) || matters(s.columns[i], i);
  const value = (json) => h("span", {title: json}, cell(/^(".*"|null)$/s.test(json) ? JSON.parse(json) : json));
  const heading = (c) => [c.name, " ", h("small", {}, c.type), " ", s.key?.includes(c.name) && h("span", {class: "tag"}, "key")];
  return h("div", {class: "letter sample-rows"}, h("h3", {}, "Rows of " + s.table),
    s.preview.held && notice(`These columns are awaiting review. Approve, mask or exclude them: ${s.preview.held.join(", ")}.`, "wait"),
    grid("Rows", s.columns.filter(isShown).map(heading), values.map((row) => row.filter(isShown).map(value))));
}

function otherRecords(s) {
  const others = s.preview.fates.filter((f) => f.fate !== "row");
  const line = (f) => [f.partition, f.offset, f.detail ? "Dead letter: " + f.detail : `Such records would ${f.reason}.`];
  return others.length > 0 && h("details", {class: "sample-others", open: others.every((f) => f.detail)},
    h("summary", {}, `${count(others.length, "record")} that ${others.length === 1 ? "adds" : "add"} no row`),
    grid("Records that add no row", ["Partition", "Offset", "Reason"], others.map(line)));
}

function newestRecord(topic, s) {
  return s.record && h("details", {open: !s.columns}, h("summary", {}, `A record of ${topic}`),
    h("div", {class: "letter"}, payload("Value", s.record.value), s.record.key && payload("Key", s.record.key)));
}
