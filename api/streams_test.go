package api

import (
	"bufio"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors/eventmodel"
)

// onDemandStore is an event store in which something happens on demand, as long as somebody listens.
type onDemandStore struct {
	events.Store
	notify chan string
}

func (onDemandStore) Table(context.Context, string) (string, error) { return "events/crm", nil }

func (p onDemandStore) Follow(ctx context.Context, _ string, _ events.Span, begun func(map[int32]int64),
	each func([]events.Placed) error) error {
	begun(nil)
	for {
		select {
		case kind := <-p.notify:
			if err := each([]events.Placed{{Event: &eventmodel.Event{Type: kind}}}); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// TestStreamsLastAsLongAsTheirClients checks that streams are not subject to the timeout of other requests, but end
// with the server.
func TestStreamsLastAsLongAsTheirClients(t *testing.T) {
	t.Parallel()
	const limit = 20 * time.Millisecond
	s := New(Options{Metrics: http.NotFoundHandler(), Admin: noAdmin{}, Timeout: limit})

	store := onDemandStore{notify: make(chan string)}
	s.Events(events.Options{Store: store, May: func(*http.Request, string) error { return nil }})
	server := httptest.NewServer(s)
	defer server.Close()

	resp, err := http.Get(server.URL + events.Prefix + "crm/events?follow=true")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	lines := bufio.NewScanner(resp.Body)
	for _, kind := range []string{"Created", "Moved"} {
		time.Sleep(2 * limit)
		store.notify <- kind
		if !lines.Scan() || !strings.Contains(lines.Text(), kind) {
			t.Fatalf("%q, %v; want %s", lines.Text(), lines.Err(), kind)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := server.Config.Shutdown(ctx); err != nil {
		t.Errorf("the server waits for a stream: %v", err)
	}
	if lines.Scan() {
		t.Errorf("%q follows the end", lines.Text())
	}
}

// armed notes the time limit that is in force.
type armed struct {
	*httptest.ResponseRecorder
	until time.Time
}

func (a *armed) SetWriteDeadline(t time.Time) error {
	a.until = t
	return nil
}

// TestQuietStreamsHaveNoLimit checks that streams have no write deadline over HTTP/2, where it would end them even if
// nothing is written.
func TestQuietStreamsHaveNoLimit(t *testing.T) {
	t.Parallel()
	w := &armed{ResponseRecorder: httptest.NewRecorder()}
	out := http.NewResponseController(&recorder{ResponseWriter: w})
	if err := errors.Join(out.SetWriteDeadline(time.Now().Add(time.Hour)), out.Flush()); err != nil || !w.until.IsZero() {
		t.Errorf("%v, and the limit is %s", err, w.until)
	}
}
