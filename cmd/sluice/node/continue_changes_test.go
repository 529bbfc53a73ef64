package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/proc"
)

// rebuildWith rebuilds a table with some settings, and waits until it has been replaced.
func (w *oldWriter) rebuildWith(n *testNode, table string, settings ...string) {
	w.t.Helper()
	before := w.snapshotOf(n, table).Version
	proc.Eventually(w.t, time.Minute, "the rebuild is accepted", func() (bool, string) {
		status, body := n.try("POST", "/sluice/v1/tables/"+url.PathEscape(table)+"/rebuild", `{"settings":`+object(settings...)+"}")
		return status == http.StatusAccepted, body
	})

	proc.Eventually(w.t, time.Minute, "the table is replaced", func() (bool, string) {
		s := w.snapshotOf(n, table)
		for commit, err := range s.Table().Commits(w.t.Context(), before+1, s.Version) {
			w.must(err)
			if commit.CommitInfo != nil && strings.Contains(commit.CommitInfo.Operation, "REBUILD") {
				return true, ""
			}
		}

		_, status := n.try("GET", "/connectors/a/status", "")
		return false, status
	})
}

func (w *oldWriter) snapshotOf(n *testNode, table string) *delta.Snapshot {
	lake, err := file.Open(n.lake)
	w.must(err)
	opened, err := delta.Open(w.t.Context(), lake, table)
	w.must(err)
	return opened.Cached()
}

// columnsOf returns the columns of an entry as NAME:TYPE, with * after those that have another ID than in an earlier version.
func (w *oldWriter) columnsOf(entry, earlier icebergrest.Metadata) string {
	type column struct {
		ID   int
		Name string
		Type any
	}

	current := func(m icebergrest.Metadata) []column {
		for _, text := range m.Schemas {
			var s struct {
				ID     int `json:"schema-id"`
				Fields []column
			}
			w.must(json.Unmarshal(text, &s))
			if s.ID == m.SchemaID {
				return s.Fields
			}
		}

		return nil
	}

	ids := map[string]int{}
	for _, c := range current(earlier) {
		ids[c.Name] = c.ID
	}

	var columns []string
	for _, c := range current(entry) {
		if _, isScalar := c.Type.(string); !isScalar {
			c.Type = "nested"
		}
		text := fmt.Sprint(c.Name, ":", c.Type)
		if ids[c.Name] != c.ID {
			text += "*"
		}
		columns = append(columns, text)
	}

	return strings.Join(columns, " ")
}

func TestRebuildsKeepTheSpecOfTheOldSnapshots(t *testing.T) {
	t.Parallel()
	const columns = "id:int at:timestamptz region:string buyer:nested"
	const partitionBy = "iceberg.tables.default-partition-by"
	for name, c := range map[string]struct {
		settings            []string
		columns, partitions string
	}{
		"other partitions": {[]string{partitionBy, "day(at)"}, columns, "day(at_day)"},
		"column mapping":   {[]string{partitionBy, "id", "silver.compatibility", "full"}, columns, "identity(id)"},
		"another type": {
			[]string{"silver.columns.types", "region:long"},
			"id:int at:timestamptz buyer:nested region_:long* _rescued_data:string*", "identity(region_)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newOldWriter(t)
			fake, catalogURL := fakeCatalog(t)
			w.asIcebergSink(fake)
			before := fake.Table("db.events")
			n := startNode(t, w.br.Servers(), nil)
			w.continueEntry(n, fake, catalogURL)

			w.rebuildWith(n, "silver/a/db.events", c.settings...)
			var after icebergrest.Metadata
			proc.Eventually(t, time.Minute, "the rebuild is published", func() (bool, string) {
				after = fake.Table("db.events")
				return after.Partitions() == c.partitions, after.Partitions()
			})

			if got := w.columnsOf(after, before); got != c.columns {
				t.Errorf("the columns are %s, want %s", got, c.columns)
			}
			if fmt.Sprint(after.Specs[0]) != fmt.Sprint(before.Specs[0]) || after.Snapshots[0].ID != before.SnapshotID {
				t.Errorf("the entry has the specs %v and the snapshots %v", after.Specs, after.Snapshots)
			}
			if got := after.Properties["sluice.previous-layout"]; got != `{"schema":0,"spec":0,"order":0,"specs":[0]}` {
				t.Errorf("the way back leads to %s", got)
			}
		})
	}
}

func TestValuesOfAContinuedTableStayInTheirColumns(t *testing.T) {
	t.Parallel()
	for _, bronze := range []string{"true", "false"} {
		t.Run("bronze="+bronze, func(t *testing.T) {
			t.Parallel()
			w := newOldWriter(t, "app-0", "app-1")
			n := startNode(t, w.br.Servers(), nil)
			n.sink("a", w.settings("bronze.enabled", bronze)...)

			for _, event := range []string{
				`{"id":6,"region":""}`, `{"id":7.5,"region":"r1"}`,
				`{"ID":8,"region":"r0"}`, `{"id":9,"ID":90,"region":"r1"}`, `{"ID":10,"region":"r0"}`,
			} {
				w.br.Put(broker.Rec("db", 0, "", event))
			}

			want := icebergTable{
				selected: `sum(id) AS ids, count(id) AS n, sum(CASE WHEN _rescued_data = '{"region":""}' THEN id END) AS empty, ` +
					`count(CASE WHEN _rescued_data = '{"id":7.5}' THEN 1 END) AS fractions`,
				rows: "[[48,10,6,1]]",
			}
			n.awaitSelected(t, "db", want)
			w.rebuildWith(n, "silver/db")
			n.awaitSelected(t, "db", want)
		})
	}
}

// A publisher that is killed after a commit leaves the same entry as one whose answer is lost.
func TestTakeoverGoesOnAfterEachOfItsCommits(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t)
	fake, catalogURL := fakeCatalog(t)
	w.asIcebergSink(fake)
	before := fake.Table("db.events")

	var commits atomic.Int64
	fake.Inject(func(out http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		if r.Method != http.MethodPost || !strings.HasSuffix(r.URL.Path, "/events") || commits.Add(1) > 3 {
			serve(out, r)
			return
		}
		serve(httptest.NewRecorder(), r)
		icebergrest.Refuse(out, http.StatusInternalServerError, "CommitStateUnknownException", "the answer is lost")
	})

	after := w.continueEntry(startNode(t, w.br.Servers(), nil), fake, catalogURL)
	replace := after.Snapshots[1]
	if replace.ParentID != before.SnapshotID || replace.Summary["operation"] != "replace" || after.Snapshots[2].ParentID != replace.ID {
		t.Errorf("the snapshots are %+v", after.Snapshots)
	}

	previous := after.Properties["sluice.previous-properties"]
	if after.Properties["sluice.previous-snapshot"] != fmt.Sprint(before.SnapshotID) || !strings.Contains(previous, `"write.data.path":""`) {
		t.Errorf("the way back is in %v", after.Properties)
	}
}

// continueEntry creates the sink for db.events, and returns the entry once it has all records.
func (w *oldWriter) continueEntry(n *testNode, fake *icebergrest.Fake, catalogURL string) (entry icebergrest.Metadata) {
	n.call("PUT", "/connectors/a/config", object(icebergSettings(catalogURL)...), http.StatusCreated)
	proc.Eventually(w.t, time.Minute, "the entry has all records", func() (bool, string) {
		entry = fake.Table("db.events")
		return entry.Current().Summary["total-records"] == "6", fmt.Sprint(entry.Snapshots)
	})
	return entry
}

func TestPartitionsAndGeneratedColumnsAreInherited(t *testing.T) {
	t.Parallel()
	for _, bronze := range []string{"true", "false"} {
		t.Run("bronze="+bronze, func(t *testing.T) {
			t.Parallel()
			w := newOldWriter(t, "app-0", "app-1")
			w.addGeneratedYear()
			n := startNode(t, w.br.Servers(), nil)
			n.sink("a", "cdc.format", "append", "silver.continue", w.dir, "bronze.enabled", bronze)

			const selected = "count(*) AS n, count(y) AS years, max(y) AS y"
			n.awaitSelected(t, "db", icebergTable{selected: selected, rows: "[[6,2,1970]]"})
			n.call("PATCH", "/connectors/a/config", `{"silver.continue":null}`, http.StatusOK)
			w.send(6)
			n.awaitSelected(t, "db", icebergTable{selected: selected, rows: "[[7,3,1970]]"})

			w.rebuildWith(n, "silver/db", "silver.columns.exclude", "buyer")
			w.send(7)
			n.awaitSelected(t, "db", icebergTable{selected: selected, rows: "[[8,4,1970]]"})
			if got := w.snapshotOf(n, "silver/db").Metadata.PartitionColumns; fmt.Sprint(got) != "[region]" {
				t.Errorf("the table is partitioned by %v", got)
			}
		})
	}
}

// addGeneratedYear adds the generated column y, which is NULL in the old rows.
func (w *oldWriter) addGeneratedYear() {
	const year = `{\"name\":\"y\",\"type\":\"integer\",\"nullable\":true,\"metadata\":{\"delta.generationExpression\":\"YEAR(at)\"}},`
	commits, err := filepath.Glob(filepath.Join(w.dir, "_delta_log", "0*"))
	w.must(err)
	for _, path := range commits {
		text, err := os.ReadFile(path)
		w.must(err)
		w.must(os.WriteFile(path, []byte(strings.Replace(string(text), `\"fields\":[`, `\"fields\":[`+year, 1)), 0o600))
	}
}

func TestImportedRowsAreAccountedForAndReturnWithAnUndo(t *testing.T) {
	t.Parallel()
	for _, bronze := range []string{"true", "false"} {
		t.Run("bronze="+bronze, func(t *testing.T) {
			t.Parallel()
			w := newOldWriter(t, "app-0", "app-1")
			n := startNode(t, w.br.Servers(), nil)
			n.sink("a", w.settings("bronze.enabled", bronze)...)
			n.wantEvents(t, "db", 0, 1, 2, 3, 4, 5)
			n.rebuildWith("silver/db", "silver.retention.ms", "1", http.StatusBadRequest, "would drop")

			w.rebuildWith(n, "silver/db", "silver.filter", "after.id != 1 && after.id != 6", "silver.partition.by", "id")
			w.send(6)
			w.send(7)
			n.wantEvents(t, "db", 0, 2, 3, 4, 5, 7)

			proc.Eventually(t, time.Minute, "the undo is accepted", func() (bool, string) {
				status, body := n.try("POST", "/sluice/v1/tables/silver%2Fdb/rebuild?reveal=true", `{"undo":true}`)
				return status == http.StatusAccepted, body
			})
			n.wantEvents(t, "db", 0, 1, 2, 3, 4, 5, 6, 7)
		})
	}
}
