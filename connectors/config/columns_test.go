package config

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/smt"
)

func TestRenamedTopicFeedsTheNewTable(t *testing.T) {
	t.Parallel()
	for _, set := range [][]string{{smt.TableRenamesKey, "a:c"},
		{OverrideKey("a", smt.TableRenamesKey), "a:c", OverrideKey("c", smt.TableRenamesKey), "a:c"}} {
		s, err := Parse(base(append(set, "topics", "a,c,d")...), Defaults{})
		if err != nil {
			t.Fatal(err)
		}
		if got := []string{s.SilverTable("a"), s.SilverTopic("a"), s.SilverTable("d"), s.BronzeTable("a")}; !slices.Equal(got,
			[]string{"silver/c", "c", "silver/d", "bronze/a"}) {
			t.Errorf("%v: %v", set, got)
		}
	}
}

func TestRenamedTopicMustReachTheNewTable(t *testing.T) {
	t.Parallel()
	for want, set := range map[string][]string{
		"also set topic.override.a.silver.table.renames=a:c": {OverrideKey("c", smt.TableRenamesKey), "a:c"},
		"does not read the topic a":                          {smt.TableRenamesKey, "a:c", "topics.exclude", "a"},
	} {
		if got := Validate(base(append(set, "topics", "a,c")...)).Errors(); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%v: %q", set, got)
		}
	}
}

func TestKeysOfColumnsAreChecked(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{{smt.TypesKey, "price:money", "is not column:type"}, {smt.RenamesKey, "mail", "old:new"},
		{smt.TableRenamesKey, "a:a", "old:new"}, {HistoryColumnsKey, "plan", "silver.scd.type=2"}} {
		for _, key := range []string{c[0], OverrideKey("orders", c[0])} {
			if got := Validate(base(key, c[1])).Errors(); len(got) != 1 || !strings.Contains(got[0], c[2]) {
				t.Errorf("%s=%s: %q", key, c[1], got)
			}
		}
	}
}
