// Helpers for all pages. Text is never interpreted as markup, so what users have written stays text.
import {share} from "./streams.js";

// h creates an element: h("a", {href: "/x", class: "quiet"}, "text", another). Properties that begin with "on" are listeners; false, null and
// undefined omit a property or a child.
export function h(tag, props, ...children) {
  const e = document.createElement(tag);
  for (const [name, value] of Object.entries(props ?? {})) {
    if (value === false || value == null) continue;
    if (name.startsWith("on")) e.addEventListener(name.slice(2), value);
    else if (name === "value") e.value = value;
    else e.setAttribute(name, value === true ? "" : value);
  }
  e.append(...children.flat(Infinity).filter((c) => c !== false && c != null).flatMap((c) => (c instanceof Node ? c : textOf(e, String(c)))));
  return e;
}

const manualPage = /(?<=^|[\s(])((?:docs|deploy\/runbooks)\/[a-z-]+\.md\b(?:#[\w-]+)?)/;

// labelOf names a link by the words of its section, or else by those of its page.
const labelOf = (path) => `“${path.replace(/^.*[/#](\d+-)?|\.md$/g, "").replaceAll("-", " ")}” in the manual`;

// linked returns the parts of a message, in which the names of the manual's pages are links. They open another tab, so that a form keeps its
// content. With "opener", that tab inherits the sign-in.
export const linked = (message, label = labelOf) => message.split(manualPage)
  .map((part, i) => (i % 2 ? h("a", {href: "/manual/" + part, target: "_blank", rel: "opener"}, label(part)) : part));

// textOf returns the children that show a text in an element. Only the elements for sentences get links, and not those for the values of rows.
export const textOf = (e, text) => (text.includes(".md") && e.matches("p, li, small, div.clamp, .trace") ? linked(text) : [text]);

// show replaces the content of an element.
export function show(into, ...children) {
  into.replaceChildren(...children.flat(Infinity).filter((c) => c !== false && c != null));
  return into;
}

// title sets the title of the window.
export function title(text) { document.title = text + " · Sluice"; }

// ---- requests ----

// Refused is an answer with status 400 or above. Its message is that of the server.
export class Refused extends Error {
  constructor(status, message) { super(message); this.status = status; }
}

const kept = "sluice.access"; // the Authorization header, for as long as the tab is open

export function signedIn() { return sessionStorage.getItem(kept) !== null; }

// signOut also drops the parameters of the address, since a query or a filter may contain values that the next user must not see.
export function signOut() { sessionStorage.removeItem(kept); location.replace(location.pathname); }

// ask sends a request and returns the JSON of its answer, or null. A body that is not a string is sent as JSON. If the node requires a sign-in,
// ask opens the dialog for it. Other refusals are thrown. parse replaces JSON.parse.
export async function ask(path, {method = "GET", body, type = "application/json", accept = "application/json", signal,
  parse = JSON.parse} = {}) {
  const answer = await send(path, {method, body, type, accept, signal});
  const text = await answer.text();
  return text === "" ? null : parse(text);
}

async function send(path, {method = "GET", body, type, accept, signal}) {
  let confirmed;
  for (;;) {
    const used = sessionStorage.getItem(kept);
    const headers = {Accept: accept, "X-Requested-With": "sluice", "Sluice-Reveal": "ask"};
    if (used) headers.Authorization = used;
    if (body !== undefined) headers["Content-Type"] = type;
    let answer;
    try {
      answer = await fetch(path, {method, headers, signal, body: body === undefined || typeof body === "string" ? body : JSON.stringify(body)});
    } catch (e) {
      if (e.name === "AbortError") throw e;
      throw new Refused(0, "The node does not answer. It may be stopped, or the network may be down.");
    }
    if (answer.ok) return answer;
    const why = await sentence(answer);
    if (answer.status === 428 && why === confirmed) {
      path += (path.includes("?") ? "&" : "?") + "reveal=true";
      continue;
    }
    // The change would reveal hidden data. More may get hidden while the dialog is open, so the node is asked again afterwards.
    if (answer.status === 428) {
      const agrees = await confirm({title: "Reveal hidden data?", text: why, action: "Reveal", danger: true});
      if (!agrees) throw new Refused(428, "Nothing was changed.");
      confirmed = why;
      continue;
    }
    if (answer.status !== 401) throw new Refused(answer.status, why);
    if (used === sessionStorage.getItem(kept)) await signIn(used ? why : ""); // otherwise somebody has signed in in the meantime
  }
}

async function sentence(answer) {
  const text = await answer.text();
  try {
    const body = JSON.parse(text);
    return body.message || body.error || text;
  } catch {
    return text || "The node answers with status " + answer.status + ".";
  }
}

let signing = null; // the open dialog, which all requests wait for

function signIn(why) {
  signing ??= new Promise((done) => {
    const error = h("p", {class: "error", role: "alert"}, why);
    const name = h("input", {name: "name", autocomplete: "username", autocapitalize: "none", spellcheck: "false"});
    const secret = h("input", {name: "secret", type: "password", autocomplete: "current-password", required: true});
    const d = h("dialog", {"aria-labelledby": "sign-in"}, h("form", {method: "dialog", onsubmit: () => {
      const basic = btoa(String.fromCharCode(...new TextEncoder().encode(name.value + ":" + secret.value)));
      sessionStorage.setItem(kept, name.value ? "Basic " + basic : "Bearer " + secret.value.trim());
    }},
    h("h2", {id: "sign-in"}, "Sign in"), error,
    h("label", {class: "field"}, h("span", {}, "Name"), name, h("small", {}, "Leave this empty to sign in with a token.")),
    h("label", {class: "field"}, h("span", {}, "Password or token"), secret),
    h("div", {class: "actions"}, h("button", {class: "primary"}, "Sign in"))));
    d.addEventListener("cancel", (e) => e.preventDefault());
    d.addEventListener("close", () => { d.remove(); signing = null; done(); });
    document.body.append(d);
    d.showModal();
  });
  return signing;
}

// follow reads a stream of server-sent events. on.NAME(data) gets the JSON of each event of that name, and on.state(connected, why, ended) the state of
// the connection. It reconnects automatically, pauses while the page is hidden, and ends with signal or with a refusal that would repeat.
// parse replaces JSON.parse. While too many pages are open for all to have a stream, it asks
// for the current state every few seconds instead.
export async function follow(path, on, signal, parse = JSON.parse) {
  let wait = 0, stop = () => {}, turn = null, once = false, connected = false;
  const leave = () => { turn?.leave(); turn = null; };
  while (!signal?.aborted) {
    if (document.hidden) leave();
    await seen();
    if (signal?.aborted) break;
    turn ??= share(() => { if (!once) stop(); });
    once = turn.crowded();
    const rest = new AbortController();
    stop = () => rest.abort();
    const hide = () => { if (document.hidden) stop(); };
    signal?.addEventListener("abort", stop);
    document.addEventListener("visibilitychange", hide);
    try {
      const answer = await send(once ? path + (path.includes("?") ? "&" : "?") + "once=true" : path, {accept: "text/event-stream", signal: rest.signal});
      if (!once || !connected) on.state?.(true);
      connected = true;
      const began = Date.now();
      await read(answer.body.pipeThrough(new TextDecoderStream()).getReader(), on, parse);
      wait = once ? pollEvery : Date.now() - began < 1000 ? 1000 : 0; // nodes end long answers, so ask again at once
    } catch (e) {
      if (e instanceof Refused && e.status >= 400 && e.status < 500 && e.status !== 429) { on.state?.(false, e.message, true); break; }
      if (!rest.signal.aborted) {
        connected = false;
        on.state?.(false, e instanceof Refused ? e.message : "The connection was lost.");
        wait = Math.min(10000, Math.max(500, wait * 2));
      }
    } finally {
      stop();
      signal?.removeEventListener("abort", stop);
      document.removeEventListener("visibilitychange", hide);
    }
    if (wait) await new Promise((go) => setTimeout(go, wait * (0.75 + Math.random() / 2)));
  }
  leave();
}

const pollEvery = 2000;

const seen = () => new Promise((go) => {
  if (!document.hidden) return go();
  document.addEventListener("visibilitychange", go, {once: true});
});

// A stream has a sign of life every 15 seconds. A node that hangs keeps its connections open, and sends none.
const longestSilence = 40000;

async function read(reader, on, parse) {
  for (let text = ""; ;) {
    let timer;
    const silence = new Promise((_, lost) => { timer = setTimeout(() => lost(new Refused(0, "The node does not answer.")), longestSilence); });
    const {value, done} = await Promise.race([reader.read(), silence]).finally(() => clearTimeout(timer));
    if (done) return;
    text += value;
    const events = text.split("\n\n");
    text = events.pop();
    for (const event of events) {
      let name = "message", data = "";
      for (const line of event.split("\n")) {
        if (line.startsWith("event: ")) name = line.slice(7);
        else if (line.startsWith("data: ")) data += line.slice(6) + "\n";
      }
      if (data) on[name]?.(parse(data));
    }
  }
}

// ---- numbers and times ----

const grouped = [0, 1, 2].map((n) => new Intl.NumberFormat("en", {minimumFractionDigits: n, maximumFractionDigits: 2}));
const tiny = new Intl.NumberFormat("en", {maximumSignificantDigits: 3});
const short = new Intl.NumberFormat("en", {notation: "compact", maximumFractionDigits: 1});

// number groups digits and rounds to two decimal places, or below 1 to three digits. A string keeps all digits before the point.
export function number(n) {
  if (n == null) return "–";
  const size = Math.abs(Number(n));
  if (size > 0 && size < 1 && tiny.format(n).split(".")[1]?.length > 2) return tiny.format(n);
  return grouped[typeof n === "string" ? Math.min(2, n.split(".")[1]?.length ?? 0) : 0].format(n);
}

// compact formats numbers for axes and narrow columns: 1.2M.
export function compact(n) { return n == null ? "–" : short.format(n); }

export function bytes(n) {
  if (n == null) return "–";
  let i = 0;
  for (; n >= 1000 && i < 5; i++) n /= 1000;
  return (i && n < 100 ? n.toFixed(1) : Math.round(n)) + " " + ["B", "kB", "MB", "GB", "TB", "PB"][i];
}

// duration formats a duration with at most two units: 3 min 20 s.
export function duration(ms) {
  if (ms == null) return "–";
  if (ms < 1000) return Math.max(0, Math.round(ms)) + " ms";
  const s = Math.floor(ms / 1000);
  const units = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]];
  const i = units.findIndex(([size]) => s >= size);
  const [size, unit] = units[i];
  const next = units[i + 1];
  const rest = next && s < size * 10 ? Math.floor((s % size) / next[0]) : 0;
  return Math.floor(s / size) + " " + unit + (rest ? " " + rest + " " + next[1] : "");
}

// dateAndTime and timeOfDay format a time (milliseconds or text) in the viewer's zone, which they name.
export const dateAndTime = (moment) => new Date(moment).toLocaleString([], {timeZoneName: "short"});
export const timeOfDay = (moment) => new Date(moment).toLocaleTimeString([], {timeZoneName: "short"});

// ago returns an element that shows how long ago a time (milliseconds or text) was, and keeps that up to date.
export function ago(moment) {
  const at = new Date(moment);
  const e = h("time", {datetime: at.toISOString(), title: dateAndTime(at)});
  say(e);
  clock ??= setInterval(() => { if (!document.hidden) document.querySelectorAll("time[datetime]").forEach(say); }, 1000);
  return e;
}

let clock = null;

function say(e) {
  const ms = Date.now() - Date.parse(e.dateTime);
  const text = ms < 2000 ? "now" : duration(ms >= 60000 ? ms - (ms % 60000) : ms) + " ago";
  if (e.textContent !== text) e.textContent = text;
}

// ---- parts of pages ----

const states = {
  RUNNING: "ok", PAUSED: "idle", STOPPED: "idle", FAILED: "bad", UNASSIGNED: "wait", RESTARTING: "wait", STARTING: "wait",
};

// badge shows a state as a colour and a word. kind is ok, idle, wait or bad; it has a default for the states of connectors and tasks.
export function badge(state, kind = states[state] ?? "idle") {
  return h("span", {class: "badge " + kind}, state.length > 1 && state === state.toUpperCase() ? state[0] + state.slice(1).toLowerCase() : state);
}

// toast reports that something was done, or with kind "bad" why not. Errors stay until they are closed. It returns its element.
export function toast(text, kind = "ok") {
  const t = h("div", {class: "toast " + kind}, h("p", {}, text), h("button", {class: "quiet", "aria-label": "Close", onclick: () => t.remove()}, "×"));
  if (kind === "bad") document.querySelector("#toasts .bad")?.remove(); // Errors stay until they are closed, and would pile up.
  document.getElementById("toasts").append(t);
  if (kind !== "bad") setTimeout(() => t.remove(), 5000);
  return t;
}

// confirm asks for confirmation and returns the answer. action is the text of the button: {title, text, action: "Delete", danger: true}.
export function confirm({title, text, action, danger}) {
  return new Promise((done) => {
    const d = h("dialog", {"aria-labelledby": "confirm"}, h("form", {method: "dialog"}, h("h2", {id: "confirm"}, title), h("p", {}, text),
      h("div", {class: "actions"}, h("button", {value: "", autofocus: true}, "Cancel"), h("button", {value: "yes", class: danger ? "danger" : "primary"}, action))));
    d.addEventListener("close", () => { d.remove(); done(d.returnValue === "yes"); });
    document.body.append(d);
    d.showModal();
  });
}

// notice returns a paragraph that stands out. kind is ok, bad, wait or empty.
export function notice(text, kind = "") { return h("p", {class: "notice " + kind, role: kind === "bad" ? "alert" : false}, text); }

// empty explains that there is nothing yet, and how to create something: a text, and a command to copy.
export function empty(heading, text, command) {
  return h("div", {class: "empty"}, h("h2", {}, heading), h("p", {}, text), command && h("pre", {tabindex: "0"}, command));
}

// colour returns the current value of a token of the stylesheet, for canvases.
export function colour(token) {
  const probe = h("i", {hidden: true});
  probe.style.color = `var(${token})`;
  document.body.append(probe);
  const c = getComputedStyle(probe).color;
  probe.remove();
  return c;
}
