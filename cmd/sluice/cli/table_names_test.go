package cli

import (
	"path/filepath"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAShortNameIsNotBronzeWhileItsSilverTableWaits(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	for _, tenant := range []string{"acme", "globex", "raw"} {
		b.Topic("shop."+tenant+".users", 1)
	}

	b.Put(tenantUser("acme", 1, "555-0101"), tenantUser("raw", 1, "555-0150"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users,shop.globex.users,shop.raw.users "+
		"topic.override.shop.acme.users.silver.columns.mask=phone silver.columns.mask.salt=s topic.override.shop.raw.users.silver.enabled=false")
	o.until("table list", `silver/shop.acme.users +\d+ +1 `)
	user := tenantUser("globex", 1, "555-0199")
	user.Key = []byte(`{"phone":"555-0199"}`) // so its table cannot go on without the held column
	b.Put(user)
	o.until("table list", `(?s)bronze/shop.globex.users +\d+ +1 .*bronze/shop.raw.users +\d+ +1 `)

	query := "sql @" + o.file("short.sql", "SELECT * FROM globex.users")
	for _, command := range []string{query, query + " --lake " + filepath.Join(o.dir, "lake"), "table cat globex.users"} {
		o.run(1, command, "no silver table", "!555-0199")
	}
	o.run(0, "sql @"+o.file("bronze.sql", "SELECT after FROM bronze.globex.users"), "555-0199")
	o.run(0, "sql @"+o.file("raw.sql", "SELECT after FROM raw.users"), "555-0150")
}

func TestWhenANameMeansABronzeTable(t *testing.T) {
	t.Parallel()

	const waits = "there is no silver table"

	raw := lakeTable{Path: "bronze/db.Users", Kind: "bronze", Connector: "shop"}
	former := lakeTable{Path: "old/db.Users", Kind: "bronze", Abandoned: true}
	merged := lakeTable{Path: "silver/db.Users", Kind: "silver", Connector: "shop"}
	other := lakeTable{Path: "silver/db.items", Kind: "silver"}
	alone, ofBronze := tableFinder{tables: []lakeTable{raw}}, []string{"bronze"}

	for name, c := range map[string]struct {
		finder     tableFinder
		name       string
		properties any
		want       string
	}{
		"silver is waiting":            {alone, "users", `{"topic.override.db.Users.bronze.enabled":"false"}`, waits},
		"the properties are unknown":   {alone, "users", errRestarting, waits},
		"the whole path":               {alone, "bronze/db.Users", "{}", raw.Path},
		"a short name in bronze":       {alone, "Bronze/users", "{}", raw.Path},
		"the whole name of SQL":        {alone, "bronze.db.Users", "{}", raw.Path},
		"the sink has no silver":       {alone, "users", `{"silver.enabled":" False"}`, raw.Path},
		"the topic has no silver":      {alone, "users", `{"topic.override.db.Users.silver.enabled":"false"}`, raw.Path},
		"another topic has no silver":  {alone, "users", `{"topic.override.db.items.silver.enabled":"false"}`, waits},
		"only the topic has silver":    {alone, "users", `{"silver.enabled":"false","topic.override.db.Users.silver.enabled":"true"}`, waits},
		"no connector writes it":       {tableFinder{tables: []lakeTable{former}}, "users", "{}", former.Path},
		"the command prefers bronze":   {tableFinder{tables: []lakeTable{merged, raw, former}, kinds: ofBronze}, "users", "{}", raw.Path},
		"bronze has been turned off":   {tableFinder{tables: []lakeTable{former, merged}, kinds: ofBronze}, "users", "{}", merged.Path},
		"a lake with silver tables":    {tableFinder{tables: []lakeTable{raw, other}, lake: "lake"}, "users", "{}", waits},
		"a lake without silver tables": {tableFinder{tables: []lakeTable{raw}, lake: "lake"}, "users", "{}", raw.Path},
	} {
		c.finder.a = &app{url: newScriptedNode(script{shopConfigRoute: {c.properties}}).listen(t)}
		found, err := c.finder.find(t.Context(), c.name)
		if c.want == waits {
			expect.Error(t, err, waits, name)
		} else {
			expect.Equal(t, found.Path, c.want, name, err)
		}
	}
}

func TestAPathWithVariablesCountsForTheShortNamesThatItMayHave(t *testing.T) {
	t.Parallel()

	f := tableFinder{
		lake: "own",
		tables: []lakeTable{
			{Lake: "own", Path: "silver/shop.orders", Kind: "silver"},
			{Lake: "own", Path: "silver/shop.orders_eu", Kind: "silver"},
			{Lake: "away", Path: "silver/crm.${table}_eu", Kind: "silver"},
		},
	}

	for name, want := range map[string]string{"orders": "", "silver/shop.orders_eu": "", "orders_eu": "matches 2 tables"} {
		_, err := f.find(t.Context(), name)
		expect.Error(t, err, want, name)
	}
}

func TestOnlyAConnectorThatCanStillGetTasksMayCreateAMissingTable(t *testing.T) {
	t.Parallel()

	for state, want := range map[string]string{"RUNNING": "shop", "UNASSIGNED": "shop", "STOPPED": "", "FAILED": ""} {
		node := newScriptedNode(script{
			"GET /sluice/v1/connectors":            {`[{"name":"shop","state":"` + state + `"}]`},
			"GET /sluice/v1/connectors/shop/tasks": {`[]`},
		})
		f := tableFinder{a: &app{url: node.listen(t)}}

		connector, _ := f.futureWriter(t.Context(), "orders")
		expect.Equal(t, connector, want, state)
	}
}

func TestTheShortNameOfAnAbandonedTableLeadsToItsWholeName(t *testing.T) {
	t.Parallel()
	o, b := newOperator(t)
	b.Topic("shop.acme.users", 1)
	b.Topic("shop.globex.users", 1)
	b.Put(tenantUser("acme", 1, "555-0101"), tenantUser("globex", 1, "555-0150"))
	o.run(0, "connector create shop commit.interval.ms=10 topics=shop.acme.users,shop.globex.users")
	o.until("table list", `(?s)silver/shop.acme.users +\d+ +1 .*silver/shop.globex.users +\d+ +1 `)

	o.run(0, "connector put shop --patch topics=shop.acme.users")
	o.until("table list", `silver/shop.globex.users .*abandoned`)
	o.run(1, "table cat globex.users", "for the abandoned one, specify silver/shop.globex.users")
	o.run(0, "table cat silver/shop.globex.users", "555-0150")
}
