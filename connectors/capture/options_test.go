package capture

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func patterns(t *testing.T, exprs ...string) []*regexp.Regexp {
	t.Helper()
	var all []*regexp.Regexp
	for _, expr := range exprs {
		pattern, err := Pattern(expr)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, pattern)
	}

	return all
}

func TestListsSelectWholeNamesInAnyCase(t *testing.T) {
	o := &Options{
		Schemas: List{Exclude: patterns(t, "audit")},
		Tables:  List{Include: patterns(t, `.*\.orders|shop\.items`, `shop\.log.*`), Exclude: patterns(t, `.*_old`)},
	}

	for id, want := range map[TableID]bool{
		{"shop", "orders"}:    true,
		{"SHOP", "Items"}:     true,
		{"shop", "log\nbook"}: true,
		{"audited", "orders"}: true,
		{"audit", "orders"}:   false,
		{"shop", "orders2"}:   false,
		{"myshop", "items"}:   false,
		{"shop", "log_old"}:   false,
	} {
		if o.Wants(id) != want {
			t.Errorf("Wants(%q) is not %t", id, want)
		}
	}

	if _, err := Pattern("a)(b"); err == nil {
		t.Error("a pattern that is only valid between parentheses is accepted")
	}
}

func TestKeyColumns(t *testing.T) {
	o := &Options{KeyColumns: []KeyColumns{
		{patterns(t, "s.orders")[0], patterns(t, "c", "a|c")},
		{patterns(t, "s.wrong")[0], patterns(t, "a", "absent")},
		{patterns(t, "s.items")[0], patterns(t, "a")},
	}}

	for _, c := range []struct {
		table, primary string
		want           []int
		problem        string
	}{
		{"orders", "b", []int{2, 0}, ""},
		{"items", "b", []int{0}, ""},
		{"other", "b", []int{1}, ""},
		{"wrong", "b", nil, "does not exist"},
		{"other", "absent", nil, "column absent of the key"},
	} {
		id := TableID{"s", c.table}
		table, err := o.NewTable(id, []Column{{Name: "a"}, {Name: "b"}, {Name: "c"}}, []string{c.primary})

		if c.problem != "" {
			f, ok := errors.AsType[*Finding](err)
			if !ok || f.Table != id || !strings.Contains(f.Text, c.problem) {
				t.Errorf("%s: got the error %v, want %q", id, err, c.problem)
			}
		} else if err != nil || !slices.Equal(table.Key, c.want) {
			t.Errorf("%s: got %v, %v, want the key %v", id, table, err, c.want)
		}
	}
}

func TestAnExcludedColumnIsOnlyNeededInTheKey(t *testing.T) {
	table := orders(t, &Options{Columns: List{Include: patterns(t, "public.orders.note")}})
	got := []bool{table.Needs(0), table.Needs(1), table.Needs(2)}
	if !slices.Equal(got, []bool{true, true, false}) {
		t.Errorf("the needed columns are %v", got)
	}
}

func TestTablesAreOrderedBySchemaAndName(t *testing.T) {
	ids := []TableID{{"b", "a"}, {"a", "z"}, {"a", "b"}}
	slices.SortFunc(ids, TableID.Compare)
	if got := fmt.Sprint(ids); got != "[a.b a.z b.a]" {
		t.Errorf("the order is %s", got)
	}
}

func TestACloneOutlivesTheReuseOfItsRow(t *testing.T) {
	show := func(r *Row) string {
		var values []string
		for i := range r.Len() {
			values = append(values, string(r.Value(i)))
		}
		return fmt.Sprintf("%q %s %v", values, r.Ref, r.Losses)
	}

	r := row("123")
	r.AddOmitted()
	r.AddNull()
	r.Ref = []byte("old")
	r.Losses = []Loss{{Column: "a"}}
	clone := r.Clone()

	r.Reset()
	r.Add(append(r.Buf(), "45"...))
	r.Ref = append(r.Ref, "new"...)
	r.Losses = append(r.Losses, Loss{Column: "b"})
	if got := show(clone) + ", " + show(r); got != `["123" "" "null"] old [{a }], ["45"] new [{b }]` {
		t.Errorf("the clone and the row are %s", got)
	}
}

func TestOnlyAVerdictWithoutDifferencesIsEqual(t *testing.T) {
	for _, v := range []Verdict{{Error: "failed"}, {Missing: 1}, {Extra: 1}, {Different: 1}, {Missing: 1, Extra: 1}} {
		if v.Equal() {
			t.Errorf("%+v is equal", v)
		}
	}
	if v := (Verdict{Rows: 5}); !v.Equal() {
		t.Errorf("%+v is not equal", v)
	}
}

func TestTextsOfErrors(t *testing.T) {
	for want, err := range map[string]error{
		`^cause$`:                &Finding{Text: "cause"},
		`^cause\. [^.]+:\nFIX;$`: &Finding{Text: "cause.", Repair: "FIX;"},
		`^gap$`:                  &GapError{Text: "gap"},
		`^busy$`:                 &BusyError{Text: "busy", Repair: "FIX;"},
	} {
		if !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("%q does not match %s", err, want)
		}
	}
}
