"""Encodes Arrow tables as JSON lines that can be compared byte by byte.

Canonical encoding: one JSON object a row, UTF-8, no spaces, keys sorted by code point at every
level, lines sorted by bytes, duplicates kept.
  null, boolean, byte/short/int/long   as in JSON
  float, double    the shortest digits that round-trip, as ECMAScript (and Go's encoding/json) prints
                   them: 1, 0.1, 1e+21, 1e-7, -0; "NaN", "Infinity", "-Infinity" as strings
  decimal          string with exactly the column's scale: "10.00"
  string           JSON string; only " \\ and control characters escaped (\\b \\f \\n \\r \\t, else \\u00xx)
  binary           base64 string, standard alphabet, padded
  date             "2026-01-31"
  timestamp        "2026-01-31T23:59:59.123456Z", UTC, always six digits
  timestampNtz     the same without Z
  struct           object;  array  array;  map  array of [key,value], sorted by the encoded key
  variant          object {"metadata": base64, "value": base64}
Years outside 0000-9999 are written as +10000 or -0001 (proleptic Gregorian).
"""
import base64
import json
import re


class _Number(float):
    """A float that json prints as ECMAScript does."""

    def __init__(self, text):
        self.text = text

    def __repr__(self):
        return self.text


def _ecma(shortest):
    """ECMAScript form of a number given in any decimal notation with shortest digits."""
    m = re.fullmatch(r"(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?", shortest)
    sign, whole, frac, exp = m[1], m[2], m[3] or "", int(m[4] or 0)
    digits = (whole + frac).lstrip("0")
    if not digits:
        return sign + "0"
    point = len(whole) + exp - (len(whole + frac) - len(digits))  # digits before the decimal point
    digits = digits.rstrip("0")
    n = len(digits)
    if n <= point <= 21:
        body = digits + "0" * (point - n)
    elif 0 < point <= 21:
        body = digits[:point] + "." + digits[point:]
    elif -6 < point <= 0:
        body = "0." + "0" * -point + digits
    else:
        e = point - 1
        body = digits[0] + ("." + digits[1:] if n > 1 else "") + "e" + ("+" if e > 0 else "-") + str(abs(e))
    return sign + body


def _float(x, shortest):
    if x != x:
        return "NaN"
    if x in (float("inf"), float("-inf")):
        return "Infinity" if x > 0 else "-Infinity"
    return _Number(_ecma(shortest(x)))


def _date(days):
    """Days since 1970-01-01 -> year-month-day, proleptic Gregorian, any year."""
    z = days + 719468
    era, doe = divmod(z, 146097)
    yoe = (doe - doe // 1460 + doe // 36524 - doe // 146096) // 365
    doy = doe - (365 * yoe + yoe // 4 - yoe // 100)
    mp = (5 * doy + 2) // 153
    day, month = doy - (153 * mp + 2) // 5 + 1, mp + 3 if mp < 10 else mp - 9
    year = yoe + era * 400 + (month <= 2)
    text = f"{year:04d}" if 0 <= year <= 9999 else f"{year:+05d}"
    return f"{text}-{month:02d}-{day:02d}"


def _timestamp(micros, suffix):
    days, rest = divmod(micros, 86_400_000_000)
    secs, us = divmod(rest, 1_000_000)
    return f"{_date(days)}T{secs // 3600:02d}:{secs // 60 % 60:02d}:{secs % 60:02d}.{us:06d}{suffix}"


def encode(value):
    """One canonical value as canonical JSON text."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), sort_keys=True, default=str)


def values(array):
    """An Arrow array as a list of canonical Python values."""
    import numpy as np
    import pyarrow as pa
    import pyarrow.types as t
    import pyarrow.compute as pc

    if isinstance(array, pa.ChunkedArray):
        out = []
        for chunk in array.chunks:
            out += values(chunk)
        return out
    kind = array.type
    if isinstance(kind, pa.BaseExtensionType):
        return values(array.storage)
    if t.is_dictionary(kind):
        return values(array.dictionary_decode())
    if t.is_run_end_encoded(kind):
        return values(pc.run_end_decode(array))
    null = array.is_null().to_pylist()

    def each(items, f):
        return [None if n else f(x) for n, x in zip(null, items)]

    if t.is_struct(kind):
        cols = {kind.field(i).name: values(array.field(i)) for i in range(kind.num_fields)}
        return [None if n else {k: c[i] for k, c in cols.items()} for i, n in enumerate(null)]
    if t.is_map(kind):
        keys, items, off = values(array.keys), values(array.items), array.offsets.to_pylist()
        base = off[0] if len(array.keys) != off[-1] else 0

        def pairs(i):
            lo, hi = off[i] - base, off[i + 1] - base
            return sorted(([keys[j], items[j]] for j in range(lo, hi)), key=lambda p: encode(p[0]).encode())
        return [None if n else pairs(i) for i, n in enumerate(null)]
    if t.is_list(kind) or t.is_large_list(kind) or t.is_fixed_size_list(kind) or t.is_list_view(kind):
        if not (t.is_list(kind) or t.is_large_list(kind)):
            return values(array.cast(pa.large_list(kind.value_type)))
        child, off = values(array.values), array.offsets.to_pylist()
        return [None if n else child[off[i]:off[i + 1]] for i, n in enumerate(null)]
    if t.is_timestamp(kind):
        ints = array.cast(pa.int64()).to_pylist()
        mul, div = {"s": (10**6, 1), "ms": (1000, 1), "us": (1, 1), "ns": (1, 1000)}[kind.unit]
        suffix = "Z" if kind.tz else ""
        return each(ints, lambda x: _timestamp(x * mul // div, suffix))
    if t.is_date32(kind):
        return each(array.cast(pa.int32()).to_pylist(), _date)
    if t.is_date64(kind):
        return each(array.cast(pa.int64()).to_pylist(), lambda x: _date(x // 86_400_000))
    if t.is_float32(kind) or t.is_float16(kind):
        return each(array.to_pylist(), lambda x: _float(x, lambda y: str(np.float32(y))))
    if t.is_float64(kind):
        return each(array.to_pylist(), lambda x: _float(x, repr))
    if t.is_decimal(kind):
        return each(array.to_pylist(), lambda x: f"{x:.{kind.scale}f}")
    if t.is_binary(kind) or t.is_large_binary(kind) or t.is_fixed_size_binary(kind) or t.is_binary_view(kind):
        return each(array.to_pylist(), lambda x: base64.b64encode(x).decode())
    if t.is_null(kind) or t.is_boolean(kind) or t.is_integer(kind) or t.is_string(kind) \
            or t.is_large_string(kind) or t.is_string_view(kind):
        return array.to_pylist()
    raise ValueError(f"no canonical encoding for Arrow type {kind}")


def lines(table):
    """Sorted canonical JSON lines (bytes, without line ends) of an Arrow table."""
    names = table.column_names
    cols = [values(table.column(i)) for i in range(table.num_columns)]
    order = sorted(range(len(names)), key=lambda i: names[i])
    heads = [(("," if k else "{") + encode(names[i]) + ":", cols[i]) for k, i in enumerate(order)]
    out = []
    for r in range(table.num_rows):
        out.append(("".join(h + _dump(c[r]) for h, c in heads) + "}" if heads else "{}").encode())
    out.sort()
    return out


def _dump(v):
    """encode(), for values that may hold _Number (json's C encoder ignores a float's repr)."""
    if v is None:
        return "null"
    if isinstance(v, _Number):
        return v.text
    if isinstance(v, dict):
        return "{" + ",".join(encode(k) + ":" + _dump(v[k]) for k in sorted(v)) + "}"
    if isinstance(v, list):
        return "[" + ",".join(_dump(x) for x in v) + "]"
    return encode(v)
