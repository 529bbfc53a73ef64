package source

import (
	"context"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/tableio"
)

// storeInBronze appends the insert of a row to the bronze table of a topic in the rig's lake.
func (r *rig) storeInBronze(topic, row string) {
	tables := tableio.NewTables(nil)
	a := bronze.New(bronze.Options{
		Connector:  "lake",
		Topic:      topic,
		Interval:   time.Millisecond,
		MaxBytes:   1 << 20,
		Bucket:     r.lake,
		Path:       "bronze/" + topic,
		Tables:     tables,
		NewDecoder: func() (connectors.Decoder, error) { return debezium.New(cdc.Options{}) },
	})

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(ctx) })
	defer tables.Wait()
	defer running.Wait()
	defer cancel()

	p, err := a.Join(ctx, 0, 1)
	r.must(err)
	p.Begin(0)
	value := cdctest.Event{After: row, LSN: 1, Server: "db", Table: "a"}.String()
	r.must(p.Add(ctx, kafka.Batch{Records: []connectors.Record{{Topic: topic, Value: []byte(value)}}, Next: 1}))
	r.must(p.Leave(ctx))
}

func TestLateExclusionIsReportedUntilTheColumnIsErased(t *testing.T) {
	const topic = "db.public.a"
	for _, end := range []string{"erased", "included again", "excluded from the start"} {
		simulateCase(t, end, func(r *rig) {
			r.lake = mem.New("lake")
			r.setSink()
			if end == "excluded from the start" {
				r.storeInBronze(topic, `{"id":1,"note":{"big":1}}`)
				r.runWithoutBig("postgresql")
				r.settle()
				r.expect("the notices", len(r.kinds()), 0)
				return
			}

			r.storeInBronze(topic, `{"id":1,"big":"x"}`)
			r.runWithoutBig("postgresql")
			r.expectText(r.awaitNotice(kindRemains).Repair, "sluice table erase mem://lake/silver/db.public.a --column big")
			ban := bans.ColumnBan{Names: []string{"big"}}
			r.must(ban.Save(context.Background(), r.lake, topic, "1"))
			r.killAndStart()
			r.settle()
			r.expect("the notices while the erasure runs", len(r.kinds()), 1)

			if end == "erased" {
				ban.Finished = true
				r.must(ban.Save(context.Background(), r.lake, topic, "1"))
			} else {
				r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = nil })
			}

			r.awaitNoNotice()
		})
	}
}

func TestLateExclusionIsStillReportedWhenTheColumnIsDropped(t *testing.T) {
	for _, connector := range []string{"postgresql", "mysql"} {
		simulateCase(t, connector, func(r *rig) {
			r.lake = mem.New("lake")
			r.setSink()
			r.storeInBronze("db.public.a", `{"id":1,"pw":"x"}`)
			r.db.connector = connector
			r.options.Columns.Exclude = patterns("public.a.pw")
			r.run()
			r.db.alter("a", func(t *simTable) { t.moreColumns = []string{"pw"} })
			r.awaitNotice(kindRemains)
			r.db.alter("a", func(t *simTable) { t.moreColumns = nil })
			r.await("the drop is stored", func() bool { return len(r.storedTables()[simID("a")].Columns) == 3 })
			r.killAndStart()
			r.settle()
			r.expectText(r.awaitNotice(kindRemains).Repair, "--column pw")
		})
	}
}

func TestAnOpenNoticeDoesNotMakeEachPollReadTheLake(t *testing.T) {
	simulateCase(t, "for many polls", func(r *rig) {
		r.lake = mem.New("lake")
		r.setSink()
		r.storeInBronze("db.public.a", `{"id":1,"big":"x"}`)
		r.runWithoutBig("postgresql")
		r.awaitNotice(kindRemains)
		time.Sleep(60 * r.pace.catalogue)
		r.expect("at most 10 of 60 polls read the lake", r.lakeReads.Load() <= 10, true)
	})
}

func TestInspectionsOfTablesThatAreGoneAreForgotten(t *testing.T) {
	open := func(context.Context, string) (objstore.Bucket, error) { return mem.New("lake"), nil }
	r := &session{Source: New(Config{Options: &capture.Options{}, OpenLake: open})}
	r.inspections = inspections{{"lake", "db.public.gone"}: {}}
	r.reportRemains(t.Context())
	if len(r.inspections) > 0 {
		t.Errorf("these remain: %v", r.inspections)
	}
}
