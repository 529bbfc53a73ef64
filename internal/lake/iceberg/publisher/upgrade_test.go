package publisher

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
)

// The test data has the files of an appended table, and its entry with two snapshots as release 0.6 writes them.
func TestEntryOfRelease06Continues(t *testing.T) {
	simulate(t, func(w *world) {
		text, err := os.ReadFile("testdata/entry-0.6.json")
		w.must(err)
		var stored struct {
			Files    map[string][]byte
			Metadata struct {
				Location           string
				Properties         object
				Schemas, Snapshots []object
			}
		}

		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		w.must(decoder.Decode(&stored))

		for key, content := range stored.Files {
			w.must(w.lake.Put(w.Context(), key, content))
		}

		m := stored.Metadata
		m.Schemas[0]["schema-id"] = 1 // The fake catalog creates an entry with an empty schema.
		updates := []object{
			{"action": "set-location", "location": m.Location},
			{"action": "set-properties", "updates": m.Properties},
			{"action": "add-schema", "schema": m.Schemas[0], "last-column-id": 100},
			{"action": "set-current-schema", "schema-id": 1},
		}

		for _, s := range m.Snapshots {
			s["schema-id"] = 1
			updates = append(updates, object{"action": "add-snapshot", "snapshot": s},
				object{"action": "set-snapshot-ref", "snapshot-id": s["snapshot-id"]})
		}

		w.must(w.catalog.Update("silver.clicks", updates...))

		table, err := delta.Open(w.Context(), w.lake, "silver/clicks")
		w.must(err)
		clicks := &source{w, table}
		w.pass(2 * time.Hour)
		clicks.wantCurrent(2)
		earlier := clicks.entry().Current()

		clicks.add(2)
		w.settle()
		if slices.Contains(w.manifestsOf(clicks.entry().Current()), w.manifestsOf(earlier)[0]) {
			w.Error("a manifest without partition summaries was reused")
		}

		clicks.add(3).compact()
		w.settle()
		if got := clicks.since(earlier.ID); got != "append 2, append 3, replace 6" || w.overwrote.Load() > 0 {
			w.Errorf("the stream gets %q", got)
		}
		wantSummary(w, clicks.wantCurrent(5), "total-records", "1006")
		clicks.wantReadable()

		// The earlier release has turned off vectorized reads, and not the user.
		clicks.wantProperty(vectorized, "false")
		clicks.setInEntry("history.expire.max-snapshot-age-ms", "1000")
		clicks.setFormat("1.0.0").commit(func(c *delta.Commit) {
			for f := range c.Base().Files() {
				c.Remove(f)
			}
		})
		w.pass(20 * time.Minute)
		clicks.wantProperty(vectorized, "")
	})
}
