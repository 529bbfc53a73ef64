package sink

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// Properties, which are separated by white space. A leading dot stands for "iceberg.".
const (
	icebergSink = "connector.class=org.apache.iceberg.connect.IcebergSinkConnector .catalog.type=glue .tables=db.t "
	upsertsByID = ".tables.upsert-mode-enabled=true .tables.default-id-columns=id "
	transform   = "transforms=t transforms.t.type="
	debeziumSMT = transform + "DebeziumTransform "
	unwrapSMT   = transform + "io.debezium.transforms.ExtractNewRecordState "

	mergedPath = "silver/c/db.t"
)

// tester is what testing.T and rapid.T have in common.
type tester interface {
	Helper()
	Fatalf(format string, args ...any)
	Context() context.Context
}

// mergedTable decodes records as a sink does, and merges them into one silver table.
type mergedTable struct {
	t       tester
	lake    objstore.Bucket
	cfg     *config.Sink
	decoder connectors.Decoder
	version int64
	// letters are the reasons of the dead letters.
	letters []string
	notices notice.List
}

func newMergedTable(t tester, properties string) *mergedTable {
	m := &mergedTable{t: t, lake: mem.New("lake")}
	m.configure(properties)
	return m
}

func (m *mergedTable) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatalf("%v", err)
	}
}

func (m *mergedTable) configure(properties string) {
	props := map[string]string{"name": "c", "topics": "a,b"}
	for pair := range strings.FieldsSeq(properties) {
		name, value, _ := strings.Cut(pair, "=")
		if name[0] == '.' {
			name = "iceberg" + name
		}
		props[name] = value
	}

	var err error
	m.cfg, err = config.Parse(props, config.Defaults{LakeURL: m.lake.URL()})
	m.must(err)
	m.decoder, err = Decoder(formats.Default(), m.cfg)
	m.must(err)
}

// withoutPositions makes the table get changes as release 0.6 made them: ordered by their offsets, and without an origin.
func (m *mergedTable) withoutPositions() {
	chain, err := m.cfg.Chain()
	m.must(err)
	plain, err := formats.Default().New(m.cfg.Format, cdc.OptionsOf(m.cfg))
	m.must(err)
	m.decoder = smt.Wrap(plain, chain)
}

// merge opens the table, merges some records, and closes it.
func (m *mergedTable) merge(records ...connectors.Record) {
	var changes []connectors.Change
	for _, r := range records {
		made, err := m.decoder.Decode(nil, &r)
		if err != nil {
			m.letters = append(m.letters, err.Error())
			continue
		}
		changes = append(changes, made...)
	}

	merger, err := silver.Open(m.t.Context(), silver.Options{
		Bucket:      m.lake,
		Path:        mergedPath,
		Connector:   m.cfg.Name,
		Config:      m.cfg.At(mergedPath),
		Logger:      slog.New(slog.DiscardHandler),
		Maintenance: compact.Options{SnapshotWait: 1},
		DeadLetters: func(_ context.Context, letters []connectors.DeadLetter) error {
			for _, l := range letters {
				m.letters = append(m.letters, l.Reason)
			}
			return nil
		},
	})
	m.must(err)

	merger.Notify(&m.notices)
	_, err = merger.Merge(m.t.Context(), []silver.Batch{{ProgressKey: "bronze/t", Version: m.version, Changes: changes}})
	m.must(err)
	m.must(merger.Close(m.t.Context()))
	m.version++
}

func (m *mergedTable) snapshot() *delta.Snapshot {
	table, err := delta.Open(m.t.Context(), m.lake, mergedPath)
	m.must(err)
	return table.Cached()
}

// rows returns some columns of all rows, sorted. Commas separate the columns, and spaces the rows.
func (m *mergedTable) rows(columns string) string {
	snapshot := m.snapshot()
	var lines []string
	for batch, err := range rows.Scan(m.t.Context(), snapshot, rows.Options{}) {
		m.must(err)
		for i := range int(batch.Record.NumRows()) {
			text, err := columnar.AppendCanonicalJSON(nil, batch.Record, snapshot.Schema(), i)
			m.must(err)
			var row map[string]any
			m.must(json.Unmarshal(text, &row))

			var values []string
			for name := range strings.SplitSeq(columns, ",") {
				values = append(values, fmt.Sprint(row[name]))
			}
			lines = append(lines, strings.Join(values, ","))
		}
	}

	slices.Sort(lines)
	return strings.Join(lines, " ")
}

// want checks the result of rows, and that there are no dead letters.
func (m *mergedTable) want(columns, want string) {
	m.t.Helper()
	if got := m.rows(columns); got != want || len(m.letters) > 0 {
		m.t.Fatalf("the rows are %q, want %q; dead letters: %q", got, want, m.letters)
	}
}

// wantLetter checks that there is one dead letter, which contains a text, and forgets it.
func (m *mergedTable) wantLetter(text string) {
	m.t.Helper()
	if len(m.letters) != 1 || !strings.Contains(m.letters[0], text) {
		m.t.Fatalf("the dead letters are %q, want one with %q", m.letters, text)
	}
	m.letters = nil
}

// topicLog gives records their offsets and times.
type topicLog struct {
	offsets map[string]int64
	nowMs   int64
}

// record returns the next record of a partition. An empty key or value is null.
func (l *topicLog) record(topic string, partition int32, key, value string, headers ...connectors.Header) connectors.Record {
	if l.offsets == nil {
		l.offsets = map[string]int64{}
	}
	name := fmt.Sprint(topic, partition)
	r := connectors.Record{Topic: topic, Partition: partition, Offset: l.offsets[name], TimestampMs: l.tick(), Headers: headers}
	l.offsets[name]++

	if key != "" {
		r.Key = []byte(key)
	}
	if value != "" {
		r.Value = []byte(value)
	}
	return r
}

// tick returns a time that is later than all before.
func (l *topicLog) tick() int64 {
	l.nowMs += 10
	return 1_766_300_000_000 + l.nowMs
}
