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

	p.Eval(t, `location.href = document.querySelector('.field a[href="/manual/docs/event-topics.md"]').href`, nil)
	p.Wait(t, says(".manual h1", "Event topics")+` && document.querySelector(".manual pre[tabindex]")`)
	sound(t, p, base)
}

func TestSearchOfTheManual(t *testing.T) {
	s := newSession(t, broker.Start(t))
	s.open(t, "/manual")
	fill(t, s.Page, "[type=search]", odd1)
	s.Wait(t, says(".results", "No section matches"))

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
