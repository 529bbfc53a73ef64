package events

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/schema"
)

// rows caches the rows of the aggregates that had events last. With a cached row, an event that sets some columns
// becomes a change with all columns, and the merge does not have to look up the old row. A row depends only on the
// events up to its version, so it does not matter who reads them, from where, or how often. If an aggregate is not
// cached, the change has only what the event sets.
type rows struct {
	m     map[string]*known
	bytes int
}

// known is a row at one version of its aggregate.
type known struct {
	version int64
	first   connectors.Value // when the aggregate began; absent if the row has been deleted since
	values  []connectors.Value
	bytes   int
}

// mostBytes is the approximate limit for the size of the cached rows.
const mostBytes = 2 << 20

// after applies an event and returns the row that results. whole is false if the row is not known.
func (r *rows) after(e *eventmodel.Event, partial connectors.Row, gone bool) (row *known, whole bool) {
	key := eventmodel.Key(e.AggregateType, e.AggregateID)
	k := r.m[key]
	switch {
	case e.Version == 1:
		k = r.put(key, k, &known{
			first:  connectors.Int(schema.Timestamp, e.CreatedAt.UnixMicro()),
			values: make([]connectors.Value, len(partial.Values)),
		})
	case gone: // the next event starts with an empty row
		k = r.put(key, k, &known{})
	case k == nil:
		return nil, false
	case k.version != e.Version-1:
		r.drop(key, k)
		return nil, false
	}

	k.version = e.Version
	if gone {
		k.first, k.values = connectors.Value{}, nil
		return k, true
	}
	if len(k.values) != len(partial.Values) {
		k.values = make([]connectors.Value, len(partial.Values))
	}

	for i, v := range partial.Values {
		if v.State != connectors.Absent {
			r.bytes += len(v.Str) - len(k.values[i].Str)
			k.bytes += len(v.Str) - len(k.values[i].Str)
			k.values[i] = v
		}
	}

	return k, true
}

func (r *rows) put(key string, old, k *known) *known {
	if old != nil {
		r.drop(key, old)
	}
	if r.m == nil {
		r.m = map[string]*known{}
	}

	for other, x := range r.m { // any other will do
		if r.bytes < mostBytes {
			break
		}
		r.drop(other, x)
	}

	k.bytes = 200 + 2*len(key) + 64*len(k.values)
	r.m[key] = k
	r.bytes += k.bytes
	return k
}

func (r *rows) drop(key string, k *known) {
	r.bytes -= k.bytes
	delete(r.m, key)
}
