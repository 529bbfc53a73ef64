package worker

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/tableio/outage"
)

// flakyDisk counts the calls of ReadInto, and makes the first one fail.
type flakyDisk struct {
	*file.Bucket
	reads atomic.Int64
}

func (d *flakyDisk) ReadInto(ctx context.Context, key string, p []byte, offset int64) (int, error) {
	if d.reads.Add(1) == 1 {
		return 0, errOutage
	}
	return d.Bucket.ReadInto(ctx, key, p, offset)
}

func startOnDisk(t *testing.T, disk objstore.Bucket) *simNode {
	n := startSimNode(t, disk, connector("c"))
	n.stop()
	n.start(func(o *Options) {
		o.OpenLake = func(context.Context, string) (objstore.Bucket, error) { return disk, nil }
	})
	return n
}

func TestATaskScansLargeLocalFilesIntoItsOwnMemory(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		disk := &flakyDisk{Bucket: expect.Must(file.Open(t.TempDir()))}
		records := inserts("orders", 1, 100)
		for _, r := range records {
			noise := make([]byte, 4<<10)
			expect.Must(rand.Read(noise))
			r.Value = bytes.Replace(r.Value, []byte(`"orders `), fmt.Appendf(nil, `"%x`, noise), 1)
		}
		appendToBronze(t, disk.Bucket, records...)

		rt := startOnDisk(t, disk).rt
		ctx := outage.With(t.Context(), silentCaller{})
		lake := expect.Must(sinkHost{rt}.Lake(ctx, disk.URL()))
		table := expect.Must(delta.Open(ctx, lake, "bronze/"+topic))

		var count int64
		for batch, err := range rows.Scan(ctx, table.Cached(), rows.Options{}) {
			expect.NoError(t, err)
			count += batch.Record.NumRows()
		}
		expect.Equal(t, count, 100)
		expect.Equal(t, disk.reads.Load() > 1, true, "the scan has used ReadInto")
	})
}

func TestALocalReadIsCountedAndRepeatedButNotAtTheEndOfItsFile(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		disk := &flakyDisk{Bucket: expect.Must(file.Open(t.TempDir()))}
		expect.NoError(t, disk.Put(t.Context(), "file", []byte("rows")))
		rt := startOnDisk(t, disk).rt
		lake := middleware.Wrapper{Bucket: expect.Must(sinkHost{rt}.Lake(t.Context(), disk.URL()))}

		ctx, cancel := context.WithTimeout(rt.sinks.Pays(t.Context(), "c"), time.Minute)
		defer cancel()

		buffer := make([]byte, 10)
		n, err := lake.ReadLocal(outage.With(ctx, silentCaller{}), "file", buffer, 1)
		expect.NoError(t, err)
		expect.Equal(t, string(buffer[:n]), "ows")
		expect.Equal(t, rt.Stats().Requests["c"].Reads, 2)
	})
}
