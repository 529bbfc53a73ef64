package silver_test

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

// blockingSource makes the events of a connector that takes snapshots while it follows the log. Rows are spread over three partitions.
type blockingSource struct {
	*watched
	connector string
	hasKey    bool
}

// event returns a change whose source time is a number of seconds.
func (s blockingSource) event(op, marker string, pos, id int, second int64) connectors.Change {
	source := fmt.Sprintf(`"snapshot":%q,"server_id":7,"gtid":"0-7-%d","file":"b.000001","pos":%d,"row":0`, marker, pos/100, pos)
	if s.connector == "postgresql" {
		source = fmt.Sprintf(`"snapshot":%q,"sequence":"[\"%d\",\"%[2]d\"]","lsn":%[2]d`, marker, pos)
	}

	row, key := fmt.Sprintf(`{"id":%d}`, id), ""
	if s.hasKey {
		key = row
	}

	c := s.w.event(s.connector, op, source, key, "", row)[0]
	c.SourceTsNs = (1773480000 + second) * 1e9
	return at(c, int32(id%3))
}

// snapshotOf returns a snapshot of the rows from 1 to n. Its position moves after some of them.
func (s blockingSource) snapshotOf(n, pos, movesAfter int, second int64) (changes []connectors.Change) {
	s.w.ts += 60_000
	for id := 1; id <= n; id++ {
		marker := "true"
		switch id {
		case n:
			marker = "last"
		case 1:
			marker = "first"
		}

		changes = append(changes, s.event("r", marker, pos, id, second))
		if id == movesAfter {
			pos += 31
		}
	}

	return changes
}

// deliver merges one partition after another, each with a new owner. Without an order, it merges all at once.
func (s blockingSource) deliver(changes []connectors.Change, order []int32, lags bool) {
	if order == nil {
		s.merge(changes...)
	}

	for _, partition := range order {
		s.merge(slices.DeleteFunc(slices.Clone(changes), func(c connectors.Change) bool { return c.Record.Partition != partition })...)
		s.open("silver/t")
		if lags {
			s.rest()
		}
	}
}

func TestASnapshotWhosePositionMovesRemovesOnlyMissingRows(t *testing.T) {
	t.Parallel()

	for _, table := range []struct {
		connector, setting string
		hasKey             bool
	}{
		{"mariadb", "silver.scd.type=1", true},
		{"mariadb", "silver.scd.type=1", false},
		{"mysql", "silver.scd.type=2", true},
		{"mysql", "silver.delete.mode=soft", true},
	} {
		for _, movesAfter := range []int{1, 28} {
			for i, order := range [][]int32{nil, {1, 2, 0}, {0, 2, 1}, {0, 2, 1}} {
				s := blockingSource{newWatched(t, table.setting), table.connector, table.hasKey}
				name, lags := fmt.Sprint(table, movesAfter, order, i), i == 3

				s.deliver(s.snapshotOf(33, 100, movesAfter, 1), order, lags)
				s.expect(name+": a new table", 33)
				s.deliver(s.snapshotOf(30, 500, movesAfter, 100), order, lags)
				s.expect(name+": three rows are gone", 30)
			}
		}
	}
}

func TestSnapshotRowsWithTheTimeOrTableOfAnotherEventAreKept(t *testing.T) {
	t.Parallel()

	s := blockingSource{newWatched(t), "mariadb", true}
	s.merge(s.snapshotOf(6, 100, 0, 1)...)

	changes := []connectors.Change{s.event("r", "first", 500, 1, 98), s.event("r", "true", 510, 2, 100)}
	s.w.table = "other"
	changes = append(changes, s.event("r", "true", 520, 3, 99))
	s.w.table = "t"
	s.merge(append(changes, s.event("r", "last", 530, 4, 100))...)

	s.rest()
	expect.Equal(t, s.currentRows(1), "id=1\nid=2\nid=3\nid=4\n")
}

func TestTheOnlyRowOfAnEarlierSnapshotIsSwept(t *testing.T) {
	t.Parallel()

	s := blockingSource{newWatched(t), "mariadb", true}
	s.merge(s.event("r", "first", 100, 4, 1))
	s.merge(s.snapshotOf(1, 500, 0, 100)...)
	s.expect("replaced", 1)
}

func TestTheRowsOfASnapshotThatBrokeOffAreSwept(t *testing.T) {
	t.Parallel()

	for _, marker := range []connectors.SnapshotKind{connectors.SnapshotFirst, connectors.SnapshotTrue} {
		s := blockingSource{newWatched(t), "mariadb", false}
		broken, whole := s.snapshotOf(6, 100, 0, 1)[:5], s.snapshotOf(3, 500, 1, 100)
		broken[0].Snapshot, whole[0].Snapshot = marker, marker

		s.merge(broken...)
		s.merge(whole...)
		s.expect(fmt.Sprint("first rows are marked as ", marker), 3)
	}
}

func TestRowsThatASnapshotDoublesAreReported(t *testing.T) {
	t.Parallel()

	const doubled = "appear twice"
	for _, connector := range []string{"postgresql", "mariadb"} {
		s := blockingSource{newWatched(t), connector, false}
		changes := append(s.snapshotOf(3, 100, 0, 10), s.event("c", "false", 200, 4, 9), s.event("c", "false", 400, 2, 11))
		s.merge(changes...)
		s.expect("a new row, and an equal one that was written later", 5)

		again := s.event("c", "false", 300, 3, 9)
		s.merge(again)
		s.expect("an insert that the snapshot has seen", 6, doubled)
		s.rebuild(append(changes, again))
		s.expect("a rebuild does not help", 6, doubled)

		if connector == "mariadb" {
			s.merge(s.snapshotOf(4, 500, 0, 100)...)
			s.expect("a quiet snapshot does", 4)

			snapshot := s.snapshotOf(5, 600, 0, 200)
			s.merge(at(s.event("c", "false", 700, 5, 199), 3))
			s.merge(snapshot...)
			s.expect("the insert overtakes the snapshot", 6, doubled)
		}

		s = blockingSource{newWatched(t), connector, false}
		s.merge(s.snapshotOf(3, 100, 0, 10)...)
		s.merge(s.snapshotOf(3, 100, 0, 100)...)
		s.expect("two snapshots at one position", 6, doubled)
	}
}
