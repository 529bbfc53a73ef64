//go:build real

package pages

import (
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
)

func TestHintsOfTheForm(t *testing.T) {
	br := broker.Start(t)
	br.Topic("users", 2)
	base, start := cluster(t, br)
	up(t, base, start())
	p := browser.Start(t).Open(t, base+"/console/create", browser.Look{})
	press(t, p, ".checklist input")
	fill(t, p, "#key-silver\\.columns\\.mask\\.salt", "pepper")
	fill(t, p, "#key-silver\\.columns\\.mask", "email")
	p.Wait(t, says(".actions [role=status]", "^Valid, but")+` && document.body.textContent.match(/A migration can/g)?.length === 1`)

	p.Wait(t, says(`.field a[href="/manual/docs/event-topics.md"]`, "^“event topics” in the manual$"))
	p.Eval(t, `location.href = document.querySelector('.field a[href="/manual/docs/event-topics.md"]').href`, nil)
	p.Wait(t, says(".manual h1", "Event topics")+` && document.querySelector(".manual pre[tabindex]")`)
	sound(t, p, base)
}

func TestTheTopicsOfAConnectorMayBeEditedOnSeveralLines(t *testing.T) {
	br := broker.Start(t)
	br.Topic("users", 1)
	br.Topic("orders", 1)
	s := newSession(t, br)
	s.put(t, "shop", map[string]string{"topics": "users"})

	s.open(t, "/console/connectors/shop#configuration")
	fill(t, s.Page, "textarea#key-topics", "users\norders")
	s.Wait(t, says(".actions [role=status]", "^1 key changed$"))
	click(t, s.Page, "Review and save…")
	s.Wait(t, says("td.after", "^users,orders$"))
}

func TestSearchOfTheManual(t *testing.T) {
	s := newSession(t, broker.Start(t))
	s.open(t, "/manual")
	fill(t, s.Page, "[type=search]", odd1)
	s.Wait(t, says(".results", "No section matches"))

	for words, heading := range map[string]string{"add topic": "Adding a topic", "backfill": "Backfill a table", "gdpr": "Answer a GDPR"} {
		fill(t, s.Page, "[type=search]", words)
		s.Wait(t, says(".results a", "Recipes › "+heading))
	}

	// The second time, the result is on the page that is open.
	for range 2 {
		fill(t, s.Page, "[type=search]", "Review new columns")
		s.Wait(t, says(".results a", "Hiding columns › Review new columns"))
		s.inspect(t, "manual-search")

		press(t, s.Page, ".results a")
		s.Wait(t, `document.querySelector("#review-new-columns:target")?.checkVisibility() && `+says(".contents", "Review new columns"))
	}

	press(t, s.Page, `.contents [href="#hide-a-column"]`)
	s.awaitTexts(t, ".contents [aria-current=true]", "Hide a column")
}

func TestTheManualShowsItsPictures(t *testing.T) {
	s := newSession(t, broker.Start(t))
	s.open(t, "/manual/docs/console.md")
	s.Wait(t, `document.querySelector(".manual img") && [...document.querySelectorAll(".manual img")].every((i) => i.naturalWidth && i.alt)`)
	s.inspect(t, "manual-pictures")
}
