package clusterstate

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/ownership"
)

// recorderOf returns the Recorder of a single node with one connector. It does not run.
func recorderOf(tb testing.TB, lake store.Bucket, props map[string]string, tables []string) *Recorder {
	c := &testCluster{
		id:         "c",
		nodes:      map[string]*Recorder{"n1": nil},
		connectors: map[string]ownership.Connector{"shop": {Name: "shop", Target: ownership.TargetRunning, Config: props}},
	}

	return New(Options{
		Self:    Node{ID: "n1", DataDir: tb.TempDir()},
		Cluster: testMember{c, "n1"},
		Log:     slog.New(slog.DiscardHandler),
		Lake:    func(context.Context) (store.Bucket, error) { return lake, nil },
		Tables:  func() map[string][]string { return map[string][]string{"shop": tables} },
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
