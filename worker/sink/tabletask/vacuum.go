package tabletask

import (
	"context"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/retention"
)

// vacuums is the hook that has the tables of a run vacuumed and their versions expired, whatever their phase. That happens in the
// background, by one poll for all tables with the same interval, so it also frees a full disk on which every step fails.
type vacuums struct {
	start func(tables func() []string, every time.Duration)

	mu      sync.Mutex
	paths   map[time.Duration][]string // by the interval between two vacuums
	reviews sync.Map                   // the *review of each path
}

func newVacuums(ctx context.Context, run *tableRun) *vacuums {
	v := &vacuums{paths: map[time.Duration][]string{}}
	v.start = func(tables func() []string, every time.Duration) {
		o := retention.Options{Tables: tables, VacuumEvery: every, Foreign: isForeign, Spares: run.rebuilds.Spares, ExpireBefore: v.expireBefore}
		run.env.Tidy(ctx, run.cfg, run.lake, o)
	}
	return v
}

// expireBefore implements retention.Options.ExpireBefore.
func (v *vacuums) expireBefore(path string) int64 {
	r, _ := v.reviews.Load(path)
	return r.(*review).expireBefore.Load()
}

// isForeign reports whether a table is not a silver table. A run adds a path before a Merger has checked what is there.
func isForeign(s *delta.Snapshot) bool {
	_, ok := s.Property(table.PropKeys)
	return !ok
}

func (v *vacuums) tableAdded(table *silverTable) {
	v.reviews.Store(table.path, &table.review)
	every := table.cfg.SilverVacuumInterval
	if len(v.tables(every)) == 0 {
		v.start(func() []string { return v.tables(every) }, every)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.paths[every] = append(v.paths[every], table.path)
}

func (v *vacuums) tables(every time.Duration) []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clip(v.paths[every])
}
