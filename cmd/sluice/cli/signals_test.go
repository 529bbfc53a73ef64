package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
)

func TestSignalTableGetsNoSilverTable(t *testing.T) {
	t.Parallel()
	const signals = "shop.debezium_signal"
	s := newShop(t, "shop.dbz_signal") // It only has the name of a signal table.
	s.br.Topic(signals, 2)
	s.run(0, "connector create shop topics.regex=shop.* commit.interval.ms=50")
	s.awaitRows("silver/shop.dbz_signal", 3)

	signal := cdctest.Event{After: `{"id":"a","type":"log","data":"{}"}`, Pos: 100, Server: "shop", DB: "db", Table: "debezium_signal"}
	tombstone := &kgo.Record{Topic: signals, Partition: 1, Key: []byte(`{"id":"a"}`)}
	for i, record := range []*kgo.Record{broker.Rec(signals, 1, `{"id":"a"}`, signal.String()), tombstone} {
		s.br.Put(record)
		s.awaitRows("bronze/"+signals, i+1)
		s.halt("stop") // The table task merges the last records before it ends.
		s.run(0, "table list", "!silver/"+signals)
		s.run(0, "connector resume shop")
	}

	s.awaitHealthy("shop")
	s.insert(signals, 1)
	s.awaitRows("silver/"+signals, 1)
}
