package snapshots

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

// Each partition begins at offset 0. Its events are "OP TABLE KEY MS", and the snapshot of the table a lasts from 10 to 20.
func TestOnlyTheRowsOfOneSnapshotOfOneTableCount(t *testing.T) {
	for name, c := range map[string]struct {
		partitions   []string
		rows         int64
		start, until offsets
	}{
		"three snapshots": {[]string{"r a 1 9, r a 1 10, r a 5 21", "r a 2 20, r a 2 22"}, 2, offsets{0: 1, 1: 0}, offsets{0: 2, 1: 1}},
		"another table":   {[]string{"r b 1 11, r a 1 12, r b 3 13", "r b 2 11"}, 1, offsets{0: 0, 1: 0}, offsets{0: 2}},
		"updates":         {[]string{"u a 1 5, u a 3 11, r a 1 12", "u a 2 5, u a 2 6"}, 1, offsets{0: 1, 1: 2}, offsets{0: 3}},
		"a repeat":        {[]string{"r a 1 11, r a 3 11, r a 1 11", "r a 2 11"}, 3, offsets{0: 0, 1: 0}, offsets{0: 3, 1: 1}},
		"no key":          {[]string{"r a - 11, r a - 11", "r a - 9, r a - 11"}, 3, offsets{0: 0, 1: 1}, offsets{0: 2, 1: 2}},
	} {
		count := newCounter(nil)
		for partition, events := range c.partitions {
			for offset, event := range strings.Split(events, ",") {
				change, table := changeOf(event)
				change.Record.Partition = int32(partition)
				change.Record.Offset = int64(offset)
				count.add(change, scan{StartedMs: 10, CompletedMs: 20}, table == "a")
				count.next[int32(partition)]++
			}
		}

		expect.Equal(t, []any{count.rows, count.start(), count.until}, []any{c.rows, c.start, c.until}, name)
	}
}

func changeOf(event string) (change *connectors.Change, table string) {
	var op, key string
	var ms int64
	expect.Must(fmt.Sscan(event, &op, &table, &key, &ms))

	change = &connectors.Change{Op: connectors.Update, CaptureTsNs: ms * int64(time.Millisecond), Record: &connectors.Record{}}
	if op == "r" {
		change.Op = connectors.Read
	}
	if key != "-" {
		change.Record.Key = []byte(key)
		change.Key = connectors.Row{Shape: &connectors.Shape{Names: []string{"id"}}, Values: []connectors.Value{connectors.Text(key)}}
	}
	return change, table
}

func TestACounterRemembersOnlyRecentKeys(t *testing.T) {
	count := newCounter(nil)
	isNew := func(key int) bool { return count.isNewKey([]byte(strconv.Itoa(key))) }
	for key := range 2*recentKeys + 1 {
		isNew(key)
	}
	expect.Equal(t, []bool{isNew(2 * recentKeys), isNew(recentKeys), isNew(0)}, []bool{false, false, true})
}
