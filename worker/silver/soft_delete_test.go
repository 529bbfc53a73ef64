package silver_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

// deleteWithOnlyTheKey returns a delete as some producers send it that imitate Debezium.
func deleteWithOnlyTheKey(offset, id int64) connectors.Change {
	c := rec(dOp, offset, id)
	c.Before = keyRow(id)
	c.BeforeQuality = connectors.BeforeFull
	return c
}

func TestASoftDeleteWithOnlyTheKeyKeepsTheValues(t *testing.T) {
	t.Parallel()
	insert, update := rec(cOp, 1, 1, "a", text("first")), rec(uOp, 2, 1, "a", text("last"))
	other := rec(cOp, 4, 2, "a", text("other"))
	remove := deleteWithOnlyTheKey(3, 1)

	for name, merges := range map[string][][]connectors.Change{
		"in one merge":             {{insert, update, remove, other}},
		"of a stored row":          {{insert, update, other}, {remove}},
		"together with the update": {{insert, other}, {update, remove}},
		"twice":                    {{insert, update, other}, {remove}, {remove}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newBench(t, func(c *config.Sink) { c.SilverDeleteMode = "soft" })
			for _, changes := range merges {
				x.merge(changes...)
			}

			x.want(`{"a":"last","id":1}`, `{"a":"other","id":2}`)
			all := strings.Join(canonicalRows(t, x.b, "silver/t"), "\n")
			expect.Equal(t, strings.Count(all, `"_cdc_deleted":true`), 1, all)
		})
	}
}

func TestAComputedColumnDoesNotCompleteAnOldRowWithOnlyTheKey(t *testing.T) {
	t.Parallel()
	remove := deleteWithOnlyTheKey(2, 1)
	remove.Before = rec(cOp, 2, 1, "computed", connectors.UnavailableValue()).After

	x := newBench(t, func(c *config.Sink) { c.SilverDeleteMode = "soft" })
	x.merge(rec(cOp, 1, 1, "a", text("x"), "computed", text("X")))
	x.merge(remove)
	x.want(`{"a":"x","computed":"X","id":1}`)
}

func TestADeleteWithOnlyTheKeyOfAnUnknownRowDoesNotDependOnTheMerges(t *testing.T) {
	t.Parallel()
	remove, other := deleteWithOnlyTheKey(1, 1), rec(cOp, 2, 2, "a", text("other"))

	for name, set := range map[string]func(*config.Sink){
		"soft":    func(c *config.Sink) { c.SilverDeleteMode = "soft" },
		"history": func(c *config.Sink) { c.SilverSCDType = 2 },
	} {
		together, apart := newBench(t, set), newBench(t, set)
		together.merge(remove, other)
		apart.merge(remove)
		apart.merge(other)

		expect.Equal(t, canonicalRows(t, together.b, "silver/t"), canonicalRows(t, apart.b, "silver/t"), name)
		if name == "soft" {
			together.want(`{"a":"other","id":2}`, `{"a":null,"id":1}`)
		}
	}
}

func TestTheDefaultOfANewColumnDoesNotCompleteAnOldRowWithOnlyTheKey(t *testing.T) {
	t.Parallel()
	events := []pgEvent{pg("c", 1, 1, `"n":9`, countField), pg("d", 2, 1, ""), pg("c", 3, 2, `"n":2,"plan":"pro"`, countField, planField)}

	together, apart := newWatched(t, "silver.delete.mode=soft"), newWatched(t, "silver.delete.mode=soft")
	together.merge(together.decode(events...)...)
	apart.play(events...)

	for _, x := range []*watched{together, apart} {
		expect.Equal(t, x.has(`"id":1`, `"n":9`, `"plan":"free"`, `"_cdc_deleted":true`), true, x.rows())
	}
}

func TestASoftDeleteWithOnlyTheKeyKeepsRescuedValues(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.delete.mode=soft", "schema.evolution.type=ignore", "silver.columns.max=2")
	for _, change := range []connectors.Change{
		rec(cOp, 1, 2, "n", long(9)),
		rec(cOp, 2, 1, "n", text("many"), "surplus", text("more")),
		deleteWithOnlyTheKey(3, 1),
	} {
		change.Source = &connectors.Source{} // The limit does not apply to the columns of a database.
		x.merge(change)
	}

	x.want(`{"id":1,"n":null}`, `{"id":2,"n":9}`)
	all := strings.Join(canonicalRows(t, x.b, "silver/t"), "\n")
	for _, part := range []string{`"_cdc_deleted":true`, "many", "more"} {
		expect.Equal(t, strings.Contains(all, part), true, part, all)
	}
}
