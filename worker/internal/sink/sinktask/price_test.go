package sinktask

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/worker/bronze"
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

// Three nodes with unequal parts commit for a day, and a fourth merges each commit into 40 partitions.
func TestTheLimitHoldsIfAnotherNodeMerges(t *testing.T) {
	t.Parallel()
	const limit = 20_000
	cfg := &config.Sink{CommitCostLimit: limit}
	bills := map[string]*account{"n1": {part: 0.125}, "n2": {part: 0.25}, "n3": {part: 0.625}, "merger": {}}

	turns := map[string]*turn{}
	for now := someTime; now.Sub(someTime) < day; now = now.Add(5 * time.Second) {
		for _, node := range []string{"n1", "n2", "n3"} {
			a, others := bills[node], map[string]round.Spending{}
			for name, other := range bills {
				others[name] = other.spending()
			}
			delete(others, node)
			a.Observe(others, true, now)

			if turns[node] == nil && a.limited(cfg, nil) {
				turns[node] = a.queue.join(a.commitWrites(), now, now)
			}
			if !a.queue.timeOf(turns[node], now).After(now) {
				delete(turns, node)
				a.commits.Add(1)
				a.charged.Add(2)
				bills["merger"].charged.Add(41)
			}
		}
	}

	for node, a := range bills {
		if caused, share := float64(43*a.commits.Load()), a.part*limit; caused < 0.95*share || caused > 1.05*share {
			t.Errorf("%s has caused %.0f writes, want %.0f", node, caused, share)
		}
	}
}

func TestAMoveBringsNoNewBurst(t *testing.T) {
	t.Parallel()
	lake := mem.New("lake")
	table, err := delta.Create(t.Context(), lake, "bronze/t", bronze.TableOptions("t"))
	if err != nil {
		t.Fatal(err)
	}

	const recent = 2 * time.Minute
	for age, want := range map[time.Duration]time.Duration{time.Second: maxCredit, recent: recent + takeoverCredit, day: maxCredit} {
		now := table.Cached().Timestamp.Add(age)
		s := &schedule{
			paces: &paces{},
			cfg:   &config.Sink{CommitCostLimit: 1000},
			bill:  &account{part: 1},
			table: func() *delta.Table { return table },
			now:   func() time.Time { return now },
		}

		s.resume()
		s.takeTurns(now, now)
		if saved := now.Sub(s.bill.queue.paidUntil); saved != want {
			t.Errorf("%v after the table's only commit, its new node has saved for %v, want %v", age, saved, want)
		}
	}
}

func TestThePriceAfterARestartOrWithASilentNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		commits, writes int64
		split, complete bool
		want            float64
	}{
		"fewer writes than commits":        {14, 101, false, true, 1},
		"a restart with fewer writes":      {11, 50, false, true, firstWrites},
		"all nodes answer":                 {11, 102, true, true, 2},
		"a silent node merges nothing":     {11, 102, false, false, 2},
		"a silent merger and a low price":  {11, 102, true, false, splitWrites},
		"a silent merger and a high price": {11, 140, true, false, 40},
	} {
		a := &account{split: c.split}
		a.Observe(map[string]round.Spending{"n": {Commits: 10, Writes: 100}}, true, someTime)
		a.Observe(map[string]round.Spending{"n": {Commits: c.commits, Writes: c.writes}}, true, someTime)
		a.Observe(map[string]round.Spending{"n": {Commits: 1, Writes: 900}}, c.complete, someTime) // Only the commits show this restart.
		if got := a.price.perCommit(); got != c.want {
			t.Errorf("%s: a commit costs %v writes, want %v", name, got, c.want)
		}
	}
}
