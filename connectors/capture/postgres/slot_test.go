package postgres

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
)

func testSlots(f *fixture) {
	f.sql(simple, "SELECT pg_create_logical_replication_slot('postgres', 'test_decoding')")
	f.connect()
	f.check(finding{text: `the plugin "test_decoding"`, repair: "slot.name=postgres_2"})
	_, err := f.db.Drop(f.Context())
	fails[*capture.Finding](f, err, "test_decoding")
	f.sql("SELECT pg_drop_replication_slot('postgres')")
	f.equal(must(f.db.Drop(f.Context())), "[]")

	elsewhere := must(connect(f.Context(), optionsFor(f.port, "template1"), false))
	defer elsewhere.close()
	must(elsewhere.exec(f.Context(), "SELECT pg_create_logical_replication_slot('postgres', 'pgoutput')"))
	f.check(finding{text: `is for database "template1"`, repair: "slot.name=postgres_2"})
	must(elsewhere.exec(f.Context(), "SELECT pg_drop_replication_slot('postgres')"))

	from := f.start()
	f.sql("SELECT pg_logical_emit_message(true, 'filler', repeat('x', 100000))")
	retained := must(f.db.Retained(f.Context(), from))
	f.equal(100_000 < retained.Behind && retained.Behind <= retained.Kept && retained.Kept < 200_000, true)
	f.equal(retained.Limit, 1<<30)

	// Without a position nothing shows that the reader of the slot is a former owner, so it is left alone until it ends.
	f.db.(*database).releaseWait = 0
	_, err = f.db.Attach(f.Context())
	f.equal(fails[*capture.Finding](f, err, "is in use").SlotInUse, true)
	f.expect()
	f.connect()
	closed := make(chan struct{})
	time.AfterFunc(100*time.Millisecond, func() {
		defer close(closed)
		f.log.Close()
	})

	later, err := f.db.Attach(f.Context())
	<-closed
	f.ok(err)
	f.equal(later.Commit > from.Commit, true)
	f.equal(must(f.db.Drop(f.Context())), "[Dropped the replication slot postgres. Dropped the publication pub.]")
}

func testFailoverSlot(f *fixture) {
	from := f.start(simple)
	f.log.Close()
	f.options.SlotFailover = true
	if f.admin.version < 17 {
		f.check(finding{text: "requires PostgreSQL 17", repair: "slot.failover=false"})
		f.ok(f.open(must(f.db.Attach(f.Context())), nil))
		return
	}

	const failover = "SELECT failover FROM pg_replication_slots"
	f.check(finding{warning: true, text: "synchronized_standby_slots is empty", repair: "SET synchronized_standby_slots"})
	f.equal(f.sql(failover), "f")
	f.ok(f.open(from, nil))
	f.equal(f.sql(failover), "t")
	f.log.Close()
	from = must(f.db.Attach(f.Context()))
	f.equal(f.sql(failover), "t")
	f.ok(f.open(from, nil))
}

// The servers of the tests never write the 4 GB of log after which a position has a first half.
func TestPositionsAsText(t *testing.T) {
	const text, lsn = "16/B374D848", 0x16B374D848
	if got, err := parseLSN(text); got != lsn || err != nil || formatLSN(lsn) != text {
		t.Errorf("%s is read as %X, %v, and printed as %s", text, got, err, formatLSN(lsn))
	}
	if _, err := parseLSN("16"); err == nil {
		t.Error("half a position is accepted")
	}

	const history = "1\t0/3000000\tno recovery target specified\n\n2\t1/50\tno recovery target specified\n"
	for timeline, want := range map[uint64]uint64{1: 0x3000000, 2: 1<<32 + 0x50, 3: 0} {
		if got := switchPoint(history, timeline); got != want {
			t.Errorf("timeline %d ends at %X, want %X", timeline, got, want)
		}
	}
}
