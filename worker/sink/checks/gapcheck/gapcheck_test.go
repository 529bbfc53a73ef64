package gapcheck

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/bronze"
)

// gapEnd is the first offset after the gap of each partition.
const gapEnd = 100

// history returns the changes that a text describes, in the order in which they were written, and the time of the word "found". A word
// is KIND:POSITION, followed by @PARTITION and /TABLE unless these are 0 and "a". The kinds are change, truncate, and the rows of a
// snapshot: first, row and last. A position from one of Sluice's sources is #COMMIT, and on a last row #COMMIT<FROM.
func history(t *testing.T, text string) (changes []connectors.Change, foundMs int64) {
	flags := map[string]connectors.SnapshotKind{
		"first":       connectors.SnapshotFirst,
		"row":         connectors.SnapshotTrue,
		"last":        connectors.SnapshotLast,
		"incremental": connectors.SnapshotIncremental,
	}

	next := map[string]int64{}
	foundMs = 1000
	for i, word := range strings.Fields(text) {
		if word == "found" {
			foundMs = int64(i)
			continue
		}

		word, table, _ := strings.Cut(word, "/")
		word, partition, _ := strings.Cut(word, "@")
		kind, position, ok := strings.Cut(word, ":")
		if !ok {
			t.Fatalf("%q has no position", word)
		}

		number, _ := strconv.Atoi(partition) // 0 if there is none
		record := &connectors.Record{Topic: "t", Partition: int32(number), Offset: gapEnd + next[partition], TimestampMs: int64(i)}
		next[partition]++
		if own, ok := strings.CutPrefix(position, "#"); ok {
			commit, from, _ := strings.Cut(own, "<")
			record.Headers = []connectors.Header{{Key: logpos.HeaderPosition, Value: []byte("7-" + commit + "-0")},
				{Key: logpos.HeaderFrom, Value: []byte(from)}}
		}

		c := connectors.Change{
			Record:   record,
			Source:   &connectors.Source{Table: table},
			Snapshot: flags[kind],
			Position: connectors.Position(position),
		}
		if kind == "truncate" {
			c.Kind = connectors.TruncateTable
		}
		changes = append(changes, c)
	}

	return changes, foundMs
}

func TestCovered(t *testing.T) {
	for _, c := range []struct {
		name       string
		partitions int32 // that have a gap
		history    string
		want       bool
	}{
		{"no records", 1, "", false},
		{"only changes", 1, "change:1 found change:2", false},
		{"a snapshot after a change", 1, "change:1 row:2 last:2", true},
		{"a snapshot that has not ended", 1, "change:1 found first:2 row:2", false},
		{"an incremental snapshot", 1, "change:1 found incremental:2 incremental:2", false},
		{"the rest of a snapshot", 1, "row:1 last:1 change:2", false},
		{"the rest of a snapshot that was running when the gap was found", 1, "row:1 found row:1 last:1", false},
		{"a snapshot with its first row", 1, "first:1 row:1 last:1", true},
		{"a snapshot after the gap was found", 2, "found row:1 last:1", true},
		{"a snapshot after the rest of another", 1, "last:1 row:2 last:2", true},
		{"the same, of a database without changes", 1, "last:1 found row:1 last:1", true},
		{"a snapshot that began again", 1, "row:1 found first:1 last:1", true},
		{"another partition may have lost rows", 2, "first:1 row:1@1 last:1", false},
		{"another partition has only later records", 2, "change:1 row:2 last:2 change:3@1", false},
		{"each partition has an earlier record", 2, "change:1 change:2@1 row:3 last:3", true},
		{"a snapshot before the gap of another partition", 1, "change:1@1 row:2@1 last:2@1 change:5", false},
		{"a truncate", 1, "change:1 truncate:2", true},
		{"a truncate that may be older than a gap", 2, "truncate:2", false},
		{"a snapshot of one of two tables", 1, "change:1/b found row:2 last:2", false},
		{"snapshots of both tables", 1, "change:1/b row:2 last:2 row:2/b last:2/b", true},
		{"a copy in two cuts", 1, "change:#1 row:#2 change:#3 row:#4 last:#4<2", true},
		{"a copy without its first cut", 1, "found change:#3 row:#4 last:#4<2", false},
		{"the rest of a copy beside the log", 1, "change:#3 row:#2 last:#2<2", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			changes, foundMs := history(t, c.history)
			var gaps []bronze.Gap
			for p := range c.partitions {
				gaps = append(gaps, bronze.Gap{Topic: "t", Partition: p, End: gapEnd, FoundMs: foundMs})
			}

			for _, order := range []string{"written", "reversed"} {
				s := New(gaps, Options{Truncates: true})
				for i := range changes {
					s.Add(&changes[i])
				}
				if got := s.Covered(); got != c.want {
					t.Errorf("in the %s order: covered is %v, want %v", order, got, c.want)
				}
				slices.Reverse(changes)
			}
		})
	}
}

func TestWhatCoversNothing(t *testing.T) {
	changes, _ := history(t, "first:1 last:1 change:2 truncate:3")
	s := New([]bronze.Gap{{Topic: "t", End: gapEnd + 2, FoundMs: 1000}}, Options{})
	for i := range changes {
		s.Add(&changes[i])
	}
	if s.Covered() {
		t.Error("a snapshot before the gap, or a truncate that the table ignores, has covered it")
	}
}
