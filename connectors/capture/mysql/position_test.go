package mysql

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/go-mysql-org/go-mysql/replication"

	"sluice.io/sluice/connectors/capture"
)

// After a fail-over, the new server's log may contain transactions that were read already, up to where it then ended. Until that place
// reading must start again by GTIDs, and from there on by file and offset.
func TestResumeWhileCatchingUpAfterFailOver(t *testing.T) {
	b := newBinlog(false).begin().insert(1).commit()
	b.begin().add(replication.MARIADB_ANNOTATE_ROWS_EVENT, strings.Repeat("x", 1000)).insert(2).commit()
	server := &fakeServer{mariaDB: true, events: b.events, answers: map[string]any{"SELECT @@global.gtid_binlog_pos": table("|0-8-1")}}
	f := server.connect(t)
	byFile := func() bool {
		f.ok(f.open(f.log.Position()))
		_, dump := server.lastSession()
		return strings.HasSuffix(string(dump), "b.000001")
	}

	old := place{"old.000009", 500}
	f.ok(f.open(resume{Server: "8", place: old, GTIDs: "0-8-1"}.position(old)))
	f.ok(f.until(place{"b.000001", 5}.commit(), func(*capture.Event) {}))
	f.equal(byFile(), false)
	f.ok(f.until(place{"b.000001", 1000}.commit(), func(*capture.Event) {}))
	server.answer("SHOW BINARY LOGS", table("b.000001|2000"))
	f.equal(byFile(), true)
}

// The server leaves events out, and adds some that are in no file. The offset must stay that of the file.
func TestOffsetAfterEvent(t *testing.T) {
	const rows, beat = replication.WRITE_ROWS_EVENTv2, replication.HEARTBEAT_EVENT
	for name, test := range map[string]struct {
		from  uint64
		event event
		want  uint64
	}{
		"next event":              {100, event{typ: rows, size: 50, end: 150}, 150},
		"after a gap":             {100, event{typ: rows, size: 50, end: 900}, 900},
		"after a gap of 3 GB":     {100, event{typ: rows, size: 50, end: 3 << 30}, 3 << 30},
		"after a gap beyond 4 GB": {1<<32 + 100, event{typ: rows, size: 50, end: 900}, 1<<32 + 900},
		"artificial":              {100, event{typ: rows, size: 50, flags: 0x20}, 100},
		"repeated description":    {100, event{typ: replication.FORMAT_DESCRIPTION_EVENT, size: 50}, 100},
		"heartbeat":               {100, event{typ: beat, size: 50, end: 100, body: []byte("b.000001")}, 100},
		"heartbeat after a gap":   {100, event{typ: beat, size: 50, end: 120, body: []byte("b.000001")}, 120},
		"heartbeat from before":   {100, event{typ: beat, size: 50, end: 60, body: []byte("b.000001")}, 100},
		"heartbeat of other file": {100, event{typ: beat, size: 50, end: 900, body: []byte("b.000002")}, 100},
	} {
		s := stream{at: place{"b.000001", test.from}}
		if err := s.advance(&test.event); err != nil || s.at.Offset != test.want {
			t.Errorf("%s: got %d, %v, want %d", name, s.at.Offset, err, test.want)
		}
	}
}

// On a replica of MySQL, the highest bit of the commit time means that the time of the original commit follows.
func TestCommitTimeOnReplica(t *testing.T) {
	const micros = 1790000000123456
	le := binary.LittleEndian
	body := slices.Concat(make([]byte, 1+16+8+17), le.AppendUint64(nil, micros|1<<55)[:7], le.AppendUint64(nil, micros-5)[:7])
	e := event{typ: replication.GTID_EVENT, body: body}
	if h, err := e.transaction(); err != nil || h.micros != micros {
		t.Errorf("got %d, %v, want %d", h.micros, err, micros)
	}
}
