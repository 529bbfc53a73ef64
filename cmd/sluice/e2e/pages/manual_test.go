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
