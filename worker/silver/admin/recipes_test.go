package admin

import (
	"fmt"
	"reflect"
	"testing"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/connectors/store/mem"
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
