package evolve

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
)

// Data files contain the physical names, and nodes of different releases must derive the same ones.
func TestPhysicalNamesNeverChange(t *testing.T) {
	c := &Columns{policy: Policy{Mapped: true, Seed: "silver/orders"}}
	c.Schema.Fields = []schema.Field{{Name: "id", Type: schema.Of(schema.String)}, {Name: "city", Type: schema.Of(schema.String)}}
	c.mapColumns()

	for i, want := range []string{"col-6ce383f6-6993-550e-a5bd-6186f0542616", "col-8ba251c0-02a4-55b0-922f-75822fe07502"} {
		if got := fmt.Sprintf("%s", c.Schema.Fields[i].Metadata); !strings.Contains(got, want) {
			t.Errorf("column %d has the metadata %s, want the physical name %s", i+1, got, want)
		}
	}
}
