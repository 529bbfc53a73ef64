package silver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/admin"
)

func TestErasureFindsAMemberInRowsThatAreOlderThanItsColumn(t *testing.T) {
	t.Parallel()
	x := newAppended(t)
	x.merge(x.w.record("", `{"n":1,"user":{"id":7}}`)...)
	x.merge(x.w.record("", `{"n":2,"user":{"id":8}}`)...)
	x.appends("silver.columns.types=user.id:long")
	x.merge(x.w.record("", `{"n":3,"user":{"id":7}}`)...)
	x.merge(x.w.record("", `{"n":4,"user.id":9,"user":{"id":7}}`)...)

	column := &scrub.Column{Names: []string{"user.id"}}
	wanted := column.HashesOfJSON("user.id", nil, "7")[0]
	isErased := func(_ admin.Origin, hashes []string) bool { return slices.Contains(hashes, wanted) }
	_, err := admin.EraseRowsWith(t.Context(), x.newest().Table(), column, isErased, func(_, _ int64) {})
	x.must(err)

	if left := x.rows(); strings.Count(left, `"n":`) != 2 || !strings.Contains(left, `"n":2`) || !strings.Contains(left, `"n":4`) {
		t.Errorf("want the rows 2 and 4, got %s", left)
	}
}

func TestErasureOfAMemberReachesItsCopyAndItsOriginal(t *testing.T) {
	t.Parallel()
	x := newAppended(t)
	x.merge(x.w.record("", `{"user":{"id":"secret1","city":"Ulm"}}`)...)
	x.appends("silver.columns.types=user.id:long")
	x.merge(x.w.record("", `{"user":{"id":987654321,"city":"Ulm"}}`)...)
	x.merge(x.w.record("", `{"user":{"id":"secret2","city":"Ulm"}}`)...)

	eraser := admin.ColumnEraser{Table: x.newest().Table(), Column: &scrub.Column{Names: []string{"user.id"}}, Progress: func(_, _ int64) {}}
	_, err := eraser.Rows(t.Context())
	x.must(err)

	left := fmt.Sprint(canonicalRows(t, x.b, "silver/t"))
	if strings.Contains(left, "secret") || strings.Contains(left, "987654321") || strings.Count(left, "Ulm") != 3 {
		t.Errorf("want three rows with a city and without an ID, got %s", left)
	}
}

func TestErasureFindsRescuedValuesInTheGivenFiles(t *testing.T) {
	t.Parallel()

	x := newAppended(t)
	x.merge(x.events(`{"user id":1}`, `{"user id":"ann"}`)...)
	files := slices.Collect(x.newest().Files())
	x.merge(x.events(`{"user id":"ann"}`)...)

	column := &scrub.Column{Names: []string{"user id"}}
	for n, want := range []string{"", "s.p.t-0-2"} {
		found := ""
		given := append([]*delta.Add(nil), files[:n]...)
		x.must(admin.EachOriginIn(t.Context(), x.newest(), given, column, func(o admin.Origin, hashes []string) {
			if slices.Equal(hashes, column.HashesOfJSON("user id", nil, `"ann"`)) {
				found += o.Event
			}
		}))
		expect.Equal(t, found, want)
	}
}
