package events

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

// order is one of several commands, or of several appends.
type order struct {
	Type     string          `json:"aggregate_type"`
	ID       string          `json:"aggregate_id"`
	Command  string          `json:"command"`
	Data     json.RawMessage `json:"data"`
	Metadata json.RawMessage `json:"metadata"`
	Events   []event         `json:"events"`
	Expected *int64          `json:"expected_version"`
}

// MostOrders is the maximum number of commands in a request.
const MostOrders = 500

// Several combines several requests into one, or returns an error if they cannot be combined.
func Several(store, key string, list []*ask.Request) (*ask.Request, error) {
	if len(list) == 0 || len(list) > MostOrders {
		return nil, ask.Faultf(ask.Invalid, "a request must have from 1 to %d commands, but this one has %d", MostOrders, len(list))
	}

	for i, q := range list {
		err := CheckName(q)
		switch {
		case err != nil:
			return nil, wrong("number %d: %v", i+1, err)
		case q.Command == "" && len(q.Events) == 0:
			return nil, wrong("list item %d has neither a command nor events", i+1)
		case q.Command != "" && len(q.Events) > 0:
			return nil, wrong("list item %d has both a command and events; a command produces its own events", i+1)
		case q.Expected != nil && *q.Expected < ask.Existing:
			return nil, wrong("list item %d expects version %d, but versions start at 1; use 0 for an aggregate that does not exist yet",
				i+1, *q.Expected)
		}

		q.Store = store
	}

	return &ask.Request{Store: store, Type: list[0].Type, ID: list[0].ID, Key: key, Together: list}, nil
}

// several executes commands for several aggregates, all or none.
func (h *Handler) several(w http.ResponseWriter, c *call) error {
	body, err := c.body()
	if err != nil {
		return err
	}

	dec := json.NewDecoder(bytes.NewReader(body))
	dec.DisallowUnknownFields()
	var list []order
	if err := dec.Decode(&list); err != nil {
		return wrong(`the body must be a list of commands, [{"aggregate_type": "order", "aggregate_id": "7", "command": "Pay"}]: %s`,
			describeJSONError(err))
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return wrong("unexpected data after the list of commands")
	}

	all := &ask.Request{}
	if err := c.expects(all); err != nil {
		return err
	}
	if all.Expected != nil {
		return wrong("If-Match and If-None-Match apply to a single aggregate; set expected_version in each command instead")
	}

	requests := make([]*ask.Request, len(list))
	for i, o := range list {
		q := &ask.Request{Type: o.Type, ID: o.ID, Command: o.Command, Data: o.Data, Metadata: o.Metadata, Expected: o.Expected}
		if len(q.Metadata) == 0 {
			q.Metadata = all.Metadata
		}
		for _, e := range o.Events {
			q.Events = append(q.Events, eventmodel.Event{Type: e.Type, Data: e.Data, Metadata: e.Metadata})
		}
		requests[i] = q
	}

	q, err := Several(c.at["store"], all.Key, requests)
	if err != nil {
		return err
	}
	a, err := h.o.Store.Do(c.Context(), q)
	if err != nil {
		return err
	}

	type one struct {
		Type string `json:"aggregate_type"`
		ID   string `json:"aggregate_id"`
		outcome
	}

	out := []one{}
	for i, done := range a.Together {
		out = append(out, one{requests[i].Type, requests[i].ID, outcomeOf(done)})
	}
	if last := LastPositions(q, a); last != "" {
		w.Header().Set("Sluice-Position", last)
	}
	write(w, http.StatusOK, out)
	return nil
}

// LastPositions names the last event of each aggregate type in the answer to several requests: read models are by type.
func LastPositions(q *ask.Request, a *ask.Answer) string {
	last := map[string]int64{}
	for i, done := range a.Together {
		if at, ok := last[q.Together[i].Type]; done.Offset >= 0 && (!ok || at < done.Offset) {
			last[q.Together[i].Type] = done.Offset
		}
	}

	var all []string
	for i := range q.Together {
		if at, ok := last[q.Together[i].Type]; ok {
			all = append(all, Position(q.Store, a.Partition, at))
			delete(last, q.Together[i].Type)
		}
	}
	return strings.Join(all, ", ")
}
