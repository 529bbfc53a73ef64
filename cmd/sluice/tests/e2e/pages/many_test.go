//go:build real

package pages

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
)

// TestConsoleWithManyConnectors turns the pages of the lists, finds a connector that is not on the first one, and reads why it waits.
func TestConsoleWithManyConnectors(t *testing.T) {
	const connectors = 55
	br := broker.Start(t)
	base, start := cluster(t, br)
	up(t, base, start())
	p := browser.Start(t).Open(t, base+"/console", browser.Look{})
	p.Wait(t, says("main", "No connectors yet"))

	for i := 1; i <= connectors; i++ {
		name := fmt.Sprint("shop", i)
		br.Topic(name, 1)
		br.Put(broker.Rec(name, 0, cdctest.ID(1), cdctest.Event{After: cdctest.ID(1), LSN: 1}.String()))
		interval := 1000
		if i == connectors {
			interval = 3_600_000
		}

		config := fmt.Sprintf(`{"connector.class":"LakehouseSink","topics":%q,"commit.interval.ms":"%d"}`, name, interval)
		var status int
		p.Eval(t, fmt.Sprintf(`fetch("/connectors/%s/config", {method: "PUT", headers: {"Content-Type": "application/json"}, body: %q})`+
			`.then((answer) => answer.status)`, name, config), &status)
		expect.Equal(t, status, 201, name)
	}

	const rows = `document.querySelectorAll("tbody tr").length`
	for _, path := range []string{"/console/map", "/console"} {
		p.Go(t, base+path)
		p.Wait(t, says(".paging", "1–50 of 55 connectors")+" && "+rows+" === 50")
		click(t, p, "Next")
		p.Wait(t, says(".paging", "51–55")+" && "+rows+" === 5")
		sound(t, p, base)

		click(t, p, "Previous")
		fill(t, p, "[type=search]", "shop55")
		p.Wait(t, rows+` === 1 && document.querySelector(".paging").hidden`)
	}

	click(t, p, "shop55")
	p.Wait(t, says("main", "The records of . tables? wait for the next commit.*commit.interval.ms"))
	shots(t, p, "console-wait")
	sound(t, p, base)

	p.Go(t, base+"/tables")
	p.Wait(t, says(".paging", "1–50 of")+" && "+rows+" === 50")
}
