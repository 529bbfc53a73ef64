//go:build real

package pages

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	formStatus = ".actions [role=status]"
	formText   = `[aria-label="Configuration as text"]`
)

// TestConsoleDoesWhatItConfirmed checks that each action has the effect that the page has shown before it.
func TestConsoleDoesWhatItConfirmed(t *testing.T) {
	br := broker.Start(t)
	br.Topic("users", 1)
	br.Put(broker.Rec("users", 0, cdctest.ID(1), cdctest.Event{After: `{"id":1,"mail":"a","note":"b"}`, LSN: 1}.String()))
	s := newSession(t, br)

	t.Run("text of a new connector", func(t *testing.T) { createFromText(t, s) })
	s.put(t, "users", map[string]string{"topics": "users", "silver.columns.mask": "mail", "silver.columns.mask.salt": "pepper and salt"})
	s.awaitRows(t, "silver/users", 1)

	t.Run("text of a connector", func(t *testing.T) { saveFromText(t, s) })
	t.Run("new salt", func(t *testing.T) { changeTheSalt(t, s) })
	t.Run("conflict", func(t *testing.T) { saveAfterSomebodyElse(t, s) })
	t.Run("beginning a review", func(t *testing.T) { beginAReview(t, s) })
	t.Run("approval", func(t *testing.T) { approveAColumn(t, s) })
	t.Run("tiles", func(t *testing.T) { keepTilesAsSeen(t, s) })
	t.Run("dead letters", func(t *testing.T) { dismissCountedLetters(t, s, br) })
	t.Run("paused and drained", func(t *testing.T) { pauseAndDrain(t, s) })
	t.Run("default review", func(t *testing.T) { decideOnNewColumns(t, s, br) })
	t.Run("automatic rebuild", func(t *testing.T) { saveAFilter(t, s) })
}

// patch changes properties of a connector, as another user would.
func (s session) patch(t *testing.T, name, key, value string) {
	t.Helper()
	expect.Equal(t, s.tryPatch(t, name, key, value), "")
}

func (s session) tryPatch(t *testing.T, name, key, value string) (refusal string) {
	t.Helper()
	s.Eval(t, fmt.Sprintf(`fetch("/connectors/%s/config", {
		method: "PATCH", headers: {"Content-Type": "application/json"}, body: JSON.stringify({%q: %q}),
	}).then((answer) => answer.ok ? "" : answer.text())`, name, key, value), &refusal)
	return refusal
}

// property returns what the node has stored for a key of a connector.
func (s session) property(t *testing.T, name, key string) (value string) {
	t.Helper()
	s.Eval(t, fmt.Sprintf(`fetch("/connectors/%s/config").then((answer) => answer.json()).then((c) => c[%q])`, name, key), &value)
	return value
}

// confirm presses the action of the dialog that asks a question, which may lie above another one.
func (s session) confirm(t *testing.T, question string) {
	t.Helper()
	s.Wait(t, says("#confirm", question))
	press(t, s.Page, "dialog[open] [value=yes]")
}

func createFromText(t *testing.T, s session) {
	const text = "{\"name\": \"users\",\n\"topics\": \"users\"%s\n\"silver.columns.mask\": \"mail\",\n" +
		"\"silver.columns.mask.salt\": \"pepper and salt\"}"

	s.open(t, "/console/create")
	fill(t, s.Page, "#name", "..")
	fill(t, s.Page, "#key-topics", "users")
	s.awaitTexts(t, formStatus, "The name is not allowed")
	click(t, s.Page, "Create")
	s.Wait(t, says(".toast", "choose another name")+" && "+says("#name-error", "choose another name"))

	s.open(t, "/console/create")
	fill(t, s.Page, "#name", "users")
	fill(t, s.Page, "#key-topics", "users")
	click(t, s.Page, "Text")
	s.Wait(t, says(formStatus, "^Ready")+fmt.Sprintf(" && document.querySelector(%q).checkVisibility()", formText))
	fill(t, s.Page, formText, fmt.Sprintf(text, ""))
	click(t, s.Page, "Create")
	s.Wait(t, says(".toast", "correct the text first: line 3")+" && "+says("#text-faults pre", `2  "topics": "users"\n3  "silver`))
	s.awaitTexts(t, formStatus, "The text has a mistake")
	shots(t, s.Page, "text-fault")

	s.Eval(t, `document.querySelectorAll(".toast").forEach((toast) => toast.remove())`, nil)
	click(t, s.Page, "Fields")
	s.Wait(t, says(".toast", "line 3")+" && "+says("[aria-pressed=true]", "Text"))

	// The buttons of the preview and the list of topics change the text too.
	fill(t, s.Page, formText, fmt.Sprintf(text, ","))
	s.Wait(t, says(".review", "approves the columns"))
	press(t, s.Page, ".checklist input")
	s.Wait(t, fmt.Sprintf(`!JSON.parse(document.querySelector(%q).value).topics`, formText))

	// The text counts even if it was typed only just now.
	fill(t, s.Page, formText, fmt.Sprintf(text, ","))
	click(t, s.Page, "Create")
	s.Wait(t, `location.pathname === "/console/connectors/users"`)
	expect.Equal(t, s.property(t, "users", "silver.columns.mask"), "mail")
}

func saveFromText(t *testing.T, s session) {
	s.open(t, "/console")
	s.open(t, "/console/connectors/users#configuration")
	click(t, s.Page, "Text")
	s.Wait(t, fmt.Sprintf("document.querySelector(%q).checkVisibility()", formText))
	fill(t, s.Page, formText, `{"topics": "users" "silver.columns.exclude": "note"}`)
	click(t, s.Page, "Review and save…")
	s.Wait(t, says(".toast", "correct the text first: line 1")+` && !document.querySelector("dialog")`)

	fill(t, s.Page, formText, "topics=users\nsilver.columns.mask=mail\nsilver.columns.mask=note")
	click(t, s.Page, "Review and save…")
	s.Wait(t, says(".toast", "line 3.*silver.columns.mask is set twice")+` && !document.querySelector("dialog")`)
	discard(t, s)
}

// discard resets the form, so that the browser does not ask before it leaves the page.
func discard(t *testing.T, s session) {
	t.Helper()
	s.Eval(t, fmt.Sprintf(`document.querySelector(%q).id = "discarded"`, formText), nil)
	click(t, s.Page, "Discard changes")
	s.Wait(t, `!document.getElementById("discarded")`)
}

func changeTheSalt(t *testing.T, s session) {
	s.open(t, "/console")
	s.open(t, "/console/connectors/users#configuration")
	fill(t, s.Page, `#key-silver\.columns\.mask\.salt`, "cinnamon and sugar")
	click(t, s.Page, "Review and save…")
	s.Wait(t, says("dialog", "Now"))
	shots(t, s.Page, "new-salt")

	var text string
	s.Eval(t, `document.querySelector("dialog").textContent`, &text)
	click(t, s.Page, "Continue editing")
	discard(t, s)

	expect.Contains(t, text, "silver/users")
	expect.Equal(t, strings.Contains(text, "[object"), false, text)
	expect.Equal(t, strings.Contains(text, "cinnamon"), false, text)

	// The command of the dialog must not store its placeholder as the salt.
	_, placeholder, _ := strings.Cut(text, "--patch 'silver.columns.mask.salt=")
	placeholder, _, _ = strings.Cut(placeholder, "'")
	expect.Contains(t, s.tryPatch(t, "users", "silver.columns.mask.salt", placeholder), "placeholder of a hidden secret")
}

func saveAfterSomebodyElse(t *testing.T, s session) {
	const key = "commit.interval.ms"

	s.open(t, "/console")
	s.open(t, "/console/connectors/users#configuration")
	fill(t, s.Page, "[type=search]", key)
	fill(t, s.Page, `#key-commit\.interval\.ms`, "100")
	s.patch(t, "users", key, "200")
	s.patch(t, "users", "errors.tolerance", "all")
	click(t, s.Page, "Review and save…")
	s.awaitTexts(t, "dialog td", key, "200", "100")
	s.Wait(t, says("dialog .notice.bad", "Somebody else has changed "+key))
	s.inspect(t, "conflict")

	// A change while the dialog is open is shown as well.
	s.patch(t, "users", key, "300")
	click(t, s.Page, "Replace their change")
	s.awaitTexts(t, "dialog td", key, "300", "100")
	click(t, s.Page, "Replace their change")
	s.Wait(t, says("main", "Saved"))
	expect.Equal(t, s.property(t, "users", key), "100")
	expect.Equal(t, s.property(t, "users", "errors.tolerance"), "all")
}

func dismissCountedLetters(t *testing.T, s session, br *broker.Broker) {
	send := func(letters, open int) {
		t.Helper()
		for range letters {
			br.Put(broker.Rec("users", 0, "", "{not JSON"))
		}
		s.Eval(t, fmt.Sprintf(`(async () => {
			while ((await (await fetch("/sluice/v1/connectors/users/letters")).json()).open !== %d) await new Promise((go) => setTimeout(go, 200));
		})()`, open), nil)
	}

	send(2, 2)
	s.open(t, "/console/dead-letters?connector=users")
	s.Wait(t, says(".letters", "2 records"))
	send(7, 9)
	click(t, s.Page, "Dismiss…")
	s.confirm(t, "Dismiss")
	s.Wait(t, says(".toast", "^2 letters dismissed")+" && "+says(".letters", "7 records"))

	// The page does not know the places of so many.
	send(30, 37)
	click(t, s.Page, "Read again")
	s.Wait(t, says(".letters", "37 records"))
	click(t, s.Page, "Dismiss…")
	s.Wait(t, says("#confirm", "Dismiss 37 "))
	send(1, 38)
	s.confirm(t, "Dismiss 37 ")
	s.Wait(t, says(".toast.bad", "nothing was dismissed.* 38 "))
	click(t, s.Page, "Dismiss…")
	s.confirm(t, "Dismiss 38 ")
	s.Wait(t, says("main", "No open dead letters"))
}

// decideOnNewColumns has a sink that reviews its new columns only because it hides one.
func decideOnNewColumns(t *testing.T, s session, br *broker.Broker) {
	write := func(lsn int, row string) {
		br.Put(broker.Rec("staff", 0, cdctest.ID(lsn), cdctest.Event{After: row, LSN: lsn}.String()))
	}

	br.Topic("staff", 1)
	write(1, `{"id":1,"pin":"a"}`)
	s.put(t, "staff", map[string]string{"topics": "staff", "silver.columns.exclude": "pin"})
	s.awaitRows(t, "silver/staff", 1)
	write(2, `{"id":2,"pin":"b","phone":"c","wage":3}`)
	s.awaitRows(t, "silver/staff", 2)

	s.open(t, "/console/connectors/staff")
	click(t, s.Page, "Review the columns")
	press(t, s.Page, `[aria-label="Approve phone of staff"]`)
	s.confirm(t, "Approve phone")
	s.Wait(t, `!document.querySelector("[aria-label^='Approve phone']")`)

	// The dialog can try again after the network has failed.
	s.Eval(t, `window.realFetch = fetch; window.fetch = () => Promise.reject(new TypeError("Failed to fetch"))`, nil)
	press(t, s.Page, `[aria-label="Exclude wage of staff"]`)
	s.Wait(t, says("dialog .notice.bad", "does not answer"))
	s.Eval(t, `window.fetch = window.realFetch`, nil)
	click(t, s.Page, "Try again")
	click(t, s.Page, "Exclude")
	s.Wait(t, `!document.querySelector("dialog, [aria-label^=Approve]")`)
}

func saveAFilter(t *testing.T, s session) {
	s.put(t, "plain", map[string]string{"topics": "staff", "bronze.path": "bronze/plain", "silver.path": "silver/plain"})
	s.awaitRows(t, "silver/plain", 2)

	s.open(t, "/console/connectors/plain#configuration")
	fill(t, s.Page, "[type=search]", "silver.filter")
	fill(t, s.Page, `#key-silver\.filter`, "after.id > 1")
	click(t, s.Page, "Review and save…")
	s.Wait(t, says("dialog", "will be rebuilt"))
	click(t, s.Page, "Save")
	s.Wait(t, says("main", "Saved. These tables will be rebuilt")+" && !"+button("Rebuild tables…"))
	s.awaitRows(t, "silver/plain", 1)

	s.open(t, "/tables/silver/plain")
	click(t, s.Page, "Look up a key…")
	fill(t, s.Page, "dialog input", "1")
	click(t, s.Page, "Look up")
	s.Wait(t, says(".timeline", "filtered out by silver.filter"))
}

func beginAReview(t *testing.T, s session) {
	s.open(t, "/console")
	s.open(t, "/console/connectors/users#configuration")
	click(t, s.Page, "Set columns.new=review")
	s.Wait(t, `document.getElementById("key-columns.new").value === "review"`)

	var approved string
	s.Eval(t, `document.getElementById("key-columns.approved").value`, &approved)
	discard(t, s)
	expect.Equal(t, approved, "users.id,users.note")
}

func approveAColumn(t *testing.T, s session) {
	s.patch(t, "users", "columns.approved", "users.id")
	s.patch(t, "users", "columns.new", "review")
	s.open(t, "/console")
	s.open(t, "/console/connectors/users#columns")
	press(t, s.Page, `[aria-label="Approve note of users"]`)
	shots(t, s.Page, "approve")
	s.confirm(t, "Approve note")
	s.Wait(t, says(".toast", "Saved")+` && !document.querySelector("[aria-label^=Approve]")`)
	expect.Equal(t, s.property(t, "users", "columns.approved"), "users.id,users.note")
}

func keepTilesAsSeen(t *testing.T, s session) {
	s.open(t, "/sql?dialect=postgres&sql="+url.QueryEscape("SELECT count(*)/2 AS half FROM silver.users"))
	s.awaitTexts(t, "table.rows td", "0")
	click(t, s.Page, "Add to a dashboard…")
	s.confirm(t, "Sluice's dialect")
	s.awaitTexts(t, "table.rows td", "0.5")
	addTile(t, s.Page, "halves", "Half")
	click(t, s.Page, "Open the dashboard")
	s.awaitTexts(t, ".figure", "0.5")

	click(t, s.Page, "Edit")
	click(t, s.Page, "Change")
	fill(t, s.Page, "dialog [name=sql]", "SELECT count(*) + 41 FROM silver.users")
	s.inspect(t, "tile-query")
	click(t, s.Page, "Save")
	s.awaitTexts(t, ".figure", "42")

	click(t, s.Page, "Change")
	click(t, s.Page, "Delete the dashboard")
	press(t, s.Page, `[aria-labelledby=confirm] [value=""]`)
	s.Wait(t, `document.querySelectorAll("dialog").length === 1`)
	click(t, s.Page, "Delete the dashboard")
	s.confirm(t, "Delete the dashboard")
	s.Wait(t, says("main", "No dashboards yet"))
}

func pauseAndDrain(t *testing.T, s session) {
	s.open(t, "/console/connectors/users")
	click(t, s.Page, "Pause")
	s.Wait(t, button("Resume"))
	s.open(t, "/console/map")
	s.Wait(t, says(".halves", `(\d+) of \1 tasks are paused`))

	click(t, s.Page, "Drain…")
	s.Wait(t, says(".toast.bad", "not drained, because no other node"))
}
