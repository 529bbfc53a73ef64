// The configuration of a connector: a form, and a difference that is shown before saving.
import {ask, h, notice, show, toast} from "./ui.js";
import {at, button, concealed, curl, dialog, failed, how, may, sluice} from "./kit.js";
import {form} from "./form.js";
import {remake} from "./anew.js";

const shown = (key, value) => (value === undefined ? "–" : concealed(key, value));

const table = (headings, lines) => h("div", {class: "scroll"}, h("table", {},
  h("thead", {}, h("tr", {}, headings.map((heading) => h("th", {scope: "col"}, heading)))),
  h("tbody", {}, lines.map(([key, ...cells]) => h("tr", {}, h("td", {}, h("code", {}, key)), cells)))));

// configuration fills a section. It returns a function that asks before unsaved changes are lost.
export function configuration(section, name) {
  const rest = at("connectors", name);
  let before = {}, f = null;
  const changes = () => {
    const keys = f ? [...new Set([...Object.keys(before), ...Object.keys(f.values)])].sort() : [];
    return keys.filter((k) => k !== "name" && k !== "connector.class" && before[k] !== f.values[k]);
  };
  const after = h("div"), count = h("span", {class: "muted", role: "status"});

  const read = () => ask(rest + "/config?secrets=hidden");

  async function load() {
    before = await read();
    if (!may("operator")) {
      const lines = Object.keys(before).sort().map((k) => [k, h("td", {class: "stored"}, before[k])]);
      show(section, h("div", {class: "panel flush"}, table(["Key", "Value"], lines)));
      return;
    }

    const {name: _, "connector.class": kind, ...values} = before;
    f = form({values, connector: name, about: () => ({name, class: kind}), changed: (problems) => {
      const n = changes().length;
      count.textContent = (n ? `${n} ${n === 1 ? "key" : "keys"} changed` : "Nothing changed") + (problems.length ? `, ${problems.length} to correct` : "");
    }});
    show(section, after, f.element, h("div", {class: "actions stick"}, count, h("button", {type: "button", onclick: load}, "Discard changes"),
      button("Review and save…", "operator", save, {class: "primary"})));
  }

  // catchUp takes over what others have changed in the keys that the user has not, and returns the present configuration.
  async function catchUp() {
    const now = await read(), mine = changes();
    for (const k of Object.keys({...before, ...now})) {
      if (now[k] === before[k] || k === "connector.class" || mine.includes(k) && now[k] !== f.values[k]) continue;
      if (k in now) f.values[k] = before[k] = now[k];
      else for (const config of [before, f.values]) delete config[k];
    }
    f.refresh();
    return now;
  }

  async function save() {
    await f.settle();
    const now = await catchUp(), keys = changes(), conflicts = keys.filter((k) => now[k] !== before[k]);
    if (keys.length === 0) { toast("Nothing was changed."); return; }
    if (!await f.check()) return;

    const effects = f.effects(), rebuild = effects.find((effect) => effect.kind === "rebuild");
    const patch = Object.fromEntries(keys.map((k) => [k, f.values[k] ?? null]));
    const said = Object.fromEntries(keys.map((k) => [k, k in f.values ? shown(k, f.values[k]) : null]));
    const command = keys.every((k) => k in f.values) ? sluice("connector", "put", name, "--patch", ...keys.map((k) => `${k}=${said[k]}`)) : curl("PATCH", rest + "/config", JSON.stringify(said));
    const yes = await dialog(`Change ${name}`, (done) => [
      conflicts.map((k) => notice(`Somebody else has changed ${k} since you opened this form. Saving replaces their change.`, "bad")),
      table(["Key", "Now", "Then"], keys.map((k) =>
        [k, h("td", {class: "before stored"}, shown(k, now[k])), h("td", {class: "after stored"}, shown(k, f.values[k]))])),
      effects.map((effect) => notice(effect.text, "wait")),
      h("p", {class: "muted"}, "The tasks restart with it, and continue where they are."), how(command),
      h("div", {class: "actions"}, h("button", {type: "button", onclick: () => done(false)}, "Continue editing"),
        h("button", {type: "button", class: conflicts.length > 0 ? "danger" : "primary", onclick: () => done(true)},
          conflicts.length > 0 ? "Replace their change" : "Save"))], true);
    if (!yes) return;

    const latest = await read();
    if (keys.some((k) => latest[k] !== now[k])) return save(); // It was changed while the dialog was open.
    await ask(rest + "/config", {method: "PATCH", body: patch});
    await load();
    show(after, rebuild ? notice("Saved. " + rebuild.text) : h("div", {class: "notice"},
      h("p", {}, "Saved. This applies to new records. To apply it to earlier records and to dead letters, rebuild their table from bronze."),
      h("p", {}, button("Rebuild tables…", "operator", () => remake(name)))));
    after.scrollIntoView({block: "nearest"});
  }

  load().catch((e) => failed(section, e));
  const isEdited = () => changes().length > 0 || f?.hasUnreadText();
  const leaving = (e) => { if (isEdited()) e.preventDefault(); };
  addEventListener("beforeunload", leaving);
  return () => {
    if (isEdited() && !window.confirm("Leave without saving your changes?")) return false;
    removeEventListener("beforeunload", leaving);
    return true;
  };
}
