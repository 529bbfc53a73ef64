package decide

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

var onlyKey = fold.Sum([]byte("key"))

// position returns a position of PostgreSQL, or none for 0. The numbers 10 to 19 are one transaction, 20 to 29 the next, and so on.
func position(n int) string {
	if n == 0 {
		return ""
	}
	return string(append(binary.BigEndian.AppendUint64(nil, uint64(n/10)<<20), byte(n), 2))
}

var traits = map[string]func(*gather.Event){
	"tied":      func(e *gather.Event) { e.Stamp.Exact = false },
	"lifted":    func(e *gather.Event) { e.Stamp.Lifted = true },
	"elsewhere": func(e *gather.Event) { e.Stamp.Part++ },
	"restarted": func(e *gather.Event) { e.Stamp.Epoch++ },
	"split":     func(e *gather.Event) { e.Change.Record.Offset-- }, // It shares a record with the event before it.
	"different": func(e *gather.Event) { e.Change.After.Values[1] = connectors.Text("b") },
	"partial":   func(e *gather.Event) { e.Change.After.Values[1] = connectors.UnavailableValue() },
	"rescued":   func(e *gather.Event) { e.Change.After.Rescue(connectors.Rescued{Column: 1, Text: "1"}) },
	"reordered": func(e *gather.Event) { e.Change.After.Shape.Names = []string{"v", "id"} },
	"full":      func(e *gather.Event) { e.Change.Before, e.Change.BeforeQuality = e.Change.After, connectors.BeforeFull },
	"moved":     func(e *gather.Event) { e.Change.SetKeyHints(e.Change.After, e.Change.After) },
	"mysql":     func(e *gather.Event) { e.Change.Source.Connector = "mysql" },
}

// eventOf returns the event for a word such as update@30,tied: an operation, a position and some traits.
func eventOf(word string, offset int64) gather.Event {
	parts := strings.Split(word, ",")
	name, at, _ := strings.Cut(parts[0], "@")
	op := map[string]connectors.Op{"insert": connectors.Insert, "update": connectors.Update, "delete": connectors.Delete}[name]

	c := &connectors.Change{Kind: connectors.RowChange, Op: op, Source: &connectors.Source{Connector: "postgresql"}}
	c.Record = &connectors.Record{Topic: "t", Offset: offset, TimestampMs: offset}
	c.After.Shape = &connectors.Shape{Names: []string{"id", "v"}}
	c.After.Values = []connectors.Value{connectors.Text("key"), connectors.Text("a")}

	e := gather.Event{Change: c, Op: op, Hash: onlyKey}
	e.Stamp = fold.Stamp{Epoch: 1, Pos: position(expect.Must(strconv.Atoi(at))), Part: 1 << fold.PartitionBits, Off: offset, Exact: true}
	for _, trait := range parts[1:] {
		traits[trait](&e)
	}
	return e
}

// workOn returns a merge of some events, whose offsets count from 1. The index has an entry for each of the stored events. A stored
// delete with a full before image has removed a row from position 22.
func workOn(stored, events string) *Work {
	text := schema.Of(schema.String)
	table := &known.Table{}
	table.Config, table.State = &config.Sink{}, mergestate.New()
	table.Keys, table.Index = []string{"id"}, index.New(0)
	table.Columns = evolve.New(schema.Schema{Fields: []schema.Field{{Name: "id", Type: text}, {Name: "v", Type: text}}}, evolve.Policy{})

	for row, word := range strings.Fields(stored) {
		e := eventOf(word, 0)
		tombstone := index.Tombstone{Stamp: e.Stamp}
		if !e.Change.Before.IsZero() {
			tombstone.Add = fold.Stamp{Epoch: 1, Pos: position(22)}
		}

		entry := index.At(onlyKey, e.Stamp, 0, int64(row), strings.Contains(word, "partial"))
		if e.Op == connectors.Delete {
			entry = table.Index.AddTombstone(onlyKey, tombstone)
		}
		table.Index.Insert(entry)
	}

	w := &Work{Gatherer: gather.New(table, time.Time{}), Gone: rowSet{}}
	for i, word := range strings.Fields(events) {
		w.Events = append(w.Events, eventOf(word, int64(i+1)))
	}
	w.groupByKey()
	return w
}

// ruling applies the rule, and describes the result. It names events by their offsets.
func (w *Work) ruling() string {
	if !w.applyRule(0) {
		return "replay"
	}

	var parts []string
	for _, winner := range w.Winners {
		if winner.Image != nil {
			parts = append(parts, fmt.Sprintf("image %d (%s)", winner.Stamp.Off, winner.Image.Vals[1].Str))
		} else if winner.Stamp == w.Events[winner.Event].Stamp {
			parts = append(parts, fmt.Sprint("row ", winner.Stamp.Off))
		}
		if _, _, replaces := winner.Was(); replaces {
			parts = append(parts, "replaces")
		}
	}

	for _, d := range w.Dels {
		parts = append(parts, fmt.Sprint("tombstone ", d.Tombstone.AtMs))
	}

	names := []string{"deleted", "duplicate", "stale", "to fill", "unfilled"}
	for i, n := range []int{w.Counts.Deleted, w.Counts.Duplicates, w.Counts.Stale, len(w.partialRows), w.Counts.Unfilled} {
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", names[i]))
		}
	}
	return strings.Join(parts, ", ")
}

func TestTheNewestChangeWinsUnlessOnlyAReplayCanTell(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct{ stored, events, want string }{
		"a new key":                 {"", "insert@10 update@20", "row 2, 1 stale"},
		"a late update":             {"update@20", "update@40 update@30", "row 1, replaces, 1 stale"},
		"a new log":                 {"", "update@10,restarted update@20", "row 1, 1 stale"},
		"stale updates":             {"update@30", "update@10 update@20", "2 stale"},
		"a duplicate":               {"update@20", "update@10 update@20", "1 duplicate, 1 stale"},
		"a delete":                  {"update@20", "delete@40 update@30", "tombstone 1, 1 deleted, 1 stale"},
		"a key that is there twice": {"update@10 update@20", "update@30", "replay"},

		"an insert over a row":     {"update@20", "insert@30 update@40", "replay"},
		"an insert over an event":  {"", "update@20 insert@30 update@40", "replay"},
		"an insert after a delete": {"update@10", "delete@20 insert@30", "row 2, replaces, 1 stale"},
		"its delete arrives late":  {"update@10", "insert@30 delete@20", "row 1, replaces, 1 stale"},
		"a repeated insert":        {"", "insert@30 insert@30", "row 1, 1 stale"},
		"two changes of a record":  {"", "update@30 update@30,split", "row 2, 1 stale"},
		"its second is older":      {"", "update@30 update@20,split", "row 1, 1 stale"},
		"a row leaves the key":     {"update@10", "delete@20,moved insert@30", "replay"},
		"a row takes the key":      {"", "insert@30,moved", "row 1"},

		"after a tombstone":         {"delete@20", "insert@30,tied,elsewhere", "row 1"},
		"before a tombstone":        {"delete@20", "insert@10", "1 stale"},
		"a second delete":           {"delete@20", "delete@30", "tombstone 1"},
		"a delete without a row":    {"", "delete@30", "tombstone 1"},
		"a repeated delete":         {"delete@20", "delete@20", "1 duplicate"},
		"a tie with a tombstone":    {"delete@20", "insert@20,tied", "replay"},
		"a borrowed position":       {"delete@20,lifted", "update@20", "replay"},
		"a second row with the key": {"delete@25,full", "insert@23", "replay"},
		"the delete of such a row":  {"delete@25,full", "delete@23", "replay"},
		"the row that was deleted":  {"delete@25,full", "insert@22 update@23", "2 stale"},

		"offsets":                        {"delete@0", "update@0 update@0,tied", "row 2, 1 stale"},
		"an offset with two changes":     {"", "update@0,tied update@0,tied,split", "row 2, 1 stale"},
		"offsets of two partitions":      {"", "update@0 update@0,elsewhere", "replay"},
		"an offset and a position":       {"", "update@0 update@10", "replay"},
		"a tombstone without a position": {"delete@0", "update@10", "replay"},
		"a tombstone from elsewhere":     {"delete@0,elsewhere", "update@0", "replay"},

		"after a carried value":       {"update@20,partial", "update@30", "row 1, replaces"},
		"before a carried value":      {"update@20,partial", "update@10 update@30", "replay"},
		"a value of the stored row":   {"update@10", "update@20,partial", "1 to fill"},
		"a value of an earlier event": {"update@10", "update@20 update@30,different update@40,partial", "image 3 (b), replaces, 1 stale"},
		"a value of a stale event":    {"update@20", "update@10 update@30,partial", "replay"},
		"a value of a tied event":     {"", "update@30,tied update@30,tied,partial", "replay"},
		"a value before a delete":     {"update@10", "update@20 delete@30 update@40,partial", "image 3 (), replaces, 2 stale, 1 unfilled"},
		"a value of a deleted row":    {"delete@10", "update@20,partial", "image 1 (), 1 unfilled"},
	} {
		w := workOn(c.stored, c.events)
		expect.Equal(t, w.ruling(), c.want, name)
		expect.Equal(t, len(w.Gone) > 0, strings.Contains(c.want, "replaces") || strings.Contains(c.want, "deleted"), name)
		for _, winner := range w.Winners {
			expect.Equal(t, winner.Hash, onlyKey, name)
		}
	}
}

func TestASoftDeleteNeedsAReplayUnlessItIsStale(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ stored, events, want string }{
		{"", "delete@10,full", "replay"},
		{"update@20", "delete@10,full", "replay"},
		{"delete@20", "delete@10", "replay"},
		{"delete@20", "delete@10,full", "1 stale"},
		{"update@20", "update@20", "replay"},
		{"update@20", "update@30", "row 1, replaces"},
		{"", "delete@10 update@20,partial", "replay"},
	} {
		w := workOn(c.stored, c.events)
		w.Table.Config.SilverDeleteMode = "soft"
		expect.Equal(t, w.ruling(), c.want, c)
	}
}

func TestOnlyAnEqualChangeOfAnotherRecordIsARepeat(t *testing.T) {
	t.Parallel()

	for events, want := range map[string]string{
		"update@30,tied update@30,tied update@30,tied":           "row 1,",
		"update@30,tied update@30,tied update@20,tied":           "row 1,",
		"update@20,tied update@30,tied update@30,tied":           "row 2,",
		"update@30,tied update@30,tied,different update@30,tied": "row 3,",
		"update@30,tied update@30,tied,elsewhere":                "row 2,",
		"update@30,tied update@30,tied,restarted":                "row 2,",
		"update@30,tied update@30,tied,split":                    "row 2,",
		"update@30,tied update@30,tied,reordered":                "row 2,",
		"update@30,tied,rescued update@30,tied":                  "row 2,",
		"insert@30,tied update@30,tied":                          "row 2,",
	} {
		expect.Contains(t, workOn("", events).ruling(), want, events)
	}
}

func TestATombstoneRecordsWhichRowItsDeleteHasRemoved(t *testing.T) {
	t.Parallel()

	transaction := position(40)[:8]
	for _, c := range []struct{ stored, events, want string }{
		{"", "update@20 update@30 delete@45,full", position(30)},
		{"update@10", "update@30 delete@45,full update@20 update@21", position(30)},
		{"update@30", "update@20 delete@45,full", transaction},
		{"update@30", "delete@45,full", transaction},
		{"delete@30", "delete@45,full", ""},
		{"", "delete@45,full", ""},
		{"", "update@20 delete@30 delete@45,full", ""},
		{"", "update@30 delete@45", ""},
		{"", "update@30 delete@45,full,mysql", ""},
		{"update@0", "delete@0,full", ""},
	} {
		w := workOn(c.stored, c.events)
		expect.Contains(t, w.ruling(), "tombstone", c)
		expect.Equal(t, w.Dels[0].Tombstone.Add.Pos, c.want, c)

		stored, _, _ := w.lookUp(onlyKey)
		expect.Equal(t, []any{w.Dels[0].Hash, w.Dels[0].old, w.Dels[0].Tombstone.Stamp.Off}, []any{onlyKey, stored, w.Dels[0].Tombstone.AtMs}, c)
	}
}

func TestAnOffsetShowsThatAChangeIsStaleOnlyInATableWithOneTopic(t *testing.T) {
	t.Parallel()

	for topics, want := range map[int]index.Verdict{1: index.Older, 2: index.Unsure} {
		w := workOn("", "")
		w.State.Topics = make([]mergestate.Topic, topics)
		stored := index.At(onlyKey, eventOf("update@0", 5).Stamp, 0, 0, false)
		expect.Equal(t, w.compareWithStored(stored, eventOf("update@0", 4).Stamp), want, topics)
		expect.Equal(t, w.compareWithStored(stored, eventOf("update@0", 6).Stamp), index.Newer, topics)
	}
}

func TestEachKeyIsDecidedOnce(t *testing.T) {
	t.Parallel()

	const keys = FetchAhead + 4
	w := workOn("", "")
	for key := range byte(keys) {
		e := eventOf("insert@10", int64(key))
		e.Hash = fold.Sum([]byte{key})
		w.Events = append(w.Events, e)
	}
	w.Events = append(w.Events, eventOf("insert@10", keys), eventOf("insert@11", keys+1)) // These need a replay.

	w.groupByKey()
	w.markReplayed(w.Events[1].Hash)
	w.Table.Settled = map[fold.Hash]bool{w.Events[2].Hash: true}
	expect.NoError(t, w.decideGroups(t.Context()))
	expect.Equal(t, []int{len(w.Winners), len(w.Replayed)}, []int{keys - 2, 2})
}
