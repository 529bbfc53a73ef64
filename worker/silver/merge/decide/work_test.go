package decide

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// anyEvents returns events of a few keys whose positions mostly rise.
func anyEvents(t *rapid.T) []gather.Event {
	ops := rapid.SampledFrom([]connectors.Op{connectors.Insert, connectors.Update, connectors.Delete})
	events := make([]gather.Event, rapid.IntRange(1, 2*FetchAhead).Draw(t, "events"))
	for i := range events {
		e := &events[i]
		e.Op = ops.Draw(t, "operation")
		e.Hash = fold.Sum([]byte{rapid.ByteMax(40).Draw(t, "key")})
		e.Stamp = fold.Stamp{Epoch: 1, Pos: "a commit" + string(rune(i)), Off: int64(i), Exact: rapid.Bool().Draw(t, "exact")}
		e.Change = &connectors.Change{
			Record:        &connectors.Record{Offset: int64(i)},
			Source:        &connectors.Source{Connector: "postgresql"},
			Before:        connectors.Row{Shape: &connectors.Shape{}},
			BeforeQuality: connectors.BeforeFull,
		}

		switch earlier := &events[rapid.IntRange(0, i).Draw(t, "earlier")]; rapid.IntRange(0, 15).Draw(t, "oddity") {
		case 5:
			e.Hash, e.Stamp.Pos = earlier.Hash, earlier.Stamp.Pos
		case 6:
			e.Stamp.Pos = ""
		case 7:
			e.Stamp.Epoch++
		case 8:
			e.Drop = true
		}
	}

	return events
}

func TestSortingChangesNothingForAGroupInOrder(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		table := &known.Table{}
		table.Config, table.State = &config.Sink{}, mergestate.New()
		w := Work{Gatherer: gather.New(table, time.Time{})}
		w.Events = anyEvents(t)
		w.groupByKey()

		answers := func(group *Group) []any {
			newest := w.newestEvent(group)
			removed, _ := w.removedStamp(group, &w.Events[newest], index.Entry{}, false)
			all := []any{newest, removed, w.insertsFindKeyFree(group, true), w.insertsFindKeyFree(group, false)}
			for _, event := range w.inOrder(group) {
				all = append(all, event)
			}
			return all
		}

		for i, group := range w.Groups {
			if w.findGroup(group.hash) != int32(i) || (i > 0 && w.Groups[i-1].tail >= group.tail) {
				t.Fatalf("group %d is not in its place", i)
			}

			got := answers(&group)
			group.flags |= needsSorting
			if want := answers(&group); !slices.Equal(got, want) {
				t.Fatalf("group %d has the answers %v, but %v if it is sorted", i, got, want)
			}
		}
	})
}

func TestKeysThatAreMarkedForReplayKeepTheirPlaces(t *testing.T) {
	t.Parallel()

	w := workOn("", "")
	for key := range byte(5) {
		w.group(fold.Sum([]byte{key}))
	}

	w.reverseGroups(2)
	for place, key := range []byte{0, 1, 4, 3, 2} {
		expect.Equal(t, w.findGroup(fold.Sum([]byte{key})), int32(place), key)
	}
}

func TestAnEventThatATruncateSupersedesIsStale(t *testing.T) {
	t.Parallel()

	w := workOn("", "")
	w.Events = []gather.Event{eventOf("update@10", 1), eventOf("update@20", 2)}
	w.Events[1].Drop = true
	w.groupByKey()
	expect.Equal(t, w.ruling(), "row 1, 1 stale")
}

func TestAChangeWithoutAPositionIsOrderedByItsOffset(t *testing.T) {
	t.Parallel()

	w := workOn("", "")
	w.Events = []gather.Event{eventOf("update@0", 2), eventOf("update@10", 1)}
	w.groupByKey()
	expect.Equal(t, w.EventsOf(onlyKey), []int32{1, 0})
	expect.Equal(t, w.EventsOf(fold.Hash{}), nil)
}
