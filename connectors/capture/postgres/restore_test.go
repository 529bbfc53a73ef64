package postgres

import (
	"os/exec"
	"path/filepath"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/pgserver"
)

// testRestore puts back a cold copy, which has the server's identity, its timeline and the slot.
func testRestore(f *fixture) {
	backup := filepath.Join(f.TempDir(), "backup")
	whileStopped := func(script string) {
		f.restart(func(server *pgserver.Server) {
			if out, err := exec.Command("sh", "-ec", script, "sh", server.Dir, backup).CombinedOutput(); err != nil {
				f.Fatalf("%s: %v: %s", script, err, out)
			}
		})
	}

	const filler = "SELECT pg_logical_emit_message(true, 'filler', repeat('x', 200000))"
	read := func(statements ...string) capture.Position {
		f.sql(statements...)
		f.changes()
		return f.log.Position()
	}

	// Nothing is confirmed, so the slot is behind each position, as after a crash of either side.
	f.start(simple)
	empty := read(filler)
	first := read("INSERT INTO t VALUES (1)")
	whileStopped(`cp -a "$1" "$2"`)
	f.ok(f.open(first, nil))
	quiet := read(filler)
	lost := read("INSERT INTO t VALUES (100)")
	f.log.Close()
	f.sql("INSERT INTO t VALUES (101)")

	following := map[capture.Position]int{empty: 3, first: 2, quiet: 2, lost: 1}
	for _, from := range []capture.Position{empty, first, quiet, lost} {
		f.ok(f.open(from, nil))
		f.equal(f.log.Position(), from)
		f.equal(len(f.changes()), following[from])
		f.log.Close()
	}

	const restore = `rm -r "$1"; cp -a "$2" "$1"`
	whileStopped(restore)
	fails[*capture.GapError](f, f.open(lost, nil), lost.Text, "log ends at")
	f.sql(filler, filler)
	fails[*capture.GapError](f, f.open(lost, nil), lost.Text, "restore") // a transaction that was sent is missing
	f.ok(f.db.(*database).checkRestore(f.Context(), lost, 0))            // running out of time is no gap

	whileStopped(restore)
	f.sql("INSERT INTO t VALUES (200)", filler, filler, "INSERT INTO t VALUES (201)")
	fails[*capture.GapError](f, f.open(lost, nil), lost.Text, "restore")
	fails[*capture.GapError](f, f.open(quiet, nil), quiet.Text, "restore") // all that was sent is there, but 200 would be skipped
	f.ok(f.open(first, nil))                                               // the copy has all of the log before this position
	f.expect("insert t (*id=200 v=null)", "insert t (*id=201 v=null)")

	// The slot is past the last transaction, and before the position.
	f.log.Confirm(f.log.Position())
	at := read(filler)
	f.log.Close()
	f.ok(f.open(at, nil))
	f.expect()

	// A promotion starts a new timeline, which continues only the positions before it.
	promote := func() {
		f.restart(func(server *pgserver.Server) { server.WriteFile(f, "standby.signal", "") })
		f.check(finding{text: "is a standby"}, finding{warning: true, text: "sets no limit", repair: "max_slot_wal_keep_size"})
		f.sql("SELECT pg_promote()")
	}

	promote()
	f.ok(f.open(at, nil))
	f.sql("INSERT INTO t VALUES (300)")
	f.expect("insert t (*id=300 v=null)")
	promoted := f.log.Position()
	whileStopped(restore)
	fails[*capture.GapError](f, f.open(promoted, nil), "back on timeline 1 from 2")
	promote()
	f.sql(filler, filler)
	fails[*capture.GapError](f, f.open(lost, nil), "left timeline 1")
}
