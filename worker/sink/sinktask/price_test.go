package sinktask

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
)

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

	bills := newAccounts()
	lake := bills.Count(mem.New("lake"))
	for _, topic := range []string{"cheap", "fresh", "fresh"} {
		ctx := bills.pays(t.Context(), "c")
		Charge(ctx, cfg, topic)
		if err := lake.Put(ctx, topic, nil); err != nil {
			t.Fatal(err)
		}
	}

	if a := bills.Of("c"); a.spending(someTime).Writes != 1 || a.OwnWrites() != 3 {
		t.Errorf("%d of %d writes are charged, want 1 of 3", a.spending(someTime).Writes, a.OwnWrites())
	}
}

func TestOnlySuccessfulUploadsCountAsTheWritesOfACommit(t *testing.T) {
	t.Parallel()
	bills := newAccounts()
	lake := bills.Count(mem.New("lake"))
	ctx, end := ForCommit(bills.pays(t.Context(), "c"))
	Charge(ctx, &config.Sink{CommitCostLimit: 1000}, "t")

	expect.NoError(t, lake.PutIfAbsent(ctx, "commit", nil))
	expect.Equal(t, lake.PutIfAbsent(ctx, "commit", nil) != nil, true)
	expect.NoError(t, lake.Put(ForOtherWork(ctx), "rebuild", nil))
	for _, err := range lake.List(ctx, "", "") {
		expect.NoError(t, err)
	}

	end()
	expect.NoError(t, lake.Put(ctx, "background", nil))
	expect.Equal(t, bills.Of("c").spending(someTime).Counters, barrier.Counters{Writes: 5, CommitWrites: 1, CompactionWrites: 1})
}
