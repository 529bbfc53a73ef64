package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
)

const notFound = `{"error_code":40403,"message":"Schema not found"}`

// A registry that was reset gives an id to another schema. The decoders of a task that starts again get that one.
func TestNewSourceAsksAgain(t *testing.T) {
	t.Parallel()
	var n atomic.Int32
	url := serve(t, func(*http.Request) (int, string) { return 200, fmt.Sprintf(`{"schema":"%d"}`, n.Add(1)) })
	node := New()
	open := func() serde.Source {
		s, err := node.Source(config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": url}})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}

	want := func(s serde.Source, text string) {
		t.Helper()
		if d, _, err := wait(t, s, seven); err != nil || d.Schema != text {
			t.Errorf("schema %q, %v; want %q", d.Schema, err, text)
		}
	}

	one, two := open(), open() // partitions that start together share a request
	want(one, "1")
	want(two, "1")
	want(open(), "2")
	want(one, "1")
}

// A registry that does not know a schema for a moment costs no record. Nor does one replica that lags.
func TestMissIsTriedAgain(t *testing.T) {
	t.Parallel()
	var n atomic.Int32
	late := serve(t, func(*http.Request) (int, string) {
		if n.Add(1) <= 2 { // with the subject and without
			return 404, notFound
		}
		return 200, answerOf7
	})

	lags := serve(t, func(*http.Request) (int, string) { return 404, notFound })
	for _, urls := range []string{late, lags + "," + late} {
		s := sourceOf(t, urls)
		s.(*source).c.retryTimeout = defaultRetryTimeout
		if _, said, err := wait(t, s, seven); err != nil || len(said) == 0 {
			t.Errorf("%v, said %q", err, said)
		}
	}
}

// Only the first record with an unknown id waits. The next ones cost few requests, and are rows once the schema exists.
func TestMissIsNotRemembered(t *testing.T) {
	t.Parallel()
	var n atomic.Int32
	var there atomic.Bool
	s := sourceOf(t, serve(t, func(*http.Request) (int, string) {
		n.Add(1)
		if there.Load() {
			return 200, answerOf7
		}
		return 404, notFound
	}))

	const records = 2000
	for i := range records {
		if _, said, err := wait(t, s, seven); err == nil || (i > 0 && len(said) > 0) {
			t.Fatalf("record %d: %v, said %q", i, err, said)
		}
	}

	if n.Load() > records/10 {
		t.Errorf("%d requests", n.Load())
	}
	there.Store(true)
	time.Sleep(time.Until(s.(*source).known[seven].until) + time.Millisecond)
	if _, _, err := wait(t, s, seven); err != nil {
		t.Error(err)
	}
}

// Bytes that only look framed have another id in each record. Few of them wait.
func TestManyUnknownIDs(t *testing.T) {
	t.Parallel()
	s := sourceOf(t, serve(t, func(*http.Request) (int, string) { return 404, notFound }))
	waited := 0
	for id := range uint64(30) {
		_, said, err := wait(t, s, serde.Ref{ID: id + 1})
		if _, ok := connectors.IsPoison(err); !ok {
			t.Fatal(err)
		}
		waited += min(len(said), 1)
	}

	if waited > maxWaits+1 {
		t.Errorf("%d records have waited", waited)
	}
}

// Whoever reads bronze again has little time, and gets the first answer.
func TestMissBeforeDeadline(t *testing.T) {
	t.Parallel()
	s := sourceOf(t, serve(t, func(*http.Request) (int, string) { return 404, notFound }))
	s.(*source).c.retryTimeout = time.Hour
	_, said, err := wait(t, s, seven)
	if _, ok := connectors.IsPoison(err); !ok || len(said) > 0 || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v, said %q", err, said)
	}
}
