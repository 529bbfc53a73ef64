package controlplane_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/controlplane"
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

func TestATableThatFinishesARemovedTopicCannotBeDroppedYet(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	cfg := l.sink("s", "", "kept", "removed")
	l.All[0].Removals = []ownership.Removal{{Config: cfg.Raw, Topics: []string{"removed"}, Finishing: []string{"removed"}}}
	for _, topic := range []string{"kept", "removed"} {
		l.merge(cfg, topic, `{"n":1}`)
		_, err := l.Answers.DropTable(t.Context(), controlplane.DropRequest{Table: "silver/" + topic})
		expect.Equal(t, errors.Is(err, ownership.ErrConflict), true, err)
		expect.Equal(t, strings.Contains(fmt.Sprint(err), "still merging the records of a removed topic"), topic == "removed", err)
	}
}
