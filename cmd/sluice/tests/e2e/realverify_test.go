//go:build real

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// newMirror prepares `sluice mirror` for a database; start runs it.
func newMirror(t *testing.T, url string, properties ...string) *node {
	dir, rest := t.TempDir(), ports.Address(t)
	args := []string{"mirror", url, "--data", dir, "--rest-listen", rest, "--peer-listen", ports.Address(t), "--memory-limit", "256MiB",
		"--every", "1m"}
	return &node{dir: dir, lake: filepath.Join(dir, "lake"), rest: "http://" + rest, args: append(args, properties...)}
}

// awaitVerification waits until a table's verification meets a condition, and returns it.
func (n *node) awaitVerification(t *testing.T, source, table string, ok func(capture.Verification) bool) (v capture.Verification) {
	t.Helper()
	proc.Eventually(t, waitTimeout, "the verification of "+table, func() (bool, string) {
		_, body := n.call(t, "GET", "/sluice/v1/connectors/"+source+"/source", nil)
		var st capture.Status
		_ = json.Unmarshal([]byte(body), &st) // an error has no tables
		for _, status := range st.Tables {
			if status.Name == table && status.Verification != nil {
				v = *status.Verification
				return ok(v), body
			}
		}

		return false, body
	})
	return v
}

// MariaDB does not log the rows that a foreign key's ON DELETE CASCADE removes.
func TestAMirrorRepairsCascadingDeletesByItself(t *testing.T) {
	t.Parallel()
	const db, table, path = "shop", "shop.lines_of_items", "silver/shop.shop.lines_of_items"
	s := sourceMySQL(t, proc.StartMariaDB(t)).(*sqlServer)
	n := newMirror(t, s.create(t, db))
	s.exec(t, db, "CREATE TABLE lines_of_items (id int PRIMARY KEY, n int, note text, FOREIGN KEY (n) REFERENCES items (id) "+
		"ON DELETE CASCADE); INSERT INTO lines_of_items VALUES (1, 1, 'a'), (2, 1, 'b'), (3, 2, 'c')")
	n.start(t)
	n.awaitRows(t, path, []string{"1|1|a", "2|1|b", "3|2|c"})
	first := n.awaitVerification(t, db, table, func(v capture.Verification) bool { return v.NextMs > 0 })
	const weekMs = 7 * 24 * 3600 * 1000
	if days := (first.NextMs - time.Now().UnixMilli()) * 7 / weekMs; first.VerifiedMs != 0 || (days != 6 && days != 7) {
		t.Errorf("a new mirror should verify in a week, and reports %+v", first)
	}

	s.exec(t, db, "DELETE FROM items WHERE id = 1")
	n.awaitRows(t, path, []string{"3|2|c"})
	before := n.awaitVerification(t, db, table, func(v capture.Verification) bool { return v.Outcome == capture.OutcomeRepaired })
	const operations = `SELECT count(*) AS n FROM bronze."shop.shop.lines_of_items" WHERE operation IN ('r', 'd')`
	if out, _ := sluice(t, "sql", "-o", "json", operations, "--url", n.rest); !strings.Contains(out, `{"n":5}`) {
		t.Errorf("bronze should have 3 copied rows and 2 deletes: %s", out)
	}

	proc.Eventually(t, waitTimeout, "the stored outcome", func() (bool, string) {
		files, _ := filepath.Glob(filepath.Join(n.lake, "_sluice/verified/*.json"))
		stored, _ := os.ReadFile(strings.Join(files, ""))
		return strings.Contains(string(stored), fmt.Sprint(before.VerifiedMs)), string(stored)
	})

	n.Kill()
	if err := errors.Join(os.RemoveAll(filepath.Join(n.dir, "node")), os.Remove(filepath.Join(n.dir, "mirror.json"))); err != nil {
		t.Fatal(err)
	}
	n.start(t)
	n.awaitVerification(t, db, table, func(v capture.Verification) bool { return v == before })
	if out, _ := sluice(t, "connector", "status", db, "--url", n.rest); !strings.Contains(out, ", "+string(before.Outcome)) {
		t.Errorf("the status does not show the verification:\n%s", out)
	}
}
