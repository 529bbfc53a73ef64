package publisher

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// wantDataPath checks that the entry has its data path, or else that the connector is told.
func (t *source) wantDataPath(isSet bool) {
	t.w.Helper()
	path := t.entry().Properties[catalog.DataPathProperty]
	text := describeUnvended(t.w.observations().unvended)["shop"]
	if (path == root+"/"+t.Path()) != isSet || strings.Contains(text, "X-Iceberg-Access-Delegation") == isSet {
		t.w.Errorf("the data path is %q, and the notice %q", path, text)
	}
}

func TestEntryOfAnEarlierReleaseGetsTheDataPath(t *testing.T) {
	simulate(t, func(w *world) {
		w.vend(http.StatusOK, vendedKey)
		orders := w.create("silver/orders").add(1)
		w.settle()
		orders.wantDataPath(true)

		unset := map[string]any{"action": "set-properties", "updates": map[string]any{catalog.DataPathProperty: ""}}
		w.must(w.catalog.Update("silver.orders", unset))
		w.pass(20 * time.Minute)
		orders.wantDataPath(true)
		orders.wantCurrent(1)
	})
}

func TestPolarisGetsTheDataPathOnceItAllowsThat(t *testing.T) {
	simulate(t, func(w *world) {
		polaris := &icebergrest.Rules{Warehouses: []string{root + "/_catalog", root}}
		w.catalog.Inject(polaris.Serve)
		orders := w.create("silver/orders").add(1)
		w.settle()
		orders.wantCurrent(1)
		orders.wantDataPath(false)

		polaris.Unstructured.Store(true)
		w.pass(40 * time.Minute)
		orders.wantDataPath(true)
		w.wantProblem("")
	})
}

func TestLakekeeperKeepsItsLocationAndHasNoDataPath(t *testing.T) {
	simulate(t, func(w *world) {
		lakekeeper := &icebergrest.Rules{Lakekeeper: true, Warehouses: []string{root}}
		w.catalog.Inject(lakekeeper.Serve)
		orders := w.create("silver/orders").add(1)
		w.settle()
		orders.wantDataPath(false)

		// The lake was moved, so Sluice tries to move the entry.
		w.originalGone.Store(true)
		moved := map[string]any{"action": "set-properties", "updates": map[string]any{catalog.LocationProperty: "s3://old/silver/orders"}}
		w.must(w.catalog.Update("silver.orders", moved))
		orders.add(2)
		w.settle()
		orders.wantCurrent(2)
		w.wantProblem("")
	})
}
