package silverwriter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/merge/gather"
)

const (
	onlyTable = "silver/events"
	byKind    = "silver.path=silver/${table} format.append.table.field=kind"
)

// node is the Writer of one node for the topic events. The test takes the place of its Appender.
type node struct {
	*Writer
	t       *testing.T
	lake    objstore.Bucket
	decoder connectors.Decoder
	// members are further members of the next events, such as `,"n":1`.
	members  string
	merges   []Merge
	mergesMu sync.Mutex
	// reports has the calls of Options.Blocked and Options.Unblocked.
	reports []string
}

// span is the records of a partition with the offsets [from, to).
type span struct {
	partition int32
	from, to  int64
}

// Each chunk continues the one before it.
var (
	firstChunk  = []span{{0, 0, 2}, {1, 0, 5}, {2, 0, 1}}
	secondChunk = []span{{0, 2, 9}, {1, 5, 6}, {2, 1, 4}}
	bothChunks  = slices.Concat(firstChunk, secondChunk)
)

func newNode(t *testing.T, lake objstore.Bucket, settings string) *node {
	t.Helper()
	n := &node{t: t, lake: lake}
	props := map[string]string{}
	for setting := range strings.FieldsSeq("name=c connector.class=LakehouseSink topics=events cdc.format=append " + settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	props[config.BronzeEnabledKey] = "false"
	cfg, err := config.Parse(props, config.Defaults{LakeURL: "mem://lake"})
	n.must(err)

	decoder, err := formats.Default().New(cfg.Format, cdc.OptionsOf(cfg))
	n.must(err)
	chain, err := cfg.Chain()
	n.must(err)
	n.decoder = smt.Wrap(decoder, chain)

	n.Writer = New(Options{
		List:      func(context.Context, string) error { return nil },
		Creating:  func(context.Context, string) error { return nil },
		Config:    cfg,
		Topic:     "events",
		TopicID:   "AAAAAAAAAAAAAAAAAAAAAQ",
		Lake:      lake,
		Open:      n.openMerger,
		Mark:      func(path string) string { return "mark:" + path },
		Existing:  func() []string { return nil },
		Merged:    n.noteMerge,
		Blocked:   func(path string, _ *gather.Conflict) { n.reports = append(n.reports, "blocked "+path) },
		Unblocked: func(path string) { n.reports = append(n.reports, "unblocked "+path) },
	})

	t.Cleanup(n.Close)
	return n
}

func (n *node) noteMerge(_ context.Context, merge Merge) {
	n.mergesMu.Lock()
	defer n.mergesMu.Unlock()
	n.merges = append(n.merges, merge)
}

func (n *node) openMerger(ctx context.Context, path string) (*silver.Merger, error) {
	return silver.Open(ctx, silver.Options{
		Bucket:      n.lake,
		Path:        path,
		Connector:   "c",
		Config:      n.opts.Config.At(path),
		Role:        silver.Contributor,
		Writer:      fmt.Sprintf("%p", n),
		Maintenance: compact.Options{Manual: true},
	})
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) decode(partition int32, offset int64, value string) []connectors.Change {
	n.t.Helper()
	record := &connectors.Record{Topic: "events", Partition: partition, Offset: offset, TimestampMs: 1e12, Value: []byte(value)}
	changes, err := n.decoder.Decode(nil, record)
	n.must(err)
	return changes
}

func (n *node) add(b bronze.OutputBuffer, changes []connectors.Change) {
	n.t.Helper()
	reason, err := b.Add(changes)
	n.must(err)
	if reason != "" {
		n.t.Fatal(reason)
	}
}

// fill returns a buffer whose events have the kinds k0, k1 and k2 in turn.
func (n *node) fill(s span, isLate bool) bronze.OutputBuffer {
	n.t.Helper()
	b := n.NewBuffer(s.partition, isLate)
	for offset := s.from; offset < s.to; offset++ {
		n.add(b, n.decode(s.partition, offset, fmt.Sprintf(`{"kind":"k%d"%s}`, offset%3, n.members)))
	}
	return b
}

func (n *node) uploadBuffers(buffers []bronze.OutputBuffer, ends ...int64) bronze.Delivery {
	n.t.Helper()
	d, err := n.Encode(n.t.Context(), buffers, ends)
	n.must(err)
	n.must(d.Upload(n.t.Context()))
	return d
}

// upload uploads a chunk with new records, and with late ones that a reset has read again.
func (n *node) upload(chunk []span, late ...span) bronze.Delivery {
	n.t.Helper()
	var buffers []bronze.OutputBuffer
	var ends []int64
	for i, s := range slices.Concat(chunk, late) {
		buffers = append(buffers, n.fill(s, i >= len(chunk)))
		ends = append(ends, s.to)
	}
	return n.uploadBuffers(buffers, ends...)
}

func (n *node) commit(d bronze.Delivery) bronze.Receipt {
	n.t.Helper()
	receipt, err := d.Commit(n.t.Context())
	n.must(err)
	return receipt
}

func (n *node) write(chunk ...span) bronze.Receipt {
	n.t.Helper()
	return n.commit(n.upload(chunk))
}

func (n *node) wantReseek(d bronze.Delivery) {
	n.t.Helper()
	if _, err := d.Commit(n.t.Context()); !errors.Is(err, bronze.ErrReseek) {
		n.t.Fatalf("the commit returns %v, want the records to be read again", err)
	}
}

func (n *node) snapshot(path string) *delta.Snapshot {
	n.t.Helper()
	table, err := delta.Open(n.t.Context(), n.lake, path)
	n.must(err)
	return table.Cached()
}

func (n *node) setProperty(path, name, value string) {
	n.t.Helper()
	s := n.snapshot(path)
	metadata := s.Metadata.Clone()
	metadata.Configuration[name] = value

	c := s.Table().NewCommit(s)
	c.SetMetadata(metadata)
	n.must(c.Do(n.t.Context()).Err)
}

func (n *node) drop(path string) {
	n.t.Helper()
	for info, err := range n.lake.List(n.t.Context(), path+"/", "") {
		n.must(err)
		n.must(n.lake.Delete(n.t.Context(), info.Key))
	}
}

// wantEvents checks the event IDs of all rows of a table.
func (n *node) wantEvents(path string, want ...string) {
	n.t.Helper()
	var got []string
	for batch, err := range rows.Scan(n.t.Context(), n.snapshot(path), rows.Options{Columns: []string{lakeformat.ColEventID}}) {
		n.must(err)
		for i := range int(batch.Record.NumRows()) {
			got = append(got, strings.Clone(columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.String), i).Str))
		}
	}

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		n.t.Errorf("%s has the events %v, want %v", path, got, want)
	}
}

// wantRecords checks that the tables have each of some records once, and no others.
func (n *node) wantRecords(spans ...span) {
	n.t.Helper()
	byTable := map[string][]string{}
	for _, s := range spans {
		for offset := s.from; offset < s.to; offset++ {
			path := cmp.Or(n.only, fmt.Sprint("silver/k", offset%3))
			byTable[path] = append(byTable[path], fmt.Sprintf("events-%d-%d", s.partition, offset))
		}
	}

	for path, events := range byTable {
		n.wantEvents(path, events...)
	}
}

func (n *node) wantOffsets(want string) {
	n.t.Helper()
	offsets, err := n.Offsets(n.t.Context())
	n.must(err)
	if fmt.Sprint(offsets) != want {
		n.t.Errorf("the offsets are %v, want %s", offsets, want)
	}
}

// wantObstacle checks a part of the reason for which the records wait, or that there is none.
func (n *node) wantObstacle(within time.Duration, want string) {
	n.t.Helper()
	reason, err := n.Obstacle(n.t.Context(), within)
	n.must(err)
	if !strings.Contains(reason, want) || (reason == "") != (want == "") {
		n.t.Errorf("the obstacle is %q, want %q", reason, want)
	}
}

// inEachLayout runs a test with two nodes, for a topic with one table, with a partitioned one, and with three.
func inEachLayout(t *testing.T, test func(a, b *node)) {
	for name, settings := range map[string]string{"one table": "", "partitioned": "silver.partition.by=kind", "routed": byKind} {
		t.Run(name, func(t *testing.T) {
			lake := mem.New("lake")
			test(newNode(t, lake, settings), newNode(t, lake, settings))
		})
	}
}
