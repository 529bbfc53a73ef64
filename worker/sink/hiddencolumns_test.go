package sink

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnExcludedMemberRefusesOnlyKeysThatHaveMembers(t *testing.T) {
	t.Parallel()
	var log topicLog
	insert := func(customer string) *mergedTable {
		row := `{"customer":` + customer + `}`
		table := newMergedTable(t, "connector.class=LakehouseSink cdc.format=debezium bronze.columns.exclude=customer.email")
		table.merge(log.change("a", "t", "c", row, "", row))
		return table
	}

	insert(`17`).want("customer", "17")
	insert(`"C-17"`).want("customer", "C-17")
	insert(`{"org":1,"email":null}`).wantLetter(`empties key column "customer"`)
}

func TestAnExclusionIsFoundInAnyColumnOfAKey(t *testing.T) {
	t.Parallel()
	const row = `{"a":{"n":1},"b":2,"c":{"n":3}}`
	for excluded, column := range map[string]string{"a.mail,b.mail": "a", "other,b": "b", "b.mail,c.mail": "c"} {
		var log topicLog
		table := newMergedTable(t, "connector.class=LakehouseSink cdc.format=debezium bronze.columns.exclude="+excluded)
		table.merge(log.change("a", "t", "c", row, "", row))
		table.wantLetter(`empties key column "` + column + `"`)
	}
}

func TestAnExcludedKeyIsRefusedForEachTableOfATopic(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, routed+"silver.keys=n")
	changed := s.with("cdc.format=debezium silver.keys= bronze.columns.exclude=n")
	wantText(t, fmt.Sprint(changed.Check(t.Context(), s.node)), "**column n of s/b**column n of s/c**", "")
}

func TestANameHasNeverMatchedOnlyIfTheLakeShowsThat(t *testing.T) {
	t.Parallel()

	s := newEmptyScene(t, "").play("zip missed")
	expect.Equal(t, s.sink.HasNeverMatched(t.Context(), s.lake, "zip", "u", "t"), true)

	unreadable := storetest.Wrap(s.lake).Fail(storetest.List, "", objstore.ErrPermission)
	expect.Equal(t, s.sink.HasNeverMatched(t.Context(), unreadable, "zip", "u", "t"), false)
}

func TestValidationWarnsOfANewMaskForAColumnThatIsNotText(t *testing.T) {
	t.Parallel()

	const mask = salted + "silver.columns.mask="
	wantFindings(t, map[string]sceneCase{
		"a number":        {"", "", mask + "n,zip", "note : new rows only: a mask is text, but n of s has the type long, **"},
		"a text":          {"", "", mask + "zip", ""},
		"it was accepted": {"", "put " + mask + "n", "commit.interval.ms=900", ""},
	})
}
