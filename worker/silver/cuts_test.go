package silver_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/silver"
)

// cutter is a table of one of Sluice's own sources. All its events have the same time, so only their headers can order them.
type cutter struct {
	*wire
	connector   string
	keyless     bool
	rows        map[int]int
	log, commit int
	mute        bool // the changes are lost
	parts       [3][]connectors.Change
}

func newCutter(t *testing.T, connector string, keyless bool) *cutter {
	return &cutter{wire: newWire(t), connector: connector, keyless: keyless, rows: map[int]int{}, log: 1700000000, commit: 5000}
}

func (s *cutter) row(id int) string {
	return fmt.Sprintf(`{"id":%d,"n":%d}`, id, s.rows[id])
}

func (s *cutter) send(op, snapshot string, id, ordinal int, before, after string, headers ...string) {
	if s.mute {
		return
	}
	key := fmt.Sprintf(`{"id":%d}`, id)

	if s.connector == "mongodb" {
		key, before = fmt.Sprintf(`{"id":"\"%d\""}`, id), ""
		if after != "" {
			after = strconv.Quote(fmt.Sprintf(`{"_id":"%d",%s`, id, after[1:]))
		}
	}

	part := id % len(s.parts)
	if s.keyless || op == "t" {
		key, part = "", int(s.off)%len(s.parts)
	}
	s.ts -= 10
	headers = append(headers, logpos.HeaderPosition, fmt.Sprintf("%d-%d-%d", s.log, s.commit, ordinal))
	change := s.event(s.connector, op, `"snapshot":"`+snapshot+`"`, key, before, after, headers...)[0]
	s.parts[part] = append(s.parts[part], at(change, int32(part)))
}

// change inserts, updates or deletes a row in a transaction of its own.
func (s *cutter) change(id int, remove bool) {
	s.commit += 2
	_, there := s.rows[id]
	before := s.row(id)
	s.rows[id]++

	switch {
	case !there:
		s.send("c", "false", id, 1, "", s.row(id))
	case remove:
		delete(s.rows, id)
		s.send("d", "false", id, 1, before, "")
	default:
		s.send("u", "false", id, 1, before, s.row(id))
	}
}

// copy reads the ids below n in cuts of step ids, and calls between after each but the last.
func (s *cutter) copy(n, step int, between func()) {
	from := s.commit + 2
	for low := 0; low < n; low += step {
		s.commit += 2
		ids := slices.DeleteFunc(slices.Sorted(maps.Keys(s.rows)), func(id int) bool { return id < low || id >= low+step })
		last := low+step >= n
		if last && len(ids) == 0 { // any row is read again
			ids = slices.Sorted(maps.Keys(s.rows))
			if len(ids) == 0 {
				s.send("t", "false", 0, 0, "", "")
				return
			}
			ids = ids[:1]
		}

		for i, id := range ids {
			ordinal := 0
			if s.keyless {
				ordinal = i + 1
			}
			if last && i == len(ids)-1 {
				s.send("r", "last_in_data_collection", id, ordinal, "", s.row(id), logpos.HeaderFrom, strconv.Itoa(from))
			} else {
				s.send("r", "true", id, ordinal, "", s.row(id))
			}
		}

		if !last {
			between()
		}
	}
}

func (s *cutter) want() (out []string) {
	for id := range s.rows {
		out = append(out, s.row(id))
	}
	return out
}

// take removes and returns the next n records of a partition.
func (s *cutter) take(part, n int) []connectors.Change {
	n = min(n, len(s.parts[part]))
	out := s.parts[part][:n:n]
	s.parts[part] = s.parts[part][n:]
	return out
}

// cutBench is a table whose clock a test moves.
type cutBench struct {
	*bench
	scd int
	now time.Time
}

func newCutBench(t *testing.T, scd int) *cutBench {
	x := &cutBench{bench: &bench{t: t, b: mem.New("lake")}, scd: scd, now: time.Now()}
	x.open()
	return x
}

func (x *cutBench) open() {
	conf := sinkConfig()
	conf.SilverSCDType = x.scd
	m, err := silver.Open(context.Background(), silver.Options{
		Bucket:    x.b,
		Path:      "silver/t",
		Connector: "c",
		Config:    conf,
		Now:       func() time.Time { return x.now },
	})
	if err != nil {
		x.t.Fatal(err)
	}
	x.m = m
}

func (x *cutBench) idle(d time.Duration) {
	x.now = x.now.Add(d)
	if err := x.m.Idle(context.Background()); err != nil {
		x.t.Fatal(err)
	}
}

// Silver equals the source after copies in several cuts, lost changes and logs whose positions start again, in whatever order the
// partitions are read.
func TestCutsAndNewLogs(t *testing.T) {
	t.Parallel()
	const ids = 9
	for seed := range uint64(72) {
		rng := rand.New(rand.NewPCG(seed, 1))
		connector, scd := []string{"postgresql", "mysql", "mongodb"}[seed%3], 1+int(seed/3%2)
		s := newCutter(t, connector, connector != "mongodb" && seed/6%3 == 0)
		work := func() {
			for range rng.IntN(5) {
				s.change(rng.IntN(ids), rng.IntN(3) == 0)
			}
		}

		step := 3
		if s.keyless {
			step = ids
		}

		for round := range 4 {
			if round == 0 || rng.IntN(4) > 0 {
				s.log, s.commit = s.log+1, rng.IntN(9000)
			}

			s.mute = round == 0 || rng.IntN(3) > 0
			if s.mute {
				work()
				work()
				s.mute = false
				s.copy(ids, step, work)
			} else {
				s.log++ // a fail-over that loses nothing
			}

			work()
		}

		s.change(ids, false)
		x := newCutBench(t, scd)
		for len(s.parts[0])+len(s.parts[1])+len(s.parts[2]) > 0 {
			if batch := s.take(rng.IntN(3), 1+rng.IntN(1<<rng.IntN(7))); len(batch) > 0 {
				x.merge(batch...)
			}
			if rng.IntN(6) == 0 {
				x.close()
				x.open()
			}
		}

		x.idle(2 * time.Minute)
		x.wantCurrent(scd, s.want()...)
		if t.Failed() {
			t.Fatalf("seed %d: %s, SCD %d, keyless %t", seed, connector, scd, s.keyless)
		}
	}
}

// A partition that has passed the first cut may still lack rows of the last. Rows that the copy lacks end at its first cut; no other
// version of a history does.
func TestSweepWaitsForTheLastCut(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		s, x := newCutter(t, "postgresql", false), newCutBench(t, scd)
		for id := range 6 {
			s.change(id, false)
		}

		x.merge(slices.Concat(s.take(0, 9), s.take(1, 9), s.take(2, 9))...)
		ghost := s.row(2)
		delete(s.rows, 2)
		s.copy(6, 3, func() { s.change(4, false) })
		x.merge(slices.Concat(s.take(0, 1), s.take(1, 9), s.take(2, 9))...)
		x.close()
		x.open()
		x.idle(time.Second)
		x.wantCurrent(scd, append(s.want(), ghost)...)
		x.merge(s.take(0, 9)...)
		x.wantCurrent(scd, s.want()...)
		if scd == 1 {
			continue
		}

		rows := canonicalRows(t, x.b, "silver/t")
		if n := len(slices.DeleteFunc(rows, func(r string) bool { return strings.Contains(r, `"__END_AT":null`) })); n != 2 {
			t.Errorf("%d versions have ended, want those of the missing row and of the updated one", n)
		}
	}
}

// A source that takes over from Debezium outranks it, also if Debezium's partition is read last.
func TestTakeOverFromDebezium(t *testing.T) {
	t.Parallel()
	for _, connector := range []string{"postgresql", "mysql"} {
		for _, first := range []int{0, 1} {
			s, x := newCutter(t, connector, false), newCutBench(t, 1)
			for _, id := range []int{first, 1} {
				old := s.pg("c", 9000+id, 9000+id, id, fmt.Sprintf(`{"id":%d,"n":0}`, id))
				if connector == "mysql" {
					old = s.mysql("c", "b.000007", 9000+id, 1, id, fmt.Sprintf(`{"id":%d,"n":0}`, id))
				}
				s.rows[id], s.parts[id] = 0, append(s.parts[id], at(old[0], int32(id)))
			}

			s.change(0, false)
			s.change(1, false)
			x.merge(s.take(0, 9)...)
			x.merge(s.take(1, 9)...)
			x.wantCurrent(1, s.want()...)
		}
	}
}

// A second copy of a large table lacks no rows, so it does not wait for an operator, and replaces the rows of a table without a key.
func TestSecondCopyAsksNothing(t *testing.T) {
	t.Parallel()
	for _, keyless := range []bool{false, true} {
		for _, scd := range []int{1, 2} {
			s, x := newCutter(t, "mysql", keyless), newCutBench(t, scd)
			for id := range 90 {
				s.rows[id] = 1
			}

			for round := range 2 {
				step := 30
				delete(s.rows, round)
				if keyless {
					step = 90
				}
				s.copy(90, step, func() {})
				x.merge(slices.Concat(s.take(0, 99), s.take(1, 99), s.take(2, 99))...)
				x.wantCurrent(scd, s.want()...)
				s.log, s.commit = s.log+1, 10
			}
		}
	}
}
