package silver_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/parquetpages"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// compactWith opens the table with some options, and maintains it until nothing is due or a step fails.
func (b *bench) compactWith(o silver.Options) error {
	o.Path, o.Connector, o.Config = "silver/t", "c", sinkConfig()
	o.Maintenance.Manual = true
	b.m = expect.Must(silver.Open(b.t.Context(), o))
	for range 100 {
		did, err := b.m.Maintain(b.t.Context())
		if err != nil {
			return err
		}
		if !did {
			return nil
		}
	}

	return errors.New("maintenance does not end")
}

func TestMergesFindTheirRowsHoweverTheCommitOfACompactionEnds(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		rival   func(*bench)
		failure error
		files   int
	}{
		"another writer replaces the files": {func(b *bench) { b.copies(func(c *delta.Commit, old, _ *delta.Add) { c.Remove(old) }) }, nil, 2},
		"another writer adds the same rows": {func(b *bench) { b.copies(func(*delta.Commit, *delta.Add, *delta.Add) {}) }, nil, 3},
		"the store refuses":                 {nil, errors.New("access denied"), 2},
		"the store does not answer":         {nil, objstore.ErrUnknownOutcome, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			x := newBench(t, nil)
			x.merge(rec(cOp, 1, 1, "a", long(1)))
			before := x.merge(rec(cOp, 2, 2, "a", long(1))).Version
			lake := storetest.Wrap(x.b).Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
				if !isCommit(r) || !strings.Contains(string(r.Data), "OPTIMIZE") {
					return nil
				}
				if c.rival != nil && x.snapshot().Version == before {
					c.rival(x)
				}
				return c.failure
			})

			err := x.compactWith(silver.Options{Bucket: lake, Maintenance: compact.Options{SmallFiles: 2}})
			expect.Equal(t, errors.Is(err, c.failure), true, name, err)
			expect.Equal(t, x.snapshot().NumFiles(), c.files, name)

			x.merge(rec(uOp, 3, 1, "a", long(2)), rec(dOp, 4, 2))
			x.want(`{"a":2,"id":1}`)
			x.sound()
			expect.Equal(t, x.m.Stats().Mismatches, 0, name)
		})
	}
}

func TestOnlyTheFileThatSparkMisreadsIsReplacedAndNotDuringABacklog(t *testing.T) {
	t.Parallel()

	x := newBench(t, nil)
	var inserts []connectors.Change
	for id := range int64(200) {
		inserts = append(inserts, rec(cOp, id+1, id))
	}
	x.merge(inserts[1:]...)

	x.copies(func(c *delta.Commit, old, twin *delta.Add) {
		data := expect.Must(x.b.Get(t.Context(), "silver/t/"+old.Path))
		data = expect.Must(parquetpages.Misread(data, "_event_id"))
		expect.NoError(t, x.b.Put(t.Context(), "silver/t/"+twin.Path, data))
		twin.Size, twin.Tags = int64(len(data)), nil
		twin.Written = &delta.Written{Size: twin.Size, Rows: 199}
		c.Remove(old)
	})

	expect.NoError(t, x.compactWith(silver.Options{Bucket: x.b, Maintenance: compact.Options{SmallFiles: -1}}))
	x.merge(at(inserts[0], 1))
	want := canonicalRows(t, x.b, "silver/t")

	for _, behind := range []bool{true, false} {
		expect.NoError(t, x.compactWith(silver.Options{Bucket: x.b, Behind: func() bool { return behind }}))
		expect.Equal(t, strings.Contains(x.files(), "twin"), behind)
	}

	expect.Equal(t, strings.Count(x.files(), "opt-"), 1, x.files())
	expect.Equal(t, x.snapshot().NumFiles(), 2)
	expect.Equal(t, canonicalRows(t, x.b, "silver/t"), want)
}
