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

func TestASoftDeleteOfARowWithoutOtherColumnsNeedsNoStoredRow(t *testing.T) {
	t.Parallel()
	x := newBench(t, func(c *config.Sink) { c.SilverDeleteMode = "soft" })
	x.merge(rec(cOp, 1, 2), deleteWithOnlyTheKey(3, 1))
	x.want(`{"id":1}`, `{"id":2}`)
}
