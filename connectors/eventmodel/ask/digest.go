package ask

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Digest returns a hash of what the request asks for. Neither the layout of its JSON counts, nor its expected version and the
// metadata of the command, which may differ between attempts. Digests are stored, so they must never change.
func (r *Request) Digest() []byte {
	if r.Asked != nil {
		return r.Asked
	}
	h := sha256.New()
	r.describe(h)
	return h.Sum(nil)
}

func (r *Request) describe(w io.Writer) {
	text := func(parts ...string) {
		for _, s := range parts {
			fmt.Fprintf(w, "%d:%s", len(s), s)
		}
	}
	text(r.Key, r.Type, r.ID, r.Command, canonical(r.Data), fmt.Sprint(r.Erase, len(r.Events), len(r.Together)))

	for i := range r.Events {
		e := &r.Events[i]
		text(e.Type, canonical(e.Data), canonical(e.Metadata))
	}
	for _, one := range r.Together {
		one.describe(w)
	}
}

// canonical returns the same text for objects with the same members and values. An absent one is empty.
func canonical(object json.RawMessage) string {
	if len(object) == 0 {
		return "{}"
	}

	dec := json.NewDecoder(bytes.NewReader(object))
	dec.UseNumber()
	var v any
	if dec.Decode(&v) != nil {
		return string(object) // the request is refused
	}
	return string(appendCanonical(nil, v))
}

func appendCanonical(dst []byte, v any) []byte {
	switch x := v.(type) {
	case map[string]any:
		dst = append(dst, '{')
		for _, name := range slices.Sorted(maps.Keys(x)) {
			dst = appendCanonical(appendCanonical(dst, name), x[name])
		}
		return append(dst, '}')
	case []any:
		dst = append(dst, '[')
		for _, element := range x {
			dst = appendCanonical(dst, element)
		}
		return append(dst, ']')
	case string:
		return append(append(strconv.AppendInt(dst, int64(len(x)), 10), '"'), x...)
	case json.Number:
		if f, err := x.Float64(); err == nil && (math.Abs(f) < 1<<53 || strings.ContainsAny(string(x), ".eE")) {
			return append(strconv.AppendFloat(dst, f, 'g', -1, 64), ',') // 5 and 5.0 are the same
		}
	}

	return fmt.Appendf(dst, "%v,", v)
}
