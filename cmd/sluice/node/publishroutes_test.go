package node

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lake/iceberg/publisher"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// targetOf returns where a table is published, once its connector knows some topics of it.
func (n *testNode) targetOf(t *testing.T, path string, topics int) (target publisher.Target) {
	namespace, table, _ := strings.Cut(path, "/")
	proc.Eventually(t, time.Minute, "the writer of "+path+" is known", func() (bool, string) {
		target = n.publishing.router()(n.o.Settings.LakeURL, path, lakeformat.CatalogName{Namespace: namespace, Table: table})
		return target.Connector != "" && len(cmp.Or(target.Inputs, &export.Inputs{}).Topics) == topics, fmt.Sprint(target)
	})
	return target
}

func TestEachTableIsPublishedWithItsOwnCatalogTopicsAndPeriods(t *testing.T) {
	t.Parallel()

	b := broker.Start(t)
	for topic, partitions := range map[string]int32{"a": 1, "b": 2, "c": 3, "d": 1} {
		b.Topic(topic, partitions)
	}

	_, ofNode := fakeCatalog(t)
	_, ofSink := fakeCatalog(t)
	n := startNode(t, b.Servers(), nil, "catalog.url", ofNode, "catalog.prefix", "my_", "catalog.interval", "7m", "catalog.bronze", "false")
	n.createSink("own", "d", "catalog.url", ofSink, "catalog.interval", "9m")
	n.createSink("web", "a,b,c", "cdc.format", "append", "bronze.path", "raw/${topic}", "silver.path", "silver/both",
		"topic.override.b.silver.path", "silver/b", "topic.override.b.bronze.enabled", "false",
		"topic.override.b.silver.partition.by", "kind,day(at)")

	both := n.targetOf(t, "silver/both", 2)
	topics := []export.Topic{{Name: "a", Bronze: "raw/a", Partitions: 1}, {Name: "c", Bronze: "raw/c", Partitions: 3}}
	expect.Equal(t, both.Inputs.Topics, topics)
	expect.Equal(t, []any{both.Destination.Catalog.URL, both.Name.String(), both.Interval}, []any{ofNode, "my_silver.both", 7 * time.Minute})

	direct := n.targetOf(t, "silver/b", 1)
	expect.Equal(t, direct.Inputs.Topics, []export.Topic{{Name: "b", Partitions: 2}})
	expect.Equal(t, direct.Periods, []string{"at_day"})

	own := n.targetOf(t, "silver/d", 1)
	expect.Equal(t, []any{own.Destination.Catalog.URL, own.OfSink, own.Interval}, []any{ofSink, true, 9 * time.Minute})

	expect.Equal(t, n.publishing.written(n.o.Settings.LakeURL), []string{"silver/b", "silver/both", "silver/d"})
	expect.Equal(t, n.targetOf(t, "raw/a", 0), publisher.Target{Connector: "web"})
	expect.Equal(t, n.publishing.router()(n.o.Settings.LakeURL, "bronze/old", lakeformat.CatalogName{Namespace: "bronze"}), publisher.Target{})

	expect.Equal(t, n.publishing.catalogs(n.publishing.currentSinks()), publisher.Catalogs{"": both.Destination, "own": own.Destination})
	n.call("PATCH", "/connectors/own/config", object("catalog.interval", "8m"), http.StatusOK)
	expect.Equal(t, n.targetOf(t, "silver/d", 1).Interval, 8*time.Minute)

	n.publishing.noteOverwritten("silver/b", direct)
	n.publishing.noteRemovedTags("silver/d", own, []string{"audit-tag"})
	n.until("/sluice/v1/connectors/web/notices", publisher.Overwritten("silver/b", direct.Name).Kind)
	n.until("/sluice/v1/connectors/own/notices", "audit-tag")
}

func TestASinkGetsTheCredentialsOfTheNodeOnlyForItsCatalogAndInPlaceOfItsOwn(t *testing.T) {
	t.Parallel()

	own := catalog.Config{URL: "own", Token: "of the node"}
	p := &publishing{n: &Node{o: Options{Settings: &settings.Settings{Catalog: own}}}}
	destinationOf := func(c catalog.Config) publisher.Destination {
		given := &sinkcatalog.Config{URL: c.URL, Token: c.Token, Credential: c.Credential, Headers: c.Headers, AWSKeys: c.AWSKeys}
		return p.destinationOf(&config.Sink{LakeURL: "lake", Catalog: given})
	}

	expect.Equal(t, destinationOf(catalog.Config{URL: "own"}).Catalog, own)
	for _, c := range []catalog.Config{
		{URL: "other"}, {URL: "own", Token: "t"}, {URL: "own", Credential: "c"}, {URL: "own", Headers: "h"}, {URL: "own", AWSKeys: "k"},
	} {
		expect.Equal(t, destinationOf(c), publisher.Destination{Lake: "lake", Catalog: c})
	}
}

func TestTheEndpointOfALakeComesFromItsURLOrTheMostSpecificVariable(t *testing.T) {
	variables := []string{"AWS_ENDPOINT", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"}
	for _, name := range variables {
		t.Setenv(name, "")
	}

	t.Setenv("STORAGE_EMULATOR_HOST", "emulator.invalid")
	expect.Equal(t, storageEndpoint("s3://bucket"), "")

	for _, name := range variables {
		t.Setenv(name, name+".invalid")
		expect.Equal(t, storageEndpoint("s3://bucket"), "https://"+name+".invalid")
	}

	expect.Equal(t, storageEndpoint("gs://bucket"), "https://emulator.invalid")
	for _, scheme := range []string{"s3", "gs"} {
		expect.Equal(t, storageEndpoint(scheme+"://bucket?endpoint=http://own.invalid"), "http://own.invalid")
	}
}

func TestARemovedTopicIsPublishedWithItsFormerConfigurationUntilItIsMerged(t *testing.T) {
	t.Parallel()

	b := broker.Start(t)
	b.Topic("kept", 1)
	b.Topic("old", 1)

	// The fault must look temporary, since a task that has failed for good ends the removal.
	var isStalled atomic.Bool
	defer isStalled.Store(false)
	stall := func(_ context.Context, r storetest.Request) error {
		if isStalled.Load() && strings.HasPrefix(r.Key, "silver/old") {
			return io.ErrClosedPipe
		}
		return nil
	}

	open := func(ctx context.Context, url string) (objstore.Bucket, error) {
		lake, err := stores.Open(ctx, url)
		if err != nil {
			return nil, err
		}
		return storetest.Wrap(lake).Before(storetest.Write, stall), nil
	}

	_, address := fakeCatalog(t)
	n := startNodeWith(t, Options{OpenLake: open}, b.Servers())
	n.createSink("web", "kept,old", "cdc.format", "append", "catalog.url", address, "catalog.interval", "9m", "silver.partition.by", "day(at)")
	b.Put(broker.Rec("old", 0, "", `{"at":"2025-01-31T10:00:00Z"}`))
	n.answers("SELECT count(*) AS n FROM silver.old", `"n":1`)

	isStalled.Store(true)
	b.Put(broker.Rec("old", 0, "", `{"at":"2025-01-31T10:00:00Z"}`))
	n.answers("SELECT count(*) AS n FROM bronze.old", `"n":2`)

	n.call("PATCH", "/connectors/web/config", object("topics", "kept", "catalog.interval", "8m", "silver.partition.by", "month(at)"),
		http.StatusOK)
	proc.Eventually(t, time.Minute, "each table has its own configuration", func() (bool, string) {
		route, lake := n.publishing.router(), n.o.Settings.LakeURL
		old, kept := route(lake, "silver/old", lakeformat.CatalogName{}), route(lake, "silver/kept", lakeformat.CatalogName{})
		got := fmt.Sprint(old.Interval, old.Periods, kept.Interval, kept.Periods)
		return got == "9m0s [at_day] 8m0s [at_month]", got + n.call("GET", "/sluice/v1/connectors/web/notices", "", http.StatusOK)
	})
}
