//go:build real

package pages

import (
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// mirror runs sluice mirror on the database postgres under the name shop. It returns the address of the node and the URL of the database.
func mirror(t *testing.T, db *pgserver.Server, more ...string) (base, database string) {
	t.Helper()
	rest := ports.Address(t)
	database = fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres", db.Port)
	args := []string{"mirror", database, "name=shop", "--data", t.TempDir(), "--rest-listen", rest, "--peer-listen", ports.Address(t)}
	n := proc.Start(t, "sluice mirror", nil, proc.Sluice(t), append(args, more...)...)
	n.Quiet()
	up(t, "http://"+rest, n)
	return "http://" + rest, database
}

// listed is an expression for the names in a list of tables, with | between them.
var listed = texts("table.list tbody tr:not([hidden]) td.name > :first-child")

// TestConsoleOfSource looks at a mirror that uses a broker other than the embedded one, and adds a second source in the form.
func TestConsoleOfSource(t *testing.T) {
	db := pgserver.Start(t)
	db.Exec(t, "postgres", "CREATE TABLE orders AS SELECT generate_series(1, 321) AS id; ALTER TABLE orders ADD PRIMARY KEY (id);"+
		"CREATE TABLE lines (text text)")
	base, database := mirror(t, db, "topic.creation.default.replication.factor=1", "--kafka-bootstrap-servers", broker.Start(t).Servers())
	p := browser.Start(t).Open(t, base+"/console/connectors/shop", browser.Look{})
	p.Wait(t, says("table.list tbody", `^lines[^]*REPLICA IDENTITY FULL[^]*attention.*ordersok321`))
	p.Go(t, base+"/console")
	p.Wait(t, texts("table.connectors td.name")+` === "shopMirror"`)

	p.Go(t, base+"/console/create?class=PostgresSource")
	p.Wait(t, `document.getElementById("key-database.hostname")?.checkVisibility() === false`)
	p.Wait(t, `!document.querySelector("[id='key-tasks.max'], [id='key-errors.retry.timeout'], [id$='.plugin.version']")`)
	fill(t, p, "#database-url", database)
	p.Press(t, "Enter")
	p.Wait(t, says(".checklist", `^linescannot be read yetorders`)+` && document.getElementById("name").value === "postgres"`)
	press(t, p, ".checklist input")
	fill(t, p, "#name", "again")
	shots(t, p, "console-database")
	sound(t, p, base)
	p.Eval(t, `document.querySelector("details:has(.fields)").open = true`, nil)
	fill(t, p, "[id='key-topic.creation.default.replication.factor']", "1")
	click(t, p, "Create")
	p.Wait(t, `location.pathname === "/console/connectors/again" && `+listed+` === "orders"`)
	p.Wait(t, `document.querySelector("td.name a")?.pathname === "/tables/silver/again.public.orders"`)
	p.Wait(t, `fetch("/connectors/again-lake/config").then((r) => r.json()).then((c) => c["transactions.source"] === "again")`)
	p.Go(t, base+"/")
	p.Wait(t, says(".flow [aria-label=Source]", "againPostgreSQL")+" && "+texts(".flow [aria-label=Silver] .box")+
		` === "orders321 rows · up to date|orders321 rows · up to date"`)
}

// TestConsoleUnticksTheChildrenOfAnExcludedTable checks that the form shows the tables that a new source would read.
func TestConsoleUnticksTheChildrenOfAnExcludedTable(t *testing.T) {
	db := pgserver.Start(t)
	db.Exec(t, "postgres", `CREATE TABLE logins (id int PRIMARY KEY); CREATE TABLE may (PRIMARY KEY (id)) INHERITS (logins);
		CREATE TABLE orders (id int PRIMARY KEY)`)
	base, database := mirror(t, db)
	p := browser.Start(t).Open(t, base+"/console/create?class=PostgresSource", browser.Look{})
	p.Wait(t, `document.getElementById("key-database.hostname")?.checkVisibility() === false`)
	fill(t, p, "#database-url", database)
	p.Press(t, "Enter")

	ticked := texts(".checklist input:checked + span")
	p.Wait(t, ticked+` === "logins|may|orders"`)
	press(t, p, ".checklist input")
	p.Wait(t, ticked+` === "orders"`)
}

// TestColumnsOfAMirror reads what becomes of each column, and approves one by the name of the mirror.
func TestColumnsOfAMirror(t *testing.T) {
	db := pgserver.Start(t)
	db.Exec(t, "postgres", `CREATE TABLE users (id int PRIMARY KEY, email text, pw text, "<b>note</b>" text);
		INSERT INTO users VALUES (1, 'a', 'b', 'c')`)
	base, _ := mirror(t, db, `column.exclude.list=public\.users\.pw`, "silver.columns.mask=email", "silver.columns.mask.salt=s",
		"columns.new=review", "columns.approved=*.id")
	p := browser.Start(t).Open(t, base+"/console/connectors/shop", browser.Look{})
	p.Wait(t, says("table.list tbody", `^users`)+" && "+says("[aria-label='Needs attention']", "awaiting review"))

	const rows = `[...document.querySelectorAll("main .panel tbody tr")].map((r) => [...r.cells].slice(1, 5)` +
		`.map((c) => c.textContent)).join("|")`
	const others = "id,stored,shown,columns.approved|email,stored,masked,silver.columns.mask"
	const held, excluded = "<b>note</b>,stored,held,columns.new", "pw,excluded,excluded,column.exclude.list"
	click(t, p, "Columns")
	p.Wait(t, fmt.Sprintf("%s === %q", rows, held+"|"+others+"|"+excluded))
	shots(t, p, "console-columns")
	sound(t, p, base)
	fill(t, p, "[aria-label='Filter columns']", "held")
	p.Wait(t, fmt.Sprintf("%s === %q", rows, held))

	approve := exec.CommandContext(t.Context(), proc.Sluice(t), "connector", "columns", "shop", "--approve", "*note*", "--url", base)
	if out, err := approve.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p.Go(t, base+"/console/connectors/shop-lake#columns")
	p.Wait(t, rows+`.includes("<b>note</b>,stored,shown,columns.approved|`+excluded+`")`)
}

// TestConsoleOfManyTables uses the daily tools on a mirror with more tables than the flow has room for.
func TestConsoleOfManyTables(t *testing.T) {
	const odd = `zz<img src=x>`
	db := pgserver.Start(t)
	var schema strings.Builder
	for i := range 12 {
		fmt.Fprintf(&schema, "CREATE TABLE attribute_assignedproductattributevalue_%d (id int PRIMARY KEY);"+
			"INSERT INTO attribute_assignedproductattributevalue_%[1]d SELECT generate_series(0, %[1]d);", i+1)
	}

	db.Exec(t, "postgres", schema.String()+`CREATE TABLE orders (id serial PRIMARY KEY, age int); INSERT INTO orders (age) VALUES (31);
		CREATE TABLE stock (id int PRIMARY KEY); INSERT INTO stock VALUES (1); CREATE TABLE "`+odd+`" (id int PRIMARY KEY)`)
	base, _ := mirror(t, db)
	p := browser.Start(t).Open(t, base+"/console/connectors/shop", browser.Look{})
	inspect := func(name string) {
		t.Helper()
		shots(t, p, "many-"+name)
		sound(t, p, base)
		p.Wait(t, `!document.querySelector(":is(main, dialog) img")`)
	}
	p.Wait(t, `document.querySelectorAll("table.list .badge.ok").length === 15 && document.querySelectorAll("td.name a").length >= 14`)

	// Sorting and filtering.
	const first = `document.querySelector("td.name")?.textContent === `
	click(t, p, "Rows")
	p.Wait(t, first+`"attribute_assignedproductattributevalue_12" && document.querySelector("[aria-sort=descending]")`)
	click(t, p, "Table")
	click(t, p, "Table")
	p.Wait(t, first+fmt.Sprintf("%q", odd))
	fill(t, p, "[aria-label='Filter tables']", "value_1")
	p.Wait(t, listed+`.replaceAll("attribute_assignedproductattributevalue_", "") === "12|11|10|1"`)

	// The tools. 13 + 12 + 11 + 2 rows are compared.
	click(t, p, "Verify 4 tables")
	p.Wait(t, says("dialog[open]", "Equal to the database: 38 rows in 4 tables"))
	click(t, p, "Close")
	press(t, p, "[aria-label='Copy again: public.attribute_assignedproductattributevalue_1']")
	click(t, p, "Copy again")
	p.Wait(t, `fetch("/sluice/v1/tables/bronze%2Fshop.public.attribute_assignedproductattributevalue_1").then((r) => r.json())
		.then((table) => table.rows === 4)`)
	click(t, p, "Choose tables…")
	p.Wait(t, says("dialog[open]", "15 of 15 tables in public"))
	press(t, p, "dialog [value='public.attribute_assignedproductattributevalue_11']")
	inspect("choose")
	click(t, p, "Save")
	p.Wait(t, `fetch("/connectors/shop/config").then((r) => r.json())
		.then((c) => c["table.exclude.list"] === "public\\.attribute_assignedproductattributevalue_11" && !c["table.include.list"])`)
	p.Wait(t, says(".source", "Tables streaming14[^ ]"))
	p.Wait(t, says("table.list", "abandoned")+" && "+says("[aria-label=Information]", "no longer selected"))
	p.Wait(t, says(".head .badge", "Running"))
	click(t, p, "Choose tables…")
	p.Wait(t, says("dialog[open]", "14 of 15 tables in public"))
	press(t, p, "dialog [value='public.attribute_assignedproductattributevalue_11']")
	click(t, p, "Save")
	p.Wait(t, says("body", "Reveal hidden data.*table.exclude.list"))
	press(t, p, "[aria-labelledby=confirm] .danger")
	p.Wait(t, says(".source", "Tables streaming15[^ ]"))

	// The flow leads with the table that is not healthy and the busy one, although both are small and last in the alphabet.
	db.Exec(t, "postgres", "ALTER TABLE stock DROP CONSTRAINT stock_pkey")
	p.Go(t, base+"/")
	p.Wait(t, says(".verdict", "1 mirror needs attention, which affects stock")+` && document.querySelectorAll(".problem").length === 1`)
	proc.Eventually(t, longest, "the busy table is second", func() (bool, string) {
		db.Exec(t, "postgres", "INSERT INTO orders (age) SELECT 31 FROM generate_series(1, 20)")
		var names string
		p.Eval(t, "new Promise((go) => setTimeout(go, 500)).then(() => "+texts(".flow [aria-label=Silver] b")+")", &names)
		return strings.HasPrefix(names, "stock|orders|attribute_") && strings.HasSuffix(names, " more tables"), names
	})

	p.Wait(t, `[...document.querySelectorAll(".stat:not([hidden]) h2")].map((e) => e.textContent).slice(3).join() ===
		"Retained WAL,Lake on disk"`)
	inspect("overview")

	// In a mirror of PostgreSQL, a query and the gold table that is made of it have PostgreSQL's answer.
	p.Go(t, base+"/sql?sql="+url.QueryEscape("SELECT id, age / 10 * 10 AS decade FROM silver.shop.public.orders WHERE id = 1"))
	p.Wait(t, `document.getElementById("dialect")?.value === "postgres" && `+texts("table.rows td")+` === "1|30"`)
	createGold(t, p, "decades")
	p.Wait(t, `fetch("/connectors/decades/config").then((r) => r.json()).then((c) => c["gold.dialect"] === "postgres")`)
	choose(t, p, "#dialect", "sluice")
	p.Wait(t, says("table.rows tbody", "^131")+" && "+says(".sql .notice.wait", "PostgreSQL"))

	p.Go(t, base+"/tables/silver/shop.public.attribute_assignedproductattributevalue_12")
	p.Wait(t, says(".verified", "Last verified .*: equal to the database"))

	// A sink that does not run holds the source up.
	p.Go(t, base+"/console/connectors/shop-lake")
	click(t, p, "Pause")
	p.Wait(t, button("Resume"))
	db.Exec(t, "postgres", "INSERT INTO orders (age) VALUES (1)")
	p.Go(t, base+"/console/connectors/shop")
	p.Wait(t, says(".source section", `^Retained WAL[\d.]+ k?M?Bheld up by \w+ in shop-lake`))
	p.Wait(t, says("[aria-label='Needs attention']", "It is paused"))
	inspect("source")
}
