// The bytes of a Kafka record, as text or as hexadecimal numbers.
import {h, number} from "./ui.js";

// header returns the value of a header, which is Base64, in readable form.
export const header = (base64) => read(bytesOf(base64)) ?? hex(bytesOf(base64));

// hexDigits returns two digits for each byte, without spaces.
export const hexDigits = (bytes) => Array.from(bytes, (b) => b.toString(16).padStart(2, "0")).join("");

export const bytesOf = (base64) => (base64 === null || base64 === undefined ? null : Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)));

// payload shows bytes as text, or as hexadecimal numbers if they are not text or the user prefers that. If a message contains its schema,
// the payload is shown first.
export function payload(name, base64) {
  const bytes = bytesOf(base64);
  if (bytes === null) return h("p", {class: "muted"}, name + ": none");
  const text = read(bytes), inner = text && withoutSchema(text), pre = h("pre", {tabindex: "0", "aria-label": name});
  const ways = {Payload: inner, Text: text && pretty(text), Hex: hex(bytes)};
  const offered = Object.keys(ways).filter((w) => ways[w] !== null && ways[w] !== undefined);
  const draw = (way) => {
    pre.textContent = ways[way];
    for (const b of choice.children) b.setAttribute("aria-pressed", String(b.textContent === way));
  };
  const choice = h("span", {class: "row", role: "group", "aria-label": name + " as"}, offered.map((w) => h("button", {type: "button", class: "quiet", onclick: () => draw(w)}, w)));
  draw(offered[0]);
  return h("div", {}, h("div", {class: "row"}, h("h3", {}, name), h("span", {class: "muted small"}, `${number(bytes.length)} bytes`), choice), pre);
}

// exactNumber returns a value that JSON.stringify writes with these digits.
export const exactNumber = (text) => JSON.rawJSON?.(text) ?? text;

// digits preserves digits that JavaScript's numbers would lose.
const digits = (_, v, c) => (typeof v === "number" && c?.source && String(v) !== c.source ? exactNumber(c.source) : v);

export const parseExactly = (text) => JSON.parse(text, digits);

function withoutSchema(text) {
  try {
    const all = parseExactly(text);
    return all && typeof all === "object" && "schema" in all && "payload" in all ? JSON.stringify(all.payload, null, 2) : null;
  } catch {
    return null;
  }
}

// read decodes bytes as UTF-8. It returns null if they are not text.
export function read(bytes) {
  if (bytes === null) return "";
  try {
    const text = new TextDecoder("utf-8", {fatal: true}).decode(bytes);
    return /[\0-\x08\x0e-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

export function pretty(text) {
  if (!/^\s*[{[]/.test(text) || text.length > 1000000) return text;
  try {
    return JSON.stringify(parseExactly(text), null, 2);
  } catch {
    return text;
  }
}

function hex(bytes) {
  const lines = [];
  for (let i = 0; i < Math.min(bytes.length, 4096); i += 16) {
    const row = [...bytes.subarray(i, i + 16)];
    lines.push(i.toString(16).padStart(6, "0") + "  " + row.map((b) => b.toString(16).padStart(2, "0")).join(" ").padEnd(47) + "  " +
      row.map((b) => (b >= 32 && b < 127 ? String.fromCharCode(b) : "·")).join(""));
  }
  return lines.join("\n") + (bytes.length > 4096 ? `\n… ${number(bytes.length - 4096)} more bytes` : "");
}
