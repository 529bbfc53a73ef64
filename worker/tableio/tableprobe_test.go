package tableio

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhenAMissingTableIsListedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		url, newObject string
		after          time.Duration
		want           bool
	}{
		"nothing has changed": {"s3://lake", "other", time.Hour, false},
		"a first commit":      {"s3://lake", "t/_delta_log/" + commitName(0), 0, true},
		"a restored table":    {"s3://lake", "t/_delta_log/_last_checkpoint", 0, true},
		"after a long time":   {"s3://lake", "other", listEvery, true},
		"a disk":              {"file:///lake", "other", 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var opener Opener
			lake := storetest.Wrap(mem.New("lake")).WithURL(c.url)
			_, err := opener.Open(t.Context(), lake, "t")
			expect.Equal(t, errors.Is(err, delta.ErrNotTable), true, name)

			expect.NoError(t, lake.Put(t.Context(), c.newObject, []byte("{}")))
			time.Sleep(c.after)
			lake.Fail(storetest.List, "", objstore.ErrPermission)
			_, err = opener.Open(t.Context(), lake, "t")
			expect.Equal(t, []bool{errors.Is(err, objstore.ErrPermission), errors.Is(err, delta.ErrNotTable)}, []bool{c.want, !c.want}, name, err)
		})
	}
}

func TestOnlyTheLastVersionIsTheNewest(t *testing.T) {
	lake := storetest.Wrap(mem.New("lake"))
	for _, version := range []int64{3, 4} {
		expect.NoError(t, lake.Put(t.Context(), "t/_delta_log/"+commitName(version), nil))
	}
	for version := range int64(6) {
		expect.Equal(t, expect.Must(IsNewest(t.Context(), lake, "t", version)), version == 4, version)
	}

	_, err := HasTable(t.Context(), lake.Fail(storetest.Stat, "", objstore.ErrPermission), "t")
	expect.Equal(t, errors.Is(err, objstore.ErrPermission), true, "an outage is not a missing table")
}
