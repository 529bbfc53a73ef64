package silver_test

import (
	"slices"
	"testing"

	"sluice.io/sluice/worker/silver/admin"
)

// rebuildAfterACrash is rebuild for a task that is killed between creating the new table and its first merge into it.
func (x *watched) rebuildAfterACrash(merge func()) {
	x.t.Helper()
	ctx := x.t.Context()
	folder, err := admin.BeginRebuild(ctx, x.b, "silver/t", nil)
	x.must(err)
	x.open("silver/t/" + folder)
	merge()
	x.m = nil
	x.must(x.b.Delete(ctx, "silver/t/"+folder+"/_delta_log/00000000000000000001.json"))
	x.open("silver/t/" + folder)
	merge()
	x.must(x.m.Close(ctx))
	if done, err := admin.TakePlace(ctx, x.b, "silver/t", folder, "c", x.m.Log); !done {
		x.t.Fatalf("not rebuilt: %v", err)
	}
	x.open("silver/t")
}

func TestRebuildWithAKeyThatIsNotUnique(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	changes := slices.Concat(
		x.w.pg("c", 10, 10, 1, `{"id":1,"team":"a","mail":"x"}`),
		x.w.pg("c", 11, 11, 2, `{"id":2,"team":"a","mail":"y"}`),
		x.w.pg("c", 12, 12, 3, `{"id":3,"team":"b","mail":"z"}`))

	x.merge(changes...)
	x.set("silver.keys=mail")
	x.rebuild(changes)
	x.expect("a unique key", 3)

	x.set("silver.keys=TEAM")
	x.rebuildAfterACrash(func() { x.merge(changes...) })
	x.expect("a shared key", 2, "keys-collide", "at least 1 rows", "silver.keys=mail")

	x.set("silver.keys=mail")
	x.rebuild(changes)
	x.expect("the earlier key", 3)
}
