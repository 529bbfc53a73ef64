// The columns of a sink: whether bronze stores each, what silver does with it, and which property has decided that.
import {ask, badge, confirm, h, show, toast} from "./ui.js";
import {at, button, failed, how, isLiteral, matcher, sluice} from "./kit.js";
import {entriesOf, hideColumn} from "./hide-column.js";
import {pattern} from "./pick.js";
import {paging} from "./paging.js";

// The properties separate names by commas, so they cannot list a name that contains one.
const canHide = (c) => (c.silver === "shown" || c.silver === "held") && !c.column.includes(",");

const canApprove = (c) => c.silver === "held" && isLiteral(c.column);

// approve resolves to true if it has added a held column to columns.approved.
async function approve({sink, topic, column, reason}) {
  const text = `Everybody who may read the tables of ${topic} will see its values.` + (reason ? ` It is held because ${reason}.` : "");
  if (!await confirm({title: `Approve ${column}?`, text, action: "Approve", danger: !!reason})) return false;

  const route = at("connectors", sink, "config"), name = `${topic}.${column}`;
  const entries = entriesOf((await ask(route + "?secrets=hidden"))["columns.approved"]);
  // If hidden values may have moved into a column since its approval, only an entry with :moved releases it.
  const hasMoved = reason && entries.some((entry) => new RegExp(`^${entry.split("*").map(pattern).join(".*")}$`).test(name));
  await ask(route, {method: "PATCH", body: {"columns.approved": [...new Set([...entries, name + (hasMoved ? ":moved" : "")])].join(",")}});
  return true;
}

/** columnList fills a section with the columns of a sink or a source, held ones first. @param {HTMLElement} section @param {string} name */
export function columnList(section, name) {
  let columns = [];
  const pages = paging("columns", draw);
  const place = h("div", {}, h("p", {class: "muted"}, "Reading the lake…")), body = h("tbody");
  const search = h("input", {type: "search", "aria-label": "Filter columns",
    placeholder: "Filter: topic, column, held", oninput: pages.restart});
  const head = h("tr", {}, ["Topic", "Column", "Bronze", "Silver", "Decided by", h("span", {class: "hidden"}, "Actions")]
    .map((title) => h("th", {scope: "col"}, title)));
  const list = h("div", {class: "panel flush scroll tall", tabindex: "0", role: "region", "aria-label": "Columns"},
    h("table", {class: "columns"}, h("thead", {}, head), body));
  show(section, h("div", {class: "tools-row"}, search, pages.element), place,
    how(sluice("connector", "columns", name), sluice("connector", "columns", name, "--approve", "TOPIC.COLUMN")));

  const action = (way, c) => button(way + "…", "operator", async () => {
    if (!await (way === "Approve" ? approve(c) : hideColumn(way, c))) return;

    toast("Saved.");
    await load();
    search.focus();
  }, {class: "quiet", "aria-label": `${way} ${c.column} of ${c.topic}`});

  function draw() {
    const matches = matcher(search.value);
    const hasSeveralSinks = columns.some((c) => c.sink !== columns[0].sink);
    const topic = (c) => c.topic + (hasSeveralSinks ? " in " + c.sink : "");
    const silver = (c) => [c.silver === "shown" ? c.silver : badge(c.silver, c.silver === "held" ? "wait" : "idle"),
      c.hidden_members && ", except " + c.hidden_members.join(", ")];

    const found = columns.filter((c) => matches([topic(c), c.column, c.bronze, c.silver, c.hidden_members, c.decided_by].join(" ")));
    show(body, pages.current(found).map((c) => h("tr", {},
      [topic(c), c.column, c.bronze, silver(c), c.decided_by ?? "–"].map((cell) => h("td", {}, cell)),
      h("td", {class: "number"}, canApprove(c) && action("Approve", c), canHide(c) && [action("Mask", c), action("Exclude", c)]))));
  }

  async function load() {
    try {
      columns = await ask("/sluice/v1" + at("connectors", name, "columns"));
      columns.sort((a, b) => Number(b.silver === "held") - Number(a.silver === "held"));
      draw();
      show(place, columns.length > 0 ? list : h("p", {class: "muted"}, "It has stored no rows yet."));
    } catch (e) {
      failed(place, e);
    }
  }

  load();
}
