package silver_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// partialMode is one combination of the features that TestPartialUpdateLaws covers.
type partialMode struct {
	// order is what orders the events: their "time" in Kafka, a "position", or a "number" or "timestamp" in silver.sequence.by.
	order string
	// omits is why an update may leave out values: cdc.absent is "unchanged", its "format" says so, or its "nulls" are ignored.
	omits string
	// table is "hard" or "soft" for current rows with such deletes, or "history".
	table string
	// declares gives the events a schema in which each column has a default.
	declares bool
}

func (m partialMode) sequenced() bool { return m.order == "number" || m.order == "timestamp" }

func (m partialMode) config() *config.Sink {
	c := sinkConfig()
	c.SilverIgnoreNullUpdates = m.omits == "nulls"
	if m.omits == "unchanged" {
		c.CDCAbsent = "unchanged"
	}
	if m.sequenced() {
		c.SilverSequenceBy = []string{"v"}
	}

	if m.table == "history" {
		c.SilverSCDType = 2
	} else {
		c.SilverDeleteMode = m.table
	}
	return c
}

// partialEvent is a change of a row at a second of the true history. A value of 0 stands for an explicit NULL.
type partialEvent struct {
	second, id int64
	op         connectors.Op
	values     map[string]int64
}

// partialHistory returns events in their true order. Most columns are rare, and often NULL, so that the table gets them late.
func partialHistory(rng *rand.Rand, mode partialMode) (events []partialEvent) {
	exists := map[int64]bool{}
	for second := range 2 + rng.Int64N(14) {
		e := partialEvent{second: second + 1, id: rng.Int64N(2), op: connectors.Update, values: map[string]int64{}}
		for i, name := range []string{"a", "b", "c", "d", "e"} {
			if rng.IntN(2+i) == 0 {
				e.values[name] = e.second * rng.Int64N(2)
			}
		}

		switch {
		case exists[e.id] && rng.IntN(6) == 0:
			e.op, e.values = connectors.Delete, nil
		case !exists[e.id] && mode.omits == "format" && rng.IntN(2) == 0:
			e.op = connectors.Insert
		}

		if n := len(events) - 1; n >= 0 && mode.mayTie(events[n], e) && rng.IntN(2) == 0 {
			e.second = events[n].second
		}
		exists[e.id] = e.op != connectors.Delete
		events = append(events, e)
	}

	return events
}

// mayTie reports whether an event may have the same value of silver.sequence.by as the one before it, because their order does not matter.
func (m partialMode) mayTie(before, e partialEvent) bool {
	areUpdates := before.op == connectors.Update && e.op == connectors.Update && e.second == before.second+1
	overlaps := slices.ContainsFunc(slices.Collect(maps.Keys(e.values)), func(name string) bool {
		_, has := before.values[name]
		return has
	})
	return m.sequenced() && m.omits != "nulls" && m.table != "history" && areUpdates && !overlaps
}

func (m partialMode) change(e partialEvent, rec *connectors.Record) connectors.Change {
	c := connectors.Change{Op: e.op, Record: rec, Key: keyRow(e.id), Source: &connectors.Source{Connector: "unknown"}}
	c.PosQuality = connectors.OffsetOnly
	if m.order == "position" {
		c.Source, c.Position, c.PosQuality = benchSource, benchPosition(uint64(e.second*8), 2), connectors.Exact
	}

	switch {
	case e.op == connectors.Insert:
		c.Omitted = connectors.OmittedNull
	case m.omits == "format":
		c.Omitted = connectors.OmittedUnchanged
	}

	row := connectors.Row{Shape: &connectors.Shape{Declared: map[string]connectors.Declaration{}}}
	add := func(name string, kind schema.Kind, v connectors.Value) {
		row.Shape.Names, row.Values = append(row.Shape.Names, name), append(row.Values, v)
		if m.declares {
			row.Shape.Types = append(row.Shape.Types, schema.Of(kind))
		}
	}

	add("id", schema.Long, long(e.id))
	if m.order == "timestamp" {
		add("v", schema.Timestamp, connectors.Int(schema.Timestamp, e.second*1e6))
	} else if m.order == "number" {
		add("v", schema.Long, long(e.second))
	}

	for _, name := range slices.Sorted(maps.Keys(e.values)) {
		v := connectors.NullValue()
		if n := e.values[name]; n != 0 {
			v = long(n)
		}
		add(name, schema.Long, v)
		if m.declares {
			row.Shape.Declared[name] = connectors.Declaration{Default: long(99)}
		}
	}

	if e.op == connectors.Delete {
		c.Before, c.BeforeQuality = row, connectors.BeforePartial
	} else {
		c.After = row
	}
	return c
}

// deliver spreads the events over the partitions of several topics, and returns them in an order in which they may be read. Under
// silver.sequence.by they reach Kafka in any order, long after they have happened.
func (m partialMode) deliver(rng *rand.Rand, events []partialEvent) []connectors.Change {
	const partitions = 2
	events = slices.Clone(events)
	if m.sequenced() {
		rng.Shuffle(len(events), func(i, k int) { events[i], events[k] = events[k], events[i] })
	}

	streams := make([][]connectors.Change, partitions*(1+rng.IntN(3)))
	for i, e := range events {
		n := rng.IntN(len(streams))
		rec := &connectors.Record{Topic: fmt.Sprint("t", n/partitions), Partition: int32(n % partitions), Offset: int64(len(streams[n]))}
		rec.TimestampMs = e.second * 1000
		if m.sequenced() {
			rec.TimestampMs = backfillSecond*1000 + int64(i)
		}
		streams[n] = append(streams[n], m.change(e, rec))
	}

	return interleaveParts(rng, streams)
}

// backfillSecond is about when the events reach Kafka under silver.sequence.by.
const backfillSecond = 1000

// partialVersion is a row, and the seconds at which it began and ended. A current row has the end 0.
type partialVersion struct {
	values     map[string]int64
	start, end int64
}

// line describes a version. Only a history has times, and those of Kafka say nothing about a backfill.
func (m partialMode) line(v partialVersion) string {
	if m.table != "history" || m.order == "number" {
		return fmt.Sprint(v.values, v.end == 0)
	}
	return fmt.Sprint(v.values, v.start, v.end)
}

// want applies the events in their true order.
func (m partialMode) want(events []partialEvent) (lines []string) {
	var versions []*partialVersion
	last := map[int64]*partialVersion{}
	deleted := map[int64]bool{}
	for _, e := range events {
		next := &partialVersion{values: map[string]int64{"id": e.id}, start: e.second}
		if old := last[e.id]; old != nil && (!deleted[e.id] || m.sequenced()) {
			old.end = e.second
			if e.op == connectors.Delete && m.sequenced() {
				old.end = backfillSecond
			}
			if !deleted[e.id] {
				maps.Copy(next.values, old.values)
			}
		}

		deleted[e.id] = e.op == connectors.Delete
		if deleted[e.id] {
			continue
		}

		if m.omits == "nulls" { // These are full images, so only what they call NULL stays.
			maps.DeleteFunc(next.values, func(name string, _ int64) bool {
				_, has := e.values[name]
				return !has && name != "id"
			})
		}

		for name, n := range e.values {
			if n != 0 {
				next.values[name] = n
			} else if m.omits != "nulls" {
				delete(next.values, name)
			}
		}
		last[e.id], versions = next, append(versions, next)
	}

	for _, v := range versions {
		if v.end == 0 || m.table == "history" {
			lines = append(lines, m.line(*v))
		}
	}
	return lines
}

// got reads the table's rows, except those that are softly deleted.
func (m partialMode) got(t *rapid.T, r *simRun) (lines []string) {
	for _, text := range liveRows(t, r.b) {
		var row map[string]any
		if err := json.Unmarshal([]byte(text), &row); err != nil {
			t.Fatalf("%v", err)
		}

		v := partialVersion{values: map[string]int64{}, start: secondOf(t, row["__START_AT"]), end: secondOf(t, row["__END_AT"])}
		for name, value := range row {
			if n, ok := value.(float64); ok && name != "v" && !strings.HasPrefix(name, "_") {
				v.values[name] = int64(n)
			}
		}
		lines = append(lines, m.line(v))
	}

	return lines
}

// secondOf returns the second of a timestamp in a canonical row, or 0 for NULL.
func secondOf(t interface{ Fatal(...any) }, value any) int64 {
	if value == nil {
		return 0
	}
	at, err := time.Parse(time.RFC3339Nano, value.(string))
	if err != nil {
		t.Fatal(err)
	}
	return at.Unix()
}

// Updates that omit values give the rows of their true order, whichever topic is read first and whenever the table gets their columns.
func TestPartialUpdateLaws(t *testing.T) {
	t.Parallel()
	for _, order := range []string{"time", "position", "number", "timestamp"} {
		for _, omits := range []string{"unchanged", "format", "nulls"} {
			for _, table := range []string{"hard", "soft", "history"} {
				t.Run(order+"/"+omits+"/"+table, func(t *testing.T) {
					t.Parallel()
					rapid.Check(t, func(t *rapid.T) { checkPartialUpdates(t, partialMode{order: order, omits: omits, table: table}) })
				})
			}
		}
	}
}

func checkPartialUpdates(t *rapid.T, mode partialMode) {
	rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 7))
	mode.declares = mode.omits == "unchanged" && rng.IntN(4) == 0
	events := partialHistory(rng, mode)
	in := mode.deliver(rng, events)

	// The batches are small, since a merge sorts the events that it has together.
	r := &simRun{t: t, rng: rng, conf: mode.config(), b: mem.New("lake"), restarts: true, foreign: true, batch: 2}
	r.merge("bronze/t", in)

	want := slices.Sorted(slices.Values(mode.want(events)))
	check := func(when string) {
		got := slices.Sorted(slices.Values(mode.got(t, r)))
		if slices.Equal(got, want) {
			return
		}

		var story strings.Builder
		for _, c := range in {
			fmt.Fprintln(&story, c.Record.EventID(), c.Record.TimestampMs, c.Op, c.Key.Values[0].Int, describeRow(c.After), describeRow(c.Before))
		}
		t.Fatalf("%s, %+v:\n%s\nevents:\n%s", when, mode, diff(got, want), &story)
	}

	check("after all events")
	r.batch = 0
	r.merge("bronze/again", in)
	check("after their repeats")
}

func describeRow(r connectors.Row) (text string) {
	for i, v := range r.Values {
		text += fmt.Sprintf(" %s=%d", r.Shape.Names[i], v.Int)
	}
	return text
}
