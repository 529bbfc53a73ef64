package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSuggestedTableIsWrittenAsSQL(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/sluice/v1/tables" {
			http.NotFound(w, r)
			return
		}
		_, _ = w.Write([]byte(`[{"path":"bronze/events-sink/events"}]`))
	}))
	defer node.Close()

	q := &queryTables{a: &app{url: node.URL}}
	_, err := q.Table(t.Context(), []string{"bronze", "events_sink_events"})
	if want := `did you mean bronze."events-sink/events"?`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the error is %v, want %s", err, want)
	}
}
