package bench

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
)

const (
	// takeoverChanges is the number of scattered rows that a new owner changes in its first commit.
	takeoverChanges = 100
	// fillRows is the number of rows in each merge that fills a table.
	fillRows = 50_000
)

// readsUntilCommit is a lake that counts what is read before the first commit.
type readsUntilCommit struct {
	objstore.Bucket
	committed      atomic.Bool
	all, dataFiles atomic.Int64
	cpuAtCommit    float64 // seconds of the process
}

func (b *readsUntilCommit) count(key string, data []byte) {
	if b.committed.Load() {
		return
	}
	b.all.Add(int64(len(data)))
	if strings.HasSuffix(key, ".parquet") && !strings.Contains(key, "/_") {
		b.dataFiles.Add(int64(len(data)))
	}
}

func (b *readsUntilCommit) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := b.Bucket.Get(ctx, key)
	b.count(key, data)
	return data, err
}

func (b *readsUntilCommit) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := b.Bucket.ReadRange(ctx, key, offset, length)
	b.count(key, data)
	return data, err
}

func (b *readsUntilCommit) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if strings.Contains(key, "/_delta_log/") && !b.committed.Swap(true) {
		b.cpuAtCommit, _ = usage()
	}
	return b.Bucket.PutIfAbsent(ctx, key, data)
}

// scattered returns the key of row i. Multiplying by an odd number gives no two rows the same key.
func scattered(i int) int64 { return int64(i) * 0x5851f42d4c957f2d }

// fill merges n changes.
func (s *skewRun) fill(ctx context.Context, name string, n int, make func(i int) connectors.Change) error {
	return s.phase(name, func() error { return s.batches(ctx, n, 1+n/fillRows, make) })
}

func (s *skewRun) fillWithKeys(ctx context.Context, n int) error {
	return s.fill(ctx, "insert", n, func(i int) connectors.Change { return change(int64(1+i), scattered(i), connectors.Insert) })
}

// takeOver abandons the table as a killed node does, opens it again, and merges some changes.
func (s *skewRun) takeOver(ctx context.Context, changes []connectors.Change) error {
	ended, cancel := context.WithCancel(ctx)
	cancel()
	_ = s.m.Close(ended) // It can finish nothing, and may say so.
	lake := &readsUntilCommit{Bucket: s.lake}
	s.lake = lake
	cpuBefore, _ := usage()
	err := s.phase("takeover", func() error {
		if err := s.open(ctx); err != nil {
			return err
		}
		return s.merge(ctx, changes)
	})

	const mib = 1 << 20
	s.out.Note = fmt.Sprintf("until the commit: %.2f CPU s, %.1f MiB read, of data files %.1f",
		lake.cpuAtCommit-cpuBefore, float64(lake.all.Load())/mib, float64(lake.dataFiles.Load())/mib)
	return err
}

// scatteredUpdates returns updates of a few of the n rows of fillWithKeys.
func scatteredUpdates(n int) (updates []connectors.Change) {
	for i := range takeoverChanges {
		updates = append(updates, change(int64(1+n+i), scattered(i*n/takeoverChanges), connectors.Update))
	}
	return updates
}

func takeOverRows(ctx context.Context, s *skewRun, n int) error {
	if err := s.fillWithKeys(ctx, n); err != nil {
		return err
	}
	s.out.WantsRows = int64(n)
	if s.c.scd == 2 {
		s.out.WantsRows += takeoverChanges
	}
	return s.takeOver(ctx, scatteredUpdates(n))
}

// takeOverQueue deletes all rows but the last few, which the new owner then replaces.
func takeOverQueue(ctx context.Context, s *skewRun, n int) error {
	if err := s.fillWithKeys(ctx, n); err != nil {
		return err
	}

	remove := func(i int) connectors.Change {
		c := change(int64(1+n+i), scattered(i), connectors.Delete)
		c.After = connectors.Row{}
		return c
	}
	if err := s.fill(ctx, "delete", n-takeoverChanges, remove); err != nil {
		return err
	}

	var changes []connectors.Change
	for i := n - takeoverChanges; i < n; i++ {
		changes = append(changes, remove(i))
	}
	for i := n; i < n+takeoverChanges; i++ {
		changes = append(changes, change(int64(1+n+i), scattered(i), connectors.Insert))
	}
	s.out.WantsRows = takeoverChanges
	return s.takeOver(ctx, changes)
}

func takeOverKeyless(ctx context.Context, s *skewRun, n int) error {
	if err := s.fill(ctx, "insert", n, func(i int) connectors.Change { return keyless(1+i, int64(i), connectors.Insert) }); err != nil {
		return err
	}

	var changes []connectors.Change
	for i := range takeoverChanges {
		changes = append(changes, keyless(1+n+2*i, int64(i*n/takeoverChanges), connectors.Delete))
		changes = append(changes, keyless(2+n+2*i, int64(n+i), connectors.Insert))
	}
	s.out.WantsRows = int64(n)
	return s.takeOver(ctx, changes)
}
