package postgres

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/pgserver"
)

// testWaitingCut reads the log while a cut waits for a transaction. The cut must have all that was read.
func testWaitingCut(f *fixture) {
	f.start("CREATE TABLE t (id serial PRIMARY KEY)")
	job := f.session()
	must(job.exec(f.Context(), "BEGIN; SELECT pg_current_xact_id()"))
	var limit uint64
	read := 0
	c, err := f.db.(capture.SlowCutter).CutBeside(f.Context(), []capture.TableID{id("t")}, 1, time.Minute, func(commit uint64) error {
		limit = commit
		f.sql("INSERT INTO t DEFAULT VALUES")
		read += len(f.changes())
		if read == 3 {
			must(job.exec(f.Context(), "COMMIT"))
		}
		return nil
	})

	f.ok(err)
	defer c.Close()

	f.equal([]any{read >= 3, limit <= c.Commit()}, []any{true, true})
}

func testWithholding(f *fixture) {
	f.options.SlotFailover = true
	f.start(simple)
	cause := func() *capture.Finding { return must(f.connect().(capture.Withholder).Withholding(f.Context())) }
	f.equal(cause() == nil, true)
	if f.admin.version < 17 {
		return
	}

	f.sql("SELECT pg_create_physical_replication_slot('standby')", "ALTER SYSTEM SET synchronized_standby_slots = 'standby'")
	f.log.Close()
	f.restart(func(*pgserver.Server) {})
	found := cause()
	f.equal(strings.Contains(found.Text, "slot standby in synchronized_standby_slots belongs to a standby that is not connected"), true)
	f.sql(strings.Split(found.Repair, "\n")...)
	f.restart(func(*pgserver.Server) {})
	f.equal(cause() == nil, true)
}

func TestOnlyChangesOfPartitionsLeaveTheLayout(t *testing.T) {
	const old = `{"t":7,"c":[{"i":1,"n":"a","f":true}],"p":[{"o":8},{"o":9}]}`
	for now, want := range map[string]bool{
		`{"t":7,"c":[{"i":1,"n":"a"}],"p":[{"o":9}]}`:                        true,
		`{"t":7,"c":[{"i":1,"n":"a"}],"p":[{"o":8},{"o":9}],"x":{"at":"5"}}`: true,
		`{"t":7,"c":[{"i":1,"n":"a"}],"p":[{"o":8},{"o":9}],"o":3}`:          false,
		`{"t":7,"c":[{"i":1,"n":"b"}],"p":[{"o":9}]}`:                        false,
		`{"t":6,"c":[{"i":1,"n":"a"}],"p":[{"o":9}]}`:                        false,
	} {
		if got := new(database).Repartitioned(old, now); got != want {
			t.Errorf("%s: got %v", now, got)
		}
	}
}
