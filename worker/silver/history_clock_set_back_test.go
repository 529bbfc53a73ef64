package silver_test

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// If the source's clock is set back past many versions of a key, their rows are read a few times, not once per version.
func TestClockSetBackAfterManyVersions(t *testing.T) {
	t.Parallel()
	const n = 20
	lake := mem.New("lake")
	b := storetest.Wrap(lake)
	conf := sinkConfig()
	asHistory(conf)
	x := &bench{t: t, b: lake, m: openSilver(t, b, conf, "silver/t")}
	for i := range int64(n) {
		x.merge(rec(uOp, 10+i, 1, "a", long(i)))
	}

	b.TakeRequests()
	late := rec(uOp, 50, 1, "a", long(50))
	late.SourceTsNs = 5e9
	x.merge(late)
	reads := slices.DeleteFunc(b.Requests(storetest.Get), func(r storetest.Request) bool { return !strings.HasSuffix(r.Key, ".parquet") })
	if got := len(reads); got > 3*n {
		t.Errorf("%d reads for %d versions", got, n)
	}
	if got := strings.Count(x.versions(), "-00:05"); got != n {
		t.Errorf("%d versions end by the clock:\n%s", got, x.versions())
	}
}
