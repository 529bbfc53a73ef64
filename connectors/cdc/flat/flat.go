// Package flat decodes events that Debezium's ExtractNewRecordState has flattened: the value is the row, and metadata
// is in columns and headers that start with a prefix, such as __deleted.
//
// What the transform does not add is not known. Without __op a row is an update. Without a source position the Kafka
// offset decides, and then deletes are only as reliable as the order of the topic. A null value is the delete itself,
// or the tombstone after it. Truncates are never sent.
//
// Settings: format.flat.prefix (__); format.flat.connector, the source's connector, if no column or header names it and
// the columns do not reveal it.
package flat

import (
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/cdc/internal/event"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/internal/derived"
	"sluice.io/sluice/connectors/schema"
)

// Name is the format's name in cdc.format.
const Name = "debezium-flat"

const (
	deletedMark = "__deleted"
	// changefeed is the column in which CockroachDB's changefeeds put their metadata if the value is the row
	// (envelope=bare, row).
	changefeed = "__crdb__"
)

// Format is the entry for a registry.
func Format() cdc.Format {
	return cdc.Format{
		Name: Name,
		New:  func(o cdc.Options) (connectors.Decoder, error) { return New(o) },
	}
}

// known maps the names of metadata, without the prefix, to what they mean. A member of the source block may have
// source_ in front.
var known = func() map[string]string {
	m := map[string]string{
		"op":                                "op",
		"deleted":                           "deleted",
		"ts_ms":                             "capture_ms",
		"ts":                                "capture_ms",
		"ts_us":                             "capture_us",
		"ts_ns":                             "capture_ns",
		"transaction_id":                    "tx_id",
		"transaction_total_order":           "tx_total",
		"transaction_data_collection_order": "tx_collection",
	}

	for _, f := range []string{"version", "connector", "name", "snapshot", "db", "sequence", "schema", "table", "collection", "server_id",
		"gtid", "file", "pos",
		"row", "lsn", "txId", "change_lsn", "commit_lsn", "event_serial_no", "scn", "commit_scn", "lcr_position", "rs_id", "txSeq"} {
		m[f], m["source_"+f] = "source."+f, "source."+f
	}

	for _, f := range []string{"ts_ms", "ts_us", "ts_ns"} {
		m["source_"+f] = "source." + f
	}
	return m
}()

// vague are the known names that tables have, too: a row of an application may have a column __version.
var vague = map[string]bool{
	"version":   true,
	"name":      true,
	"file":      true,
	"pos":       true,
	"row":       true,
	"snapshot":  true,
	"sequence":  true,
	"connector": true,
	"ts":        true,
}

// flattened reports whether a row has metadata: cdc.format says so, or a column that is nothing else.
func (d *Decoder) flattened(s *connectors.Shape) bool {
	return d.Setting("cdc.format", "") == Name || slices.ContainsFunc(s.Names, func(n string) bool {
		name, ok := strings.CutPrefix(n, d.prefix)
		return n == deletedMark || (ok && known[name] != "" && !vague[name])
	})
}

// plan marks the metadata columns of a shape.
type plan struct {
	meta []string // name of the metadata for each column, or ""
	out  *connectors.Shape
}

// Decoder decodes flattened events. It is owned by one goroutine.
type Decoder struct {
	*event.Reader
	inner     *debezium.Decoder
	prefix    string
	connector string
	plans     map[planKey]*plan
	derived   *derived.Columns
	added     map[addedColumn]*connectors.Shape
	// meta has the metadata of the record that is being decoded.
	meta metadata
	// plain is the source block of the last record without metadata, and what it depends on.
	plain struct{ topic, connector, source string }
}

// planKey names a plan: a header __op marks a row whose columns do not.
type planKey struct {
	shape  *connectors.Shape
	marked bool
}

// New returns a Decoder.
func New(o cdc.Options) (*Decoder, error) {
	e, err := event.New(o)
	if err != nil {
		return nil, err
	}
	inner, err := debezium.New(o)
	if err != nil {
		return nil, err
	}

	return &Decoder{
		Reader:    e,
		inner:     inner,
		prefix:    e.Setting("format.flat.prefix", "__"),
		connector: e.Setting("format.flat.connector", ""),
		plans:     map[planKey]*plan{},
		derived:   derived.Of(o.Config),
	}, nil
}

// Decode implements connectors.Decoder.
func (d *Decoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	c := connectors.Change{Record: rec}
	full, none, err := d.inner.Flat(rec)
	if err != nil {
		return dst, event.Explain(rec, err)
	}

	meta := &d.meta
	defer meta.reset() // Its values point into the record.

	for i := range rec.Headers {
		h := &rec.Headers[i]
		if name, ok := strings.CutPrefix(h.Key, d.prefix); ok && known[name] != "" && h.Value != nil {
			meta.set(known[name], headerValue(h.Value))
		}
	}

	marked := meta.index("op") >= 0
	var row connectors.Row
	if !none {
		row = d.split(full, meta, marked)
	}

	if v := meta.get(changefeed); v.State == connectors.Present {
		d.feed(v.Str, meta)
		if len(row.Values) == 0 { // a resolved timestamp: all changes before it have been sent
			event.Control(&c, connectors.Heartbeat)
			return append(dst, c), nil
		}
	}

	connector := d.connectorOf(rec, meta)
	if err := d.inner.Keys(&c, rec, connector); err != nil {
		return dst, err
	}

	switch op := meta.get("op").Str; {
	case none && op != "d":
		event.Tombstone(&c)
		c.Op = connectors.Delete
	case none: // the headers identify the delete
		c.Op = connectors.Delete
		c.OpText = "d"
		c.Raw.Complete = rec.Value == nil
	case truth(meta.get("deleted")) || op == "d" || (op == "" && d.isRetraction(rec)):
		c.Op, c.OpText = connectors.Delete, "d"
	case op == "c":
		c.Op, c.OpText = connectors.Insert, "c"
	case op == "r":
		c.Op, c.OpText = connectors.Read, "r"
	case op == "u" || op == "":
		c.Op, c.OpText = connectors.Update, "u"
	case op == "t" && meta.get(rowID).State != connectors.Absent: // the transform never sends one
		c.Kind = connectors.TruncateTable
		c.Op = connectors.Truncate
		c.OpText = "t"
		return append(dst, c), d.place(&c, rec, meta, connector)
	default:
		return dst, connectors.Poison(connectors.ClassUnknown, "%sop is %q", d.prefix, op)
	}

	if !none {
		sent, other, err := d.inner.Sent(full, &c, connector)
		if err != nil {
			return dst, err
		}
		if other {
			row = d.split(sent, meta, marked)
		}

		row = d.withKey(row, c.Key, js.Text(rec.Key))
		if c.Op == connectors.Delete {
			c.Before, c.BeforeQuality = row, connectors.BeforePartial
		} else {
			c.After = row
		}
	}

	if c.Op == connectors.Delete && c.Key.IsZero() && c.Kind != connectors.Tombstone {
		c.Key = d.Pick(row, d.Keys)
		if c.Key.IsZero() && row.IsZero() {
			return dst, connectors.Poison(connectors.ClassIncomplete, "a delete with neither key nor row")
		}
	}

	if err := d.place(&c, rec, meta, connector); err != nil {
		return dst, err
	}
	return append(dst, c), nil
}

// isRetraction reports whether Confluent's Flink takes a row back: its header op is 1 before an update, and 3 for a delete. Its manual does
// not say whether that is a byte or a digit. Applications may use such digits too, so they only count if Flink is named.
func (d *Decoder) isRetraction(rec *connectors.Record) bool {
	op, _ := rec.Header("op")
	return len(op) == 1 && (op[0] == 1 || op[0] == 3 || (d.connector == "flink" && (op[0] == '1' || op[0] == '3')))
}

// feed reads the time of a change from the changefeed column.
func (d *Decoder) feed(text string, meta *metadata) {
	at := js.MemberText(text, "updated")
	if at == "" {
		at = js.MemberText(text, "mvcc_timestamp")
	}

	if at != "" {
		meta.set("source.ts_hlc", connectors.Text(d.Str(at)))
		meta.set("source.connector", connectors.Text("cockroachdb"))
		if wall, err := strconv.ParseInt(strings.SplitN(d.Str(at), ".", 2)[0], 10, 64); err == nil {
			meta.set("source.ts_ns", connectors.Int(schema.Long, wall))
		}
	}
}

// split moves the metadata from the row into meta. marked reports whether a header says that the row has any.
func (d *Decoder) split(full connectors.Row, meta *metadata, marked bool) connectors.Row {
	key := planKey{full.Shape, marked}
	p := d.plans[key]
	if p == nil {
		if len(d.plans) > 512 {
			clear(d.plans)
		}

		p = &plan{meta: make([]string, len(full.Shape.Names)), out: &connectors.Shape{Declared: full.Shape.Declared, Record: full.Shape.Record}}
		p.out.Names = slices.Grow(p.out.Names, len(full.Shape.Names))
		oracle, flattened := ofOracleCDC(full.Shape), key.marked || d.flattened(full.Shape)
		for i, n := range full.Shape.Names {
			if oracle && oracleCDC[n] != "" {
				p.meta[i] = oracleCDC[n]
			} else if n == deletedMark {
				p.meta[i] = "deleted"
			} else if n == changefeed {
				p.meta[i] = changefeed
			} else if rest, ok := strings.CutPrefix(n, d.prefix); ok && (flattened || !vague[rest]) {
				p.meta[i] = known[rest]
			}

			if p.meta[i] == "" {
				p.out.Names = append(p.out.Names, n)
				if full.Shape.Types != nil {
					p.out.Types = append(p.out.Types, full.Shape.Types[i])
				}
				if full.Shape.Forms != nil {
					p.out.Forms = append(p.out.Forms, full.Shape.Forms[i])
				}
			}
		}

		d.plans[key] = p
	}

	row := connectors.Row{Shape: p.out, Values: d.R.Values(len(p.out.Names))}
	k := 0
	for i, m := range p.meta {
		if m != "" {
			meta.set(m, full.Values[i])
			continue
		}
		row.Values[k] = full.Values[i]

		for _, x := range full.Rescued() {
			if x.Column == i {
				row.Rescue(connectors.Rescued{Column: k, Text: x.Text})
			}
		}

		k++
	}

	fromOracleCDC(meta)
	return row
}

func headerValue(b []byte) connectors.Value {
	s := js.HeaderJSON(b)
	if text := js.HeaderText(b); text != s {
		return connectors.Text(text)
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return connectors.Int(schema.Long, n)
	}
	if s == "null" {
		return connectors.NullValue()
	}
	return connectors.Text(s)
}

func truth(v connectors.Value) bool {
	return v.State == connectors.Present && ((v.Kind == schema.Boolean && v.Int == 1) || v.Str == "true")
}

// connectorOf returns the source's connector: the one that is named, or the one that the members point to.
func (d *Decoder) connectorOf(rec *connectors.Record, meta *metadata) string {
	if v := meta.get("source.connector"); v.Str != "" {
		return v.Str
	}
	if h, ok := rec.Header("__debezium.context.connectorName"); ok {
		return js.HeaderText(h)
	}
	if d.connector != "" {
		return d.connector
	}

	for _, x := range [...]struct{ member, connector string }{{"source.lsn", "postgresql"}, {"source.sequence", "postgresql"},
		{"source.file", "mysql"},
		{"source.commit_lsn", "sqlserver"}, {"source.commit_scn", "oracle"}, {"source.scn", "oracle"}} {
		if meta.get(x.member).State == connectors.Present {
			return x.connector
		}
	}

	return "unknown"
}

// place rebuilds the source block from the metadata and lets package debezium read it.
func (d *Decoder) place(c *connectors.Change, rec *connectors.Record, meta *metadata, connector string) error {
	isPlain := len(meta.members) == 0
	if isPlain && d.plain.topic == rec.Topic && d.plain.connector == connector && d.plain.source != "" {
		return d.inner.Place(c, d.plain.source)
	}

	tx := connectors.Tx{TotalOrder: number(meta.get("tx_total")), CollectionOrder: number(meta.get("tx_collection"))}
	if v := meta.get("tx_id"); v.State == connectors.Present {
		tx.ID, tx.Group = v.Str, debezium.TxGroup(v.Str, connector)
	}
	c.SetTx(&tx)

	switch {
	case meta.get("capture_ns").State == connectors.Present:
		c.CaptureTsNs = number(meta.get("capture_ns"))
	case meta.get("capture_us").State == connectors.Present:
		c.CaptureTsNs = number(meta.get("capture_us")) * 1000
	default:
		c.CaptureTsNs = number(meta.get("capture_ms")) * 1000000
	}

	source := sourceBlock(meta, connector, rec.Topic)
	if isPlain {
		d.plain.topic = strings.Clone(rec.Topic)
		d.plain.connector = strings.Clone(connector)
		d.plain.source = source
	}
	return d.inner.Place(c, source)
}

func number(v connectors.Value) int64 {
	if v.State == connectors.Present && v.Kind == schema.String {
		n, err := strconv.ParseInt(v.Str, 10, 64)
		if err != nil {
			return 0
		}
		return n
	}
	return v.Int
}

// Recycle implements connectors.Recycler.
func (d *Decoder) Recycle() bool { return d.Reader.Recycle() && d.inner.Recycle() }
