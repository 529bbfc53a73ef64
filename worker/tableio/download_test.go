package tableio

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// tableWithFile returns a table that has the file f with some random bytes.
func tableWithFile(t *testing.T, url string, size int) (*storetest.Bucket, *delta.Table, []byte) {
	lake := storetest.Wrap(mem.New("lake")).WithURL(url)
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long)}}}
	table := expect.Must(delta.Create(t.Context(), lake, "t", delta.CreateOptions{Schema: columns}))

	content := make([]byte, size)
	expect.Must(rand.NewChaCha8([32]byte{}).Read(content))
	expect.NoError(t, lake.Put(t.Context(), "t/f", content))
	lake.TakeRequests()
	return lake, table, content
}

func TestALargeFileInObjectStorageIsReadInRangesAtOnce(t *testing.T) {
	for _, c := range []struct {
		url            string
		size, requests int
	}{{"s3://b", 4<<20 - 1, 1}, {"s3://b", 6<<20 + 1, 3}, {"s3://b", 20<<20 + 5, 8}, {"file:///b", 6 << 20, 1}} {
		synctest.Test(t, func(t *testing.T) {
			lake, table, content := tableWithFile(t, c.url, c.size)
			lake.Before(storetest.Read, func(context.Context, storetest.Request) error {
				time.Sleep(time.Second)
				return nil
			})

			began := time.Now()
			data := expect.Must(DownloadFile(t.Context(), table, &delta.Add{Path: "f", Size: int64(c.size)}))
			expect.Equal(t, bytes.Equal(data, content), true, c)
			expect.Equal(t, lake.Count(storetest.Read), c.requests, c)
			expect.Equal(t, time.Since(began), time.Second, "one round trip", c)
		})
	}
}

func TestAMissingOrTruncatedFileIsAnError(t *testing.T) {
	_, table, _ := tableWithFile(t, "s3://b", 5<<20)
	for path, want := range map[string]error{"f": io.ErrUnexpectedEOF, "missing": objstore.ErrNotFound} {
		_, err := DownloadFile(t.Context(), table, &delta.Add{Path: path, Size: 6 << 20})
		expect.ErrorIs(t, err, want, path)
	}
}
