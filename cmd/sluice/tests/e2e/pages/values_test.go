//go:build real

package pages

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	// oddEvent inserts a row with a line break in its key, names that look like numbers, and a struct with an integer above 2^53.
	oddEvent = `{"schema":{"type":"struct","name":"odd.Envelope","fields":[{"field":"op","type":"string"},
		{"field":"before","type":"struct","optional":true,"fields":[]},
		{"field":"after","type":"struct","optional":true,"fields":[{"field":"id","type":"string"},
			{"field":"2027","type":"string"},{"field":"2026","type":"string"},{"field":"hash","type":"bytes"},
			{"field":"seen","type":"string","optional":true,"name":"io.debezium.time.ZonedTimestamp"},
			{"field":"owner","type":"struct","fields":[{"field":"10","type":"int64"},{"field":"9","type":"string"}]}]},
		{"field":"source","type":"struct","fields":[{"field":"ts_ms","type":"int64"},{"field":"table","type":"string"}]}]},
		"payload":{"op":"c","before":null,"source":{"ts_ms":1,"table":"odd"},
			"after":{"id":"a\r\nb","2027":"x  \ty","2026":"+49 170","hash":"AP/+YQ==","seen":"infinity",
				"owner":{"10":9007199254740993,"9":"z"}}}}`
	oddOwner = `{"10":9007199254740993,"9":"z"}`
)

// TestConsoleShowsValuesExactly looks at awkward values on every page that shows rows, west of UTC.
func TestConsoleShowsValuesExactly(t *testing.T) {
	br := broker.Start(t)
	br.Topic("odd", 1)
	br.Put(broker.Rec("odd", 0, `{"id":"a\r\nb"}`, oddEvent))

	s := newSession(t, br)
	s.SetZone(t, "America/Los_Angeles")
	s.put(t, "odd", map[string]string{"topics": "odd"})
	s.awaitRows(t, "silver/odd", 1)

	t.Run("result", func(t *testing.T) { readAResult(t, s) })
	t.Run("row and its events", func(t *testing.T) { followAnOddRow(t, s) })
	t.Run("tiles", func(t *testing.T) { readTiles(t, s) })
	t.Run("chart of long IDs", func(t *testing.T) { drawLongIDs(t, s) })
	t.Run("read model", func(t *testing.T) { explainAnAggregate(t, s) })
	t.Run("downloads", func(t *testing.T) { downloadFiles(t, s) })
	t.Run("sorting and filters", func(t *testing.T) { sortAndFilter(t, s) })
	t.Run("binary column", func(t *testing.T) { filterBytes(t, s) })
	t.Run("zones", func(t *testing.T) { readZones(t, s) })
	t.Run("line break in the editor", func(t *testing.T) { breakALine(t, s) })
	t.Run("stale result", func(t *testing.T) { queryAPausedTable(t, s) })
}

func queryAPausedTable(t *testing.T, s session) {
	s.open(t, "/sql?sql="+url.QueryEscape("SELECT count(*) FROM silver.odd a JOIN silver.odd b USING (id)"))
	s.Eval(t, `fetch("/connectors/odd/pause", {method: "PUT"}).then((answer) => answer.ok)`, nil)

	// A node may answer from what it knew a moment ago, so the query is repeated.
	s.Eval(t, `setInterval(() => document.querySelector("button.primary").click(), 2000)`, nil)
	s.Wait(t, says(".notice.wait", "^The result may be stale or wrong: connector odd.* is paused"))
}

// rendered is an expression that is true if an element that a selector finds is drawn with a text, including its white space.
func rendered(selector, text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].some((e) => e.innerText === %q)`, selector, text)
}

func readAResult(t *testing.T, s session) {
	s.open(t, "/sql?sql="+url.QueryEscape(`SELECT owner, "2027", "2026" FROM silver.odd`))
	s.awaitTexts(t, "table.rows th", "owner", "2027", "2026")
	s.Wait(t, rendered("td", oddOwner)+" && "+rendered("td", "x  \ty"))
}

func followAnOddRow(t *testing.T, s session) {
	s.open(t, "/tables/silver/odd")
	s.Wait(t, rendered("td", oddOwner)+" && "+rendered("td", "x  \ty"))
	shots(t, s.Page, "odd-rows")

	click(t, s.Page, "Why?")
	s.awaitTexts(t, ".timeline dt", "id", "2027", "2026", "hash", "seen", "owner")
	s.Wait(t, rendered(".timeline dd", oddOwner)+" && "+rendered(".timeline dd", "x  \ty")+" && "+rendered(".timeline dd", "infinity"))
	s.inspect(t, "odd-life")

	click(t, s.Page, "odd-0-0")
	s.awaitTexts(t, ".record-fields tbody th", "id", "2027", "2026", "hash", "seen", "owner")
	s.Wait(t, rendered(".record-fields td", oddOwner))
	shots(t, s.Page, "odd-record")
}

func drawLongIDs(t *testing.T, s session) {
	const query = `SELECT 9007199254740992 AS k, 1 AS n UNION ALL SELECT 9007199254740993, 2`
	s.open(t, "/sql?sql="+url.QueryEscape(query))
	click(t, s.Page, "Bars")
	s.Wait(t, says(".plot ~ p.hidden", "9007199254740992: n 1; 9007199254740993: n 2"))
}

func readTiles(t *testing.T, s session) {
	declare(t, http.MethodPut, s.base, "exact", `title: Exact
tiles:
- {chart: table, sql: "SELECT 0.014 AS rate, 10115 AS postcode, TIMESTAMP '2026-03-14T01:02:03Z' AS t, owner FROM silver.odd"}
- {chart: number, sql: "SELECT 0.014"}
- {chart: bar, sql: "SELECT DATE '2026-03-01' AS d, 1 AS n UNION ALL SELECT DATE '2026-03-05', 2 UNION ALL SELECT DATE '2026-03-04', 2"}
- {chart: line, sql: "SELECT TIMESTAMP '2026-03-14T01:02:03Z' AS t, 1 AS n UNION ALL SELECT TIMESTAMP '2026-03-13T21:00:00Z', 2"}
- {chart: area, sql: "SELECT 2025 AS yr, 1 AS n UNION ALL SELECT 2026, 2"}`)

	s.open(t, "/dashboards/exact")
	s.Wait(t, says(".bar p.hidden", "^Mar 5, 2026: n 2"))
	s.Wait(t, says(".line p.hidden", "^Mar 14, 2026, 01:02:03 UTC: n 1"))
	s.Wait(t, says("tbody", `^0.014101152026-03-14T01:02:03(\.0+)?Z`)+" && "+rendered("td", oddOwner))
	s.Wait(t, says(".area p.hidden", "^2026: n 2"))
	s.awaitTexts(t, ".figure", "0.014")
	s.inspect(t, "exact-tiles")

	// Today began before the range did.
	declare(t, http.MethodPut, s.base, "today",
		`{title: Today, range: 1m, tiles: [{chart: line, sql: "SELECT current_date AS d, 7 AS n"}]}`)
	s.open(t, "/dashboards/today")
	s.Wait(t, says(".line p.hidden", ": n 7"))
	s.inspect(t, "one-date")
}

func explainAnAggregate(t *testing.T, s session) {
	s.put(t, "crm", map[string]string{
		"connector.class": "EventStore",
		"events.model":    `{customer: {events: {Moved: {set: "{'city': data.city}"}}}}`,
	})

	s.Eval(t, `(async () => {
		const append = () => fetch("/sluice/v1/events/crm/customer/C1/events", {method: "POST",
			headers: {"Content-Type": "application/json"}, body: '{"event_type": "Moved", "event_data": {"city": "Porto"}}'});
		while (!(await append()).ok) await new Promise((go) => setTimeout(go, 200));
	})()`, nil)
	s.awaitRows(t, "silver/crm.customer", 1)

	s.open(t, "/tables/silver/crm.customer")
	click(t, s.Page, "Why?")
	s.Wait(t, says("dialog .timeline li", "^Moved.*cityPorto$"))
	shots(t, s.Page, "aggregate")
}

func downloadFiles(t *testing.T, s session) {
	s.open(t, "/sql?sql="+url.QueryEscape(`SELECT "2026" AS phone FROM silver.odd`))
	s.awaitTexts(t, "table.rows td", "+49 170")
	s.Eval(t, `URL.createObjectURL = (file) => { window.saved = file; return "#"; }; HTMLAnchorElement.prototype.click = () => {}`, nil)

	for kind, want := range map[string]string{"For spreadsheets": "\ufeffphone\n'+49 170\n", "Exact": "phone\n+49 170\n"} {
		click(t, s.Page, "Download CSV…")
		s.Wait(t, says("dialog", "formula"))
		shots(t, s.Page, "download")
		click(t, s.Page, kind)
		s.Wait(t, "window.saved")

		var got string
		s.Eval(t, `window.saved.bytes().then((file) => new TextDecoder("utf-8", {ignoreBOM: true}).decode(file))
			.finally(() => { window.saved = null; })`, &got)
		expect.Equal(t, got, want)
	}

	// The query fails after more rows than the node holds back.
	fill(t, s.Page, "textarea", "SELECT repeat('x', 100) AS t, CAST(CASE WHEN n < 90000 THEN '1' ELSE 'late' END AS int) AS i "+
		"FROM generate_series(1, 100000) g(n)")
	click(t, s.Page, "Download CSV…")
	s.awaitTexts(t, "table.rows th", "t", "i") // The page shows what it saves.
	click(t, s.Page, "Exact")
	s.Wait(t, says("#fault", "No file was saved: .*late")+" && !window.saved")
}

func sortAndFilter(t *testing.T, s session) {
	s.open(t, "/tables/silver/odd?sort=owner")
	s.Wait(t, rendered("td", oddOwner)+` && !document.querySelector("[data-column=owner]")`)

	s.open(t, "/tables/silver/odd?column=owner&op=contains&value="+url.QueryEscape(`"9":"z"`))
	s.Wait(t, rendered("td", oddOwner))

	s.open(t, "/tables/bronze/odd?column=offset&op=%3D&value=seven")
	s.Wait(t, says("section .notice.bad", "seven"))
	shots(t, s.Page, "filter-fault")

	var message string
	s.Eval(t, `document.querySelector("section .notice.bad").textContent`, &message)
	expect.Equal(t, strings.Contains(message, "at character"), false, message)
}

func filterBytes(t *testing.T, s session) {
	const found, none, advice = "AP/.YQ==", "No row matches", "whole value in Base64"

	for _, c := range []struct{ operator, value, want string }{
		{"=", "AP/+YQ==", found}, {"≠", "AP/+YQ==", none}, {">", "AP8=", found}, {"contains", "AP/+", advice}, {"=", "it's", advice},
	} {
		s.open(t, "/tables/silver/odd?"+url.Values{"column": {"hash"}, "op": {c.operator}, "value": {c.value}}.Encode())
		s.Wait(t, says("section :is(.panel, .notice)", c.want))
	}
}

func readZones(t *testing.T, s session) {
	const zone = `\d\s([AP]M )?P[SD]T`

	s.open(t, "/tables/silver/odd")
	s.Wait(t, says(".stats", "Complete as of.*"+zone))
	click(t, s.Page, "Why?")
	s.Wait(t, says(".timeline li", zone))
	click(t, s.Page, "odd-0-0")
	s.Wait(t, says("dialog .facts", `Time in Kafka[-\d :.]+America/Los_Angeles`))

	s.open(t, "/tables")
	s.Wait(t, says("tbody", zone))
}

func breakALine(t *testing.T, s session) {
	const text = `document.querySelector("textarea").value === `

	s.open(t, "/sql")
	fill(t, s.Page, "textarea", "SELECT * FROM odd")
	s.Wait(t, `document.querySelector(".offers:not([hidden])")`)
	s.Press(t, "Enter")
	s.Wait(t, text+`"SELECT * FROM odd\n"`)

	fill(t, s.Page, "textarea", "SELECT * FROM silver.od")
	s.Wait(t, `document.querySelector(".offers:not([hidden])")`)
	s.Press(t, "ArrowDown", "Enter")
	s.Wait(t, text+`"SELECT * FROM silver.odd"`)
}
