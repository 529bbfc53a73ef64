// The form of a configuration: required keys first, then the others by group, validated while the user types. It can also be edited as text, in any format
// that the command line reads.
import {ask, h, notice, show, toast} from "./ui.js";
import {at, isLiteral, matcher, text} from "./kit.js";

const fixed = ["name", "connector.class"]; // these are on the page that has the form
const retryPause = 5000; // in milliseconds
const long = /\.(query|model|mapping)$/;
// first has the keys that most people start with.
const first = ["topics", "topics.regex", "gold.query", "events.model", "cdc.format", "silver.keys", "lake.url", "database.hostname", "database.port",
  "database.dbname", "database.user", "database.password", "mongodb.connection.string", "topic.prefix", "versions.max"];

// versionLimit returns the placeholder of versions.max, whose default depends on the lake.
export const versionLimit = (/** @type {number|undefined} */ limit) => `${limit ?? "no limit"} (default)`;

// inert reports whether a key exists only because Kafka Connect has it. The form hides such a key unless it is set.
function inert(/** @type {{name: string, documentation: string}} */ d, /** @type {boolean} */ source) {
  return d.name.endsWith(".plugin.version") || /Accepted for compatibility/.test(d.documentation) ||
    source && /^(tasks\.max|transforms|predicates|errors\..*|(key|value|header)\.converter)$/.test(d.name);
}

// form edits the keys of values. about() returns the current {name, class}, connector is the name of an existing connector, adopt takes
// name and class from a pasted text, and changed gets the errors of each check, and {warnings, reached, masks, versions} unless it has failed.
// sampled() returns the verdict of the preview, if there is one. The text and the fields show the same values.
export function form({values, about, connector, adopt, changed, sampled}) {
  const top = h("div", {class: "fields"}), groups = h("div", {}), others = h("div", {class: "other"}), fault = h("div");
  const search = h("input", {type: "search", "aria-label": "Search properties", placeholder: "Search all properties", oninput: narrow});
  const showsAll = h("input", {type: "checkbox", checked: !connector, onchange: narrow});
  const found = h("span", {class: "muted end", "aria-live": "polite"});
  const finder = h("div", {class: "tools-row"}, search,
    connector && h("label", {class: "row"}, showsAll, "Show those that are not set"), found);
  const fields = h("div", {class: "group-list"}, finder, top, groups,
    h("details", {class: "group"}, h("summary", {}, "Other properties ", h("small")),
    h("p", {class: "small muted"}, "Known keys of transforms, converters and Kafka clients move to the groups above."), others, adder()));
  const area = h("textarea", {rows: 18, spellcheck: "false", "aria-label": "Configuration as text", oninput: typed, "aria-describedby": "text-faults"});
  const faults = h("ul", {class: "plain", id: "text-faults", "aria-live": "polite"});
  const asText = h("div", {class: "group-list", hidden: true}, h("p", {class: "small muted"}, "Paste a connector here, as JSON, YAML or .properties."), area, faults);
  const modes = h("div", {class: "row", role: "group", "aria-label": "How to edit"}, ["Fields", "Text"].map((t) =>
    h("button", {type: "button", "aria-pressed": String(t === "Fields"), onclick: (e) => mode(t === "Text", e.target).catch(refuse)}, t)));
  const review = h("div", {class: "group-list review", hidden: true});
  const element = h("div", {class: "panel group-list"}, modes, fault, review, fields, asText);
  const have = new Map(), sections = new Map(), extra = new Map();
  let strict = !!connector, asked = 0, report = null, quick = null, slow = null, drawn = null, reached = false, masks = {};

  // While the text has edits that are not in values, unread is set. If they cannot be parsed, textFault says why.
  let unread = false, textFault = "", typing = null;
  let refusal = null; // the toast that says why the form could not be saved
  const refuse = (e) => toast(e.message, "bad");

  async function mode(toText, pressed) {
    await settle();
    for (const b of modes.children) b.setAttribute("aria-pressed", String(b === pressed));
    fields.hidden = toText;
    asText.hidden = !toText;
    for (const f of have.values()) f.load();
    refresh();
  }

  // refresh shows values that were changed elsewhere, and validates them.
  function refresh() {
    if (!unread) area.value = JSON.stringify({name: about().name, "connector.class": about().class, ...values}, null, 2);
    look();
  }

  function typed() {
    unread = true;
    textFault = "";
    asked++;
    for (const timer of [typing, quick, slow]) clearTimeout(timer);
    typing = setTimeout(readText, 250);
  }

  // readText parses the text like the command line parses files.
  async function readText() {
    clearTimeout(typing);
    const whole = area.value, source = whole.replace(/^\s*\n/, "");
    try {
      const all = await ask("/sluice/v1/documents", {method: "POST", body: {text: source}});
      if (area.value !== whole || !unread) return;

      adoptDocuments(all);
      unread = false;
      textFault = "";
      show(faults);
    } catch (e) {
      if (area.value !== whole || !unread) return;

      const line = Number(/\bline (\d+)/.exec(e.message)?.[1]); // A missing comma is at the end of the line before.
      const excerpt = source.split("\n").map((words, i) => `${i + 1}  ${words}`).slice(Math.max(0, line - 2), line).join("\n");
      textFault = e.message;
      show(faults, h("li", {class: "error"}, textFault, excerpt !== "" && h("pre", {tabindex: "0"}, excerpt)));
    }
    look();
  }

  function adoptDocuments(all) {
    if (all.length !== 1) {
      throw new Error(`The text has ${all.length} connectors, but this form edits one. \`sluice connector apply -f FILE\` creates all.`);
    }
    const [{name, config}] = all, kind = config["connector.class"];
    if (connector && (name && name !== connector || kind && kind !== about().class)) {
      throw new Error(`This form cannot change the name or the class: keep ${connector} and ${about().class}.`);
    }

    adopt?.({name, class: kind});
    for (const k of Object.keys(values)) delete values[k];
    for (const [k, v] of Object.entries(config)) if (!fixed.includes(k)) values[k] = v;
  }

  // settle waits until values has what the text says. It throws if the text cannot be parsed.
  async function settle() {
    if (unread) await readText();
    if (!unread) return;

    area.focus();
    faults.scrollIntoView({block: "center"});
    throw new Error("Please correct the text first: " + (textFault || "it has changed just now."));
  }

  // set changes properties for a button. It refuses while the text has other changes, since one of the two would be lost.
  function set(/** @type {Record<string, string|null>} */ patch) {
    if (unread) toast("Please correct the text first.", "bad");
    else for (const [key, value] of Object.entries(patch)) if (value) values[key] = value; else delete values[key];
    refresh();
  }

  // look validates the form: immediately without lake and broker, and with them after a pause in typing.
  function look() {
    asked++; // an answer that is on its way is about other values
    clearTimeout(quick);
    clearTimeout(slow);
    quick = setTimeout(() => check(false), 250);
  }

  async function check(reach) {
    const turn = ++asked, {name, class: kind} = about();
    if (unread) {
      if (textFault) changed?.(problems(), null);
      return false;
    }

    const path = `/connector-plugins/${encodeURIComponent(kind)}/config/validate?warnings=true` + (connector ? "&connector=" + encodeURIComponent(connector) : "");
    let mayRecover = false; // A node or a lake may come back. Other errors are final, since a database may lock out repeated logins.
    try {
      const body = {...values, "connector.class": kind, ...(name && {name})};
      const r = await ask(path + "&reach=" + reach, {method: "PUT", body});
      const maskWarning = r.warnings?.find((w) => w.includes("columns.new=review"));
      const reviewed = maskWarning && await ask(path + "&reach=false", {method: "PUT", body: {...body, "columns.new": "review"}});
      if (turn !== asked) return false;
      masks = {warning: maskWarning, mayReview: reviewed && reviewed.error_count <= r.error_count};
      report = {...r, warnings: r.warnings?.filter((w) => w !== maskWarning)};
      show(fault);
      reached = reach;
      draw();
      mayRecover = reach && problems().some(([key]) => key === "lake.url");
      if (!reach && r.error_count === 0) slow = setTimeout(() => check(true), 1000);
      if (reach && r.error_count === 0) refusal?.remove();
    } catch (e) {
      if (turn !== asked) return false;
      report = null;
      show(fault, notice(e.message, "bad"));
      mayRecover = e.status === 0 || e.status >= 500;
    }
    if (mayRecover && element.isConnected) slow = setTimeout(() => check(reach), retryPause);
    changed?.(problems(), report && {warnings: report.warnings ?? [], reached, masks: !!masks.warning, versions: report.default_versions_max});
    warnOfMasks();
    return report?.error_count === 0;
  }

  // warnOfMasks shows the warning that a migration can reveal a masked column above the fields, since its own field may be in a closed group.
  function warnOfMasks() {
    const {warning, mayReview} = masks, {pending, approvals = []} = sampled?.() ?? {};
    const said = warning ? JSON.stringify([masks, pending, approvals]) : "";
    if (review.dataset.said === said) return; // a new button would lose the focus
    review.dataset.said = said;
    review.hidden = !warning;

    const begin = async () => set({"columns.new": "review",
      "columns.approved": [values["columns.approved"], ...approvals, ...await shownColumns()].filter(Boolean).join(",")});
    show(review, warning && notice(warning + ".", "wait"), mayReview && !pending && h("div", {class: "row"},
      h("span", {}, "Under review, each column without a mask, including the key, stays out of silver until you list it in columns.approved.",
        approvals.length > 0 && ` The button also approves the columns of the preview: ${approvals.join(", ")}.`,
        connector && " The button also approves the columns that its tables show now."),
      h("button", {type: "button", onclick: () => begin().catch(refuse)}, "Set columns.new=review")));
  }

  // shownColumns returns the entries of columns.approved without which a review would stop the tables of an existing connector.
  async function shownColumns() {
    const columns = connector ? await ask("/sluice/v1" + at("connectors", connector, "columns")) : [];
    return columns.filter((c) => c.silver === "shown" && isLiteral(c.column)).map((c) => `${c.topic}.${c.column}`);
  }

  // problems returns the errors as [key, sentence]. The first error of a key usually causes the following ones.
  function problems() {
    if (textFault) return [["text", textFault]];
    return (report?.configs ?? []).filter((c) => c.value.errors.length > 0).map((c) => [c.value.name, plain(c.value.name, c.value.errors[0])]);
  }

  function draw() {
    const known = new Set(fixed), tables = report.configs.some((c) => c.definition.name === "gold.query" || c.definition.name === "events.model");
    const source = report.configs.some((c) => c.definition.name === "topic.prefix");
    if (drawn !== about().class) { // other classes have other fields
      drawn = about().class;
      for (const f of have.values()) f.element.remove();
      have.clear();
    }
    for (const c of report.configs) {
      const key = c.definition.name;
      if (fixed.includes(key)) continue;
      if (c.definition.group === null && key in values && !c.definition.documentation) continue; // an unknown key
      if (inert(c.definition, source) && !(key in values) && c.value.errors.length === 0 && !have.has(key)) continue;
      known.add(key);
      let f = have.get(key);
      if (!f) {
        have.set(key, f = field(c.definition));
        const place = tables && key.startsWith("topics") ? -1 : first.indexOf(key); // these classes do not read topics
        if (place < 0 && connector && key in values) top.appendChild(f.element).dataset.place = first.length;
        else if (place < 0 && !c.definition.required) group(c.definition.group ?? "More").body.append(f.element);
        else top.insertBefore(f.element, [...top.children].find((e) => Number(e.dataset.place) > place) ?? null).dataset.place = place;
      }
      f.set(c.value, (report.warnings ?? []).filter((w) => w.split(/:? /)[0] === key));
    }
    for (const [key, f] of have) if (!known.has(key)) { f.element.remove(); have.delete(key); }
    for (const [name, g] of sections) if (!g.body.firstElementChild) { g.element.remove(); sections.delete(name); } else g.count();
    const warned = new Map((report.warnings ?? []).map((w) => [w.split(" ")[0], w]));
    const wrong = new Map(problems());
    for (const key of new Set([...extra.keys(), ...Object.keys(values)])) {
      if (known.has(key) || !(key in values)) { extra.get(key)?.remove(); extra.delete(key); continue; }
      if (!extra.has(key)) extra.set(key, other(key));
      extra.get(key).say(wrong.get(key), warned.get(key));
    }
    const rest = others.closest("details");
    text(rest.querySelector("summary small"), extra.size ? `· ${extra.size} set` : "");
    if ([...extra.keys()].some((k) => connector || wrong.has(k) || warned.has(k))) rest.open = true;
    show(faults, [...wrong].map(([key, why]) => h("li", {class: "error"}, h("button", {type: "button", class: "quiet", onclick: () => find(key)}, key), " ", why)),
      (report.warnings ?? []).map((w) => h("li", {class: "muted"}, w)));
    narrow();
  }

  // narrow shows the fields that match the search. Without one, an existing connector shows those that matter: they are set or have a
  // problem, or did since the form was opened. A field with an error is always shown.
  function narrow() {
    const isSearching = search.value.trim() !== "", matches = matcher(search.value);
    for (const f of have.values()) f.element.hidden = !f.wrong && !(isSearching ? matches(f.about) : showsAll.checked || f.matters);

    const isEmpty = (list) => [...list.children].every((e) => e.hidden);
    top.hidden = isEmpty(top);
    for (const g of sections.values()) {
      g.element.hidden = isEmpty(g.body);
      if (isSearching && !g.element.hidden) g.element.open = true;
    }

    const shown = [...have.values()].filter((f) => !f.element.hidden).length;
    text(found, shown < have.size ? `${shown} of ${have.size} properties` : "");
  }

  // find selects a key in the text.
  function find(key) {
    const i = area.value.indexOf(key);
    area.focus();
    if (i >= 0) area.setSelectionRange(i, i + key.length);
  }

  function group(name) {
    if (sections.has(name)) return sections.get(name);
    const small = h("small"), body = h("div", {class: "fields"});
    const g = {body, element: h("details", {class: "group"}, h("summary", {}, name + " ", small), body), count() {
      const keys = [...have].filter(([, f]) => f.element.parentNode === body);
      const set = keys.filter(([k]) => k in values).length, bad = keys.filter(([, f]) => f.wrong).length;
      text(small, (set ? `· ${set} set ` : "") + (bad ? `· ${bad} to correct` : ""));
      small.className = bad ? "error" : "";
      if (bad || (set && !g.seen)) g.element.open = true;
      g.seen = true;
    }};
    sections.set(name, g);
    groups.append(g.element);
    return g;
  }

  function field(d) {
    const id = "key-" + d.name, secret = d.type === "PASSWORD" || values[d.name] === "[hidden]";
    const about = {id, "aria-describedby": `${id}-doc ${id}-error ${id}-warning`, oninput: store, spellcheck: "false", autocomplete: "off", placeholder: d.default_value ?? "", "aria-required": d.required && "true"};
    const isTopics = !!connector && d.name === "topics", isLong = long.test(d.name) || isTopics; // A new connector has a picker.
    const input = d.type === "BOOLEAN" ? h("select", about, h("option", {value: ""}, d.default_value === null ? "not set" : `${d.default_value} (default)`), h("option", {}, "true"), h("option", {}, "false"))
      : isLong ? h("textarea", {...about, rows: isTopics ? 3 : 8}) : h("input", {...about, list: id + "-list", type: secret ? "password" : "text"});
    const offers = h("datalist", {id: id + "-list"}), error = h("small", {class: "error", id: id + "-error"});
    const warning = h("small", {class: "warning", id: id + "-warning"});
    const element = h("div", {class: "field" + (isLong ? " long" : "")}, h("label", {for: id}, h("b", {}, d.display_name || d.name), " ", h("code", {}, d.name), d.required && " · required"), input,
      d.type !== "BOOLEAN" && offers, error, warning, h("small", {id: id + "-doc"}, d.documentation));
    function store() {
      const value = isTopics ? input.value.trim().replace(/[\s,]*\n[\s,]*/g, ",") : input.value;
      if (value === "") delete values[d.name]; else values[d.name] = value;
      look();
    }
    const f = {
      element, wrong: false, matters: false, about: [d.name, d.display_name, d.group, d.documentation].join(" "),
      load() { input.value = values[d.name] ?? ""; },
      set(v, warnings) {
        text(warning, warnings.slice(0, 5).join(" "));
        if (document.activeElement !== input && input.value !== (values[d.name] ?? "")) f.load();
        const said = v.recommended_values.join("\n");
        if (offers.dataset.said !== said) { offers.dataset.said = said; show(offers, v.recommended_values.map((r) => h("option", {value: r}))); }
        const wrong = v.errors.length > 0 && (strict || d.name in values) ? plain(d.name, v.errors[0]) : "";
        f.wrong = wrong !== "";
        f.matters ||= d.name in values || f.wrong || warnings.length > 0;
        if (d.name === "versions.max") input.placeholder = versionLimit(report.default_versions_max);
        text(error, wrong);
        if (wrong) input.setAttribute("aria-invalid", "true"); else input.removeAttribute("aria-invalid");
      },
    };
    f.load();
    return f;
  }

  // other returns the field of an unknown key, or of a key of another component.
  function other(key) {
    const secret = values[key] === "[hidden]";
    const input = h("input", {"aria-label": key, type: secret ? "password" : "text", value: values[key], spellcheck: "false", oninput: () => { values[key] = input.value; look(); }});
    const why = h("small", {role: "status"});
    const parts = [h("code", {}, key), input, h("button", {type: "button", class: "quiet", "aria-label": "Remove " + key, onclick: () => { delete values[key]; look(); }}, "×"), why];
    others.append(...parts);
    return {
      remove: () => parts.forEach((p) => p.remove()),
      say(wrong, warned) {
        if (document.activeElement !== input) input.value = values[key];
        text(why, wrong ?? warned ?? "");
        why.className = wrong ? "error" : "muted";
      },
    };
  }

  function adder() {
    const key = h("input", {"aria-label": "Another key", placeholder: "Another key", spellcheck: "false", autocapitalize: "none"});
    const add = () => {
      if (!key.value.trim()) return;
      values[key.value.trim()] ??= "";
      key.value = "";
      look();
    };
    key.addEventListener("keydown", (e) => { if (e.key === "Enter") { e.preventDefault(); add(); } });
    return h("div", {class: "row"}, key, h("button", {type: "button", onclick: add}, "Add"));
  }

  look();
  return {
    element, values, problems, refresh, set, settle, warnOfMasks,
    hasUnreadText: () => unread,
    // effects returns what the last check has found that the change does to existing tables, as {kind, text}.
    effects: () => report?.effects ?? [],
    // check validates everything, including lake and broker. It reports the errors, and moves the focus to the first one.
    async check() {
      await settle();
      strict = true;
      clearTimeout(quick);
      clearTimeout(slow);
      const fine = await check(true);
      const first = element.querySelector('[aria-invalid="true"]');
      for (let d = first?.closest("details"); d; d = d.parentElement.closest("details")) d.open = true;
      first?.focus();

      const errors = problems().slice(0, 3).map(([key, why]) => `${key}: ${why}`).join(" ");
      if (!fine) refusal = toast(errors ? "Please correct this first: " + errors : "The check did not finish. Try again.", "bad");
      return fine;
    },
  };
}

// plain removes the part of a message that repeats the name of the field.
function plain(key, message) {
  const mark = ` for configuration ${key}: `, i = message.indexOf(mark);
  return i < 0 ? message : message.slice(i + mark.length);
}
