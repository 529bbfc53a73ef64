package silver_test

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/worker/silver"
)

// A task may find bronze between its creation and its first commit. Silver's first columns must not depend on that (D7).
func TestCreationOfBronzeCreatesNoTable(t *testing.T) {
	lake := mem.New("lake")
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t"}
	conf, err := config.Parse(props, config.Defaults{LakeURL: lake.URL()})
	if err != nil {
		t.Fatal(err)
	}
	m, err := silver.Open(t.Context(), silver.Options{Bucket: lake, Path: "silver/t", Connector: "c", Config: conf})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Merge(t.Context(), []silver.Batch{{Feed: "bronze/t", Version: 0}}); err != nil {
		t.Fatal(err)
	}
	if _, err := delta.Open(t.Context(), lake, "silver/t"); !errors.Is(err, delta.ErrNotTable) {
		t.Errorf("want no table yet, got the error %v", err)
	}
}
