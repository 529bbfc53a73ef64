package reveal

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func propertiesOf(text string) map[string]string {
	out := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		out[key] = value
	}
	return out
}

func TestRevealed(t *testing.T) {
	const both = "transforms.r.type=ReplaceField$Value transforms.r.renames=A:a transforms.m.type=MaskField$Value "
	t.Parallel()
	const (
		mask      = "transforms.m.type=org.apache.kafka.connect.transforms.MaskField$Value transforms.m.fields=ssn "
		replace   = "transforms=r transforms.r.type=ReplaceField$Value "
		router    = " transforms.r.type=RegexRouter transforms.r.regex=a transforms.r.replacement=b transforms="
		ofOrders  = "topic.override.orders.silver.columns.mask="
		predicate = "transforms.m.predicate=p predicates.p.pattern=a"
		flatten   = " transforms.r.type=Flatten$Value transforms="

		addsR, changesM = "adds, moves or changes the transform r" + mayUndo, "removes or changes the transform m" + mayUndo
		changesR        = "removes or changes the transform r" + mayUndo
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
		{mask + "transforms=m", mask, changesM},
		{mask + "transforms=m", mask + "transforms=m " + predicate, changesM},
		{mask + "transforms=m", mask + "transforms=m transforms.m.fields=pin", changesM},
		{mask + "transforms=m", mask + "transforms=m transforms.m.fields=pin,ssn", ""},
		{mask + "transforms=m", "transforms=x transforms.x.type=MaskField$Value transforms.x.fields=ssn", ""},
		{mask + "transforms=m " + predicate, mask + "transforms=m transforms.m.predicate=q predicates.q.pattern=a", ""},
		{mask + "transforms=m " + predicate, mask + "transforms=m " + predicate + "b", changesM},
		{mask + predicate + router + "m", mask + predicate + router + "r,m", addsR},
		{mask + "transforms=m", mask + flatten + "r,m", addsR},
		{mask + flatten + "r,m", mask + flatten + "m,r", changesM},
		{mask + "transforms=m", mask + replace + "transforms.r.exclude=a transforms=r,m", ""},
		{mask + "transforms=m", mask + "transforms.f.type=Filter transforms=f,m", ""},
		{"silver.columns.exclude=a", "silver.columns.exclude=a" + flatten + "r", addsR},
		{ofOrders + "a", ofOrders + "a" + flatten + "r", addsR},
		{"silver.columns.mask=a" + flatten + "r", "silver.columns.mask=a", changesR},
		{"topics.exclude=a columns.new=allow", "topics.exclude=a columns.new=allow" + flatten + "r", ""},
		{flatten + "r", "", ""},
		{replace + "transforms.r.blacklist=a", replace + "transforms.r.exclude=a", ""},
		{both + "transforms=m transforms.m.fields=A", both + "transforms=r,m transforms.m.fields=A", addsR},
		{replace + "transforms.r.renames=A:a silver.columns.mask=a", replace + "transforms.r.renames=A:b silver.columns.mask=a", addsR},
		{replace + "transforms.r.renames=A:a", replace + "transforms.r.renames=A:b", ""},
		{replace + "transforms.r.include=a,b", replace + "transforms.r.include=a", ""},
		{replace + "transforms.r.include=a", replace + "transforms.r.include=a,b", changesR},
		{replace + "transforms.r.include=a", replace, addsR},
		{"silver.columns.mask=a", "silver.columns.mask=a silver.columns.renames=a:b", "changes silver.columns.renames" + mayUndo},
		{ofOrders + "a", ofOrders + "a topic.override.items.silver.columns.renames=a:b", ""},
		{"silver.columns.exclude=pin", "silver.columns.exclude=pin silver.columns.computed={'x':after.pin}",
			"reads pin in silver.columns.computed"},
		{"silver.columns.exclude=pin", "silver.columns.exclude=pin silver.columns.computed={'x':after.total}", ""},
		{"silver.columns.exclude=pin", "silver.columns.exclude=pin silver.columns.computed={'x':after.map(k,string(after[k]))}",
			"reads pin in silver.columns.computed"},
		{"silver.columns.mask=a", "silver.columns.mask=a cdc.format=auto", ""},
		{"silver.columns.mask=a", "silver.columns.mask=a topic.override.t.cdc.format=append",
			"changes cdc.format" + mayUndo + " for the topic t"},
		{"silver.columns.include=a", "silver.columns.include=a silver.partition.by=a", ""},
		{"silver.columns.include=a", "silver.columns.include=a silver.partition.by=b",
			"adds b to silver.partition.by, which silver.columns.include then admits"},
	} {
		if got := strings.Join(Compare(propertiesOf(c.old), propertiesOf(c.next)).Phrases, "; "); got != c.want {
			t.Errorf("from %s to %s: %q, want %q", c.old, c.next, got, c.want)
		}
	}
}

func TestRemovingAFilterRevealsRecords(t *testing.T) {
	t.Parallel()
	old := map[string]string{"transforms": "f", "transforms.f.type": "org.apache.kafka.connect.transforms.Filter"}
	if removed, kept := Compare(old, nil).Phrases, Compare(old, old).Phrases; len(removed) != 1 || len(kept) != 0 {
		t.Errorf("removing the filter reveals %q, and keeping it reveals %q", removed, kept)
	}
}

func TestTheColumnsThatAChangeReveals(t *testing.T) {
	t.Parallel()

	const mask, include = "silver.columns.mask=", "silver.columns.include="
	const replace = "transforms=r transforms.r.type=ReplaceField$Value transforms.r."
	for _, c := range []struct{ old, next, want string }{
		{mask + "a,b.pin", mask + "A", "b.pin"},
		{mask + "b.pin", mask + "b", ""},
		{"topic.override.t." + mask + "a", "", "a"},
		{"bronze.columns.exclude=a,b", mask + "a", "b"},
		{mask + "a", include + "b", ""},
		{include + "a", include + "a,b.city", "b"},
		{include + "a", mask + "b", "c"},
		{replace + "exclude=a,b", mask + "a", "b"},
		{replace + "include=a", replace + "include=a,c", "c"},
		{"silver.filter=after.a>1", "", ""},
	} {
		found := Compare(propertiesOf(c.old), propertiesOf(c.next), "a", "b", "c")
		expect.Equal(t, strings.Join(found.Columns, ","), c.want, c.old, c.next)
	}
}

func TestAdviceIsConfirmedOnlyIfItMustBe(t *testing.T) {
	t.Parallel()

	const renames = "topic.override.t.silver.columns.renames=a:b"
	masks := propertiesOf("silver.columns.mask=c topic.override.t.silver.columns.mask=c")
	expect.Prints(t, Confirmed(masks, renames), "["+renames+" --reveal]")
	expect.Prints(t, Confirmed(propertiesOf("topics=t"), renames), "["+renames+"]")
	expect.Prints(t, Confirmed(masks, "topic.override.t.silver.columns.mask="), "[topic.override.t.silver.columns.mask=]")
}

// misspelt is the Evidence of a sink that has never found one name.
type misspelt string

func (misspelt) ShareTables(context.Context, cluster.Connector, cluster.Connector) bool { return false }

func (misspelt) Exposures(context.Context, cluster.Connector, cluster.Connector) []string { return nil }

func (misspelt) UnmatchedNames(context.Context, cluster.Connector, cluster.Connector) ([]string, error) {
	return nil, nil
}

func (m misspelt) HasNeverMatched(_ context.Context, _ cluster.Connector, name string) bool {
	return name == string(m)
}

func TestFind(t *testing.T) {
	t.Parallel()

	const mask, own = " silver.columns.mask=", " topic.override.t.silver.columns.mask="
	const lacksA = "connector c lacks a in topic.override.t.silver.columns.mask, which replaces silver.columns.mask"
	for _, c := range []struct{ old, next, want string }{
		{"", mask + "a" + own + "b", lacksA},
		{"", mask + "a" + own, lacksA},
		{"", mask + "a" + own + "a,b", ""},
		{"", mask + "a" + own + "b topic.override.t.silver.columns.exclude=a", ""},
		{own + "b", mask + "a" + own + "b", lacksA},
		{mask + "a" + own + "b", mask + "a,c" + own + "b,c", ""},
		{mask + "a,typo", mask + "a,b", ""},
		{mask + "a,typo", mask + "a", "connector c removes typo from silver.columns.mask"},
		{mask + "a,typo", mask + "b", "connector c removes a from silver.columns.mask"},
	} {
		plan := Plan{
			Puts:    []cluster.Connector{{Name: "c", Config: propertiesOf(c.next)}},
			Current: map[string]cluster.Connector{"c": {Name: "c", Config: propertiesOf(c.old)}},
		}
		expect.Equal(t, strings.Join(Find(t.Context(), plan, misspelt("typo")), "; "), c.want, c.old, c.next)
	}
}
