package controlplane_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
)

// TestOverlapThatExists checks that connectors that an earlier release has accepted are planned and can be changed, and that they have
// a notice until its repair is applied.
func TestOverlapThatExists(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	sink := controlplanetest.Configured("s", "LakehouseSink topics.regex=r[0-9]")
	gold := controlplanetest.Configured("g", "LakehouseGold gold.path=silver/r3")
	cs, agreed := controlplanetest.ConnectorsOf(mem.New("lake"), sink, gold)
	agreed.AllTopics = []cluster.Topic{{Name: "r3"}}

	for words, valid := range map[string]bool{"gold.path=silver/r3 gold.interval.ms=5": true, "gold.path=silver/r4": false} {
		if err := cs.Validate(ctx, controlplanetest.Configured("g", "LakehouseGold "+words), agreed.All[:1]); (err == nil) != valid {
			t.Errorf("%s: %v", words, err)
		}
	}

	for range 2 {
		if _, tasks, err := cs.Discover(ctx, gold); err != nil || len(tasks) != 1 {
			t.Fatalf("%v, %v", tasks, err)
		}
	}

	const patch = "gold.path=${connector}/silver/r3"
	if all := agreed.Notices.All(); len(all) != 1 || all[0].Count != 1 || !strings.Contains(all[0].Repair, patch) {
		t.Fatalf("%+v", all)
	}
	agreed.All[1] = controlplanetest.Configured("g", "LakehouseGold "+patch)
	agreed.All[1].Version++
	if _, _, err := cs.Discover(ctx, agreed.All[1]); err != nil || len(agreed.Notices.All()) != 0 {
		t.Errorf("%v, %+v", err, agreed.Notices.All())
	}
}
