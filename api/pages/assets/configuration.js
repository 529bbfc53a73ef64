// The configuration of a connector: a form, and a difference that is shown before saving.
import {ask, h, notice, show, toast} from "./ui.js";
import {at, button, curl, dialog, failed, how, sluice} from "./kit.js";
import {form} from "./form.js";
import {remake} from "./anew.js";

const shown = (key, value) => (value === undefined ? "–" : /password|secret|token|jaas|credential/i.test(key) && !value.startsWith("${") ? "••••••" : value);

// configuration fills a section. It returns a function that asks before unsaved changes are lost.
export function configuration(section, name) {
  const rest = at("connectors", name);
  let before = {}, f = null;
  const changes = () => {
    const keys = f ? [...new Set([...Object.keys(before), ...Object.keys(f.values)])].sort() : [];
    return keys.filter((k) => k !== "name" && k !== "connector.class" && before[k] !== f.values[k]);
  };
  const after = h("div"), count = h("span", {class: "muted", role: "status"});

  async function load() {
    before = await ask(rest + "/config?secrets=hidden");
    const {name: _, "connector.class": kind, ...values} = before;
    f = form({values, connector: name, about: () => ({name, class: kind}), changed: (problems) => {
      const n = changes().length;
      count.textContent = (n ? `${n} ${n === 1 ? "key" : "keys"} changed` : "Nothing changed") + (problems.length ? `, ${problems.length} to correct` : "");
    }});
    show(section, after, f.element, h("div", {class: "actions stick"}, count, h("button", {type: "button", onclick: load}, "Discard changes"),
      button("Review and save…", "operator", save, {class: "primary"})));
  }

  async function save() {
    const keys = changes();
    if (keys.length === 0) { toast("Nothing was changed."); return; }
    if (!await f.check()) { toast("Please correct this first: " + f.problems().map(([k, e]) => `${k}: ${e}`).slice(0, 3).join(" "), "bad"); return; }
    const patch = Object.fromEntries(keys.map((k) => [k, f.values[k] ?? null]));
    const said = Object.fromEntries(keys.map((k) => [k, k in f.values ? shown(k, f.values[k]) : null]));
    const command = keys.every((k) => k in f.values) ? sluice("connector", "put", name, "--patch", ...keys.map((k) => `${k}=${said[k]}`)) : curl("PATCH", rest + "/config", JSON.stringify(said));
    const yes = await dialog(`Change ${name}`, (done) => [
      h("div", {class: "scroll"}, h("table", {}, h("thead", {}, h("tr", {}, ["Key", "Now", "Then"].map((t) => h("th", {scope: "col"}, t)))),
        h("tbody", {}, keys.map((k) => h("tr", {}, h("td", {}, h("code", {}, k)), h("td", {class: "before"}, shown(k, before[k])), h("td", {class: "after"}, shown(k, f.values[k]))))))),
      f.effects().map((effect) => notice(effect, "wait")),
      h("p", {class: "muted"}, "The tasks restart with it, and continue where they are."), how(command),
      h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done(false)}, "Continue editing"), h("button", {type: "button", class: "primary", onclick: () => done(true)}, "Save"))], true);
    if (!yes) return;
    await ask(rest + "/config", {method: "PATCH", body: patch});
    await load();
    show(after, h("div", {class: "notice"}, h("p", {}, "Saved. This applies to new records. To apply it to earlier records and to dead letters, rebuild their table from bronze."),
      h("p", {}, button("Rebuild tables…", "operator", () => remake(name)))));
    after.scrollIntoView({block: "nearest"});
  }

  load().catch((e) => failed(section, e));
  const leaving = (e) => { if (changes().length) e.preventDefault(); };
  addEventListener("beforeunload", leaving);
  return () => {
    if (changes().length && !window.confirm("Leave without saving your changes?")) return false;
    removeEventListener("beforeunload", leaving);
    return true;
  };
}
