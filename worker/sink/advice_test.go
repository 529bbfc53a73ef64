package sink

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachUnusedOverrideHasANotice(t *testing.T) {
	t.Parallel()

	s := newScene(t, "topics= topics.regex=.* topic.override.a.commit.interval.ms=900 topic.override.b.commit.interval.ms=900")
	s.sink.noteUnusedOverrides(s.node, []cluster.Topic{{Name: "t"}})
	expect.Equal(t, len(s.reporter.All()), 2)
}

func TestEachContinuedTableIsChecked(t *testing.T) {
	t.Parallel()

	missing := ".silver.continue=" + t.TempDir() + "/missing "
	s := newScene(t, "topics=t,u,v silver.path=new/${topic} topic.override.t"+missing+"topic.override.v"+missing)
	s.startBroker()

	var keys []string
	for _, problem := range s.sink.Check(t.Context(), s.node) {
		keys = append(keys, problem.Key)
	}
	expect.Prints(t, keys, "[topic.override.t.silver.continue topic.override.v.silver.continue]")

	limited := s.with("topics=t silver.continue=" + t.TempDir() + " topic.override.t.silver.continue= topic.override.v.silver.continue=")
	limited.defaults.LakeAllowed = func(string) (string, string) { return "not allowed", "" }
	expect.Contains(t, fmt.Sprint(limited.Check(t.Context(), s.node)), "not allowed")
}

func TestARemovedTopicIsNotMergedOnceTheSinkHidesMore(t *testing.T) {
	t.Parallel()

	const own = "topic.override.gone.silver.columns.exclude"

	for _, c := range []struct {
		before, now string
		merges      bool
		changed     string
	}{
		{"silver.columns.exclude=a", "silver.columns.exclude=a", true, "[]"},
		{"silver.columns.exclude=a", "silver.columns.exclude=a,b", false, "[silver.columns.exclude]"},
		{"tasks.max=2 topic.override.kept.silver.columns.exclude=a", "", true, "[]"},
		{own + "=b silver.columns.exclude=a", "silver.columns.exclude=a", true, "[" + own + "]"},
		{own + "=a silver.columns.exclude=b", "silver.columns.exclude=a", true, "[silver.columns.exclude " + own + "]"},
	} {
		scene, gone := newRemovalScene(t), []string{"gone"}
		removal := cluster.Removal{Config: scene.properties("topics=gone,kept " + c.before), Topics: gone, Finishing: gone}
		stored := cluster.Connector{Name: "c", Config: scene.properties("topics=kept " + c.now), Removals: []cluster.Removal{removal}}
		s := expect.Must(Class.Parse(stored, config.Defaults{})).(*connector)

		expect.Equal(t, s.forTask(cluster.Task{ID: cluster.TaskID{Kind: cluster.TableTask}, Topics: gone}) != nil, c.merges, c)
		expect.Prints(t, s.changedSinceRemoval("gone"), c.changed, c)
	}
}

func TestTheBacklogOfATableThatNeedsARebuildIsAbandoned(t *testing.T) {
	t.Parallel()

	for path, want := range map[string]string{"silver/gone": "its table needs a rebuild", "silver/kept": "merges"} {
		s := newRemovalScene(t)
		s.createTables()
		s.reporter.Raise(notice.Notice{Key: apitypes.RebuildNoticeKey(apitypes.KindRebuildNeeded, path)})
		expect.Contains(t, s.plan(), want)
	}
}
