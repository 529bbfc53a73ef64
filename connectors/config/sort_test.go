package config

import (
	"strings"
	"testing"
)

func TestSortOrderIsRefusedWithTheReason(t *testing.T) {
	t.Parallel()
	const sorts = "cdc.format=append silver.sort.by="
	for _, c := range []struct{ settings, want string }{
		{sorts + "a,b.c silver.columns.mask=a silver.columns.mask.salt=0123456789abcdef", ""},
		{"topic.override.t.cdc.format=append topic.override.t.silver.sort.by=a", ""},
		{sorts + "a topic.override.t.silver.keys=id topic.override.t.silver.sort.by=none", ""},
		{"silver.sort.by=a", "only appended tables"},
		{sorts + "a silver.keys=id", "a table with a key"},
		{sorts + "a topic.override.t.silver.keys=id", "a table with a key"},
		{sorts + "a,a", "listed twice"},
		{sorts + "day(at)", "plain columns"},
		{sorts + "bucket(16,id)", "plain columns"},
		{sorts + "a.b silver.columns.exclude=a", "silver.columns.exclude leaves out"},
		{sorts + "a bronze.columns.exclude=a", "bronze.columns.exclude leaves out"},
		{sorts + "a.b silver.columns.mask=a", "part of a column"},
		{sorts + "b,a silver.columns.exclude=a", "leaves out the values of a"},
		{sorts + "a silver.columns.types=a:long,b:array<long>", ""},
		{sorts + "a silver.columns.types=a:array<long>", "nested type"},
	} {
		_, err := parseSettings(c.settings)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", c.settings, err, c.want)
		}
	}
}
