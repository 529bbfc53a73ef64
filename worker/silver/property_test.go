package silver_test

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/index/indexcache"
)

// The laws, each checked against the simulated database over the kinds of sources below:
//
//	end state     the table ends with the database's rows; where a source leaves large values out, changes keys and is late inside its
//	              partitions, all at once, and the table may not ask bronze, a value may be unknown in the end: never a wrong one, never a
//	              row too few or too many
//	D7            any cut into batches, any interleaving of partitions, restarts of the merger at any time: the same rows
//	replay        merging everything once more changes nothing, _event_id included; it may fill in values that were unknown. After a
//	              failover it covers only events that the new server can send or that name their log, and a row's epoch may change
//	lateness      an event that comes late inside its partition changes nothing in the end
//	memory        an index that is in runs, partly or entirely, produces the same rows, even if they are lost or damaged, or the
//	              table is closed after each merge
//	index         an index that is rebuilt from the table equals the live one (D8); TestShownKeyLaws: even if rows differ from their keys
//	layout        a table that is partitioned, by whatever column, has the same rows
//	columns       TestColumnLaws: names, features and types of columns, and who changes them, change nothing
//	partial       TestPartialUpdateLaws: updates that omit values, from several topics, with columns that appear late
//	no key        TestKeylessLaws, TestKeylessOrderLaws, TestKeylessSourcesLaws: equal rows, rows that change, and truncates,
//	              in any order of events at all; TestKeylessMigrationLaws, TestKeylessAddedColumnLaws: columns come and go
//	versions      TestSequenceByLaws: backfills, events that are resent after weeks, and IDs that are used again, under silver.sequence.by
//	sources       TestSourcesLaws: several databases feed one table, through one topic or each through its own
//	maintenance   compactions, by the merger or by another writer, in between change nothing

// dataOnly keeps only the source's columns of a canonical row.
func dataOnly(t interface{ Fatalf(string, ...any) }, line string) string {
	var m map[string]json.RawMessage
	if err := json.Unmarshal([]byte(line), &m); err != nil {
		t.Fatalf("%v", err)
	}

	var parts []string
	for k, v := range m {
		if !strings.HasPrefix(k, "_") {
			parts = append(parts, fmt.Sprintf("%q:%s", k, v))
		}
	}

	sort.Strings(parts)
	return "{" + strings.Join(parts, ",") + "}"
}

type simRun struct {
	t    *rapid.T
	rng  *rand.Rand
	b    objstore.Bucket
	conf *config.Sink
	// foreign lets another Merger rearrange the table now and then.
	restarts, foreign bool
	// spill is a folder for the runs of an index that has no memory. If it is empty, runs decides.
	spill string
	// runs is the choice whether the index has so little memory, most of the time, that the table has many runs; nil until it is drawn.
	runs *bool
	// waits lets ends of snapshots wait for all partitions; past is how far the clock is ahead.
	waits bool
	past  time.Duration
	// batch, if not 0, is the most changes that a batch has.
	batch int
	// hand is called at random to modify the table as a user would.
	hand func()
	// recalls lets the Merger look up previously merged changes, which bronze holds.
	recalls bool
	mu      sync.Mutex // guards bronze
	bronze  []connectors.Change
}

// note adds changes to bronze.
func (r *simRun) note(in []connectors.Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bronze = append(r.bronze, in...)
}

func (r *simRun) open() *silver.Merger { return r.openKept(nil) }

func (r *simRun) openKept(kept *indexcache.Index) *silver.Merger {
	m, err := silver.Resume(context.Background(), r.options(), kept)
	if err != nil {
		r.t.Fatalf("%v", err)
	}
	if r.rng != nil && r.rng.IntN(3) == 0 {
		m.MendBytes = 1 // each commit reads a single stored row
	}
	return m
}

// move goes on with the index of one of some nodes, which it may have kept or warmed up, and compares it with the table.
func (r *simRun) move(m *silver.Merger, nodes []*indexcache.Index) *silver.Merger {
	ctx := context.Background()
	r.checkIndex(m)
	m.Abandon()
	if rapid.IntRange(0, 3).Draw(r.t, "damage") == 0 {
		damageIndex(r.t, r.b, rand.New(rand.NewPCG(rapid.Uint64().Draw(r.t, "damage seed"), 0)))
	}

	var err error
	switch k := nodes[r.rng.IntN(len(nodes))]; r.rng.IntN(4) {
	case 0:
		err = silver.Warm(ctx, r.options(), k)
	case 1, 2:
		k.Release()
	}

	if err == nil {
		m = r.openKept(nodes[r.rng.IntN(len(nodes))])
		err = m.Scrub(ctx, 64)
	}
	if err != nil {
		r.t.Fatalf("%v", err)
	}
	return m
}

// checkIndex derives the entry of each stored row, as a rebuild of the index does, and compares it with the live index.
func (r *simRun) checkIndex(m *silver.Merger) {
	if err := m.Scrub(context.Background(), math.MaxInt); err != nil {
		r.t.Fatalf("a rebuilt index would differ from the live one: %v", err)
	}
}

// indexMemory returns the limit of the index for the next Merger.
func (r *simRun) indexMemory() func() int64 {
	if r.runs == nil {
		runs := rapid.Bool().Draw(r.t, "runs")
		r.runs = &runs
	}
	limit := int64(1 << 30)

	if r.spill != "" {
		limit = 0
	} else if *r.runs {
		limit = rapid.SampledFrom([]int64{0, 320, 1600, limit}).Draw(r.t, "index memory")
	}

	return func() int64 { return limit }
}

func (r *simRun) options() silver.Options {
	wait := time.Duration(1)
	if r.waits {
		wait = time.Hour
	}
	var past silver.Past
	if r.recalls {
		past = simPast{r}
	}

	return silver.Options{
		Bucket:      r.b,
		Path:        "silver/t",
		Connector:   r.conf.Name,
		Config:      r.conf,
		Past:        past,
		DataDir:     cmp.Or(r.spill, os.TempDir()),
		IndexMemory: r.indexMemory(),
		Maintenance: compact.Options{SmallFiles: 6, StepBytes: 1 << 20, PieceBytes: 1, Checkpoint: 7, SnapshotWait: wait}, // many steps
		Now:         func() time.Time { return time.Now().Add(r.past) },
		DeadLetters: func(_ context.Context, l []connectors.DeadLetter) error {
			r.t.Fatalf("dead letter %s: %s", l[0].Record.EventID(), l[0].Reason)
			return nil
		},
	}
}

// merge merges all changes in random batches.
func (r *simRun) merge(progressKey string, in []connectors.Change) {
	ctx := context.Background()
	var batches []silver.Batch
	for i := 0; i < len(in); {
		n := min(len(in)-i, 1+r.rng.IntN(1+r.rng.IntN(cmp.Or(r.batch, 60))))
		batches = append(batches, silver.Batch{ProgressKey: progressKey, Version: int64(len(batches)), Changes: in[i : i+n]})
		i += n
	}

	nodes := []*indexcache.Index{{}, {}}
	defer nodes[0].Release()
	defer nodes[1].Release()

	m := r.openKept(nodes[0])
	suspends := rapid.Bool().Draw(r.t, "suspends")
	for at := 0; at < len(batches); {
		k := min(len(batches)-at, 1+r.rng.IntN(2))
		if _, err := m.Merge(ctx, batches[at:at+k]); err != nil {
			r.t.Fatalf("%v", err)
		}

		at += k
		if at == len(batches) {
			r.checkIndex(m)
		}
		if suspends {
			r.suspend(m)
		}
		if r.hand != nil {
			r.hand()
		}

		if r.foreign && r.rng.IntN(5) == 0 {
			other := r.open()
			for {
				did, err := other.Maintain(ctx)
				if err != nil {
					r.t.Fatalf("%v", err)
				}
				if !did {
					break
				}
			}
		}

		if r.restarts && r.rng.IntN(5) == 0 {
			m = r.move(m, nodes)
			at = int(m.Progress(progressKey)) + 1
		}
	}

	r.note(in)
	if r.waits || r.recalls {
		r.past += time.Hour
		if err := m.Recall(ctx); err != nil {
			r.t.Fatalf("%v", err)
		}
	}

	if err := m.Close(ctx); err != nil {
		r.t.Fatalf("%v", err)
	}
}

// suspend closes the table as the node does if memory is short. That must succeed unless the Merger has unfinished work.
func (r *simRun) suspend(m *silver.Merger) {
	if _, final := m.Final(); !m.Suspend() && final && m.HasNoWork() {
		r.t.Fatalf("a table without unfinished work was not closed")
	}
}

// simPast has the changes that were merged.
type simPast struct{ r *simRun }

func (p simPast) Changes(_ context.Context, want func(connectors.Row) bool) iter.Seq2[silver.PastPiece, error] {
	return func(yield func(silver.PastPiece, error) bool) {
		var out []connectors.Change
		p.r.mu.Lock()
		all := p.r.bronze
		p.r.mu.Unlock()
		for _, c := range all {
			if c.Key.IsZero() || want(c.Key) {
				out = append(out, c)
			}
		}

		yield(silver.PastPiece{Changes: out}, nil)
	}
}

func (simPast) Merged(context.Context, map[string]int64) func(*connectors.Record) bool {
	return func(*connectors.Record) bool { return true }
}

func interleaveParts(rng *rand.Rand, parts [][]connectors.Change) []connectors.Change {
	at := make([]int, len(parts))
	var out []connectors.Change
	for {
		var open []int
		for i := range parts {
			if at[i] < len(parts[i]) {
				open = append(open, i)
			}
		}

		if len(open) == 0 {
			return out
		}
		p := open[rng.IntN(len(open))]
		n := min(len(parts[p])-at[p], 1+rng.IntN(20))
		out = append(out, parts[p][at[p]:at[p]+n]...)
		at[p] += n
	}
}

func diff(got, want []string) string {
	var b strings.Builder
	for _, g := range got {
		if !slices.Contains(want, g) {
			fmt.Fprintf(&b, "  too much %s\n", g)
		}
	}

	for _, w := range want {
		if !slices.Contains(got, w) {
			fmt.Fprintf(&b, "  missing  %s\n", w)
		}
	}
	return b.String()
}

// TestMain sets how many histories each property checks: few by default, and many with SLUICE_TEST_LONG=1. The gate also runs
// `make histories`, which sets its own number.
func TestMain(m *testing.M) {
	flag.Parse()
	set := map[string]bool{}
	flag.Visit(func(f *flag.Flag) { set[f.Name] = true })

	if !set["rapid.checks"] {
		n := "3"
		if os.Getenv("SLUICE_TEST_LONG") != "" {
			n = "700"
		}
		if err := flag.Set("rapid.checks", n); err != nil {
			panic(err)
		}
	}

	os.Exit(m.Run())
}

func TestLaws(t *testing.T) {
	for name, mode := range modes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			rapid.Check(t, func(t *rapid.T) {
				seed := rapid.Uint64().Draw(t, "seed")
				steps := rapid.IntRange(1, 40).Draw(t, "steps")
				rng := rand.New(rand.NewPCG(seed, 1))
				s := newSource(rng, mode)
				for range steps {
					s.step()
				}

				want := s.lines()
				s.publish()
				conf := sinkConfig()
				if rng.IntN(3) == 0 {
					conf.SilverMergeMode = "copy-on-write"
				}

				r := &simRun{t: t, rng: rng, conf: conf, b: mem.New("lake"), restarts: true, foreign: true, waits: rng.IntN(2) == 0}
				if rng.IntN(3) == 0 {
					r.spill = dir
				}
				in := interleaveParts(rng, s.parts)
				conf.SilverCDF = rng.IntN(3) == 0
				if rng.IntN(3) == 0 {
					conf.SilverDeleteMode = "soft"
				}

				somePartition(rng, conf)
				r.recalls = rng.IntN(2) == 0 || mode.unresolved
				r.merge("bronze/t", in)
				checkFeed(t, r)
				got := tableLines(t, r.b)
				if d := diff(got, want); (d != "" || len(got) != len(want)) && !(mode.gaps && !r.recalls && sameButUnknown(t, got, want)) {
					t.Fatalf("%+v: %d rows, want %d:\n%s%s", mode, len(got), len(want), d, history(in, d))
				}

				// Replay: everything once more, as another bronze table would bring it.
				if !tableThere(r.b) || mode.window {
					// Either no row has defined the partition columns yet, or intermediate large values were not all sent
					// (docs/cdc-formats.md).
					return
				}
				all := liveRows(t, r.b)
				r.merge("bronze/again", again(s.replayable(in)))

				if again := tableLines(t, r.b); mode.failover > 0 {
					// An event's epoch may only become apparent the second time.
					if d := diff(again, got); d != "" {
						t.Fatalf("a replay changed rows:\n%s%s", d, history(in, d))
					}
				} else if mode.gaps {
					if !sameButUnknown(t, again, want) || !sameButUnknown(t, got, again) {
						t.Fatalf("a replay changed more than what was unknown:\n%s", diff(again, got))
					}
				} else if mode.flat {
					// A row restored by a repeated event is attributed to the repeat.
					if d := diff(again, got); d != "" {
						t.Fatalf("a replay changed rows:\n%s%s", d, history(in, d))
					}
				} else if d := diff(liveRows(t, r.b), all); d != "" && !mode.bare {
					t.Fatalf("a replay changed rows:\n%s%s", d, history(in, d))
				}
			})
		})
	}
}

// sameButUnknown reports whether the rows are equal except for large values that are NULL because they are unknown.
func sameButUnknown(t *rapid.T, got, want []string, large ...string) bool {
	if large == nil {
		large = []string{"body", "tags"}
	}

	byID := map[float64]map[string]any{}
	parse := func(line string) map[string]any {
		var m map[string]any
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			t.Fatalf("%v", err)
		}
		return m
	}

	for _, l := range want {
		m := parse(l)
		byID[m["id"].(float64)] = m
	}

	for _, l := range got {
		m := parse(l)
		w := byID[m["id"].(float64)]
		for k, v := range m {
			if unknown := v == nil && slices.Contains(large, k); !unknown && fmt.Sprint(w[k]) != fmt.Sprint(v) {
				return false
			}
		}
	}

	return len(got) == len(want)
}

// again returns the same events at later offsets of the same partitions, as sent by a connector that starts over.
func again(in []connectors.Change) []connectors.Change {
	out := slices.Clone(in)
	last := map[int32]int64{}
	for _, c := range in {
		last[c.Record.Partition] = max(last[c.Record.Partition], c.Record.Offset)
	}

	for i := range out {
		r := *out[i].Record
		r.Offset += last[r.Partition] + 1
		out[i].Record = &r
	}

	return out
}

func tableLines(t *rapid.T, b objstore.Bucket) []string {
	if _, err := b.Get(context.Background(), "silver/t/_delta_log/00000000000000000000.json"); err != nil {
		return nil
	}
	var out []string
	for _, l := range liveRows(t, b) {
		out = append(out, dataOnly(t, l))
	}
	sort.Strings(out)
	return out
}

// liveRows returns the rows of the table, except soft-deleted ones.
func liveRows(t *rapid.T, b objstore.Bucket) []string {
	return slices.DeleteFunc(canonicalRows(fataler{t}, b, "silver/t"),
		func(l string) bool { return strings.Contains(l, `"_cdc_deleted":true`) })
}

// fataler adapts a rapid.T to the test helpers.
type fataler struct{ *rapid.T }

func (fataler) Helper() {}

// history prints the events of the keys named in the diff d, and of the previous keys of their rows.
func history(in []connectors.Change, d string) string {
	var b strings.Builder
	ids := map[int64]bool{}
	for _, c := range in {
		if !c.Key.IsZero() && strings.Contains(d, fmt.Sprintf(`"id":%d,`, c.Key.Values[0].Int)) {
			ids[c.Key.Values[0].Int] = true
		}
	}

	for range 3 {
		for _, c := range in {
			if !c.OldKey().IsZero() && ids[c.Key.Values[0].Int] {
				ids[c.OldKey().Values[0].Int] = true
			}
		}
	}

	for _, c := range in {
		id := int64(-1)
		if !c.Key.IsZero() {
			id = c.Key.Values[0].Int
		}
		if id >= 0 && !ids[id] {
			continue
		}

		fmt.Fprintf(&b, "    %s %d %s", strings.TrimPrefix(c.Record.EventID(), "sim.public.t-"), id,
			[]string{"-", "c", "u", "d", "r", "t", "m"}[c.Op])
		if c.Kind == connectors.Tombstone {
			b.WriteString(" tombstone")
		} else if len(c.Position) > 16 {
			fmt.Fprintf(&b, " %x.%x.%d", c.Position[5:8], c.Position[13:16], c.Position[len(c.Position)-1])
		}

		if !c.OldKey().IsZero() {
			fmt.Fprintf(&b, " old %d", c.OldKey().Values[0].Int)
		}
		if !c.NewKey().IsZero() {
			fmt.Fprintf(&b, " new %d", c.NewKey().Values[0].Int)
		}

		if !c.After.IsZero() {
			v := c.After.Values
			fmt.Fprintf(&b, " a=%d body=%d%q tags=%d", v[1].Int, v[2].State, v[2].Str, v[3].State)
			if len(v[3].Kids()) > 0 {
				b.WriteString(v[3].Kids()[0].Str)
			}
		}

		b.WriteByte('\n')
	}

	return b.String()
}
