package controlplane_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
)

func TestWhichTopicsAChangeRemoves(t *testing.T) {
	t.Parallel()
	// The sink is paused. It has lost three topics, and has got two of them back without a plan.
	old := controlplanetest.Configured("s", "LakehouseSink topics=a,b,c,back,missing")
	old.Removals = []cluster.Removal{{Topics: []string{"gone"}}, {Topics: []string{"back", "c"}}}
	cs, agreed := controlplanetest.ConnectorsOf(mem.New("lake"), old)
	agreed.AllTopics = []cluster.Topic{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "gone"}}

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
	l.All[0].Removals = []cluster.Removal{{Config: cfg.Raw, Topics: []string{"removed"}, Finishing: []string{"removed"}}}
	for _, topic := range []string{"kept", "removed"} {
		l.merge(cfg, topic, `{"n":1}`)
		_, err := l.Answers.DropTable(t.Context(), controlplane.DropRequest{Table: "silver/" + topic})
		expect.Equal(t, errors.Is(err, cluster.ErrConflict), true, err)
		expect.Equal(t, strings.Contains(fmt.Sprint(err), "still merging the records of a removed topic"), topic == "removed", err)
	}
}

// planningLeader is a cluster whose leader plans the removals of the first connector at some time.
type planningLeader struct {
	*controlplanetest.Pipeline
	plansAt time.Time
	planned []cluster.Removal
}

func (p *planningLeader) Connectors() []cluster.Connector {
	if !time.Now().Before(p.plansAt) {
		p.All[0].Removals = p.planned
	}
	return p.All
}

// anyPatch accepts all patches of a dry run.
type anyPatch struct{ apitypes.Configurer }

func (anyPatch) Validate(context.Context, string, apitypes.ConfigPatch) error { return nil }

// A task that finishes a removed topic would take the request, and rebuild the table with the settings of the former sink.
func TestARebuildHandsATableOverOnlyAfterItsRemovalIsPlanned(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		isPaused, isFinishing, isOfAnother bool
		plansAfter                         time.Duration
		waitsForPlan                       bool
		refusal                            string
	}{
		"it is finished":         {plansAfter: 3 * time.Second, waitsForPlan: true},
		"it needs a task":        {isFinishing: true, plansAfter: 3 * time.Second, waitsForPlan: true, refusal: "cannot be rebuilt by new yet"},
		"it is never planned":    {plansAfter: time.Hour, refusal: "sluice connector pause old"},
		"its sink is paused":     {isPaused: true, plansAfter: time.Second},
		"it is of another table": {isOfAnother: true, plansAfter: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLakehouse(t)
				former := l.sink("old", "", "kept", "moved")
				l.append(former, "moved", `{"n":1}`)
				l.merge(former, "moved", `{"n":1}`)

				l.sink("old", "", "kept")
				if c.isPaused {
					l.All[0].Target = cluster.TargetPaused
				}

				l.All[0].Removals = []cluster.Removal{{Config: former.Raw, Topics: []string{"moved"}}}
				if c.isOfAnother {
					other := controlplanetest.Configured("old", "LakehouseSink topics=kept,moved,other")
					l.All[0].Removals = []cluster.Removal{{Config: other.Config, Topics: []string{"other"}}}
				}
				l.append(l.sink("new", "bronze.path=raw/${topic} topic.override.moved.silver.enabled=false", "moved"), "moved", `{"n":1}`)
				l.sink("any", "silver.path=silver/${table} format.append.table.field=kind", "unrelated")

				leader := &planningLeader{Pipeline: l.Pipeline, plansAt: time.Now().Add(c.plansAfter)}
				if c.isFinishing {
					leader.planned = []cluster.Removal{{Config: former.Raw, Topics: []string{"moved"}, Finishing: []string{"moved"}}}
				}
				l.Answers.Cluster = leader

				_, err := l.Answers.RebuildTable(t.Context(), apitypes.RebuildRequest{
					Table:     "silver/moved",
					Connector: "new",
					Settings:  map[string]string{"topic.override.moved.silver.enabled": "true"},
					DryRun:    true,
					Config:    anyPatch{},
				})

				if c.refusal == "" {
					expect.NoError(t, err)
				} else {
					expect.Error(t, err, c.refusal)
				}

				expect.Equal(t, !time.Now().Before(leader.plansAt), c.waitsForPlan, "the answer follows the plan")
			})
		})
	}
}
