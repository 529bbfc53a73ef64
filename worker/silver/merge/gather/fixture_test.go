package gather

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// These settings choose the Iceberg sink's class with upserts, and add a route field or a transform that opens envelopes.
const (
	upserts = "connector.class=org.apache.iceberg.connect.IcebergSinkConnector iceberg.catalog.type=glue iceberg.tables=db.t " +
		"iceberg.tables.default-id-columns=id "
	routes = upserts + "iceberg.tables.route-field=to iceberg.table.db.t.route-regex=t "
	opens  = "transforms=d transforms.d.type=org.apache.iceberg.connect.transforms.DebeziumTransform "
)

// merges gathers the changes of a new table, one merge after another.
type merges struct {
	Gatherer
	offset int64
}

// mergesWith takes words of the form key=value.
func mergesWith(settings string) *merges {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", config.SaltKey: "s"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	m := &known.Table{Connector: "c", Path: "s", Log: slog.New(slog.DiscardHandler), Writer: &record.Writer{Now: time.Now}}
	m.Config = expect.Must(config.Parse(props, config.Defaults{LakeURL: "file:///lake"}))
	m.Columns = evolve.New(schema.Schema{}, evolve.Policy{})
	m.KeyPlans = map[*connectors.Shape]*known.KeyPlan{}
	m.State = mergestate.New()
	m.LoadHolds()
	return &merges{Gatherer: New(m, time.UnixMilli(5000))}
}

// next begins a merge with some changes. Like a restart, it loses a state that was not marked as changed.
func (m *merges) next(changes ...connectors.Change) {
	if m.StateChanged {
		m.Table.State = m.State
	}
	m.Gatherer = New(m.Table, time.UnixMilli(m.NowMs))

	changes = slices.Clone(changes)
	for i := range changes {
		m.offset++
		changes[i].Record = new(*changes[i].Record)
		changes[i].Record.Offset = m.offset
	}
	m.Add(changes)
}

// store makes the table exist with some columns.
func (m *merges) store(t *testing.T, columns ...schema.Field) {
	options := delta.CreateOptions{Schema: schema.Schema{Fields: columns}, Files: []*delta.Add{{Path: "f", Size: 1}}}
	m.Table.Delta = expect.Must(delta.Create(t.Context(), mem.New("lake"), "s", options))
	m.Table.Snap = m.Table.Delta.Cached()
	m.Table.Columns = evolve.New(options.Schema, evolve.Policy{Held: m.Table.Held})
}

// refusals returns the reasons of the merge's dead letters.
func (m *merges) refusals() (reasons string) {
	for _, l := range m.Letters {
		reasons += l.Reason
	}
	return reasons
}

func columnOf(name string, kind schema.Kind) schema.Field {
	return schema.Field{Name: name, Type: schema.Of(kind), Nullable: true}
}

// rowOf returns the row for some words of the form name=value. A value is an integer, null, #binary, 'text or any other text.
func rowOf(words string) (r connectors.Row) {
	for word := range strings.FieldsSeq(words) {
		name, text, _ := strings.Cut(word, "=")
		v := connectors.Text(strings.TrimPrefix(text, "'"))
		switch n, err := strconv.ParseInt(text, 10, 64); {
		case err == nil:
			v = connectors.Int(schema.Long, n)
		case text == "null":
			v = connectors.NullValue()
		case strings.HasPrefix(text, "#"):
			v.Kind = schema.Binary
		}

		r.Shape = cmp.Or(r.Shape, &connectors.Shape{})
		r.Shape.Names = append(r.Shape.Names, name)
		r.Values = append(r.Values, v)
	}

	return r
}

// withSchema gives a row the types of its values.
func withSchema(r connectors.Row) connectors.Row {
	for _, v := range r.Values {
		r.Shape.Types = append(r.Shape.Types, schema.Of(v.Kind))
	}
	return r
}

// An option changes a change.
type option func(*connectors.Change)

// insert returns an insert in the topic t, whose row consists of a key and other columns.
func insert(key, others string, options ...option) connectors.Change {
	c := connectors.Change{Kind: connectors.RowChange, Op: connectors.Insert, Key: rowOf(key), After: rowOf(key + " " + others)}
	c.Record = &connectors.Record{Topic: "t", TimestampMs: 1000}
	c.Source = &connectors.Source{Table: "db.t"}
	for _, apply := range options {
		apply(&c)
	}
	return c
}

func deletion(key string, options ...option) connectors.Change {
	c := insert(key, "", options...)
	c.Op = connectors.Delete
	c.Before, c.After = c.After, connectors.Row{}
	return c
}

func tombstoneOf(key string, options ...option) connectors.Change {
	c := insert(key, "", options...)
	return connectors.Change{Kind: connectors.Tombstone, Key: c.Key, Record: c.Record}
}

func truncation(options ...option) connectors.Change {
	c := insert("", "", options...)
	c.Kind, c.Op = connectors.TruncateTable, connectors.Truncate
	return c
}

func recordKey(key string) option { return func(c *connectors.Change) { c.Record.Key = []byte(key) } }

func asKind(kind connectors.Kind) option { return func(c *connectors.Change) { c.Kind = kind } }

func inPartition(topic string, partition int32) option {
	return func(c *connectors.Change) { c.Record.Topic, c.Record.Partition = topic, partition }
}

// atSecond gives a change a time in the source, and a position that follows it.
func atSecond(second int64) option {
	return func(c *connectors.Change) {
		c.Position = connectors.Position(fmt.Sprintf("\x01%020d", second))
		c.PosQuality = connectors.Exact
		c.SourceTsNs = second * 1e9
	}
}

func fromOrigin(table string) option {
	return func(c *connectors.Change) {
		c.Source.Origin = &connectors.Source{Connector: "mysql", Name: "n", DB: "d", Table: table}
	}
}

func fromPostgres(c *connectors.Change) {
	c.Source.Connector = "postgresql"
	c.After = withSchema(c.After)
}

func endsSnapshot(c *connectors.Change) { c.Op, c.Snapshot = connectors.Read, connectors.SnapshotLast }

type changes = []connectors.Change

// again gathers some changes that were merged before.
func (m *merges) again(changes ...connectors.Change) {
	m.next()
	m.Merged = true
	m.Add(changes)
}
