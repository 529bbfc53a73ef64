package controlplane_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/source"
)

// damage adds an unreadable commit to the log of a table.
func (l *lakehouse) damage(path string) {
	next := expect.Must(delta.Open(l.t.Context(), l.lake, path)).Cached().Version + 1
	expect.NoError(l.t, l.lake.Put(l.t.Context(), fmt.Sprintf("%s/_delta_log/%020d.json", path, next), []byte("{damaged\n")))
}

func TestADamagedOffsetsTableHidesNoOtherTopicAndKeepsItsBronze(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.append(l.sink("s", "", "t"), "t", `{"kind":"a"}`)
	cfg := l.sink("s", byKind+"bronze.enabled=false", "t", "u")
	l.merge(cfg, "u", `{"kind":"a"}`)
	l.damage(l.progress(cfg, "t").Path())

	expect.Equal(t, pathsOf(expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{}))), "(bronze/t) silver/u.a")
	_, err := l.Answers.DropTable(t.Context(), controlplane.DropRequest{Table: "bronze/t"})
	expect.Error(t, err, cfg.OffsetsTable("t"))
}

func TestEveryFormerBronzeTableIsListed(t *testing.T) {
	t.Parallel()

	l, topics := newLakehouse(t), []string{"t", "u"}
	for _, topic := range topics {
		l.append(l.sink("s", "", topics...), topic, `{"n":1}`)
	}
	l.sink("s", "bronze.enabled=false", topics...)
	expect.Equal(t, pathsOf(expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{}))), "(bronze/t) (bronze/u)")
}

func TestADamagedTableIsNotMistakenForAMissingOne(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.startBroker().Topic(source.ProgressTopic("db"), 1)
	l.AddSource("db")
	l.merge(l.sink("s", "", "db.t"), "db.t", `{"pin":1}`)
	l.damage("silver/db.t")

	for _, c := range l.All {
		_, err := l.Answers.Columns(t.Context(), formats.Default(), c)
		expect.Error(t, err, "silver/db.t", c.Name)
	}
	expect.Equal(t, expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{}))[0].Connector, "s")

	erasures := controlplane.NewErasures(controlplane.ErasureOptions{
		Connectors: l.Answers,
		Require:    func(context.Context, uint32) error { return nil },
	})
	_, damage := delta.Open(t.Context(), l.lake, "silver/db.t")
	_, err := erasures.Request(t.Context(), controlplane.ErasureRequest{Table: "silver/db.t", TableID: "id", Column: "pin"})
	expect.Error(t, err, damage.Error())
}

func TestTheColumnsOfASinkDoNotDependOnAnUnrelatedSource(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.Answers.Kafka = func(context.Context, map[string]string) (*kafka.Client, error) {
		return nil, errors.New("the broker is down")
	}
	l.AddSource("db")
	l.merge(l.sink("s", "", "t"), "t", `{"n":1}`)
	l.wantColumns("s", "s t n stored shown")
}

func TestAnInputStaysAbandonedWhileItIsUnreadableButNotOnceItIsDropped(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.merge(l.sink("deleted", "", "t.a"), "t.a", `{"n":1}`)
	l.Remove("deleted")
	l.sink("s", byKind, "t") // Its path matches the table, which it has never written.
	l.AddGold("daily", `silver."t.a"`)
	abandoned := func() []notice.Key {
		l.Plan()
		return l.Reporters["daily"].Keys("input-abandoned")
	}

	want := []notice.Key{{Kind: "input-abandoned", Table: "silver/t.a"}}
	expect.Equal(t, abandoned(), want)
	l.damage("silver/t.a")
	expect.Equal(t, abandoned(), want)

	for info, err := range l.lake.List(t.Context(), "silver/", "") {
		expect.NoError(t, errors.Join(err, l.lake.Delete(t.Context(), info.Key)))
	}
	expect.Equal(t, len(abandoned()), 0)
}

func TestAbandonedTablesAreFoundInEveryLake(t *testing.T) {
	t.Parallel()

	l, second := newLakehouse(t), newLakehouse(t)
	second.lake = mem.New("second")
	lakes := map[string]objstore.Bucket{}
	for name, house := range map[string]*lakehouse{"a": l, "b": second} {
		url := house.lake.URL()
		lakes[url] = house.lake
		house.append(l.sink(name, "lake.url="+url, name), name, `{"n":1}`)
		l.sink(name, "lake.url="+url, "new")
	}

	l.Answers.Lake = func(_ context.Context, url string) (objstore.Bucket, error) { return lakes[url], nil }
	expect.Equal(t, pathsOf(expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{Abandoned: true}))), "(bronze/a) (bronze/b)")
}

func TestAStoppedSinkThatHasMovedToAnotherLakeIsNoNextWriter(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.sink("s", "", "t")
	l.All[0].Target = cluster.TargetStopped
	next, _ := controlplane.NextWriter(l.Answers, t.Context(), mem.New("former"), "silver/t", []string{"s"}, nil)
	expect.Equal(t, next, "")
}

func TestARemovedTopicWaitsForItsTasksUnlessAnotherSinkHasTakenItOver(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	former := l.sink("s", "", "kept", "removed")
	l.sink("s", "", "kept")
	l.All[0].Removals = []cluster.Removal{{Config: former.Raw, Topics: []string{"removed"}}}
	unfinished := func(assigned ...cluster.Assignment) []string {
		tasks := expect.Must(l.Tasks("s"))
		all, topics := l.Answers.PlanRemovals(t.Context(), l.All[0], tasks, assigned)
		expect.Equal(t, all, tasks)
		return topics
	}

	reader := cluster.Task{ID: cluster.TaskID{Connector: "s", Kind: cluster.PartitionTask, Topic: "removed"}}
	expect.Prints(t, unfinished(), "[]")
	expect.Prints(t, unfinished(cluster.Assignment{Task: reader}), "[removed]")

	l.sink("heir", "", "removed")
	expect.Prints(t, unfinished(cluster.Assignment{Task: reader}), "[]")
}

func TestAGoldTableIsNotMistakenForThatOfARemovedTopic(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	l.AddGold("daily", "silver.t")
	expect.Must(delta.Create(t.Context(), l.lake, "gold/daily", bronze.TableOptions("t")))

	_, err := l.Answers.DropTable(t.Context(), controlplane.DropRequest{Table: "gold/daily"})
	expect.Equal(t, errors.Is(err, cluster.ErrConflict) && !strings.Contains(err.Error(), "removed topic"), true, err)
}

func TestTheNoticeAboutADeletedSourceReopensEvenIfTheOutcomeWasUnknown(t *testing.T) {
	t.Parallel()

	p := shopPipeline(t)
	err := p.Answers.Change("shop", func() error {
		p.Remove("shop")
		return context.DeadlineExceeded
	})
	expect.Equal(t, err, context.DeadlineExceeded)
	expect.Equal(t, p.Reporters["sink"].All()[0].Reopens, true)
}
