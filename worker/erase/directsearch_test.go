package erase

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
)

// directTable returns a table without bronze and without rows, and the configuration of its connector.
func directTable(t *testing.T, writer, column, settings string) (*delta.Table, *config.Sink) {
	props := map[string]string{"name": writer, "connector.class": config.LakehouseClass, "topics": "db", "cdc.format": "append"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	prefix := "sluice/" + writer + "/"
	created := expect.Must(delta.Create(t.Context(), mem.New("lake"), writer, delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: column, Type: schema.Of(schema.String), Nullable: true}}},
		Configuration: map[string]string{table.PropBronze: "false", table.PropKeys: table.EncodeKeys(nil)},
		Progress: []delta.Txn{
			{AppID: progress.New(writer).StateID(), Version: 1},
			{AppID: prefix + progress.AppendedKey("db", 0), Version: 5},
			{AppID: prefix + progress.AppendedKey("db2", 1), Version: 7},
			{AppID: prefix + progress.AppendedKey("other", 0), Version: 9},
		},
	}))
	return created, expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
}

// searchByMail returns the search for some values of mail in a table without bronze.
func searchByMail(t *testing.T, settings string) *whereSearch {
	sr := &search{job: &job{order: &order{}}}
	sr.own, sr.cfg = directTable(t, "a", "mail", settings)
	sr.sc = &scope{silver: []*delta.Table{sr.own}}
	byMail := &columnSearch{search: sr, column: scrub.Column{Names: []string{"mail"}}}
	return &whereSearch{columnSearch: byMail, readers: []reading{sr.reading}}
}

func TestWhichOtherTablesWithoutBronzeMayKeepSelectedRows(t *testing.T) {
	t.Parallel()

	const masks, routes = "silver.columns.mask=mail silver.columns.mask.salt=", "silver.path=s/${table}"

	for name, c := range map[string]struct {
		own, writer, column, other string
		moreRows                   int64
		isMissed                   bool
	}{
		"the same values":          {"", "b", "mail", "", 1, false},
		"only the own table masks": {masks + "1", "b", "mail", "", 1, false},
		"a table of the same sink": {"", "a", "n", "", 1, true},
		"the same masks":           {masks + "1", "b", "mail", masks + "1", 1, false},
		"other masks":              {masks + "1", "b", "mail", masks + "2", 1, true},
		"an excluded column":       {"", "b", "mail", "silver.columns.exclude=mail", 1, true},
		"the same records":         {"", "b", "n", "", 0, false},
		"more records":             {"", "b", "n", "", 1, true},
		"the own table filters":    {"silver.filter=true", "b", "n", "", 0, true},
		"the own table expires":    {"silver.retention.ms=86400000", "b", "n", "", 0, true},
		"routes of two sinks":      {routes, "b", "n", routes, 0, true},
		"routes of the same sink":  {routes, "a", "n", routes, 1, false},
	} {
		ws := searchByMail(t, c.own)
		other, cfg := directTable(t, c.writer, c.column, c.other)
		ws.sc.silver = append(ws.sc.silver, other)
		ws.readers = append(ws.readers, reading{cfg: cfg})
		ws.rowsBefore = map[*delta.Table]int64{other: c.moreRows}

		ws.missDirect()
		expect.Equal(t, len(ws.found.Missed) > 0, c.isMissed, name)

		ws.found.Shared = bronze.Records{}
		ws.found.Shared.Add("db", 0, 0)
		expect.Equal(t, ws.knowsRecordsOf(other), false, name)
	}
}

func TestOldVersionsMayHaveRowsAfterARetentionOrARebuild(t *testing.T) {
	t.Parallel()

	expect.Equal(t, searchByMail(t, "silver.retention.ms=86400000").mayHaveFormerRows(), true)

	ws := searchByMail(t, "")
	expect.Equal(t, ws.mayHaveFormerRows(), false)

	c := ws.own.NewCommit(ws.own.Cached())
	c.Progress(rebuildlog.ReplacedApp+"dir", -1, 1)
	expect.NoError(t, c.Do(t.Context()).Err)
	expect.Equal(t, ws.mayHaveFormerRows(), true)
}

func TestATableWithoutBronzeRaisesTheEndsOfEachSearchedTopic(t *testing.T) {
	t.Parallel()

	ws := searchByMail(t, "")
	ws.found.Ends = map[string]map[int32]int64{"db": {0: 2}, "db2": {1: 8}}
	ws.noteDirectEnds(ws.own.Cached())
	expect.Prints(t, ws.found.Ends, "map[db:map[0:5] db2:map[1:8]]")
}

func TestEverySiblingWithTheColumnIsARemainder(t *testing.T) {
	t.Parallel()

	ws := searchByMail(t, "")
	ws.receipt.Column = "mail"
	for _, column := range []string{"mail", "n", "mail"} {
		sibling, _ := directTable(t, "b", column, "")
		ws.sc.siblings = append(ws.sc.siblings, sibling)
	}

	ws.missSiblings()
	expect.Equal(t, len(ws.found.Remainders), 2)
}

func TestTheValuesOfAComputedColumnAreDerived(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]bool{"": false, "silver.columns.computed={'mail':1}": true} {
		ws := searchByMail(t, settings)
		ws.order.addMasks(ws.cfg, &ws.column, []string{"1"})
		expect.Equal(t, ws.order.Derived, want, settings)
	}
}
