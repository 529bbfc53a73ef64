// @ts-check
// Avro's binary encoding. Bronze stores a record's bytes beside the registry's schema, so a page can read them without the registry.
import {bytesOf, exactNumber} from "./payload.js";

/** @typedef {{schemaType: string, schema: string, references?: {schema: string}[], skip: number, end?: number}} Document */

// mostValues limits the work for one record, since a few bytes can announce an array of any length.
const mostValues = 100000;

// typeOf returns the type of a document. Each type in it is an object, and each name is replaced by the type that it stands for.
function typeOf(/** @type {Document} */ document) {
  const named = new Map();

  function resolve(type, namespace) {
    if (typeof type === "string") return named.get(`${namespace}.${type}`) ?? named.get(type) ?? {type};
    if (Array.isArray(type)) return {type: "union", branches: type.map((branch) => resolve(branch, namespace))};

    if (type.name) {
      const fullName = type.name.includes(".") ? type.name : `${type.namespace ?? namespace}.${type.name}`;
      namespace = fullName.slice(0, fullName.lastIndexOf("."));
      named.set(fullName, type);
    }

    for (const field of type.fields ?? []) field.type = resolve(field.type, namespace);
    type.items &&= resolve(type.items, namespace);
    type.values &&= resolve(type.values, namespace);
    return type;
  }

  return [...document.references ?? [], document].map((each) => resolve(JSON.parse(each.schema), "")).at(-1);
}

/** decode returns the value of some data, in which bytes are Base64. It throws an error if the data does not match the schema. */
export function decode(/** @type {Document} */ document, /** @type {Uint8Array} */ data) {
  let position = 0, values = 0;

  function take(size) {
    if (size < 0 || position + size > data.length) throw new Error("The data ends too early.");
    position += size;
    return data.slice(position - size, position);
  }

  function long() {
    let zigzag = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const [byte] = take(1);
      zigzag |= BigInt(byte & 127) << shift;
      if (byte < 128) return (zigzag >> 1n) ^ -(zigzag & 1n);
    }
    throw new Error("A number is too long.");
  }

  function blocks(readItem) {
    const items = [];
    for (let size = int(); size !== 0; size = int()) {
      if (size < 0) long(); // The block also has its size in bytes.
      for (let i = 0; i < Math.abs(size); i++) items.push(readItem());
    }
    return items;
  }

  const int = () => Number(long());
  const string = () => new TextDecoder().decode(take(int()));
  const base64 = (size) => btoa(Array.from(take(size), (byte) => String.fromCharCode(byte)).join(""));
  const real = (n) => (Number.isFinite(n) ? n : String(n));

  function read(type) {
    if (++values > mostValues) throw new Error("The data has too many values.");
    switch (type.type) {
      case "null": return null;
      case "boolean": return take(1)[0] !== 0;
      case "int": case "long": return exactNumber(String(long()));
      case "float": return real(new DataView(take(4).buffer).getFloat32(0, true));
      case "double": return real(new DataView(take(8).buffer).getFloat64(0, true));
      case "string": return string();
      case "bytes": return base64(int());
      case "fixed": return base64(type.size);
      case "enum": return type.symbols[int()];
      case "union": return read(type.branches[int()]);
      case "array": return blocks(() => read(type.items));
      case "map": return Object.fromEntries(blocks(() => [string(), read(type.values)]));
      case "record": return Object.fromEntries(type.fields.map((field) => [field.name, read(field.type)]));
      default: throw new Error(`The type ${type.type} is unknown.`);
    }
  }

  const value = read(typeOf(document));
  if (position < data.length) throw new Error("The data is longer than its value.");
  return value;
}

/** fieldsOf returns the fields of a document's record. Any other type counts as one field without a name. */
export function fieldsOf(/** @type {Document} */ document) {
  const type = typeOf(document);
  return type.fields ?? [{name: "", type}];
}

function encodeLong(/** @type {bigint} */ n) {
  const bytes = [];
  let zigzag = n < 0n ? -2n * n - 1n : 2n * n;
  for (; zigzag >= 128n; zigzag >>= 7n) bytes.push(Number(zigzag & 127n) | 128);
  return [...bytes, Number(zigzag)];
}

/** encode returns the bytes of a key's field that a user has typed, or null if the text is no such value. @returns {number[]|null} */
export function encode(type, /** @type {string} */ text) {
  const sized = (bytes) => [...encodeLong(BigInt(bytes.length)), ...bytes];
  const isBase64 = text.length % 4 === 0 && /^[a-z\d+/]*={0,2}$/i.test(text);

  switch (type.type) {
    case "null": return text === "null" ? [] : null;
    case "boolean": return /^(true|false)$/.test(text) ? [Number(text === "true")] : null;
    case "int": case "long": return /^-?\d+$/.test(text) ? encodeLong(BigInt(text)) : null;
    case "string": return sized(new TextEncoder().encode(text));
    case "bytes": return isBase64 ? sized(bytesOf(text)) : null;
    case "fixed": return isBase64 ? [...bytesOf(text)] : null;
    case "enum": return type.symbols.includes(text) ? encodeLong(BigInt(type.symbols.indexOf(text))) : null;
    case "union": {
      const index = type.branches.findIndex((branch) => encode(branch, text));
      return index < 0 ? null : [...encodeLong(BigInt(index)), ...encode(type.branches[index], text)];
    }
    default: return null;
  }
}
