package checks

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

func typeOf(text string) schema.Type { return expect.Must(smt.ParseTypes("a:" + text))[0].Type }

func TestFixesNameTheMembersWhoseDeclaredTypesConflict(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ have, sent, want string }{
		{"struct<n:integer>", "struct<n:long>", "[]"},
		{"struct<n:long,p:string,q:long>", "struct<new:long,N:string,p:string,q:date>", "[N q]"},
		{"array<struct<l:array<struct<n:long>>>>", "array<struct<l:array<struct<n:string>>>>", "[l.n]"},
		{"struct<l:array<long>,s:struct<n:long>>", "struct<l:struct<n:long>,s:array<long>>", "[l s]"},
	} {
		fixes := nestedjson.Fixes{}
		addRetyped(fixes, "", typeOf(c.have), typeOf(c.sent))
		expect.Prints(t, slices.Sorted(maps.Keys(fixes)), c.want, c)
	}
}

// nest makes a the table's only column, with the type of some JSON values. A wider type has to wait.
func nest(wt *Watcher, values ...string) {
	policy := evolve.Policy{InfersStructs: true, MaxColumns: 6, MayWiden: func(_, _ schema.Type) bool { return false }}
	wt.table.Columns = evolve.New(schema.Schema{}, policy)
	for _, v := range values {
		shape := &connectors.Shape{Names: []string{"a"}}
		wt.table.Columns.Observe(connectors.Row{Shape: shape, Values: []connectors.Value{connectors.JSON(v)}}, false)
		wt.table.Columns.Sealed()
	}
}

func TestTheFixForARescuedObjectChangesAsLittleAsPossible(t *testing.T) {
	t.Parallel()

	const structs, pair = "silver.json.nested=struct", `{"m":1,"n":1}`
	for name, c := range map[string]struct{ settings, stored, rescued, text, repair string }{
		"two members":        {structs, pair, `{"n":"x"} {"m":"x"}`, "a.m, a.n|that part is NULL", ",a.m:string,a.n:string|!declares all"},
		"a continued struct": {"", pair, `{"n":"x"}`, "Values of a.n", ",a:struct<m:long,n:string>|declares all fields"},
		"a personal name":    {"", `{"user1234":1,"n":1}`, `{"n":"x"}`, "!user1234", ",a:string"},
		"a list":             {"", `[1]`, `["x"]`, "not fit", ",a:array<string>|!declares all"},
		"no object":          {structs, pair, `7`, "or one of its fields", ",a:string|!no more fields"},
		"a full struct":      {structs, `{"m":1,"n":1,"o":1}`, `{"p":1}`, "not fit", ",a:string|gets no more fields"},
		"a rewrite":          {structs, pair + ` {"n":1.5}`, `{"n":1.5}`, "not fit", "--dismiss|rewriting the table with the type struct, and"},
	} {
		wt := watcherWith(t, c.settings)
		nest(wt, strings.Fields(c.stored)...)
		w := workOn(wt)
		for raw := range strings.FieldsSeq(c.rescued) {
			w.Winners = append(w.Winners, decide.Winner{Image: &fold.Image{Rescue: map[int]string{0: raw}}})
		}
		wt.Changed(w, Drift{}, true)
		commit(w)

		n := shown(wt)[0]
		wantParts(t, n.Text, c.text, name)
		wantParts(t, n.Repair, c.repair, name)
	}
}

func TestMembersThatLackTheirDeclaredTypesNeedARebuild(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "silver.columns.mask=a.m silver.columns.types=b.n:date,a.m:date,a.n:long,orders/a.o:date")
	wt.table.Delta = wt.table.Snap.Table()
	wt.table.State.Topics = append(wt.table.State.Topics,
		mergestate.Topic{Name: "u", Table: record.TableKey(&connectors.Source{Table: "orders"})})
	nest(wt, `{"m":1,"n":1,"o":1}`)

	n := shown(wt)[0]
	expect.Contains(t, n.Text, "was set: a.o is long, not date. New")
	expect.Equal(t, n.Repair, wt.rebuild())
}
