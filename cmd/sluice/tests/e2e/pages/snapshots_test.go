//go:build real

package pages

import (
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
)

// TestConsoleHasOneLineForADueTable draws a fixed answer. The stories of snapshots check that a node gives such answers.
func TestConsoleHasOneLineForADueTable(t *testing.T) {
	base, start := cluster(t, broker.Start(t))
	up(t, base, start())
	p := browser.Start(t).Open(t, base+"/", browser.Look{})
	p.Wait(t, `document.querySelector(".head .badge").textContent === "Live"`)

	p.Eval(t, `{
		const notice = (kind, awaits_snapshot, repair) => ({kind, awaits_snapshot, repair, table: "t", text: kind, last_ms: 1});
		const answer = [notice("schema-changed", "p.a"), notice("source-table-differs", "p.a"), notice("rebuild-needed"),
			notice("snapshot-due", "p.a", "sluice source snapshot lake"), notice("snapshot-due", "p.b")];
		const original = fetch;
		window.fetch = async (url, options) => String(url).endsWith("/notices") ? Response.json(answer) : original(url, options);

		import(performance.getEntriesByType("resource").find((r) => r.name.includes("/notices.js")).name).then(({notices}) => {
			const list = notices("lake", 20);
			list.element.id = "list";
			document.body.append(list.element);
			list.update(answer.length, false);
		});
		true
	}`, nil)

	p.Wait(t, `document.querySelector("#list")?.children.length === 3`)
	p.Wait(t, says("#list > .due > summary", "p.a needs you to request a snapshot · 3 notices"))
	p.Wait(t, says("#list > .due:last-child > summary", "p.b is waiting for a snapshot"))
	p.Wait(t, `!document.querySelector("#list").innerText.includes("schema-changed")`)

	p.Eval(t, `document.querySelector("#list > .due > summary").click()`, nil)
	p.Wait(t, `document.querySelector("#list").innerText.includes("schema-changed")`)
}
