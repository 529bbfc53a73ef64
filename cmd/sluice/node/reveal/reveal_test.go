package reveal

import (
	"strings"
	"testing"
)

func TestRevealed(t *testing.T) {
	const both = "transforms.r.type=ReplaceField$Value transforms.r.renames=A:a transforms.m.type=MaskField$Value "
	t.Parallel()
	props := func(text string) map[string]string {
		out := map[string]string{}
		for pair := range strings.FieldsSeq(text) {
			key, value, _ := strings.Cut(pair, "=")
			out[key] = value
		}
		return out
	}

	const (
		mask      = "transforms.m.type=org.apache.kafka.connect.transforms.MaskField$Value transforms.m.fields=ssn "
		replace   = "transforms=r transforms.r.type=ReplaceField$Value "
		router    = " transforms.r.type=RegexRouter transforms.r.regex=a transforms.r.replacement=b transforms="
		ofOrders  = "topic.override.orders.silver.columns.mask="
		predicate = "transforms.m.predicate=p predicates.p.pattern=a"
	)

	for _, c := range []struct{ old, next, want string }{
		{"silver.columns.mask=a,b", "silver.columns.mask=b", "removes a from silver.columns.mask"},
		{"silver.columns.mask=a,b", "silver.columns.mask=b,c,a", ""},
		{"silver.columns.mask=a", "silver.columns.mask=a columns.new=allow", "shows unreviewed columns with columns.new=allow"},
		{"silver.columns.mask=a", "silver.columns.mask=a columns.new=review", ""},
		{mask + "transforms=m silver.columns.mask.salt=a", mask + "transforms=m silver.columns.mask.salt=b", ""},
		{mask + "transforms=m silver.columns.mask.salt=a", mask + "transforms=m",
			"removes silver.columns.mask.salt, which protects the hashes of hidden keys"},
		{mask + "transforms=m topic.override.t.silver.columns.mask.salt=a", mask + "transforms=m",
			"removes silver.columns.mask.salt, which protects the hashes of hidden keys for the topic t"},
		{"silver.columns.mask.salt=a", "", ""},
		{"columns.new=review", "columns.new=allow", "changes or removes columns.new"},
		{"columns.new=allow", "columns.new=review", ""},
		{"columns.new=review silver.filter=a", "columns.new=review silver.filter=a", ""},
		{"silver.columns.include=a", "silver.columns.include=a columns.new=allow", "shows unreviewed columns with columns.new=allow"},
		{"silver.columns.mask=a columns.new=allow", "silver.columns.mask=a columns.new=allow", ""},
		{"topics=a silver.columns.mask=", "topics=a columns.new=allow", ""},
		{"columns.approved=t.a", "columns.approved=t.b", ""},
		{"silver.columns.mask=a silver.columns.exclude=b", "bronze.columns.exclude=a,b", ""},
		{"bronze.columns.exclude=a", "silver.columns.exclude=a", "removes a from bronze.columns.exclude"},
		{"silver.columns.mask=a", "silver.columns.exclude=a", ""},
		{"silver.columns.exclude=a", "silver.columns.mask=a", "removes a from silver.columns.exclude"},
		{"silver.columns.include=a", "silver.columns.include=a,b", "adds b to silver.columns.include"},
		{"silver.columns.include=a,b", "silver.columns.include=a", ""},
		{"column.include.list=a", "", "removes column.include.list"},
		{"", "silver.columns.include=a", ""},
		{`column.exclude.list=a{1\,2},b`, "column.exclude.list=b", `removes a{1\,2} from column.exclude.list`},
		{"field.exclude.list=a", "", "removes a from field.exclude.list"},
		{"topics.exclude=a", "", "removes a from topics.exclude"},
		{"table.include.list=a", "table.include.list=a,b", ""},
		{"table.include.list=a", "", "removes table.include.list"},
		{"silver.filter=a", "silver.filter=b", "changes or removes silver.filter"},
		{ofOrders + "a", "", "removes a from silver.columns.mask for the topic orders"},
		{ofOrders + "a", "silver.columns.mask=a", ""},
		{ofOrders + "a topic.override.orders.silver.filter=b", "",
			"removes a from silver.columns.mask for the topic orders; changes or removes silver.filter for the topic orders"},
		{"silver.columns.mask=a", "silver.columns.mask=a " + ofOrders, "removes a from silver.columns.mask for the topic orders"},
		{mask + "transforms=m", mask, "removes ssn from the transform MaskField$Value (fields)"},
		{mask + "transforms=m", mask + "transforms=m " + predicate, "removes ssn from the transform MaskField$Value (fields)"},
		{mask + "transforms=m", "transforms=x transforms.x.type=MaskField$Value transforms.x.fields=ssn", ""},
		{mask + predicate + router + "m", mask + predicate + router + "r,m", "removes ssn from the transform MaskField$Value if a (fields)"},
		{mask + predicate + router + "m", mask + predicate + router + "m,r", ""},
		{replace + "transforms.r.blacklist=a", replace + "transforms.r.exclude=a", ""},
		{both + "transforms=r,m transforms.m.fields=a", both + "transforms=m,r transforms.m.fields=a",
			"removes A:a from the renames of hidden columns"},
		{both + "transforms=r,m transforms.m.fields=A transforms.r.renames=A:b transforms.r.type=ReplaceField$Key", "",
			"removes A from the transform MaskField$Value (fields)"},
		{both + "transforms=r,m transforms.m.fields=A transforms.r.renames=A:b transforms.r.predicate=p predicates.p.pattern=a", "",
			"removes A from the transform MaskField$Value (fields)"},
		{both + "transforms=m transforms.m.fields=B", both + "transforms=r,m transforms.m.fields=B transforms.r.renames=B:c " +
			"transforms.r.predicate=p predicates.p.pattern=a", "renames B in some records before a transform can hide it"},
		{both + "transforms=m,r transforms.m.fields=A", both + "transforms=r,m transforms.m.fields=A",
			"removes A from the transform MaskField$Value (fields)"},
		{replace + "transforms.r.renames=A:a,B:b silver.columns.mask=a", replace + "silver.columns.mask=a",
			"removes A:a from the renames of hidden columns"},
		{replace + "transforms.r.renames=A:a,B:b silver.columns.mask=a", replace + "transforms.r.renames=A:a silver.columns.mask=a", ""},
		{replace + "transforms.r.include=a", replace, "removes the transform ReplaceField$Value (include)"},
	} {
		if got := strings.Join(revealed(props(c.old), props(c.next)), "; "); got != c.want {
			t.Errorf("from %s to %s: %q, want %q", c.old, c.next, got, c.want)
		}
	}
}

func TestRemovingAFilterRevealsRecords(t *testing.T) {
	t.Parallel()
	old := map[string]string{"transforms": "f", "transforms.f.type": "org.apache.kafka.connect.transforms.Filter"}
	if removed, kept := revealed(old, nil), revealed(old, old); len(removed) != 1 || len(kept) != 0 {
		t.Errorf("removing the filter reveals %q, and keeping it reveals %q", removed, kept)
	}
}
