package succession

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/internal/testkit/migrations"
)

// hiding returns the policy of a list of hidden names.
func hiding(names ...string) Policy {
	listed := func(name string) bool { return slices.Contains(names, name) }
	return Policy{Hid: listed, Shows: func(name string) bool { return !listed(name) }}
}

func TestExposedColumns(t *testing.T) {
	old := strings.Fields("id secret a b")
	for _, c := range []struct{ migration, now, byNames, inOrder string }{
		{"nothing", "id secret a b", "", ""},
		{"a column is added", "id secret a b c", "", ""},
		{"a column is added in front", "c id secret a b", "", ""},
		{"others are dropped", "secret b", "", ""},
		{"it is dropped", "id a b", "", ""},
		{"another is renamed", "id secret c b", "", ""},
		{"it is renamed", "id c a b", "c", "c"},
		{"it is dropped, and another is added", "id a b c", "c", "c"},
		{"it is swapped", "id a secret b", "", "a"},
		{"it is renamed, and its name is used again", "id c a b secret", "", "c a"},
		{"a column is added in its place", "id c secret a b", "", "c"},
		{"it replaces a later column", "id b a", "", "b"},
		{"it takes the name of an earlier column", "c id a b", "c", "c id"},
	} {
		now := strings.Fields(c.now)
		byNames, _ := Columns(Named(old), Named(now)).Exposed(hiding("secret"))
		inOrder, _ := Columns(InOrder(old), InOrder(now)).Exposed(hiding("secret"))
		if strings.Join(byNames, " ") != c.byNames || strings.Join(inOrder, " ") != c.inOrder {
			t.Errorf("%s: got %q by names and %q in order, want %q and %q", c.migration, byNames, inOrder, c.byNames, c.inOrder)
		}
	}
}

func TestTheMigrationsThatAllCallersRun(t *testing.T) {
	table := func(identity string, columns []migrations.Column) Table {
		t := Table{Identity: identity, Ordered: true}
		for _, c := range columns {
			t.Columns = append(t.Columns, Column{c.Name, c.Number})
		}
		return t
	}

	for _, m := range migrations.All {
		for identity, want := range map[string]string{"7": m.Exposed, "": m.Suspect} {
			got, _ := Columns(table(identity, migrations.Before), table(identity, m.After)).Exposed(hiding(migrations.Hidden.Name))
			if strings.Join(got, " ") != want {
				t.Errorf("%s, with the identity %q: got %q, want %q", m.Name, identity, got, want)
			}
		}
	}
}

// migrate applies random drops, additions and renames. With reuse, a column may get a name that another one had.
func migrate(t *rapid.T, old Table, reuse bool) Table {
	now := old
	now.Columns = slices.Clone(old.Columns)
	for step := range rapid.IntRange(0, 8).Draw(t, "steps") {
		name := fmt.Sprint("new", step)
		if free := without(old.names(), now.names()); reuse && len(free) > 0 {
			name = rapid.SampledFrom(append(free, name)).Draw(t, "name")
		}

		i := rapid.IntRange(0, len(now.Columns)).Draw(t, "place")
		switch {
		case i == len(now.Columns) || rapid.Bool().Draw(t, "add"):
			now.Columns = slices.Insert(now.Columns, i, Column{name, 100 + step})
		case rapid.Bool().Draw(t, "drop"):
			now.Columns = slices.Delete(now.Columns, i, i+1)
		default:
			now.Columns[i].Name = name
		}
	}

	return now
}

// Without numbers, a name that is used again can look like no change at all. Only swaps are promised then.
func TestNoRenameExposesAValueWithoutAReport(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		old := Table{Columns: []Column{{"a", 1}, {"b", 2}, {"c", 3}, {"d", 4}, {"e", 5}}}
		hidden := rapid.SliceOfNDistinct(rapid.SampledFrom(old.names()), 1, 3, rapid.ID).Draw(t, "hidden")
		var now Table
		switch rapid.SampledFrom([]string{"numbers", "names", "order", "swaps"}).Draw(t, "evidence") {
		case "numbers":
			old.Identity = "7"
			now = migrate(t, old, true)
		case "names":
			now = migrate(t, old, false)
		case "order":
			old.Ordered = true
			now = migrate(t, old, false)
		case "swaps":
			old.Ordered = true
			now = InOrder(rapid.Permutation(old.names()).Draw(t, "names"))
			for i := range now.Columns {
				now.Columns[i].Number = i + 1
			}
		}

		var want []string
		for _, c := range now.Columns {
			if slices.Contains(hidden, old.numbered(c.Number)) && !slices.Contains(hidden, c.Name) {
				want = append(want, c.Name)
			}
		}

		got, _ := Columns(old, now).Exposed(hiding(hidden...))
		if missed := without(want, got); missed != nil {
			t.Fatalf("%v are not reported in %v", missed, now)
		}
		if wrong := without(got, want); old.Identity != "" && wrong != nil {
			t.Fatalf("%v are reported in %v, although the numbers rule them out", wrong, now)
		}
	})
}

func TestAHistoryThatReturnsToALayoutSuggestsNoRename(t *testing.T) {
	with, lacking := InOrder([]string{"id", "secret", "n"}), InOrder([]string{"id", "n"})
	if steps := History([]Table{with, lacking, with}); len(steps) > 0 {
		t.Errorf("got %v", steps)
	}
	if steps := History([]Table{lacking, with}); len(steps) != 1 || !steps[0].MayBe("secret") {
		t.Errorf("n may have been renamed and added again, but got %v", steps)
	}
}

func TestLikelyRenames(t *testing.T) {
	m := Columns(Named(strings.Fields("id text1 text2 int1")), Named(strings.Fields("id date1 text3")))
	got := m.LikelyRenames(func(old, now string) bool { return old[:3] == now[:3] })
	if want := map[string]string{"text3": "text1"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestSimilarNamesArePairedFirst(t *testing.T) {
	m := Columns(InOrder(strings.Fields("id note mail")), InOrder(strings.Fields("id email extra")))
	got := m.LikelyRenames(func(string, string) bool { return true })
	if want := map[string]string{"email": "mail", "extra": "note"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestSameTable(t *testing.T) {
	old := Named(strings.Fields("a b c d"))
	old.Identity = "7"

	for now, want := range map[string]Likelihood{
		"":          Unrelated,
		"a x":       Unrelated,
		"a b x":     HalfOfColumns,
		"a b c":     MostColumns,
		"a b c d e": AllColumns,
		"d c b a":   SameColumns,
	} {
		if got := SameTable(old, Named(strings.Fields(now))); got != want {
			t.Errorf("with the columns %q: got %d, want %d", now, got, want)
		}
	}

	if SameTable(old, Table{Identity: "7"}) != Identical || SameTable(Table{}, Table{}) != Unrelated {
		t.Error("only an identity relates tables without columns")
	}
}

func TestInSeries(t *testing.T) {
	for names, want := range map[string]bool{
		"log_2025_12 log_2026_01":       true,
		"log_y2025m9 log_y2025m10":      true,
		"Log_Nov Log_Dec":               true,
		"orders purchases":              false,
		"orders orders_2":               false,
		"orders Orders":                 false,
		"market decket":                 false,
		"users_v1 users_v2":             false,
		"log_v2_nov2025 log_v2_dec2025": true,
	} {
		a, b, _ := strings.Cut(names, " ")
		if InSeries(a, b) != want {
			t.Errorf("%s: want %t", names, want)
		}
	}
}

func TestMayContinue(t *testing.T) {
	const users = "app.users id email phone pin"
	table := func(text string) Observed {
		text, unplanned := strings.CutSuffix(text, " (no key)")
		text, hadRows := strings.CutSuffix(text, " (had rows)")
		text, document := strings.CutSuffix(text, " (document)")
		words := strings.Fields(text)
		schema, name, _ := strings.Cut(words[0], ".")
		return Observed{Schema: schema, Name: name, Columns: words[1:], Unplanned: unplanned, Document: document, HadRows: hadRows}
	}

	for _, c := range []struct {
		old, now string
		want     bool
	}{
		{users, "app.people id email phone pin", true},
		{users, "old.users id email phone pin", true},
		{users, "app.users_2025_11 id email phone pin", true},
		{users, "app.people id email phone pin city", true},
		{users, "app.users_new id email phone code", true},
		{users, "app.users_backup id pin", true},
		{users, "app.extract id pin (no key)", true},
		{users + " city", "app.people id mail phone pin city", true},
		{"app.tags id name", "app.tags_old id name", true},
		{"app.log_2025_11 id ip", "app.log_2025_12 id ip", true},
		{"app.guests id hotel email nights", "app.lodgers id hotel mail nights", true},
		{"app.tenants id flat phone rent", "app.renters id flat mobile rent (had rows)", true},
		{"shard1.users id pin", "shard2.users id pin", true},
		{users + " a1 a2 a3 a4", "app.people id email phone pin city (document)", true},

		{users, "app.cards id pin", false},
		{users, "app.cards id pin owner expiry", false},
		{users, "app.suppliers id email phone vat", false},
		{users, "crm.users id email phone vat", false},
		{users, "app.users_roles id user_id role", false},
		{"app.users id name pin", "app.cards id name pin expiry", false},
		{"app.tags id name", "app.colors id name", false},
		{"app.tenants id flat phone rent", "app.offers id flat agent rent", false},
		{"app.users id name email", "app.shops id name email vat (had rows)", false},
		{"app.staff id full_name dept salary ssn", "app.roles id full_name dept salary grade", false},
		{"app.users _id name", "app.colors _id name", false},
		{users + " a1 a2 a3 a4", "app.people id email phone pin city", false},
		{users + " a1 a2 a3 a4", "app.cards id pin owner (document)", false},
	} {
		if got := table(c.now).MayContinue(table(c.old)); got != c.want {
			t.Errorf("%s after %s: got %t", c.now, c.old, got)
		}
	}
}
