// Rebuilding tables from bronze with the current configuration.
import {ask, h, notice, number, show} from "./ui.js";
import {at, button, curl, dialog, how, tablePage} from "./kit.js";
import {commonPrefix} from "./names.js";

// remake asks which tables of a connector to rebuild, orders that, and shows the progress. topic restricts the choice to the tables of a topic,
// and about to those of a notice, which names a table or a topic.
export async function remake(connector, {topic, table, about} = {}) {
  const tasks = await ask("/sluice/v1" + at("connectors", connector, "tasks"));
  if (about && tasks.some((t) => t.topic === about)) topic ??= about; else table ??= about;
  let tables = tasks.filter((t) => t.kind === "table" && (!topic || !t.topics || t.topics.includes(topic))).map((t) => t.table);
  if (table) tables = [table];
  const fixed = tables.filter((t) => !t.includes("${"));
  await dialog("Rebuild tables", (done) => {
    const order = (t) => `/sluice/v1${at("connectors", connector, "rebuild")}?table=${encodeURIComponent(t)}`;
    if (fixed.length === 0) {
      return [notice(tables.length ? "The names of these tables depend on their rows. Open the table in the list of tables, and rebuild it there." :
        "No task merges such a table. If the connector is stopped, resume it first.", "wait"),
      h("div", {class: "actions"}, h("a", {class: "button", href: "/tables"}, "Tables"), h("button", {type: "button", onclick: () => done()}, "Close"))];
    }
    const body = h("div", {class: "group-list"}), prefix = commonPrefix(fixed);
    const boxes = fixed.map((t) => h("input", {type: "checkbox", value: t, checked: fixed.length === 1 || !!topic}));
    const go = button("Rebuild", "operator", async () => {
      const chosen = boxes.filter((b) => b.checked).map((b) => b.value);
      if (chosen.length === 0) { boxes[0].focus(); return; }
      const lines = new Map(chosen.map((t) => [t, h("li", {}, t + ": requested")]));
      show(body, h("ul", {class: "plain", "aria-live": "polite"}, ...lines.values()), h("p", {class: "muted"}, "You can close this window. The connector continues without it."),
        h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done()}, "Close")));
      for (const t of chosen) {
        try {
          lines.get(t).textContent = t + ": " + (await ask(order(t), {method: "POST"})).message;
          watch(t, lines.get(t));
        } catch (e) {
          lines.get(t).className = "error";
          lines.get(t).textContent = t + ": " + e.message;
        }
      }
    }, {class: "primary"});
    const warnings = warningsOfChoice(connector, boxes);
    return show(body, h("p", {}, "Each table is rebuilt from all records in bronze, with the current configuration. Dead letters are tried again. " +
      "An appended table uses its own rows where bronze has no records, and does not try their dead letters again. " +
      "Readers see the old table until the new one replaces it. The tasks of the table restart."),
    h("ul", {class: "checklist"}, fixed.map((t, i) => h("li", {}, h("label", {title: t}, boxes[i], t.slice(prefix.length))))),
    warnings,
    how(fixed.map((t) => curl("POST", order(t)))),
    h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done()}, "Cancel"), go));
  });
}

// warningsOfChoice returns an element with the warnings of a dry run for each chosen table, such as the gold tables that would break.
function warningsOfChoice(/** @type {string} */ connector, /** @type {HTMLInputElement[]} */ boxes) {
  const list = h("div", {class: "group-list", "aria-live": "polite"});
  let queue = Promise.resolve(); // A dry run opens tables, so there is one at a time.

  for (const box of boxes) {
    let line = null;
    const check = async () => {
      const route = "/sluice/v1" + at("tables", box.value, "rebuild");
      const answer = await ask(route, {method: "POST", body: {connector, dry_run: true}}).catch(() => null); // The rebuild reports errors.
      if (answer?.warning) show(line, answer.warning.split("\n").map((text) => notice(text, "wait"))); else line.remove();
    };

    const update = () => {
      if (box.checked && !line) {
        line = list.appendChild(h("div", {}, h("p", {class: "muted"}, `Checking what depends on ${box.value}…`)));
        queue = queue.then(check);
      }
      if (line) line.hidden = !box.checked;
    };
    box.addEventListener("change", update);
    update();
  }

  return list;
}

// watch shows the progress of a table until its line is removed.
async function watch(table, line) {
  const path = "/sluice/v1" + at("tables", table) + "?optional=true&catalog_name=false";
  for (let seen = false; ;) {
    await new Promise((go) => setTimeout(go, 1000));
    if (!line.isConnected) return;
    try {
      const t = await ask(path);
      if (t === null) continue; // it does not exist yet
      if (t.rows_made_anew !== null) {
        seen = true;
        line.textContent = `${table}: ${number(t.rows_made_anew)} rows so far`;
      } else if (seen || t.rows > 0) {
        show(line, h("a", {href: tablePage(table)}, table), `: done, ${number(t.rows)} rows`);
        return;
      }
    } catch (e) {
      line.textContent = table + ": " + e.message;
    }
  }
}
