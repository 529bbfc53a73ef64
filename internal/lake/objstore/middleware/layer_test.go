package middleware

import (
	"context"
	"fmt"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestALayerSeesEachStepOfAnUploadAndNoOtherOperation(t *testing.T) {
	var steps []string
	lake := Wrap(mem.New("lake"), Upload, func(_ context.Context, r Request, next func() error) error {
		steps = append(steps, fmt.Sprintf("%s %d:%s", r.Key, r.Offset, r.Data))
		return next()
	})

	w := expect.Must(lake.Create(t.Context(), "a"))
	expect.Equal(t, expect.Must(w.Write([]byte("row"))), 3)
	expect.Equal(t, expect.Must(w.Write([]byte("s"))), 1)
	expect.NoError(t, w.Close())
	expect.NoError(t, lake.Put(t.Context(), "b", nil))

	expect.Equal(t, steps, []string{"a 0:row", "a 3:s", "a 4:"})
	expect.Equal(t, string(expect.Must(lake.Get(t.Context(), "a"))), "rows")
	expect.Equal(t, IsLocal(lake), false)
}

func TestWhatAKeyIs(t *testing.T) {
	for key, want := range map[string]string{
		"s/t/_delta_log/07.json":               "commit 07 of s/t",
		"s/t/_delta_log/07.crc":                "",
		"s/t/_delta_log/07.checkpoint.parquet": "",
		"s/t/_sluice/state.json":               "",
		"s/t/day=1/a.parquet":                  "data",
	} {
		r := Request{Op: PutIfAbsent, Key: key}
		got := ""
		if table, version, ok := r.Commit(); ok {
			got = "commit " + version + " of " + table
		}
		if r.IsDataFile() {
			got += "data"
		}
		expect.Equal(t, got, want, key)
	}
}
