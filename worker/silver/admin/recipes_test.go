package admin

import (
	"errors"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// goldenRecipes is a value of PropRecipes as release 0.7 writes it. It must never change.
const goldenRecipes = `{"version":1,"eras":[{"decoding":"e3b0c44298fc","renames":"a:b","types":"b:long","computed":"{'c': 1}",` +
	`"filter":"true","partitions":["day(at)"],"masks":["m"],"excluded":["x"],"included":["i"],"lifted":["u.id"],"structs":true,` +
	`"unsure":true,"until":{"t:0":5},"late":2},{"decoding":"e3b0c44298fc"}],"imported":{"filter":"true"},"earlier":[{"masks":["e"]}]}`

func TestRecipesOfRelease07(t *testing.T) {
	first := smt.Recipe{
		Decoding:   "e3b0c44298fc",
		Renames:    "a:b",
		Types:      "b:long",
		Computed:   "{'c': 1}",
		Filter:     "true",
		Partitions: []string{"day(at)"},
		Masks:      []string{"m"},
		Excluded:   []string{"x"},
		Included:   []string{"i"},
		Lifted:     []string{"u.id"},
		Structs:    true,
		Unsure:     true,
	}

	want := NewRecipes(first)
	want.Eras = []Era{{Recipe: first, Until: map[string]int64{"t:0": 5}, Late: 2}, {Recipe: smt.RecipeOf(nil)}}
	want.Earlier = []smt.Recipe{{Masks: []string{"e"}}}

	table, err := delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}},
		Configuration: map[string]string{PropRecipes: goldenRecipes},
	})
	if err != nil {
		t.Fatal(err)
	}

	got, err := RecipesOf(table.Cached(), smt.Recipe{})
	if err != nil || !reflect.DeepEqual(got, want) || want.String() != goldenRecipes {
		t.Errorf("read %+v (%v), and wrote %s", got, err, want)
	}
}

func TestRecipesInAnUnknownFormatAreRefused(t *testing.T) {
	t.Parallel()

	for _, text := range []string{`{"version":2,"eras":[{}]}`, `{"version":1}`, `{"version":1,"eras":[{}],"earlier":7}`} {
		_, err := NextRecipes(tableOf(t, map[string]string{PropRecipes: text}).Cached(), smt.Recipe{})
		expect.Error(t, err, "upgrade the node", text)
	}
}

func TestATableOfRelease06IsAssumedToHaveThePresentRecipe(t *testing.T) {
	t.Parallel()

	old := tableOf(t, map[string]string{"owner": "ann"})
	expect.NoError(t, RecordRecipes(t.Context(), old, masking("a")))

	want := NewRecipes(smt.Recipe{Masks: []string{"a"}, Unsure: true})
	expect.Equal(t, expect.Must(RecipesOf(old.Cached(), masking("b"))), want)
	expect.Equal(t, expect.Must(NextRecipes(old.Cached(), masking("a"))), want.String())
}

func TestOnlyTheNewestEarlierRecipesAreKept(t *testing.T) {
	t.Parallel()

	var r Recipes
	for i := range 2 * (maxRecipes + 1) {
		r.remember(masking(fmt.Sprint(i / 2)))
	}
	expect.Equal(t, len(r.Earlier), maxRecipes)
	expect.Equal(t, r.Earlier[0], masking("1"))
}

func TestNeitherAnAppendNorARefusalMakesAChangeOfPropertiesStartOver(t *testing.T) {
	t.Parallel()

	for _, refusal := range []string{"", "access denied"} {
		synctest.Test(t, func(t *testing.T) {
			shared, edits := tableOf(t, map[string]string{"owner": "ann"}), 0
			err := editProperties(t.Context(), shared, func(s *delta.Snapshot, properties map[string]string) error {
				edits++
				properties["owner"] = "bob"
				if refusal != "" {
					shared.Bucket().(*storetest.Bucket).Fail(storetest.Write, "s/", errors.New(refusal))
					return nil
				}

				b := columnar.NewBuilder(s.Schema())
				b.AppendInt(0, 1)
				batches := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }

				c := shared.NewCommit(s)
				c.Append(expect.Must(rows.WriteFile(t.Context(), s, fmt.Sprint(edits), s.Schema(), batches, rows.WriteOptions{})))
				return c.Do(t.Context()).Err
			})

			expect.Error(t, err, refusal)
			expect.Equal(t, edits, 1, refusal)
			expect.Equal(t, lastCommit(t, shared).Operation == "SET TBLPROPERTIES", refusal == "")
		})
	}
}
