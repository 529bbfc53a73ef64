package compact

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// A simulated row stands for simScale orders of 53 bytes, so that the planner sees files of realistic sizes.
const simScale, simRowBytes = 100, 100 * 53

// simTable simulates the files of a table of orders, which are numbered in the order of their creation. It uses the real planner.
type simTable struct {
	workload
	options  Options
	rng      *rand.Rand
	files    []*simFile
	fileOf   []*simFile // the file with the current row of each order
	clock    int64
	written  int // the number of files so far
	examined map[string]bool

	merged, rewritten int64 // rows
	commits, plans    int
	mostFiles         int
}

type simFile struct {
	file
	known  bounds // what the statistics would say
	orders []int
}

// workload describes how a table gets its rows.
type workload struct {
	// key returns the values of the key columns of an order, by their names.
	key func(order int) map[string]connectors.Value
	// partition returns the partition of an order. It is nil if the table has none.
	partition func(order int) string
	// history keeps the old row of an updated order.
	history bool
	// copied is the number of orders in the first copy, and copyCommit the number in each of its commits.
	copied, copyCommit int
	// Each day has some inserts, updates each order of one and of three days ago, and updates some orders of any age.
	days, inserts, scattered int
	commitsPerDay            int
	// backlog makes the table merge all days before it is idle for the first time.
	backlog bool
}

func simulate(w workload) *simTable {
	s := &simTable{workload: w, options: Options{}.WithDefaults(), rng: rand.New(rand.NewPCG(7, 5)), examined: map[string]bool{}}
	for chunk := range slices.Chunk(numbers(0, w.copied), max(1, w.copyCommit)) {
		s.commit(chunk)
		s.compact(true)
	}

	for day := range w.days {
		today := w.copied + day*w.inserts
		changes := slices.Concat(numbers(today, w.inserts), numbers(today-w.inserts, w.inserts), numbers(today-3*w.inserts, w.inserts))
		for range w.scattered {
			changes = append(changes, s.rng.IntN(max(1, today)))
		}
		commits := make([][]int, w.commitsPerDay)
		for i, order := range changes {
			commits[i%len(commits)] = append(commits[i%len(commits)], order)
		}

		for _, orders := range commits {
			s.commit(orders)
			for s.compact(w.backlog) {
			}
			s.mostFiles = max(s.mostFiles, len(s.files))
		}
	}

	for s.compact(false) {
	}
	return s
}

// numbers returns n consecutive numbers, without the negative ones.
func numbers(from, n int) (out []int) {
	for i := max(0, from); i < from+n; i++ {
		out = append(out, i)
	}
	return out
}

func (s *simTable) commit(orders []int) {
	slices.Sort(orders)
	orders = slices.Compact(orders)
	s.clock++
	s.commits++
	s.merged += int64(len(orders))
	byPartition := map[string][]int{}

	var partitions []string
	for _, order := range orders {
		for len(s.fileOf) <= order {
			s.fileOf = append(s.fileOf, nil)
		}
		if old := s.fileOf[order]; old != nil && !s.history {
			old.live--
		}

		partition := ""
		if s.partition != nil {
			partition = s.partition(order)
		}
		if byPartition[partition] == nil {
			partitions = append(partitions, partition)
		}
		byPartition[partition] = append(byPartition[partition], order)
	}

	s.files = slices.DeleteFunc(s.files, func(f *simFile) bool { return f.live == 0 })
	for _, partition := range partitions {
		s.write("part", byPartition[partition], partition, s.clock)
	}
}

func (s *simTable) write(kind string, orders []int, partition string, changed int64) {
	if len(orders) == 0 {
		return
	}
	rows := int64(len(orders))
	f := &simFile{orders: orders, known: bounds{changed: changed, written: s.clock, keys: map[string]keyRange{}}}
	s.written++
	f.file = file{path: fmt.Sprintf("%s-%09d", kind, s.written), partition: partition, size: 3000 + rows*simRowBytes, rows: rows, live: rows}

	for _, order := range orders {
		s.fileOf[order] = f
		for column, key := range s.key(order) {
			r, ok := f.known.keys[column]
			if !ok || compareKeys(key, r.min) < 0 {
				r.min = key
			}
			if !ok || compareKeys(key, r.max) > 0 {
				r.max = key
			}
			f.known.keys[column] = r
		}
	}

	s.files = append(s.files, f)
}

// compact performs the compaction that is due, and reports whether there was one.
func (s *simTable) compact(behind bool) bool {
	p := choice{
		Options:     &s.options,
		partitioned: s.partition != nil,
		behind:      behind,
		maxRows:     s.options.TargetRows / 2,
		examined:    s.examined,
	}

	for i, f := range s.files {
		p.files = append(p.files, &file{
			ordinal:   uint32(i),
			path:      f.path,
			partition: f.partition,
			size:      f.size,
			rows:      simScale * f.rows,
			live:      simScale * f.live,
		})
	}

	p.readBounds = func(files []*file) {
		for _, f := range files {
			f.bounds = s.files[f.ordinal].known
		}
	}
	plan := p.plan()
	if len(plan.Files) == 0 {
		return false
	}

	s.plans++
	var old []*simFile
	for _, ordinal := range plan.Files {
		old = append(old, s.files[ordinal])
	}

	s.files = slices.DeleteFunc(s.files, func(f *simFile) bool { return slices.Contains(old, f) })
	if !plan.Layout.Apart {
		s.join(old, plan.Layout.split)
		return true
	}
	for _, f := range old {
		s.join([]*simFile{f}, nil)
	}
	return true
}

func (s *simTable) join(old []*simFile, split *axis) {
	var orders []int
	changed := int64(0)
	for _, f := range old {
		changed = max(changed, f.known.changed)
		for _, order := range f.orders {
			if s.history || s.fileOf[order] == f {
				orders = append(orders, order)
			}
		}
	}

	s.rewritten += int64(len(orders))
	if split == nil {
		s.write("opt", orders, old[0].partition, changed)
		return
	}

	cell := func(order int) int { return split.cell(s.key(order)[split.column]) }
	rowsIn := make([]int64, split.cells())
	for _, order := range orders {
		rowsIn[cell(order)]++
	}
	dense := split.denseRange(rowsIn)
	inside := func(order int) bool { return dense.contains(cell(order)) }
	s.write("opt", slices.DeleteFunc(slices.Clone(orders), func(order int) bool { return !inside(order) }), old[0].partition, changed)
	s.write("opt", slices.DeleteFunc(orders, inside), old[0].partition, changed)
}

// lookupMB returns the mean and the highest number of megabytes in the files whose statistics admit the key of an order.
func (s *simTable) lookupMB() (mean, most float64) {
	const samples = 200
	for i := range samples {
		order := i * len(s.fileOf) / samples
		key := s.key(order)
		mb := 0.0
		for _, f := range s.files {
			admits := s.partition == nil || f.partition == s.partition(order)
			for column, r := range f.known.keys {
				admits = admits && compareKeys(r.min, key[column]) <= 0 && compareKeys(key[column], r.max) <= 0
			}
			if admits {
				mb += float64(f.size) / 1e6
			}
		}

		mean += mb / samples
		most = max(most, mb)
	}

	return mean, most
}

// newestMB returns the megabytes in the files that have orders of the last day, which is what a query by their creation time reads.
func (s *simTable) newestMB() (mb float64) {
	for _, f := range s.files {
		if slices.Max(f.orders) >= len(s.fileOf)-s.inserts {
			mb += float64(f.size) / 1e6
		}
	}
	return mb
}

func longKey(n int) connectors.Value { return connectors.Int(schema.Long, int64(n)) }

func serialKey(order int) map[string]connectors.Value {
	return map[string]connectors.Value{"id": longKey(order)}
}

func randomKey(order int) map[string]connectors.Value {
	return map[string]connectors.Value{"id": connectors.Text(fmt.Sprintf("%016x", rand.NewPCG(uint64(order), 1).Uint64()))}
}

// As a table ages, lookups of ordered keys read little, and for all keys the files and the rewritten rows stay few.
func TestLayoutOfAgingTables(t *testing.T) { checkLayouts(t, false) }

// This has the cases that are fast enough for every change.
func TestLayoutOfCommonTables(t *testing.T) { checkLayouts(t, true) }

var commonTables = []string{"serial key", "large commits", "no scattered updates", "history", "partitions by month", "random key", "no key"}

// checkLayouts runs either the cases in commonTables, or the others.
func checkLayouts(t *testing.T, common bool) {
	t.Parallel()
	const unbounded = 1e9
	for _, c := range []struct {
		name   string
		change func(*workload)
		// The limits are for the slowest lookup, the number of files at any time, and the rewritten rows for each merged one.
		lookupMB float64
		files    int
		rewrites float64
	}{
		{"serial key", func(*workload) {}, 20, 70, 1.5},
		{"small commits", func(w *workload) { w.commitsPerDay, w.copyCommit = 20, 20 }, 20, 70, 3},
		{"large commits", func(w *workload) { w.days, w.inserts, w.scattered = 10, 500, 50 }, 20, 70, 1.5},
		{"a backlog", func(w *workload) { w.copied, w.days, w.backlog = 0, 720, true }, 30, 250, 1.5},
		{"a backlog of large commits", func(w *workload) {
			w.copied = 0
			w.days = 20
			w.inserts = 1000
			w.scattered = 50
			w.backlog = true
		}, 30, 70, 1.5},
		{"no first copy", func(w *workload) { w.copied, w.days = 0, 720 }, 24, 70, 2},
		{"five years", func(w *workload) { w.days = 1800 }, 55, 100, 2},
		{"no scattered updates", func(w *workload) { w.scattered = 0 }, 10, 70, 1.5},
		{"mostly scattered updates", func(w *workload) { w.scattered = 300 }, unbounded, 90, 7},
		{"descending key", func(w *workload) {
			w.key = func(order int) map[string]connectors.Value { return serialKey(-order) }
		}, 20, 70, 1.5},
		{"text key", func(w *workload) {
			w.key = func(order int) map[string]connectors.Value {
				return map[string]connectors.Value{"id": connectors.Text(fmt.Sprintf("ORD-%08d", order))}
			}
		}, 20, 70, 1.5},
		{"tenant and serial key", func(w *workload) {
			w.key = func(order int) map[string]connectors.Value {
				return map[string]connectors.Value{"account": longKey(order % 7), "id": longKey(order)}
			}
		}, 20, 70, 1.5},
		{"history", func(w *workload) { w.history = true }, 24, 70, 1.5},
		{"partitions by month", func(w *workload) { w.partition = func(order int) string { return fmt.Sprint(order / 840) } }, 10, 200, 2},
		{"partitions by account", func(w *workload) { w.partition = func(order int) string { return fmt.Sprint(order % 3) } }, 20, 130, 3},
		{"random key", func(w *workload) { w.key = randomKey }, unbounded, 70, 1.5},
		{"random key, copied in its order", func(w *workload) {
			w.key = func(order int) map[string]connectors.Value {
				if order < w.copied {
					return serialKey(order << 20)
				}
				return serialKey(rand.New(rand.NewPCG(uint64(order), 1)).IntN(w.copied << 20))
			}
		}, unbounded, 70, 1.5},
		{"no key", func(w *workload) { w.key = func(int) map[string]connectors.Value { return nil } }, unbounded, 70, 1.5},
	} {
		if slices.Contains(commonTables, c.name) != common {
			continue
		}

		t.Run(c.name, func(t *testing.T) {
			w := workload{key: serialKey, copied: 15_000, copyCommit: 500, days: 180, inserts: 28, scattered: 3, commitsPerDay: 1}
			c.change(&w)
			s := simulate(w)
			mean, most := s.lookupMB()
			rewrites := float64(s.rewritten) / float64(s.merged)
			t.Logf("a lookup reads %.1f MB, at most %.1f; the last day %.1f MB; %d files, at most %d; %.2f rewrites; %d compactions, %d commits",
				mean, most, s.newestMB(), len(s.files), s.mostFiles, rewrites, s.plans, s.commits)
			if most > c.lookupMB {
				t.Errorf("a lookup reads %.1f MB, want at most %.0f", most, c.lookupMB)
			}

			if s.mostFiles > c.files {
				t.Errorf("the table had %d files, want at most %d", s.mostFiles, c.files)
			}
			if rewrites > c.rewrites {
				t.Errorf("each row was rewritten %.2f times, want at most %.1f", rewrites, c.rewrites)
			}

			// They are in a full file, or in that of their commit, which has three rows for each.
			if mb := s.newestMB(); mb > max(12, 4*float64(w.inserts)*simRowBytes/1e6) {
				t.Errorf("the orders of the last day are in files of %.1f MB", mb)
			}
		})
	}
}
