package controlplane_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/controlplane/controlplanetest"
)

func TestWhichTopicsAChangeRemoves(t *testing.T) {
	t.Parallel()
	// The sink is paused. It has lost three topics, and has got two of them back without a plan.
	old := controlplanetest.Configured("s", "LakehouseSink topics=a,b,c,back,missing")
	old.Removals = []ownership.Removal{{Topics: []string{"gone"}}, {Topics: []string{"back", "c"}}}
	cs, cluster := controlplanetest.ConnectorsOf(mem.New("lake"), old)
	cluster.AllTopics = []ownership.Topic{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "gone"}}

	for next, want := range map[string]string{"topics=b": "a back c", "topics.regex=.*": "", "topics.regex=.* topics.exclude=b": "b"} {
		if got := cs.RemovedTopics(old, controlplanetest.Configured("s", "LakehouseSink "+next)); strings.Join(got, " ") != want {
			t.Errorf("%s removes %v, want %q", next, got, want)
		}
	}
}
