// Package handler lets external code decide on commands, if the model has the URL of a handler for them. Requests to
// handlers are sent outside of the partition's loop, so a slow handler delays no other aggregate. Their events are
// appended on condition that the aggregate still has the version that the handler saw.
package handler

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"
	"uuid"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

const (
	// tries is the number of attempts to decide on one command while others change the aggregate.
	tries = 3
	// callTimeout is the timeout of a handler.
	callTimeout = 5 * time.Second
	// mostBytes limits the size of its answer.
	mostBytes = 16 << 20
	// lookBack is the number of events in which those of a repeated command are searched.
	lookBack = 100
)

// Handlers asks handlers.
type Handlers struct {
	hosts  []string
	client *http.Client
}

// New returns Handlers that connect only to the given hosts. Each is a name or an address, with or without a port.
func New(hosts []string) *Handlers {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.Proxy = nil
	return &Handlers{hosts, &http.Client{
		Transport:     t,
		Timeout:       callTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// question is the request to a handler.
type question struct {
	Command string          `json:"command"`
	Type    string          `json:"aggregate_type"`
	ID      string          `json:"aggregate_id"`
	Version int64           `json:"version"`
	State   json.RawMessage `json:"state"` // null if there is no row
	Data    json.RawMessage `json:"data"`
	Meta    json.RawMessage `json:"metadata"`
}

// decision is the answer of a handler: events, or the reason why there are none.
type decision struct {
	Events *[]struct {
		Type     string          `json:"event_type"`
		Data     json.RawMessage `json:"event_data"`
		Metadata json.RawMessage `json:"metadata"`
	} `json:"events"`
	Refused string `json:"refused"`
}

// Do has the handler at address decide on the command of q, and store append the events. The error is an *ask.Fault, or one of store.
func (h *Handlers) Do(ctx context.Context, m *eventmodel.Model, address string, q *ask.Request,
	store func(context.Context, *ask.Request) (*ask.Answer, error)) (*ask.Answer, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(h.hosts, u.Host) && !slices.Contains(h.hosts, u.Hostname()) {
		return nil, ask.Faultf(ask.Unavailable,
			"%s is decided by a handler at %s, which this node may not call: the host is not in events.handler.hosts", q.Command, u.Host)
	}
	if err := m.Check(q.Type, &eventmodel.Command{Name: q.Command, Data: q.Data, Metadata: q.Metadata}); err != nil {
		return nil, ask.Faultf(ask.Invalid, "%v", err)
	}

	repeat := q.Key != ""
	write := *q
	write.Command, write.Data = "", nil
	state := ask.Request{Store: q.Store, Type: q.Type, ID: q.ID, ForCommand: true}

	if repeat {
		q.Tidy()
		write.Asked = q.Digest() // a handler may decide otherwise each time, so it is the command that must be the same
		state.Key, state.Asked = q.Key, write.Asked
	} else {
		write.Key = uuid.New().String()
	}

	for try := 1; ; try++ {
		now, err := store(ctx, new(state))
		if err != nil || now.Repeated {
			return now, err
		}
		if repeat && now.Version > 0 {
			if a, err := done(ctx, q, now, store); a != nil || err != nil {
				return a, err
			}
		}

		if !q.Fits(now.Version) {
			return nil, &ask.Fault{
				Reason:  ask.Version,
				Version: now.Version,
				Text:    fmt.Sprintf("%s %s is at version %d, which is not the expected version", q.Type, q.ID, now.Version),
			}
		}

		write.Events, err = h.ask(ctx, u, q, now)
		if err != nil {
			return nil, err
		}
		if len(write.Events) == 0 {
			now.State = nil
			return now, nil
		}

		write.Expected = &now.Version
		a, err := store(ctx, &write)
		if no, ok := errors.AsType[*ask.Fault](err); ok && no.Reason == ask.Version && try < tries {
			continue // another command was faster, so the handler must decide again
		}
		return a, err
	}
}

// done returns the earlier answer to a repeated command, or nil if the command is new. It finds those among the last events that
// the owner of the partition does not recognise, which are the old ones.
func done(ctx context.Context, q *ask.Request, now *ask.Answer,
	store func(context.Context, *ask.Request) (*ask.Answer, error)) (*ask.Answer, error) {
	last, err := store(ctx, &ask.Request{Store: q.Store, Type: q.Type, ID: q.ID, From: max(1, now.Version-lookBack+1), Limit: lookBack})
	if err != nil {
		return nil, err
	}

	id := eventmodel.NewCommandID(q.Type, q.ID, q.Key)
	for i := range last.Events {
		n := 0
		for i+n < len(last.Events) && last.Events[i+n].ID == id.EventID(n) {
			n++
		}

		if n > 0 {
			a := *last
			a.Events = last.Events[i : i+n]
			a.Version = last.Events[i+n-1].Version
			a.Repeated = true
			return &a, nil
		}
	}

	return nil, nil
}

// ask asks the handler once.
func (h *Handlers) ask(ctx context.Context, u *url.URL, q *ask.Request, now *ask.Answer) ([]eventmodel.Event, error) {
	body, err := json.Marshal(question{q.Command, q.Type, q.ID, now.Version, now.State, q.Data, q.Metadata})
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	r.Header.Set("Content-Type", "application/json")
	resp, err := h.client.Do(r)
	if err == nil {
		defer resp.Body.Close()
		body, err = io.ReadAll(io.LimitReader(resp.Body, mostBytes+1))
	}

	if err != nil {
		var late interface{ Timeout() bool }
		if errors.As(err, &late) && late.Timeout() {
			return nil, ask.Faultf(ask.Doubt, "the handler at %s did not decide on %s in time; nothing was written", u.Host, q.Command)
		}
		if whole, ok := errors.AsType[*url.Error](err); ok { // names the address, which may have a secret
			err = whole.Err
		}
		return nil, ask.Faultf(ask.Unavailable, "the handler at %s cannot be called for %s; nothing was written: %v", u.Host, q.Command, err)
	}

	wrong := func(format string, args ...any) error {
		return ask.Faultf(ask.Unavailable, "the handler at %s did not decide on %s, and nothing was written: %s", u.Host, q.Command,
			fmt.Sprintf(format, args...))
	}
	if resp.StatusCode != http.StatusOK {
		return nil, wrong("it answered %s", resp.Status)
	}
	if len(body) > mostBytes {
		return nil, wrong("its response has more than %d bytes", mostBytes)
	}

	var d decision
	if err := json.Unmarshal(body, &d); err != nil {
		return nil, wrong("its response can't be read: %v", err)
	}

	switch {
	case d.Refused != "" && d.Events != nil && len(*d.Events) > 0:
		return nil, wrong(`its response contains both "events" and "refused"`)
	case d.Refused != "":
		return nil, ask.Faultf(ask.Rule, "%s", d.Refused)
	case d.Events == nil:
		return nil, wrong(`its response contains neither "events" nor "refused"`)
	}

	var list []eventmodel.Event
	for _, e := range *d.Events {
		list = append(list, eventmodel.Event{Type: e.Type, Data: e.Data, Metadata: e.Metadata})
	}
	return list, nil
}
