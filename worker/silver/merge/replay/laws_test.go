package replay

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// laws lists events of one key and their results. An event is "op@position.transaction column=value…", where ? is an omitted value and
// - is NULL; a delete has the columns of the row it removed. row is the final row, or "gone" for a tombstone. history lists all versions
// with their start and end positions. Both must hold for every order of the events and with any event repeated, and row also for every
// split into two merges. The exception: if rows share a key within a transaction, a table of current rows needs the events in order.
var laws = []struct {
	name, events, row, history string
}{
	{"one", "c@1.1 a=1 b=x", "a=1 b=x @1", "a=1 b=x [1,"},
	{"the newest wins", "c@1.1 a=1 b=x; u@2.2 a=2 b=y; u@3.3 a=3 b=z", "a=3 b=z @3", "a=1 b=x [1,2) a=2 b=y [2,3) a=3 b=z [3,"},
	{"a delete is remembered", "c@1.1 a=1 b=x; d@2.2", "gone @2", "a=1 b=x [1,2)"},
	{"a delete of a row that never arrived", "d@2.2", "gone @2", ""},
	{"what is older than a delete is stale", "d@5.5; u@4.4 a=4 b=x", "gone @5", "a=4 b=x [4,5)"},
	{"two deletes", "c@1.1 a=1 b=x; d@2.2; d@4.4; u@3.3 a=3 b=y", "gone @4", "a=1 b=x [1,2) a=3 b=y [3,4)"},
	{"a key that comes back", "c@1.1 a=1 b=x; d@2.2; c@3.3 a=3 b=y", "a=3 b=y @3", "a=1 b=x [1,2) a=3 b=y [3,"},
	{"an omitted value is carried", "c@1.1 a=1 b=x; u@2.2 a=2 b=?", "a=2 b=x @2", "a=1 b=x [1,2) a=2 b=x [2,"},
	{"over several events", "c@1.1 a=1 b=x; u@2.2 a=2 b=?; u@3.3 a=3 b=?", "a=3 b=x @3", "a=1 b=x [1,2) a=2 b=x [2,3) a=3 b=x [3,"},
	{"from the newest event that has it", "c@1.1 a=1 b=x; u@2.2 a=2 b=y; u@3.3 a=3 b=?",
		"a=3 b=y @3", "a=1 b=x [1,2) a=2 b=y [2,3) a=3 b=y [3,"},
	{"NULL is a value", "c@1.1 a=1 b=x; u@2.2 a=2 b=-; u@3.3 a=3 b=?", "a=3 b=- @3", "a=1 b=x [1,2) a=2 b=- [2,3) a=3 b=- [3,"},
	{"nothing is carried over a delete", "c@1.1 a=1 b=x; d@2.2; c@3.3 a=3 b=?", "a=3 b=- @3", "a=1 b=x [1,2) a=3 b=- [3,"},
	{"no event has it", "u@2.2 a=2 b=?", "a=2 b=- @2", "a=2 b=- [2,"},
	{"a read is a version", "c@1.1 a=1 b=x; r@2.0 a=1 b=x", "a=1 b=x @2", "a=1 b=x [1,2) a=1 b=x [2,"},
	{"a new row arrives before the old one with its key is deleted", "c@1.1 a=1 b=x; c@2.2 a=2 b=y; d@3.2 a=1 b=x",
		"a=2 b=y @3", "a=1 b=x [1,2) a=2 b=y [2,"},
	{"it comes and goes, the old one stays", "c@1.1 a=1 b=x; c@2.2 a=2 b=y; d@3.2 a=2 b=y",
		"a=1 b=x @3", "a=1 b=x [1,2) a=2 b=y [2,3) a=1 b=x [3,"},
	{"both go", "c@1.1 a=1 b=x; c@2.2 a=2 b=y; d@3.2 a=1 b=x; d@4.2 a=2 b=y", "gone @4", "a=1 b=x [1,2) a=2 b=y [2,4)"},
	{"in two transactions the later delete takes the later row", "c@1.1 a=1 b=x; c@2.2 a=2 b=y; d@3.3 a=2 b=y",
		"gone @3", "a=1 b=x [1,2) a=2 b=y [2,3)"},
}

var lawCols = []string{"a", "b"}

func lawEvent(t *testing.T, text string, off int64) fold.Event {
	t.Helper()
	words := strings.Fields(text)
	op, at, _ := strings.Cut(words[0], "@")
	pos, tx, _ := strings.Cut(at, ".")
	n := func(s string) uint64 {
		v, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}

	b := binary.BigEndian.AppendUint64(nil, n(tx))
	b = append(binary.BigEndian.AppendUint64(b, n(pos)), 0, 0, 0, 0, 0, 0, 0, 0, 0)
	e := fold.Event{Stamp: fold.Stamp{Pos: string(b), Epoch: fold.FirstEpoch, Off: off, Exact: true}, Tx: string(b[:8]), TsUs: int64(n(pos))}
	if op == "r" { // a snapshot row has only a position
		e.Tx = ""
		copy(b, string(binary.BigEndian.AppendUint64(nil, n(pos))))
		e.Stamp.Pos = string(b)
	}

	img := &fold.Image{
		Vals:  make([]connectors.Value, len(lawCols)),
		Stamp: e.Stamp,
		Meta:  fold.Meta{Op: op[0], EventID: fmt.Sprintf("t-0-%d", off)},
	}

	for _, w := range words[1:] {
		name, v, _ := strings.Cut(w, "=")
		i := slices.Index(lawCols, name)
		switch {
		case v == "?":
			img.Vals[i] = connectors.UnavailableValue()
		case v == "-":
			img.Vals[i] = connectors.NullValue()
		case name == "a":
			img.Vals[i] = connectors.Int(schema.Long, int64(n(v)))
		default:
			img.Vals[i] = connectors.Text(v)
		}
	}

	switch op {
	case "d":
		e.Op = connectors.Delete
		if len(words) > 1 {
			e.Before = img
		}
		return e
	case "c":
		e.Op = connectors.Insert
	case "u":
		e.Op = connectors.Update
	case "r":
		e.Op = connectors.Read
	}

	e.Image = img
	return e
}

func lawImage(m *fold.Image) string {
	var parts []string
	for i, c := range lawCols {
		v := m.Vals[i]
		text := "-"
		if v.State == connectors.Present {
			text = v.Str
			if v.Kind == schema.Long {
				text = strconv.FormatInt(v.Int, 10)
			}
		}
		parts = append(parts, c+"="+text)
	}

	return strings.Join(parts, " ")
}

func lawAt(s fold.Stamp) string {
	if len(s.Pos) < 16 {
		return "?"
	}
	return strconv.FormatUint(binary.BigEndian.Uint64([]byte(s.Pos[8:16])), 10)
}

// lawMerge merges batches like a table of current rows: the result of one is the base of the next, and a shared key is replayed from
// where the sharing began.
func lawMerge(batches [][]fold.Event) string {
	var base *Event
	var open []*Event
	for _, b := range batches {
		l := &Line{}
		if open != nil {
			l.Events = append(l.Events, open...)
		} else if base != nil {
			l.Events = append(l.Events, base)
		}

		for _, e := range b {
			l.Events = append(l.Events, &Event{Event: e})
		}
		Play([]*Line{l}, Rules{})
		open = nil

		if l.Shared {
			for _, e := range l.Events {
				x := *e
				if x.Kind == New {
					x.Kind = Stored
				}
				for _, r := range slices.Backward(l.Rows) {
					if r.By == e {
						x.Image = r.Image
					}
				}

				open = append(open, &x)
			}
		}

		if !l.Seen {
			continue
		}
		base = &Event{Kind: Base, Stamp: parsed(l.Stamp), Op: connectors.Delete}
		if l.Row != nil {
			img := l.Row.Image.Clone()
			img.Stamp = parsed(l.Stamp)
			base.Op, base.Image = connectors.Update, img
		}
	}

	switch {
	case base == nil:
		return "unknown"
	case base.Image == nil:
		return "gone @" + lawAt(base.Stamp)
	}
	return lawImage(base.Image) + " @" + lawAt(base.Stamp)
}

// parsed returns a stamp after a round trip through the table.
func parsed(s fold.Stamp) fold.Stamp {
	s.Exact = false
	return s
}

// lawRows replays all events at once and returns every version.
func lawRows(events []fold.Event) string {
	var all []*Event
	for _, e := range events {
		all = append(all, &Event{Event: e})
	}

	var parts []string
	for _, r := range Replay(all, Rules{}) {
		text := lawImage(r.Image) + " [" + lawAt(r.Image.Stamp) + ","
		if r.EndBy != nil {
			text += lawAt(r.EndBy.Stamp) + ")"
		}
		parts = append(parts, text)
	}

	return strings.Join(parts, " ")
}

// sharedOutOfOrder reports whether a row was created while another one had its key, and the events are out of order.
func sharedOutOfOrder(events []fold.Event) bool {
	creates, sorted := map[string]int{}, true
	for i := range events {
		if events[i].Op == connectors.Delete || events[i].Op == connectors.Insert {
			creates[events[i].Tx]++
		}
		sorted = sorted && (i == 0 || fold.Compare(events[i-1].Stamp, events[i].Stamp) <= 0)
	}

	for _, n := range creates {
		if n > 1 && !sorted {
			return true
		}
	}
	return false
}

func permutations(n int) [][]int {
	if n == 0 {
		return [][]int{nil}
	}
	var out [][]int
	for _, p := range permutations(n - 1) {
		for i := 0; i <= len(p); i++ {
			out = append(out, slices.Insert(slices.Clone(p), i, n-1))
		}
	}

	return out
}

func TestReplayLaws(t *testing.T) {
	t.Parallel()
	for _, law := range laws {
		t.Run(law.name, func(t *testing.T) {
			t.Parallel()
			texts := strings.Split(law.events, ";")
			for _, order := range permutations(len(texts)) {
				for again := -1; again < len(texts); again++ { // the event that is repeated at the end
					var events []fold.Event
					var names []string
					for k, i := range order {
						events = append(events, lawEvent(t, texts[i], int64(k)))
						names = append(names, strings.TrimSpace(texts[i]))
					}

					if again >= 0 {
						events = append(events, lawEvent(t, texts[again], int64(len(texts))))
						names = append(names, strings.TrimSpace(texts[again])+" again")
					}
					if got := lawRows(events); got != law.history {
						t.Fatalf("%s: %s, want %s", strings.Join(names, "; "), got, law.history)
					}

					for cut := 0; cut <= len(events); cut++ {
						batches := [][]fold.Event{events[:cut], events[cut:]}
						if got := lawMerge(batches); got != law.row && !sharedOutOfOrder(events) {
							t.Fatalf("%s, cut at %d: %s, want %s", strings.Join(names, "; "), cut, got, law.row)
						}
					}
				}
			}
		})
	}
}
