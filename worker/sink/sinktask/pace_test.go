package sinktask

import (
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
)

// TestTurnsComeBack checks that chunks that are full before their turn do not cost others theirs.
func TestTurnsComeBack(t *testing.T) {
	t.Parallel()
	p := &pacer{}
	p.setPrice(time.Minute)
	now := time.Unix(1_790_000_000, 0)
	first := p.take(now)

	for range 100 {
		p.take(now)
		p.giveBack()
	}
	if got := p.take(now).Sub(first); got != time.Minute {
		t.Errorf("the next turn is %s later, want a minute", got)
	}
}

// TestWhoseCommitsAreSpaced checks that an explicit interval or limit is used. Without one only connectors that were
// created with this release or later are limited.
func TestWhoseCommitsAreSpaced(t *testing.T) {
	t.Parallel()
	parse := func(more ...string) *config.Sink {
		props := map[string]string{"connector.class": "LakehouseSink", "name": "c", "topics": "t", "lake.url": "s3://lake"}
		for i := 0; i < len(more); i += 2 {
			props[more[i]] = more[i+1]
		}
		cfg, err := config.Parse(props, config.Defaults{})
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}

	for _, c := range []struct {
		cfg         *config.Sink
		early, want bool
	}{
		{parse(), false, true},
		{parse(), true, false},
		{parse("commit.interval.ms", "1000"), false, false},
		{parse("commit.cost.limit", "0"), false, false},
		{parse("commit.cost.limit", "1000"), true, true},
		{parse("commit.cost.limit", "1000", "commit.interval.ms", "5000"), true, true},
	} {
		a := &account{}
		a.early.Store(c.early)
		if got := a.limited(c.cfg, nil); got != c.want {
			t.Errorf("limit %d (given: %t), an older connector: %t: spaced %t, want %t", c.cfg.CommitCostLimit, c.cfg.CommitCostGiven, c.early,
				got, c.want)
		}
	}
}

// TestTablesKeepTheirPace checks that a connector with tables from a release without the limit keeps its pace,
// even for new topics.
func TestTablesKeepTheirPace(t *testing.T) {
	t.Parallel()
	lake := mem.New("lake")
	table := func(topic string, before bool) *delta.Table {
		o := bronze.TableOptions(topic)
		if before {
			delete(o.Configuration, bronze.PropPace)
		}

		out, err := delta.Create(t.Context(), lake, "bronze/"+topic, o)
		if err == nil {
			_, err = out.Snapshot(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return out
	}

	cfg := &config.Sink{CommitCostLimit: 1000}
	a, b := &account{}, &account{}
	if !a.limited(cfg, table("new", false)) {
		t.Error("a connector of this release is not limited")
	}
	if b.limited(cfg, table("old", true)) || b.limited(cfg, nil) || b.limited(cfg, table("later", false)) {
		t.Error("a connector of an earlier release has lost its pace")
	}
}

// TestRequestsADay checks the estimate of the daily requests from those of the last minutes, on stores that charge for
// them.
func TestRequestsADay(t *testing.T) {
	t.Parallel()
	a := &account{}
	now := time.Unix(1_790_000_000, 0)
	for range 30 {
		a.measure(now)
		now = now.Add(time.Minute)
		a.writes.Add(100)
		a.reads.Add(1000)
	}

	r := a.total(now)
	if r.WritesADay != 144_000 || r.ReadsADay != 1_440_000 || r.DollarsADay != 0 {
		t.Errorf("on a disk: %+v", r)
	}
	a.Billed.Store(true)
	if r := a.total(now); r.DollarsADay < 1.29 || r.DollarsADay > 1.30 {
		t.Errorf("on an object store: %+v", r)
	}
}

func TestANodeKnowsWhichTopicsItReadsAlone(t *testing.T) {
	p := newPaces()
	p.places(map[topicKey]bool{{"c", "a"}: true, {"c", "b"}: true, {"c", "d"}: true, {"c", "e"}: false}, nil)
	shared := p.places(map[topicKey]bool{{"c", "a"}: true}, map[topicKey]writers{{"c", "a"}: {nodes: 1}, {"c", "b"}: {nodes: 3}})

	expect.Prints(t, slices.Sorted(slices.Values(shared)), "[b d]")
	expect.Equal(t, []bool{p.IsSoleWriter("c", []string{"a"}), p.IsSoleWriter("c", []string{"a", "b"})}, []bool{true, false})
	expect.Equal(t, p.CountWriters("c", []string{"a", "b"}), 4)
}

func TestThePriceOfACommitFollowsItsProcessorTimeWithinLimits(t *testing.T) {
	p := newPaces()
	wantWork := func(want time.Duration) {
		t.Helper()
		expect.Equal(t, time.Duration(float64(p.work.price)*busyShare*float64(resource.Cores())).Round(minWork/10), want)
	}

	wantWork(firstWork)
	for range 10 * smoothing {
		p.measure(0)
	}
	wantWork(firstWork)

	for range 10 * smoothing {
		p.measure(p.commits + 1e9)
	}
	wantWork(minWork)
}
