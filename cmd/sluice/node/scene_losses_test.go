package node_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// This file has the steps of incidents in which Kafka or the lake loses something.

// expire deletes the records below an offset, as Kafka's retention does.
func (s *scene) expire(offset int64) {
	s.t.Helper()
	s.must(s.broker.DeleteRecords("orders", 0, offset))
}

// moveAway takes a directory out of the lake in one step, and returns its new place.
func (s *scene) moveAway(path string) string {
	s.t.Helper()
	to := filepath.Join(s.t.TempDir(), "gone")
	s.must(os.Rename(filepath.Join(s.LakeDir(), path), to))
	return to
}

func (s *scene) sourceRows() []int { return slices.Sorted(maps.Keys(s.source)) }

// sendSnapshot sends all rows of the source table, as Debezium does after the signal execute-snapshot.
func (s *scene) sendSnapshot() {
	ids := s.sourceRows()
	position := s.lsn
	for i, id := range ids {
		flag := "true"
		if i == len(ids)-1 {
			flag = "last"
		}
		s.lsn = position // all rows of a snapshot have the same one
		r := s.change("r", id)
		r.Value = bytes.Replace(r.Value, []byte(`"snapshot":"false"`), fmt.Appendf(nil, `"snapshot":%q`, flag), 1)
		s.put(r)
	}
}

// coverGap checks that a gap is stored with the table, sends the snapshot that its notice asks for, and rebuilds the table.
func (s *scene) coverGap() {
	s.t.Helper()
	file := filepath.Join(s.home, "shop.json")
	s.must(os.WriteFile(file, []byte(s.run(0, "connector", "get", "shop", "--output", "json")), 0o600))
	s.run(0, "connector", "delete", "shop") // the cluster forgets its notices
	s.run(0, "connector", "apply", "-f", file)
	s.Until("/sluice/v1/connectors/shop/notices", "execute-snapshot")

	s.put(s.change("u", 2))
	s.sendSnapshot()
	s.awaitRows(s.sourceRows()...)
	s.awaitHealthy()
	s.awaitLastMerged()
	s.run(0, "table", "rebuild", s.table, "--yes")
}

// awaitLastMerged waits until silver has the last record of the topic.
func (s *scene) awaitLastMerged() {
	s.t.Helper()
	last := fmt.Sprintf(`"orders-0-%d"`, s.end-1)
	s.Until("/sluice/v1/sql?sql="+url.QueryEscape(`SELECT _event_id FROM "`+s.table+`"`), last)
}

// beginAtLatest creates a sink that leaves out what the topic has.
func (s *scene) beginAtLatest() {
	s.t.Helper()
	s.create("shop", "consumer.override.auto.offset.reset=latest")
	s.changeUntilMerged()
}

// changeUntilMerged changes a row until silver has it, however late the sink begins to read. No change is on its way afterwards.
func (s *scene) changeUntilMerged() {
	s.t.Helper()
	s.await("a change is merged", func() (bool, string) {
		s.put(s.change("u", 2))
		_, text := s.Try("GET", "/sluice/v1/sql?sql="+url.QueryEscape(s.selectIDs()), "")
		return strings.Contains(text, `{"id":2}`), text
	})
	s.awaitLastMerged()
}

// loseDirectories deletes directories of the lake after Kafka has deleted all records, and adds the row 4.
func (s *scene) loseDirectories(paths ...string) {
	s.t.Helper()
	s.expire(s.end)
	s.whileHalted("pause", func() { // a commit that is under way would leave remains of a table
		for _, path := range paths {
			s.moveAway(path)
		}
		s.put(s.change("c", 4))
	})
	s.Until("/sluice/v1/sql?sql="+url.QueryEscape(s.selectIDs()), `[{"id":4}]`)
}

// awaitProperties waits for the commit that stores the version limit in a new table. It comes a moment after the first rows, and a table
// that is moved away during a commit is an incident of its own.
func (s *scene) awaitProperties(table string) {
	s.t.Helper()
	s.await(table+" has its properties", func() (bool, string) {
		history := s.run(0, "table", "history", table)
		return strings.Contains(history, "SET TBLPROPERTIES"), history
	})
	awaitEndOfCommit(s.t, filepath.Join(s.LakeDir(), table))
}

// awaitEndOfCommit waits until the log of the table in dir has no temporary file. Readers see a commit before its writer is done.
func awaitEndOfCommit(t *testing.T, dir string) {
	t.Helper()
	proc.Eventually(t, time.Minute, "the commit has ended", func() (bool, string) {
		files, err := fs.Glob(os.DirFS(dir), "_delta_log/.sluice-tmp-*")
		return err == nil && len(files) == 0, strings.Join(files, " ")
	})
}

// loseBronze deletes the bronze table after Kafka has deleted all records, and adds a row.
func (s *scene) loseBronze(id int) {
	s.t.Helper()
	s.awaitProperties("bronze/orders")
	s.expire(s.end)
	s.moveAway("bronze/orders")
	s.put(s.change("c", id))
	s.awaitRows(s.sourceRows()...)
}

func (s *scene) awaitBronze(rows int64) {
	s.t.Helper()
	s.Until("/sluice/v1/sql?sql="+url.QueryEscape("SELECT count(*) AS n FROM bronze.orders"), fmt.Sprintf(`[{"n":%d}]`, rows))
}

func (s *scene) deleteBronzeFiles() {
	s.t.Helper()
	files, err := filepath.Glob(filepath.Join(s.LakeDir(), "bronze", "orders", "*.parquet"))
	s.must(err)
	for _, file := range files {
		s.must(os.Remove(file))
	}
}

// replaceDamagedBronze follows the advice for a bronze table whose files have no backup.
func (s *scene) replaceDamagedBronze() {
	s.t.Helper()
	s.awaitRows(s.sourceRows()...)
	s.moveAway("bronze/orders")
	s.run(0, "connector", "restart", "shop", "--tasks")
	s.awaitBronze(s.end)
	s.run(0, "table", "rebuild", s.table, "--yes")
}

func (s *scene) refusesRebuild(reasons ...string) {
	s.t.Helper()
	out := s.run(1, "table", "rebuild", s.table, "--yes")
	for _, reason := range reasons {
		if !strings.Contains(out, reason) {
			s.t.Errorf("the refusal does not say %q: %s", reason, out)
		}
	}
}

// recreateSilverPartly deletes silver, and lets the task create it again without getting its rows committed: a file has taken the place of
// the directory for its state, which the delete of a row needs. Gold must keep its result.
func (s *scene) recreateSilverPartly() {
	s.t.Helper()
	s.put(s.change("c", 4), s.change("d", 4), s.change("c", 5))
	s.awaitRows(1, 2, 3, 5)
	s.whileStopped(func() {
		s.moveAway(s.table)
		s.must(os.MkdirAll(filepath.Join(s.dir(), "_sluice"), 0o700))
		s.must(os.WriteFile(s.obstacle(), nil, 0o600))
	})

	s.Until("/connectors/total/status", "is being recreated")
	s.Until("/sluice/v1/sql?sql="+url.QueryEscape("SELECT n FROM gold.total"), `[{"n":11}]`)
}

func (s *scene) obstacle() string { return filepath.Join(s.dir(), "_sluice", "state") }

// finishSilver lets the task go on after recreateSilverPartly.
func (s *scene) finishSilver() {
	s.t.Helper()
	s.must(os.Remove(s.obstacle()))
	s.run(0, "connector", "restart", "shop", "--tasks")
}
