package silver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

// A delete is merged directly after an older row of its key. The events between them arrive later, in any order, and are then repeated.
func TestTheEventsBetweenARowAndADeleteMayBeLate(t *testing.T) {
	t.Parallel()

	const (
		deleteOld = "delete commit=9000200 lsn=9000201 id=1 a=old before=full"
		insertNew = "insert commit=9000400 lsn=9000401 id=1 a=new"
	)

	for name, c := range map[string]struct {
		late          []string
		deleted, want string
	}{
		"the old row was deleted":   {[]string{deleteOld, insertNew}, "new", ""},
		"the old row was truncated": {[]string{"truncate", insertNew}, "new", ""},
		"a third row shares the key": {
			[]string{deleteOld, "insert commit=9000300 lsn=9000301 id=1 a=third", insertNew}, "third", `{"a":"new","id":1}`,
		},
		"the late delete precedes the old row": {
			[]string{"delete commit=9000050 lsn=9000051 id=1 a=older before=full", insertNew}, "old", `{"a":"new","id":1}`,
		},
	} {
		for _, mode := range []string{"hard", "soft"} {
			for _, order := range ordersOf(c.late) {
				set := func(c *config.Sink) { c.SilverDeleteMode = mode }
				first := []string{
					"insert commit=9000100 lsn=9000101 id=1 a=old",
					"delete commit=9000400 lsn=9000402 id=1 before=full a=" + c.deleted,
				}

				for _, cuts := range []int{0b1111, 0b1110, 0b0011} {
					x, changes := newBench(t, set), lateStory(t, slices.Concat(first, order))
					run := fmt.Sprintf("%s, %s deletes, %q, cuts %b", name, mode, order, cuts)
					mergeWithRestarts(x, cuts, set, changes)
					expect.Equal(t, liveData(x), c.want, run)

					for _, repeat := range again(changes) {
						x.merge(repeat)
						expect.Equal(t, liveData(x), c.want, run, "after a repeat")
					}
				}
			}
		}
	}
}

// mergeWithRestarts is like mergeCut, but closes the table each time, since a merge that changes no row is not committed at once.
func mergeWithRestarts(x *bench, cuts int, set func(*config.Sink), changes []connectors.Change) {
	from := 0
	for i := range changes {
		if cuts>>i&1 == 1 || i == len(changes)-1 {
			x.merge(changes[from : i+1]...)
			x.close()
			x.reopen(set)
			from = i + 1
		}
	}
}

// ordersOf returns all permutations of some lines.
func ordersOf(lines []string) (orders [][]string) {
	if len(lines) == 1 {
		return [][]string{lines}
	}
	for i, last := range lines {
		for _, order := range ordersOf(slices.Concat(lines[:i], lines[i+1:])) {
			orders = append(orders, append(slices.Clip(order), last))
		}
	}
	return orders
}

// lateStory decodes the lines of a story, each from a partition of its own.
func lateStory(t *testing.T, lines []string) (changes []connectors.Change) {
	w := newWire(t)
	for i, line := range lines {
		if line == "truncate" {
			changes = append(changes, w.event("postgresql", "t", `"sequence":"[\"9000200\",\"9000201\"]","lsn":9000201`, "", "", "")...)
		} else {
			changes = append(changes, w.story(line, 1)...)
		}
		changes[i] = at(changes[i], int32(i))
	}

	return changes
}

func liveData(x *bench) (data string) {
	for _, row := range canonicalRows(x.t, x.b, "silver/t") {
		if !strings.Contains(row, `"_cdc_deleted":true`) {
			data += dataOnly(x.t, row)
		}
	}
	return data
}
