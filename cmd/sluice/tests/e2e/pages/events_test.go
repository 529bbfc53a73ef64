//go:build real

package pages

import (
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
)

// TestPreviewOfPlainEvents follows the suggestions of the form for a topic of clicks.
func TestPreviewOfPlainEvents(t *testing.T) {
	br := broker.Start(t)
	br.Topic("clicks", 1)
	br.Put(broker.Rec("clicks", 0, "", `{"page":"/","at":"2026-03-14T09:26:53Z"}`))
	base, start := cluster(t, br)
	up(t, base, start())
	p := browser.Start(t).Open(t, base+"/", browser.Look{})
	click(t, p, "New connector")
	press(t, p, ".checklist input")
	p.Wait(t, says(".actions [role=status]", "no sampled record would become a row"))

	click(t, p, "Set cdc.format=append")
	p.Wait(t, says(".preview thead", "at string")+" && "+says(".preview tbody", "09:26:53")+" && "+says(".actions [role=status]", "^Ready$"))
	click(t, p, "Make at a timestamp")
	p.Wait(t, says(".preview thead", "at timestamp")+" && !"+button("Make at a timestamp"))
	p.Wait(t, `document.getElementById("key-bronze.enabled").value === ""`)

	fill(t, p, "#key-silver\\.columns\\.mask\\.salt", "pepper")
	fill(t, p, "#key-silver\\.columns\\.mask", "page")
	p.Wait(t, says(".review", "A migration can")+" && "+says(".review", "approves the columns of the preview: clicks.at"))
	click(t, p, "Set columns.new=review")
	p.Wait(t, `document.getElementById("key-columns.new").value === "review" && !`+button("Set columns.new=review"))
	p.Wait(t, `document.getElementById("key-columns.approved").value === "clicks.at"`)
	sound(t, p, base)
}
