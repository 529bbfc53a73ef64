package publisher

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lakeformat"
)

// A sink without bronze creates its offsets table before the silver table in whose directory it is.
func TestOffsetsTablesAreNotPublished(t *testing.T) {
	simulate(t, func(w *world) {
		w.create("silver/orders").add(1)
		w.pass(time.Second)
		w.create("silver/clicks/" + lakeformat.Offsets + "clicks")
		w.settle()

		clicks := w.create("silver/clicks").add(1)
		w.settle()
		clicks.wantCurrent(1)
		if commits := fmt.Sprint(w.catalog.Commits()); strings.Contains(commits, "offsets_clicks") {
			w.Error(commits)
		}
		if name, named := w.workers()[0].names["silver/clicks/"+lakeformat.Offsets+"clicks"]; named {
			w.Errorf("the offsets table has the name %s", name)
		}
	})
}
