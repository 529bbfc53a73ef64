package erase

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

func TestTheBanOfAColumnDescribesTheLakeAtItsErasure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,orders")
		w.sink("b", "topics=clicks", "cdc.format=append")
		w.addAppenders(w.configure("c", "topics=raw"), "")

		order, first := w.change("c", `{"no":1}`, "null", `{"no":1}`), w.insert(2, secret)
		w.send(first, w.insert(4, secret), plain("\x01opaque"), ofTable(order, "orders", "o"), ofTable(order, "raw", "r"),
			ofTable(plain(click(1, 8)), "clicks", ""))

		r := w.eraseColumn("silver/db", "name")
		expect.Equal(t, r.Records, 2)
		expect.Contains(t, strings.Join(r.NotReached, "\n"), "1 records that cannot be decoded")

		ban := expect.Must(bans.Load(t.Context(), w.lake, "db")).Columns()[0]
		expect.Prints(t, []any{ban.Table, ban.Source, ban.Tables, ban.Layouts, ban.IDs}, "[silver/db s [] map[d//t:[id name]] map[]]")
		expect.Equal(t, ban.LayoutsMs["d//t"], first.TimestampMs)
		expect.Prints(t, ban.Existing, "map[clicks:[//clicks *] db:[d//t] orders:[d//o] raw:[*]]")
	})
}

func TestWhatEachKindOfChangeProvesAboutAColumn(t *testing.T) {
	t.Parallel()

	rowOf := func(column string) connectors.Row {
		shape := &connectors.Shape{Names: []string{column}, Types: []schema.Type{schema.Of(schema.String)}}
		return connectors.Row{Shape: shape, Values: []connectors.Value{connectors.Text("v")}}
	}

	for name, c := range map[string]struct {
		change              connectors.Change
		hasValues, removals bool
	}{
		"an event":         {connectors.Change{Op: connectors.Insert, After: rowOf("mail")}, true, false},
		"an old value":     {connectors.Change{Op: connectors.Update, Before: rowOf("mail"), After: rowOf("n")}, true, true},
		"a delete by key":  {connectors.Change{Op: connectors.Delete}, false, true},
		"a database's row": {connectors.Change{Op: connectors.Insert, Source: &connectors.Source{Connector: "mysql"}}, false, true},
	} {
		cs := searchByMail(t, "").columnSearch
		cs.names = newColumnNames()
		cs.neverStored = []string{"mail"}
		for _, change := range []connectors.Change{c.change, {Op: connectors.Insert, After: rowOf("n")}} {
			change.Kind = connectors.RowChange
			change.Record = &connectors.Record{}
			cs.note(&change)
		}

		expect.Equal(t, cs.trial, trial{events: 2, hasValues: c.hasValues, removals: c.removals}, name)
		expect.Equal(t, len(cs.neverStored) == 0, c.hasValues, name)
	}
}

func TestTheNewestRowIdentifiesAColumn(t *testing.T) {
	t.Parallel()

	cs := searchByMail(t, "").columnSearch
	cs.identifiedMs = map[string]int64{}
	cs.found.IDs = map[string]pgcolumn.ID{}
	for _, c := range []struct {
		ms       int64
		id, want string
	}{
		{5, `{"table":7,"number":1}`, "map[t:{7 1}]"},
		{4, `{"table":6,"number":1}`, "map[t:{7 1}]"},
		{5, `{"table":7,"number":2}`, "map[t:{7 2}]"},
		{6, "{}", "map[]"},
	} {
		declared := map[string]connectors.Declaration{"mail": {Postgres: `{"id":` + c.id + "}"}}
		shape := &connectors.Shape{Names: []string{"mail"}, Declared: declared}
		cs.noteIdentity(&connectors.Change{Source: &connectors.Source{}, SourceTsNs: c.ms * 1e6}, rowKind{shape: shape, table: "t"})
		expect.Prints(t, cs.found.IDs, c.want, c)
	}
}

func TestAnUnknownColumnIsRefusedUnlessItMayHaveExisted(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		column                                     string
		hasValues, isExpired, isRebuilt, isRefused bool
	}{
		"a record has it":             {column: "pin", hasValues: true},
		"it was erased before":        {column: "erased"},
		"only an old version could":   {column: "pin", isExpired: true, isRebuilt: true},
		"bronze would show it":        {column: "pin", isRebuilt: true, isRefused: true},
		"silver would show it":        {column: "pin", isExpired: true, isRefused: true},
		"silver has it":               {column: "mail", isExpired: true},
		"silver excludes it":          {column: "ssn", isExpired: true},
		"only the exclusion names it": {column: "ssn", isRefused: true},
	} {
		cs := searchByMail(t, "silver.columns.exclude=ssn").columnSearch
		cs.names = newColumnNames()
		cs.column.Names = []string{c.column}
		cs.hasValues = c.hasValues
		cs.found.Expired = c.isExpired

		if c.isRebuilt {
			replacement := cs.own.NewCommit(cs.own.Cached())
			replacement.Progress(rebuildlog.ReplacedApp+"dir", -1, 1)
			expect.NoError(t, replacement.Do(t.Context()).Err)
		}

		expect.Equal(t, cs.checkExists([]string{"erased"}) != nil, c.isRefused, name)
	}
}

func TestAColumnThatOnlyTheRecordsOrAnotherTableNeedIsNotErased(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.keys=no")
		w.addMergers(w.configure("b", "silver.path=two/db", "silver.keys=no,mail"))
		row := func() connectors.Record { return w.change("c", `{"id":1}`, "null", `{"id":1,"no":2,"mail":"m"}`) }
		w.send(row(), row())

		w.wantProblem(w.requestColumn("silver/db", "id"), Refused, "from db-0-0, because the column is part of the record's key")
		w.wantProblem(w.requestColumn("silver/db", "mail"), Refused, "two/db")
	})
}

func TestTheBanOfAColumnKnowsItsSourceTableAfterAnExpiry(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		w.send(w.insert(2, secret))
		w.expire("bronze/db", "db")
		w.eraseColumn("silver/t", "name")

		ban := expect.Must(bans.Load(t.Context(), w.lake, "db")).Columns()[0]
		expect.Prints(t, []any{ban.Tables, ban.Layouts}, "[[d//t] map[d//t:[id name]]]")
	})
}
