package sinktask

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/worker/internal/source/round"
)

func TestThePriceCountsTheWritesOfAllNodes(t *testing.T) {
	t.Parallel()
	var p price
	now := someTime
	for _, step := range []struct {
		name                      string
		after                     time.Duration
		commits, writes, ofMerger int64
		want                      float64
	}{
		{"the baseline", 0, 100, 200, 7000, firstWrites},
		{"two commits", time.Second, 102, 204, 7000, 2},
		{"their merge", time.Second, 102, 204, 7040, 22},
		{"a restart of the merger", time.Second, 102, 204, 3, 22},
		{"the maintenance of a quiet day", day, 102, 204, 900, 22},
	} {
		now = now.Add(step.after)
		p.observe(map[string]round.Spending{"n1": {Commits: step.commits, Writes: step.writes}, "n2": {Writes: step.ofMerger}}, now)
		if got := p.perCommit(); got != step.want {
			t.Errorf("after %s, a commit costs %v writes, want %v", step.name, got, step.want)
		}
	}
}

func TestATopicWithItsOwnIntervalIsNotCharged(t *testing.T) {
	t.Parallel()
	cfg, err := config.Parse(map[string]string{
		"connector.class": "LakehouseSink",
		"name":            "c",
		"lake.url":        "s3://lake",
		"topics":          "cheap,fresh",
		"topic.override.fresh.commit.interval.ms": "1000",
	}, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}

	bills, lake := newAccounts(), &counted{Bucket: mem.New("lake")}
	for _, topic := range []string{"cheap", "fresh", "fresh"} {
		ctx := bills.pays(t.Context(), "c")
		Charge(ctx, cfg, topic)
		if err := lake.Put(ctx, topic, nil); err != nil {
			t.Fatal(err)
		}
	}

	if a := bills.Of("c"); a.spending().Writes != 1 || a.OwnWrites() != 3 {
		t.Errorf("%d of %d writes are charged, want 1 of 3", a.spending().Writes, a.OwnWrites())
	}
}
