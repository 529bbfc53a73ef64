package fold

import (
	"encoding/binary"
	"testing"

	"sluice.io/sluice/connectors"
)

// A restarted log gets a new epoch. A clock that is set back does not, even if a change from before the step arrives late.
func TestClockStepIsNotANewLog(t *testing.T) {
	t.Parallel()
	at := func(file, pos uint64, ts int64, op connectors.Op) *connectors.Change {
		b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, file), pos)
		return &connectors.Change{
			Kind:       connectors.RowChange,
			Op:         op,
			Record:     &connectors.Record{},
			SourceTsNs: ts * 1e9,
			Position:   connectors.Position(b),
			PosQuality: connectors.Exact,
		}
	}

	for _, c := range []struct {
		name  string
		next  *connectors.Change
		epoch uint32
	}{
		{"late, of the same file", at(17, 500, 1004, connectors.Update), 1},
		{"late, of the file before", at(16, 9000, 1004, connectors.Update), 1},
		{"an old time", at(1, 4, 900, connectors.Update), 1},
		{"a new log", at(1, 4, 1004, connectors.Update), 2},
		{"a new log, much later", at(17, 500, 5000, connectors.Update), 2},
		{"a snapshot of a new log", at(17, 500, 1004, connectors.Read), 2},
	} {
		for _, name := range []connectors.Lineage{"", "mysql/7/binlog"} {
			l := NewLineages()
			s, p := l.Source("s"), l.Part("t", 0, "s")
			for _, x := range []*connectors.Change{at(17, 800, 1002, connectors.Update), at(17, 900, 1003, connectors.Update), c.next} {
				x.Lineage = name
				s.Assign(p, x)
			}
			if p.Epoch != c.epoch {
				t.Errorf("%s, log %q: epoch %d, want %d", c.name, name, p.Epoch, c.epoch)
			}
		}
	}
}
