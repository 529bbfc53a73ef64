package events

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/text/usertime"
)

// Imported is the result of Import.
type Imported struct {
	Written int64 `json:"written"`
	// Present counts the events that the store had already.
	Present int64 `json:"present"`
}

// Limits of an import: the events of one request to an owner, their bytes, and the requests that are on their way.
const (
	maxImportEvents   = 500
	maxImportBytes    = 256 << 10
	maxImportRequests = 128
)

// DecodeImported parses an event of another store. Unlike in a stored event, created_at may have any form that commands accept.
func DecodeImported(text []byte) (*eventmodel.Event, error) {
	for name, value := range eventmodel.Members(text) {
		if string(name) != `"created_at"` {
			continue
		}
		at, err := usertime.ParseJSON(value)
		if err != nil {
			return nil, fmt.Errorf("not an event: created_at %w", err)
		}

		start := cap(text) - cap(value) // value is a part of text.
		return eventmodel.Decode(fmt.Appendf(nil, "%s%q%s", text[:start], at.Format(time.RFC3339Nano), text[start+len(value):]))
	}

	return eventmodel.Decode(text)
}

// Import appends the events of another store with their ids, versions and times. Those of an aggregate must be in order. Events that the
// store has already are skipped, so an import that has failed can be repeated. The error is an *ask.Fault, or one of the store.
func Import(ctx context.Context, store Store, name string, list []eventmodel.Event) (Imported, error) {
	var order []string
	byAggregate := map[string][]eventmodel.Event{}
	for _, e := range list {
		if err := CheckName(&ask.Request{Store: name, Type: e.AggregateType, ID: e.AggregateID}); err != nil {
			return Imported{}, ask.Faultf(ask.Invalid, "event %s: %v", e.ID, err)
		}
		if e.Sealed != nil {
			return Imported{}, ask.Faultf(ask.Invalid, "event %s is encrypted with a key of its event store: import what `sluice events follow "+
				"STORE --until-now -o json` prints", e.ID)
		}

		key := eventmodel.Key(e.AggregateType, e.AggregateID)
		if byAggregate[key] == nil {
			order = append(order, key)
		}
		byAggregate[key] = append(byAggregate[key], e)
	}

	var written, present atomic.Int64
	g, ctx := guard.WithContext(ctx)
	var next atomic.Int64
	for range min(len(order), maxImportRequests) {
		g.Go(func() error {
			for i := next.Add(1); i <= int64(len(order)); i = next.Add(1) {
				for rest := byAggregate[order[i-1]]; len(rest) > 0; {
					n, had, err := importSome(ctx, store, name, firstRun(rest))
					if no, ok := errors.AsType[*ask.Fault](err); ok {
						return ask.Faultf(no.Reason, "%s, from version %d on: %s", order[i-1], rest[0].Version, no.Text)
					} else if err != nil {
						return err
					}

					rest = rest[n:]
					if had {
						present.Add(int64(n))
					} else {
						written.Add(int64(n))
					}
				}
			}

			return nil
		})
	}

	err := g.Wait()
	return Imported{written.Load(), present.Load()}, err
}

// firstRun returns the events for one request. An erasure is alone in its request, since the key that it deletes encrypts the others.
func firstRun(list []eventmodel.Event) []eventmodel.Event {
	n, size := 1, len(list[0].Data)+len(list[0].Metadata)
	for ; n < min(len(list), maxImportEvents) && list[n].Type != eventmodel.ErasedType && list[0].Type != eventmodel.ErasedType; n++ {
		size += len(list[n].Data) + len(list[n].Metadata)
		if size > maxImportBytes {
			break
		}
	}
	return list[:n]
}

// importSome writes some events of an aggregate, or finds that the store had the first n of them.
func importSome(ctx context.Context, store Store, name string, run []eventmodel.Event) (n int, had bool, err error) {
	first := run[0]
	expected := first.Version - 1
	_, err = store.Do(ctx, &ask.Request{
		Store:    name,
		Type:     first.AggregateType,
		ID:       first.AggregateID,
		Import:   slices.Clone(run),
		Expected: &expected,
	})

	no, refused := errors.AsType[*ask.Fault](err)
	switch {
	case !refused || no.Reason != ask.Version:
		return len(run), false, err
	case no.Version < expected:
		return 0, false, ask.Faultf(ask.Invalid, "the event store has only %d of its events: those of an aggregate must be in order, from "+
			"version 1 on and without gaps", no.Version)
	}

	// The last event that both have shows whether it is the same history. Reading all would scan the log between them.
	n = int(min(no.Version-expected, int64(len(run))))
	last := run[max(n, 1)-1]
	a, err := store.Do(ctx, &ask.Request{Store: name, Type: last.AggregateType, ID: last.AggregateID, From: last.Version, Limit: 1})
	switch {
	case err != nil:
		return 0, false, err
	case n == 0 || len(a.Events) == 0:
		return 0, false, fmt.Errorf("the event store contains version %d of %s but did not return it", last.Version, last.AggregateID)
	case a.Events[0].ID != last.ID:
		return 0, false, ask.Faultf(ask.Invalid, "the event store has the event %s as version %d, and not %s: import into an event store that "+
			"does not have this aggregate", a.Events[0].ID, last.Version, last.ID)
	}

	return n, true, nil
}
