package erase

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestNoErasedValueSurvivesInTheCheckpointOfAGoldTable(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const key = "gold/names/" + lakeformat.GoldCheckpoint
		w.sink("a")
		w.gold("names", namesQuery)
		w.send(w.insert(7, secret))
		var others []connectors.Record
		for id := range 10_000 {
			others = append(others, w.insert(100+id, "Ann"))
		}

		w.send(others...)
		w.wantSecretIn(key)

		// A former owner writes its checkpoint during the erasure, and another one afterwards.
		old := w.read(key)
		w.at("erase-silver", func() {
			w.at("erase-fenced", func() {
				w.settle()
				w.write(key, old)
			})
		})
		w.erase("silver/db", "id=7")
		w.wantNoSecret()

		w.write(key, old)
		time.Sleep(time.Minute)
		w.wantNoSecret()

		time.Sleep(5 * time.Minute)
		w.settle()
		expect.Contains(t, string(w.read(key)), "Ann")
		w.wantRows("gold/names", "name,n", "Ann,10000")
	})
}
