package silver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestATableIsTheSameWhetherWholeDoublesHaveAFractionOrNot(t *testing.T) {
	t.Parallel()

	// load returns the rows, and the values of x in the change feed. Each ~ in an event stands for the fraction.
	load := func(key, settings, fraction string) (rows, feed []string) {
		x := newWatched(t, strings.Fields(settings+" silver.change.data.feed=true")...)
		for i, e := range []struct{ op, value, before, after string }{
			{"c", "0.5", "", `{"id":0,"x":0.5,"n":0}`},
			{"c", "12~", "", `{"id":1,"x":12~,"n":0}`},
			{"c", "13~", "", `{"id":2,"x":13~,"n":0}`},
			{"u", "12.0", `{"id":1,"x":12.0,"n":0}`, `{"id":1,"x":12.0,"n":1}`},
			{"u", "12~", `{"id":1,"x":12~,"n":1}`, `{"id":1,"x":12~,"n":2}`},
			{"d", "13~", `{"id":2,"x":13~,"n":0}`, ""},
		} {
			spell := strings.NewReplacer("~", fraction).Replace
			recordKey := map[string]string{"id": (e.before + e.after)[:len(`{"id":0`)] + "}", "x": `{"x":` + e.value + "}"}[key]
			position := fmt.Sprintf(`"file":"b.1","pos":%d,"row":0,"server_id":1`, 100+i)
			x.merge(x.w.event("mysql", e.op, position, spell(recordKey), spell(e.before), spell(e.after))...)
			x.open("silver/t")
		}

		at := x.newest().Schema().Index("x")
		for batch, err := range cdf.Read(t.Context(), expect.Must(delta.Open(t.Context(), x.b, "silver/t")), cdf.Options{To: -1}) {
			expect.NoError(t, err)
			for i := range int(batch.Record.NumRows()) {
				feed = append(feed, batch.Record.Column(at).ValueStr(i))
			}
		}

		slices.Sort(feed)
		return canonicalRows(t, x.b, "silver/t"), feed
	}

	for _, c := range []struct {
		key, settings string
		rows          int
	}{
		{"id", "", 2}, {"", "", 2}, {"x", "", 2}, {"id", "silver.scd.type=2", 5}, {"id", "silver.scd.type=2 silver.history.columns=x", 3},
	} {
		rows, feed := load(c.key, c.settings, "")
		wantRows, wantFeed := load(c.key, c.settings, ".0")
		expect.Equal(t, rows, wantRows, c)
		expect.Equal(t, len(rows), c.rows, c)
		expect.Equal(t, feed, wantFeed, c)
		expect.Prints(t, slices.Compact(feed), "[0.5 12 13]", c)
	}
}
