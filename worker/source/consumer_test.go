package source

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/privacy/hiding"
)

// place is the position of a record in the database's log.
type place struct{ log, commit, ordinal uint64 }

func (p place) compare(o place) int {
	return cmp.Or(cmp.Compare(p.log, o.log), cmp.Compare(p.commit, o.commit), cmp.Compare(p.ordinal, o.ordinal))
}

func placeOf(r connectors.Record) (p place, ok bool) {
	position, _ := r.Header(logpos.HeaderPosition)
	log, commit, ordinal, ok := logpos.Parse(string(position))
	id, _ := strconv.ParseUint(log, 10, 64)
	return place{id, commit, ordinal}, ok
}

// event is a record of a table's topic.
type event struct {
	place
	from          uint64 // not 0 on the last row of a copy
	op            string
	keyed         bool
	before, after *jsonRow
	oldID         int
	hasBig        bool // a value of the column big, under any name
	excluded      string
	held          string
	ancestors     string
}

// endsCopy reports whether the event is the last row of a copy, or the truncate that stands for an empty table.
func (e event) endsCopy() bool { return e.from != 0 || (e.op == "t" && e.ordinal == 0) }

type jsonRow struct {
	ID, N int
	Big   string
}

func parseEvent(r connectors.Record) (event, error) {
	var value struct {
		Op            string
		Before, After *jsonRow
	}
	at, ok := placeOf(r)
	if !ok || json.Unmarshal(r.Value, &value) != nil {
		return event{}, fmt.Errorf("the record with the headers %q is not an event: %s", r.Headers, r.Value)
	}

	e := event{place: at, op: value.Op, keyed: r.Key != nil, before: value.Before, after: value.After}
	e.hasBig = bytes.Contains(r.Value, []byte(`:"big`))
	excluded, _ := r.Header(hiding.HeaderExcluded)
	e.excluded = string(excluded)
	held, _ := r.Header(hiding.HeaderHeld)
	e.held = string(held)
	ancestors, _ := r.Header(hiding.HeaderAncestors)
	e.ancestors = string(ancestors)
	from, _ := r.Header(logpos.HeaderFrom)
	e.from, _ = strconv.ParseUint(string(from), 10, 64)

	if text, ok := r.Header("__debezium.oldkey"); ok {
		var old jsonRow
		if err := json.Unmarshal(text, &old); err != nil {
			return e, err
		}
		e.oldID = old.ID
	}

	return e, nil
}

// consume returns the rows of a consumer that goes by positions, as silver does.
func consume(events []event, keyed bool) (out []string) {
	// At one position a key's delete comes before the create, and the end of a copy after its rows.
	order := func(a, b event) int {
		if c := a.compare(b.place); c != 0 {
			return c
		}
		return cmp.Or(cmp.Compare(b.op, a.op), cmp.Compare(min(a.from, 1), min(b.from, 1)))
	}

	events = slices.Clone(events)
	slices.SortStableFunc(events, order)
	events = slices.CompactFunc(events, func(a, b event) bool { return a.ordinal > 0 && order(a, b) == 0 })
	var rows []*event
	large := map[int]string{}
	remove := func(r *jsonRow) {
		for i, row := range slices.Backward(rows) {
			if (keyed && row.after.ID == r.ID) || *row.after == *r {
				rows = slices.Delete(rows, i, i+1)
				return
			}
		}
	}

	for i := range events {
		e := &events[i]
		if e.op == "t" {
			rows = nil
		}
		if e.before != nil {
			remove(e.before)
		}
		if e.after == nil {
			continue
		}

		if keyed {
			if e.after.Big == "__debezium_unavailable_value" {
				e.after = &jsonRow{e.after.ID, e.after.N, large[cmp.Or(e.oldID, e.after.ID)]}
			}
			large[e.after.ID] = e.after.Big
			remove(e.after)
		}

		rows = append(rows, e)
		if e.from != 0 {
			rows = slices.DeleteFunc(rows, func(r *event) bool { return r.log < e.log || r.commit < e.from })
		}
	}

	for _, r := range rows {
		text := simRow{r.after.ID, r.after.N, r.after.Big}.String()
		if r.keyed != keyed {
			text += " with a former key"
		}
		out = append(out, text)
	}
	slices.Sort(out)
	return out
}
