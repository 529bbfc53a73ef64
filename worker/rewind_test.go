package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/tableio"
)

// appendVisits appends a version with a record of each type to a partition. Their ids are unique.
func appendVisits(t *testing.T, lake objstore.Bucket, partition int32) {
	t.Helper()
	appender := bronze.New(bronze.Options{
		Connector:  "c",
		Topic:      topic,
		Interval:   time.Hour,
		MaxBytes:   1 << 30,
		Bucket:     lake,
		Path:       ordersBronze,
		Tables:     tableio.NewTables(nil),
		NewDecoder: func() (connectors.Decoder, error) { return formats.Default().New("append", cdc.Options{}) },
	})

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	running.Go(func() { _ = appender.Run(ctx) }) // Leave returns its error
	part, err := appender.Join(ctx, partition, 1)
	if err != nil {
		t.Fatal(err)
	}

	part.Begin(0)
	batch := kafka.Batch{Next: part.Next()}
	for _, kind := range []string{"other", "click", "view", "buy"} {
		value := fmt.Appendf(nil, `{"id":"%d-%d","type":%q}`, partition, batch.Next, kind)
		batch.Records = append(batch.Records, connectors.Record{Topic: topic, Partition: partition, Offset: batch.Next, Value: value})
		batch.Next++
	}

	if err := errors.Join(part.Add(ctx, batch), part.Leave(ctx)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
}

// A new route or a rebuild makes a task read bronze again. The other tables get none of the earlier records, however it is read.
func TestTablesThatAreAheadGetNoEarlierRecords(t *testing.T) {
	t.Parallel()
	const clicks, views, buys = "silver/c/db.clicks", "silver/c/db.views", "silver/c/db.buys"
	sink := func(version uint64, tables, clickTypes string) cluster.Connector {
		return cluster.Connector{
			Name:    "c",
			Target:  cluster.TargetRunning,
			Version: version,
			Config: map[string]string{
				"connector.class":                     "org.apache.iceberg.connect.IcebergSinkConnector",
				"topics":                              topic,
				"lake.url":                            "mem://lake",
				"bronze.path":                         ordersBronze,
				"commit.interval.ms":                  "1000",
				"value.converter.schemas.enable":      "false",
				"iceberg.catalog.type":                "rest",
				"iceberg.catalog.uri":                 "http://127.0.0.1:1",
				"iceberg.tables":                      tables,
				"iceberg.tables.route-field":          "type",
				"iceberg.table.db.clicks.route-regex": clickTypes,
				"iceberg.table.db.buys.route-regex":   "buy",
				"iceberg.table.db.views.route-regex":  "view",
				"iceberg.table.db.views.id-columns":   "id",
			},
		}
	}

	for name, prepare := range map[string]func(*testing.T, objstore.Bucket){
		"by version": func(*testing.T, objstore.Bucket) {},
		"as a backlog": func(t *testing.T, lake objstore.Bucket) {
			compactFiles(t, lake, ordersBronze, 0, 100)
			expireVersions(t, lake, ordersBronze)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lake, task := mem.New("lake"), tableTask()
				task.ID.Table = "silver/c/${table}"
				node := startSimNode(t, lake, sink(1, "db.clicks,db.views", "click"))
				node.own(1, task)
				appendVisits(t, lake, 0)
				appendVisits(t, lake, 1)
				awaitRows(t, lake, views, 2)

				node.own(2)
				pass(time.Minute)
				appendVisits(t, lake, 0)
				prepare(t, lake)
				node.configure(sink(2, "db.clicks,db.views,db.buys", "click|other"))
				node.own(3, task)
				awaitRows(t, lake, buys, 3)
				pass(time.Minute)

				node.own(4)
				pass(time.Minute)
				if err := lifecycle.Submit(t.Context(), lake, views, lifecycle.Rebuild); err != nil {
					t.Fatal(err)
				}

				appendVisits(t, lake, 1)
				node.own(5, task)
				awaitRows(t, lake, views, 4)
				pass(time.Minute)
				for path, want := range map[string]int{clicks: 6, buys: 4} {
					if rows, events := rowsIn(newestOf(t, lake, path)), eventsMerged(t, lake, path); rows != want || events != want {
						t.Errorf("%s has %d rows of %d events, want %d", path, rows, events, want)
					}
				}
			})
		})
	}
}

// A table that an earlier release has merged has no offsets, but only a version.
func TestAMergedVersionShowsTheKnownRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		appendVisits(t, lake, 0)
		merged := newestOf(t, lake, ordersBronze).Version
		appendVisits(t, lake, 0)
		known, err := bronze.NewCursor("c", []string{topic}).Known(t.Context(), newestOf(t, lake, ordersBronze), merged)
		if err != nil {
			t.Fatal(err)
		}
		if !known(&connectors.Record{Topic: topic, Offset: 3}) || known(&connectors.Record{Topic: topic, Offset: 4}) {
			t.Error("the records below offset 4 are known, and no others")
		}
	})
}
