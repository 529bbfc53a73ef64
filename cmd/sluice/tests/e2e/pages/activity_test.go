//go:build real

package pages

import (
	"fmt"
	"net/http"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestActivityShowsAChange(t *testing.T) {
	br := broker.Start(t)
	br.Topic("orders", 2)
	s := newSession(t, br)
	s.put(t, odd1, map[string]string{"topics": "orders", "silver.columns.exclude": "pin"})
	s.put(t, odd1, map[string]string{"topics": "orders", "silver.columns.exclude": "pin," + odd2})

	s.open(t, oddPage+"#activity")
	s.Wait(t, says("table.activity", "silver.columns.exclude: pin → pin,"+odd2+".*127.0.0.1.*created"))
	s.inspect(t, "activity-change")

	// The page may not know the new connector yet, so only the answer proves that it is safe to leave.
	var status int
	s.Eval(t, fmt.Sprintf(`fetch("/connectors/" + encodeURIComponent(%q), {method: "DELETE"}).then((a) => a.status)`, odd1), &status)
	expect.Equal(t, status, http.StatusNoContent)
	s.Wait(t, `document.querySelector("main").innerText.includes("There is no connector")`)
	s.open(t, oddPage)
	click(t, s.Page, "Show its activity")
	s.Wait(t, says("table.activity", "was deleted.*created"))
	s.inspect(t, "activity-deleted")
}

// TestActivityOfABadNight draws fixed answers. The tests of the route check that a node gives such answers.
func TestActivityOfABadNight(t *testing.T) {
	const sentences = "table.activity td > p"

	s := newSession(t, broker.Start(t))
	s.put(t, odd1, map[string]string{"topics": "orders"})
	s.open(t, oddPage)
	s.Wait(t, button("Activity"))
	s.Eval(t, fmt.Sprintf(`{
		const odd = %q, at = (day, hour) => new Date(2026, 2, day, hour).toJSON();
		const events = [
			{time: at(14, 5), level: "warning", text: "A notice opened for " + odd + ".", open: true, tables: [odd]},
			{time: at(14, 3), until: at(14, 4), level: "error", text: "80 tables failed.", tables: ["users", odd], more_tables: 78},
			{time: at(13, 17), level: "info", text: "It was changed.", by: odd, changes: [{text: "silver.filter was changed"}]}];

		const original = fetch;
		window.fetch = async (url, options) => {
			if (!url.includes("/activity")) return original(url, options);
			if (window.isDown) return Response.json({message: "The lake does not answer."}, {status: 503});
			return Response.json(url.endsWith("=200") ? {events: events.slice(0, 2), more: true} : {events});
		};
		true
	}`, odd2), nil)

	click(t, s.Page, "Activity")
	s.awaitTexts(t, "table.activity .when", "05:00:00", "03:00:00to 04:00:00")
	click(t, s.Page, "Show older events")
	s.awaitTexts(t, "table.activity .day", "Saturday, March 14, 2026", "Friday, March 13, 2026")
	press(t, s.Page, "table.activity summary")
	s.inspect(t, "activity")

	click(t, s.Page, "Requests")
	s.awaitTexts(t, sentences, "It was changed.")
	click(t, s.Page, "Problems")
	fill(t, s.Page, "[type=search]", "users")
	s.awaitTexts(t, sentences, "Error 80 tables failed.")

	click(t, s.Page, "Tasks")
	s.awaitTexts(t, sentences)
	s.Eval(t, "window.isDown = true", nil)
	click(t, s.Page, "Activity")
	s.awaitTexts(t, "section .notice.bad", "The lake does not answer.")
}
