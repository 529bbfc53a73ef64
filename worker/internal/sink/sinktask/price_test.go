package sinktask

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/store/mem"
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

	bills, lake := newAccounts(), &counted{Bucket: mem.New("lake")}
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
