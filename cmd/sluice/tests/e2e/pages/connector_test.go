//go:build real

package pages

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
)

var oddPage = "/console/connectors/" + url.PathEscape(odd1)

func TestTabsOfAConnector(t *testing.T) {
	br := broker.Start(t)
	for i, topic := range []string{"staff", "users"} {
		br.Topic(topic, int32(4+2*i))
		row := fmt.Sprintf(`{"id":1,"mail":"a","note":"b","pin":"c",%q:1}`, odd2)
		record := broker.Rec(topic, 0, cdctest.ID(1), cdctest.Event{After: row, LSN: 1}.String())
		record.Timestamp = time.Now().Add(-5 * time.Minute)
		br.Put(record)
	}

	s := newSession(t, br)
	s.put(t, odd1, map[string]string{"topics": "staff,users", "errors.tolerance": "none", "silver.columns.exclude": "pin"})
	s.awaitRows(t, "silver/staff", 1)
	s.awaitRows(t, "silver/users", 1)

	// The records took minutes to reach their tables, but none is waiting.
	s.open(t, "/")
	s.awaitTexts(t, ".flow [aria-label=Silver] small", "1 row · up to date", "1 row · up to date")

	seeAGoldTable(t, s)
	tryATakenName(t, s)
	searchTheConfiguration(t, s)

	s.patch(t, url.PathEscape(odd1), "silver.rebuild.automatic", "false")
	hideColumns(t, s)
	seeThatARebuildBreaksGold(t, s)
	findTheFailedTask(t, s, br)
}

func seeAGoldTable(t *testing.T, s session) {
	s.put(t, "shop-lake", map[string]string{
		"connector.class": "LakehouseGold",
		"gold.query":      "SELECT id, note, '" + odd2 + "' AS who FROM silver.users",
	})
	s.open(t, "/console/connectors/shop-lake")
	s.Wait(t, says(".gold-query pre", odd2)+" && "+says(".stats", "Rows1FreshnessUp to date"))
	s.inspect(t, "gold")

	click(t, s.Page, "Pause")
	s.Wait(t, says(".stats", "FreshnessNot updated"))
}

func tryATakenName(t *testing.T, s session) {
	const status = ".actions [role=status]"

	s.open(t, "/console/create")
	fill(t, s.Page, "#name", odd1)
	fill(t, s.Page, "#key-topics", "users")
	s.Wait(t, says(".preview", "Sampled 1 record: 1 new row"))
	s.awaitTexts(t, status, "The name is taken")
	s.Wait(t, `document.getElementById("key-versions.max").placeholder === "1000 (default)"`)
	s.inspect(t, "taken-name")

	// A source also needs the name of its sink.
	s.open(t, "/console/create?class=PostgresSource")
	fill(t, s.Page, "#name", "shop")
	s.Wait(t, says("#name-error", "shop-lake exists")+` && document.getElementById("sink-versions").placeholder === "1000 (default)"`)
	shots(t, s.Page, "taken-sink")
	fill(t, s.Page, "#name", "shop2")
	s.awaitTexts(t, status, "Enter the URL of the database")
}

func searchTheConfiguration(t *testing.T, s session) {
	const properties = ".field:not([hidden]) label code"

	s.open(t, oddPage+"#configuration")
	s.awaitTexts(t, properties, "topics", "errors.tolerance", "silver.columns.exclude")

	fill(t, s.Page, "[type=search]", "silver.tombstone remembers")
	s.awaitTexts(t, properties, "silver.tombstone.retention.ms")
	s.Wait(t, `document.getElementById("key-silver.tombstone.retention.ms").checkVisibility()`)
	s.inspect(t, "configuration")
}

func hideColumns(t *testing.T, s session) {
	hide := func(way, column string) {
		t.Helper()
		click(t, s.Page, way)
		s.Wait(t, fmt.Sprintf(`!document.querySelector("dialog, [aria-label='Mask %s of users']")`, column))
	}

	click(t, s.Page, "Columns")
	press(t, s.Page, `[aria-label="Mask mail of users"]`)
	s.Wait(t, `document.querySelector("[name=salt]")?.checkVisibility() && `+button("Mask")+".disabled")
	fill(t, s.Page, "[name=salt]", "pepper and salt, finely ground")
	choose(t, s.Page, "[name=scope]", "")
	s.Wait(t, says("dialog", "leaves the values readable in bronze")+" && !"+says("dialog", "pepper"))
	s.Wait(t, says("dialog pre", `silver.columns.mask: "mail"`))
	s.inspect(t, "mask")
	hide("Mask", "mail")

	// Both tables have earlier rows, and their notices share a line.
	s.Wait(t, says(".alike > summary", "^[A-Z].* · 2 notices"))
	s.Wait(t, `!document.querySelector(".toast")`)
	press(t, s.Page, ".alike > summary")
	s.inspect(t, "columns")

	// A topic's own list must keep what the connector hides, and must get what the connector hides later.
	press(t, s.Page, `[aria-label="Exclude note of users"]`)
	hide("Exclude", "note")
	press(t, s.Page, `[aria-label="Exclude `+odd2+` of users"]`)
	choose(t, s.Page, "[name=scope]", "")
	hide("Exclude", odd2)

	var props map[string]string
	s.Eval(t, fmt.Sprintf(`fetch("/connectors/%s/config").then((answer) => answer.json())`, url.PathEscape(odd1)), &props)
	expect.Equal(t, props["silver.columns.mask"], "mail")
	expect.Equal(t, props["silver.columns.exclude"], "pin,"+odd2)
	expect.Equal(t, props["topic.override.users.silver.columns.exclude"], "pin,note,"+odd2)

	// Every request of the console asks before it reveals a column.
	const exclude = "topic.override.users.silver.columns.exclude"
	route := fmt.Sprintf(`"/connectors/%s/config"`, url.PathEscape(odd1))
	for _, c := range []struct{ answer, want string }{{"Cancel", props[exclude]}, {"Reveal", "pin," + odd2}} {
		s.Eval(t, fmt.Sprintf(`void import("/assets/ui.js")
			.then((ui) => window.saved = ui.ask(%s, {method: "PATCH", body: {%q: %q}}).catch(String))`,
			route, exclude, "pin,"+odd2), nil)
		s.Wait(t, says("dialog", "removes note from"))
		click(t, s.Page, c.answer)

		var list string
		s.Eval(t, fmt.Sprintf(`window.saved.then(() => fetch(%s)).then((answer) => answer.json()).then((c) => c[%q])`, route, exclude), &list)
		expect.Equal(t, list, c.want)
	}

	// A column that somebody hides while the question is open gets a question of its own.
	const patch = `import("/assets/ui.js").then((ui) => ui.ask(%s, {method: "PATCH", body: {%q: %q}}))`
	s.Eval(t, "void "+fmt.Sprintf(patch, route, exclude, odd2)+".catch(String)", nil)
	s.Wait(t, says("dialog", "removes pin from"))
	s.Eval(t, fmt.Sprintf(patch, route, exclude, props[exclude]), nil)
	click(t, s.Page, "Reveal")
	s.Wait(t, says("dialog", "removes .*note"))
	click(t, s.Page, "Cancel")
}

func seeThatARebuildBreaksGold(t *testing.T, s session) {
	s.open(t, "/tables/silver/users#details")
	s.Wait(t, says("main section", "Read this table with other engines"))
	click(t, s.Page, "Rebuild…")
	s.Wait(t, says("dialog", "shop.lake"))
	s.inspect(t, "rebuild")
}

func findTheFailedTask(t *testing.T, s session, br *broker.Broker) {
	const rows = `document.querySelectorAll("table.tasks tbody tr").length`

	br.Topic("wide", 60)
	br.Topic("narrow", 1)
	s.put(t, "many", map[string]string{"topics": "wide,narrow", "errors.tolerance": "none", "silver.enabled": "false"})
	s.open(t, "/console/connectors/many#tasks")
	s.Wait(t, says(".task-summary", "61 of 61 tasks without a problem")+" && "+rows+" === 0")

	br.Put(broker.Rec("narrow", 0, "", odd2))
	s.Wait(t, says(".task-summary", "60 of 61")+" && "+says("table.tasks tbody", "reads narrow.*Failed")+" && "+rows+" === 1")
	s.inspect(t, "tasks")

	press(t, s.Page, ".tools-row [type=checkbox]")
	s.Wait(t, says(".paging", "1–50 of 61 tasks")+" && "+says("table.tasks tbody tr", "Failed"))
}
