//go:build real

package node

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestIcebergSinkInARealCatalog(t *testing.T) {
	catalogURL := icebergrest.StartReal(t)
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	for _, x := range icebergExamples {
		x.start(b, n, catalogURL)
	}

	for _, x := range icebergExamples {
		for name, want := range x.tables {
			n.awaitSelected(t, x.name+"/"+name, want)
			namespace, table, _ := strings.Cut(name, ".")
			tableURL := catalogURL + "/v1/namespaces/" + namespace + "/tables/" + table
			awaitColumns(t, tableURL, want.columns)
			var rows []json.RawMessage
			if err := json.Unmarshal([]byte(want.rows), &rows); err != nil {
				t.Fatal(err)
			}

			awaitRowCount(t, tableURL, len(rows))
			if entry, _ := loadIcebergTable(tableURL); entry.Properties["write.data.path"] != "" {
				t.Errorf("%s has a data path, although this catalog vends no credentials", name)
			}
		}
	}

	t.Run("authentication", func(t *testing.T) { testAuthentication(t, catalogURL) }) // It shares the catalog, which is slow to start.
	t.Run("tables with a past", func(t *testing.T) { testTablesWithAPast(t, catalogURL) })
}

// awaitRowCount waits until the current snapshot of a table in a REST catalog has some number of rows.
func awaitRowCount(t *testing.T, tableURL string, want int) {
	t.Helper()
	proc.Eventually(t, time.Minute, fmt.Sprint(tableURL, " has ", want, " rows"), func() (bool, string) {
		table, problem := loadIcebergTable(tableURL)
		for _, s := range table.Snapshots {
			rows, _ := strconv.Atoi(s.Summary["total-records"])
			deleted, _ := strconv.Atoi(s.Summary["total-position-deletes"])
			if s.ID == table.CurrentSnapshot {
				return rows-deleted == want, fmt.Sprint(s.Summary)
			}
		}
		return false, problem
	})
}
