package silver_test

import (
	"math"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// onDisk merges into a table whose whole index is in runs.
type onDisk struct {
	*bench
	offset int64
}

func newOnDisk(t *testing.T, u compact.Options, change func(*config.Sink)) *onDisk {
	t.Helper()
	x := &onDisk{bench: &bench{t: t, b: mem.New("lake")}}
	conf := sinkConfig()
	change(conf)

	m, err := silver.Open(t.Context(), silver.Options{
		Bucket:      x.b,
		Path:        "silver/t",
		Connector:   "c",
		Config:      conf,
		Maintenance: u,
		DataDir:     t.TempDir(),
		IndexMemory: func() int64 { return 0 },
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(m.Abandon)
	x.m = m
	return x
}

// changes returns a change for each key from from to to, exclusive.
func (x *onDisk) changes(op connectors.Op, from, to int64) (out []connectors.Change) {
	for key := from; key < to; key++ {
		x.offset++
		out = append(out, rec(op, x.offset, key, "a", long(x.offset)))
	}
	return out
}

// Each of these merges rewrites a file, and must leave time for maintenance.
func TestCopyOnWriteIsMaintainedWithAnIndexOnDisk(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		const smallFiles = 4
		x := newOnDisk(t, compact.Options{SmallFiles: smallFiles}, func(conf *config.Sink) {
			conf.SilverMergeMode = "copy-on-write"
			conf.SilverSCDType = scd
		})
		x.merge(append(x.changes(cOp, 0, 20), x.changes(uOp, 0, 20)...)...)

		for key := range int64(2 * smallFiles) {
			x.merge(x.changes(uOp, key, key+1)...)
		}
		if s := x.m.Stats(); s.Files > smallFiles+1 || s.IndexDisk == 0 {
			t.Errorf("SCD %d: %d files after %d compactions, and %d bytes of the index on disk", scd, s.Files, s.Compactions, s.IndexDisk)
		}
		if err := x.m.Scrub(t.Context(), math.MaxInt); err != nil {
			t.Error(err)
		}
	}
}
