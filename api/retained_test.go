package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// statusSources answers with the status of each source that has one.
type statusSources struct {
	Sources
	status map[string]string
}

func (s statusSources) AskSource(_ context.Context, c cluster.Connector, _ string, _ []string, _ string) (json.RawMessage, error) {
	if s.status[c.Name] == "" {
		return nil, errors.New("its task does not run")
	}
	return json.RawMessage(s.status[c.Name]), nil
}

func TestRetainedLogIsInTheHistoryAndOnTheBoard(t *testing.T) {
	t.Parallel()
	s, fake, _ := newTestServer(t, nil)
	const held = `{"retained_bytes":4096,"held_by":{"sink":"shop-lake","topic":"shop.public.orders"}}`
	s.ServeSources(statusSources{status: map[string]string{"shop": `{"waiting":"a text with rows",` + held[1:]}})

	for _, name := range []string{"shop", "silent"} {
		conf := map[string]string{
			"connector.class":   "PostgresSource",
			"topic.prefix":      name,
			"database.hostname": "db",
			"database.user":     "app",
			"database.dbname":   name,
		}
		if _, err := fake.Create(t.Context(), name, conf, cluster.TargetRunning); err != nil {
			t.Fatal(err)
		}
	}

	fake.settle()
	s.record(t.Context(), time.Now())
	if got := sent(s, http.MethodGet, "/sluice/v1/history", "").Body.String(); !strings.Contains(got, `"logs":{"shop":`+held+`}`) {
		t.Errorf("the history: %s", got)
	}
	got := sent(s, http.MethodGet, "/sluice/v1/watch?of=connector&once=true", "").Body.String()
	if !strings.Contains(got, `"log":`+held) || strings.Count(got, `"log":`) != 1 {
		t.Errorf("the board: %s", got)
	}
}
