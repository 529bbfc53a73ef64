package publisher

import (
	"context"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAMissingDirectoryProvesNothingAboutALakeInABucket(t *testing.T) {
	t.Parallel()

	dir := t.TempDir()
	expect.Equal(t, IsTableGone(t.Context(), dir, dir+"/t"), true)
	expect.Equal(t, IsTableGone(t.Context(), "mem://lake", dir+"/t"), false)
}

func TestATableIsGoneOnlyIfTheLakesServiceShowsNoLog(t *testing.T) {
	t.Parallel()

	with := func(key string) objstore.Bucket {
		b := mem.New("old")
		expect.NoError(t, b.Put(t.Context(), key, nil))
		return b
	}

	const lake, table = "mem://lake", "mem://old/t"
	for name, c := range map[string]struct {
		lake, url, opened string
		bucket            objstore.Bucket
		isGone            bool
	}{
		"only data is left":     {lake, table, table, with("a.parquet"), true},
		"the lake's parameters": {lake + "?region=a", table, table + "?region=a", with("a.parquet"), true},
		"a log":                 {lake, table, table, with("_delta_log/7.json"), false},
		"it cannot be listed":   {lake, table, table, storetest.Wrap(mem.New("old")).Fail(storetest.List, "", objstore.ErrPermission), false},
		"it cannot be opened":   {lake, table, table, nil, false},
		"another service":       {lake: lake, url: "memo://old/t"},
		"its own parameters":    {lake: lake, url: table + "?region=b"},
		"a fragment":            {lake: lake, url: table + "#a"},
		"an escape":             {lake: lake, url: table + "%41"},
		"a user":                {lake: lake, url: "mem://user@old/t"},
	} {
		opened := ""
		ctx := testhook.With(t.Context(), func(_ context.Context, url string) (objstore.Bucket, error) {
			opened = url
			if c.bucket == nil {
				return nil, objstore.ErrPermission
			}
			return c.bucket, nil
		})

		expect.Equal(t, IsTableGone(ctx, c.lake, c.url), c.isGone, name)
		expect.Equal(t, opened, c.opened, name)
	}
}
