package readertest

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/compact"
)

const silverPath = "silver/t"

// goldQueries are the gold tables of a pipeline by path. Only the first has a key, by which gold can pair old and new rows.
var goldQueries = map[string]string{
	"gold/groups": "SELECT site, count(*) AS n, max(id) AS last FROM silver.t GROUP BY site",
	"gold/rows":   "SELECT id, price FROM silver.t WHERE id > 1",
}

// pipeline runs the real writers of a silver table and two gold tables, all with a change data feed.
type pipeline struct {
	t           *testing.T
	lake        objstore.Bucket
	settings    map[string]string
	merger      *silver.Merger
	maintainers []*gold.Maintainer

	bronze  [][]*connectors.Record // by version
	offset  int64
	live    map[int]bool // the keys that the source has
	hasNote bool         // whether the source has added the column note, which has a default
}

func newPipeline(t *testing.T, lake objstore.Bucket, settings ...string) *pipeline {
	p := &pipeline{
		t:    t,
		lake: lake,
		live: map[int]bool{},
		settings: map[string]string{
			"name":                    "c",
			"topics":                  "t",
			"lake.url":                "mem://lake",
			"connector.class":         config.LakehouseClass,
			"silver.change.data.feed": "true",
		},
	}

	p.set(settings...)
	p.open(silverPath)
	for _, path := range slices.Sorted(maps.Keys(goldQueries)) {
		k, err := gold.New(gold.Options{Connector: path, Lake: lake, Path: path, Query: goldQueries[path], ChangeDataFeed: true})
		p.must(err)
		p.maintainers = append(p.maintainers, k)
		t.Cleanup(k.Close)
	}

	t.Cleanup(func() { p.must(p.merger.Close(context.Background())) })
	return p
}

func (p *pipeline) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pipeline) set(settings ...string) {
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		p.settings[key] = value
	}
}

func (p *pipeline) config() *config.Sink {
	cfg, err := config.Parse(p.settings, config.Defaults{})
	p.must(err)
	return cfg
}

func (p *pipeline) open(path string) {
	var err error
	p.merger, err = silver.Open(p.t.Context(), silver.Options{
		Bucket:      p.lake,
		Path:        path,
		Connector:   "c",
		Config:      p.config(),
		Maintenance: compact.Options{SmallFiles: 6, DeadShare: 100},
	}) // files keep their vectors until they are empty, or small ones are joined

	p.must(err)
	p.must(p.merger.Follow(p.t.Context(), "bronze/t", "bronze", nil, int64(len(p.bronze))-1))
}

// event returns Debezium's record for an operation on a key. The site and the price of a row change with every event.
func (p *pipeline) event(op string, id int) *connectors.Record {
	p.offset++
	fields := `{"field":"id","type":"int64"},{"field":"site","type":"string","optional":true},` +
		`{"field":"price","type":"string","optional":true}`
	row := fmt.Sprintf(`"id":%d,"site":"s%d","price":"%d.5"`, id, p.offset%3, p.offset)
	if p.hasNote {
		fields += `,{"field":"note","type":"string","optional":false,"default":"none"}`
		row += `,"note":"new"`
	}

	before, after := "null", "{"+row+"}"
	key := fmt.Appendf(nil, `{"id":%d}`, id)
	switch op {
	case "d":
		before, after = string(key), "null"
		delete(p.live, id)
	case "t":
		key, after = nil, "null"
		clear(p.live)
	default:
		p.live[id] = true
	}

	position := int(1e12 + p.offset)
	value := cdctest.Event{Op: op, Before: before, After: after, Fields: fields, LSN: position, Commit: position}.String()
	return &connectors.Record{Topic: "t", Offset: p.offset, TimestampMs: 1e12 + p.offset, Key: key, Value: []byte(value)}
}

func (p *pipeline) upsert(id int) *connectors.Record {
	if p.live[id] {
		return p.event("u", id)
	}
	return p.event("c", id)
}

// send merges records as one version of bronze, and updates gold.
func (p *pipeline) send(records ...*connectors.Record) {
	p.bronze = append(p.bronze, records)
	p.merge(len(p.bronze) - 1)
	p.updateGold()
}

func (p *pipeline) merge(version int) {
	chain, err := p.config().Chain()
	p.must(err)
	envelopes, err := debezium.New(cdc.Options{})
	p.must(err)
	decoder := smt.Wrap(envelopes, chain)
	var changes []connectors.Change
	for _, r := range p.bronze[version] {
		changes, err = decoder.Decode(changes, r)
		p.must(err)
	}

	_, err = p.merger.Merge(p.t.Context(), []silver.Batch{{ProgressKey: "bronze/t", Version: int64(version), Changes: changes}})
	p.must(err)
}

func (p *pipeline) updateGold() {
	for _, k := range p.maintainers {
		_, err := k.Step(p.t.Context())
		p.must(err)
	}
}

// rebuild replaces the silver table by one that is merged with further settings.
func (p *pipeline) rebuild(settings ...string) {
	ctx := p.t.Context()
	p.must(p.merger.Close(ctx))
	p.set(settings...)
	folder, err := admin.BeginRebuild(ctx, p.lake, silverPath, nil)
	p.must(err)
	p.open(silverPath + "/" + folder)
	for version := range p.bronze {
		p.merge(version)
	}

	p.must(p.merger.Close(ctx))
	done, err := admin.TakePlace(ctx, p.lake, silverPath, folder, "c", slog.New(slog.DiscardHandler))
	if !done || err != nil {
		p.t.Fatalf("the rebuilt table has not replaced the old one: %v", err)
	}
	p.open(silverPath)
	p.updateGold()
}

// erase deletes the rows of some events, as an erasure does before it drops the old versions.
func (p *pipeline) erase(erased func(offset int64) bool) {
	_, err := admin.EraseRows(p.t.Context(), p.snapshot(silverPath).Table(), func(o admin.Origin) bool {
		return erased(o.Us/1000 - 1e12)
	}, nil)
	p.must(err)
	p.updateGold()
}

func (p *pipeline) snapshot(path string) *delta.Snapshot {
	table, err := delta.Open(p.t.Context(), p.lake, path)
	p.must(err)
	return table.Cached()
}
