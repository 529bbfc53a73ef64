package clusterstate

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// recorderOf returns the Recorder of a single node with one connector. It does not run.
func recorderOf(tb testing.TB, lake objstore.Bucket, props map[string]string, tables []string) *Recorder {
	c := &testCluster{
		id:         "c",
		nodes:      map[string]*Recorder{"n1": nil},
		connectors: map[string]cluster.Connector{"shop": {Name: "shop", Target: cluster.TargetRunning, Config: props}},
	}

	return New(Options{
		Self:    Node{ID: "n1", DataDir: tb.TempDir()},
		Cluster: testMember{c, "n1"},
		Log:     slog.New(slog.DiscardHandler),
		Lake:    func(context.Context) (objstore.Bucket, error) { return lake, nil },
		Tables:  func() map[string][]string { return map[string][]string{"shop": tables} },

		HasCommitted: func(objstore.Bucket) bool { return false },
		Memory:       expect.Must(lakememory.Load(lakememory.Options{Dir: tb.TempDir(), Address: lake.URL()})),
	})
}

func TestRecordHasNoSecrets(t *testing.T) {
	props := map[string]string{
		"silver.columns.mask.salt":             "hunter2",
		"consumer.override.sasl.jaas.config":   `PlainLoginModule required username="app" password="hunter2";`,
		"consumer.override.ssl.keystore.key":   "hunter2",
		"value.converter.basic.auth.user.info": "app:hunter2",
		"value.converter.schema.registry.url":  "https://app:hunter2@registry.example",
		"mongodb.connection.string":            "mongodb://app:hunter2@a.example,b.example/shop",
		"lake.url":                             "azblob://lake?sig=hunter2",
		"referenced.password":                  "${env:PASSWORD}",
	}

	registry := config.NewRegistry("1")
	for _, plugin := range registry.Plugins(true) {
		for _, d := range registry.Definitions(plugin, config.Defaults{Registry: registry}) {
			if d.Type == config.Password {
				props[d.Name] = "hunter2"
			}
		}
	}

	lake := mem.New("lake")
	recorderOf(t, lake, props, nil).round(t.Context())
	saved, err := lake.Get(t.Context(), recordKey("c"))
	if err != nil || strings.Contains(string(saved), "hunter2") || !strings.Contains(string(saved), "${env:PASSWORD}") {
		t.Fatalf("saved %s, %v", saved, err)
	}
}

// BenchmarkHeartbeat measures what the writer does every few seconds for 2,000 idle topics.
func BenchmarkHeartbeat(b *testing.B) {
	var tables []string
	for i := range 4000 {
		tables = append(tables, fmt.Sprintf("silver/shop.public.table_%04d", i))
	}
	k := recorderOf(b, mem.New("lake"), map[string]string{"topics.regex": "shop.*"}, tables)
	k.round(b.Context())
	for b.Loop() {
		k.save(b.Context(), true)
	}
}

func TestHeartbeatHasTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		c := startCluster(t, "c", "host-", lake)
		if term, err := LastTerm(t.Context(), lake, "c"); err != nil || term != c.node("n1").Cluster.Term() {
			t.Errorf("got term %d, error %v", term, err)
		}
	})
}

func TestTheRecordHasTheMachineOfEachNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		c := startCluster(t, "c", "host-", lake, lake)
		pass(time.Minute)

		expect.Equal(t, expect.Must(loadRecord(t.Context(), lake, "c")).Nodes, []Node{
			{ID: "n1", PeerAddress: "n1:8093", Host: "host-n1", DataDir: c.dirs["n1"]},
			{ID: "n2", PeerAddress: "n2:8093", Host: "host-n2", DataDir: c.dirs["n2"]},
		})
	})
}

func TestWhenTheWriterRenewsTheHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		rec := recorderOf(t, lake, nil, nil)
		c := rec.Cluster.(testMember)
		rec.round(t.Context())

		renewsAfter := func(d time.Duration) bool {
			time.Sleep(d)
			before := rec.report().Heartbeat
			rec.save(t.Context(), false)
			return rec.report().Heartbeat != before
		}

		expect.Equal(t, renewsAfter(heartbeatInterval(lake)-1), false, "too early")
		expect.Equal(t, renewsAfter(1), true, "after the interval")

		c.membersChangedAt.Store(c.index.Add(1))
		expect.Equal(t, renewsAfter(0), true, "the members have changed")
		expect.Equal(t, renewsAfter(0), false, "that change is saved")

		c.cutOff.Store("n1", uint64(1))
		expect.Equal(t, renewsAfter(time.Hour), false, "without a lease")
	})
}

func TestEachSeriesOfFailedSavesGetsItsGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := recorderOf(t, mem.New("lake"), nil, nil)
		for range 2 {
			for _, problems := range []int{0, 0, 1} {
				rec.reportProblems(errNoSpace)
				expect.Equal(t, len(rec.report().Problems), problems)
				time.Sleep(saveGrace / 2)
			}
			rec.reportProblems(nil)
		}
	})
}
