package publisher

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/testkit/expect"
)

// Parsing a day's snapshots in each publication would take minutes. So the entry keeps none, and the test adds them all up afterwards.
func TestMetadataOfADay(t *testing.T) {
	if testing.Short() {
		t.Skip("it publishes a table 1,440 times")
	}

	simulate(t, func(w *world) {
		w.target.Prompt = true
		orders := w.create("silver/orders").add(2000).add(2000)
		w.settle()
		orders.setInEntry("history.expire.max-snapshot-age-ms", "0")

		var first catalog.Entry
		answer := expect.Must(w.catalog.RoundTrip(httptest.NewRequest(http.MethodGet, "/v1/lake/namespaces/silver/tables/orders", nil)))
		defer answer.Body.Close()
		w.must(json.NewDecoder(answer.Body).Decode(&first))

		var updates []object
		w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
			if isCommit(r) {
				body := expect.Must(io.ReadAll(r.Body))
				r.Body = io.NopCloser(bytes.NewReader(body))
				updates = append(updates, addedSnapshots(t, body)...)
			}
			serve(rw, r)
		})

		var deleted []uint64
		for minute := range uint64(1440) {
			deleted = append(deleted, minute)
			orders.deleteRows(deleted...)
			w.pass(time.Minute)
		}

		size := len(expect.Must(catalog.ApplyUpdates(first.Metadata, updates)))
		t.Logf("the metadata has %d bytes", size)
		expect.Equal(t, len(updates), 2*1440)
		expect.Equal(t, size < 1_500_000, true, size)
	})
}

// addedSnapshots returns the updates of a commit that add a snapshot or make it the current one.
func addedSnapshots(t *testing.T, body []byte) (updates []object) {
	var commit struct{ Updates []object }
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	expect.NoError(t, decoder.Decode(&commit))

	for _, u := range commit.Updates {
		if u["action"] == "add-snapshot" || u["action"] == "set-snapshot-ref" {
			updates = append(updates, u)
		}
	}
	return updates
}
