package sink

import (
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestValidationWarnsOnceOfEachNewNameThatNoTableHas(t *testing.T) {
	t.Parallel()

	const by, typo = "silver.sort.by=", "silver.sort.by=tagz "
	const unknown = `note : unknown column: silver.sort.by refers to "tagz", which is not a column of its tables so far. Did you mean tags?`
	const third = "topics=t,u,x topic.override.x.silver.path=other "
	const inserted = transform + "InsertField$Value transforms.t.static.field=tagz transforms.t.static.value=1 "
	wantFindings(t, map[string]sceneCase{
		"a column":             {"", "", by + "ZIP", ""},
		"two that are not":     {"", "", by + "tagz,n,absent", unknown + "\nnote * \"absent\", *. Check the spelling."},
		"a new connector":      {"", "", typo + "name=new", unknown},
		"it was accepted":      {"", "put " + typo, "commit.interval.ms=900", ""},
		"many topics":          {routed, "", typo, unknown},
		"a new table":          {"", "", typo + third, ""},
		"a topic without rows": {"", "put " + third, typo, unknown},
		"a transform adds it":  {"", "", typo + inserted, "note : new rows only: appended tables are not rebuilt automatically. **"},
		"it is approved ahead": {"", "", typo + "silver.columns.include=n,zip,at,tags,tagz", ""},
		"a period":             {"", "put silver.partition.by=n,day(at)", "silver.columns.types=at_day:date", ""},
		"a member":             {"", "", "silver.columns.exclude=tags.id", ""},
		"a hidden column":      {"silver.columns.exclude=zip", "", "bronze.columns.exclude=zip", ""},
	})
}

func TestANameIsKnownIfAnyTableOfAnyTopicHasIt(t *testing.T) {
	t.Parallel()

	for _, place := range []struct{ table, topic string }{{"s/1", "t"}, {"s/z", "v"}, {"s/z", "w"}} {
		s := newFilledScene(t, routed).play("put silver.columns.computed={'rare':1}")
		s.receive(place.table, place.topic, 9, apitypes.RecordPlace{Partition: 9})
		s.play("put silver.columns.computed=")
		expect.Prints(t, s.with("silver.sort.by=rare").Check(t.Context(), s.node), "[]", place)
	}
}
