// Package canal decodes the flat messages of Alibaba Canal and of TiCDC's Canal-JSON. A message may hold many rows;
// each becomes one change. All values are strings, and mysqlType has their types. Positions are TiDB's commit
// timestamps where they are sent. Otherwise the Kafka offset and the row's number in the message (Change.Sub) order the
// changes.
package canal

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/event"
	"sluice.io/sluice/connectors/cdc/internal/pos"
	"sluice.io/sluice/internal/notice"
)

// Name is the format's name in cdc.format.
const Name = "canal"

// Format is the entry for a registry.
func Format() cdc.Format {
	return cdc.Format{
		Name: Name,
		New: func(o cdc.Options) (connectors.Decoder, error) {
			return New(o)
		},
	}
}

// Decoder decodes Canal messages. It is owned by one goroutine.
type Decoder struct {
	*event.Reader
	types  map[string]*columns // keyed by the text of mysqlType
	shapes map[shapeKey]*connectors.Shape

	topic    string // of the current record
	reported map[notice.Key]bool
}

// New returns a Decoder.
func New(o cdc.Options) (*Decoder, error) {
	e, err := event.New(o)
	if err != nil {
		return nil, err
	}
	return &Decoder{Reader: e, types: map[string]*columns{}, shapes: map[shapeKey]*connectors.Shape{}, reported: map[notice.Key]bool{}}, nil
}

// Decode implements connectors.Decoder.
func (d *Decoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	c := connectors.Change{Record: rec}
	d.topic = rec.Topic
	f, none, err := d.Object(rec)
	if err != nil {
		return dst, err
	}
	if none {
		event.Tombstone(&c)
		return append(dst, c), nil
	}

	c.Source = d.Source(connectors.Source{
		Connector:   "mysql",
		DB:          d.Str(f.Get("database")),
		Table:       d.TableOf(f.Get("table"), rec),
		SharesTopic: true,
	})

	es, ok1 := d.Int(f.Get("es"))
	ts, ok2 := d.Int(f.Get("ts"))
	if (!ok1 && f.Get("es") != "") || (!ok2 && f.Get("ts") != "") {
		return dst, connectors.Poison(connectors.ClassBadValue, "es is %s, ts is %s", f.Get("es"), f.Get("ts"))
	}
	if es != 0 && es < 1e11 { // some clones send seconds
		es *= 1000
	}

	c.SourceTsNs, c.CaptureTsNs = es*1e6, ts*1e6
	commit, keyOnly, err := d.extension(f)
	if err != nil {
		return dst, err
	}
	if commit != 0 {
		c.PosQuality = connectors.Exact
	}

	kind := d.Str(f.Get("type"))
	switch strings.ToUpper(kind) {
	case "INSERT":
		c.Op = connectors.Insert
	case "UPDATE":
		c.Op = connectors.Update
	case "DELETE":
		c.Op = connectors.Delete
	case "TRUNCATE":
		c.Kind = connectors.TruncateTable
		c.Op = connectors.Truncate
		c.OpText = "t"
		c.Position = position(commit, 0, c.Op)
		return append(dst, c), nil
	case "CREATE", "ALTER", "ERASE", "RENAME", "CINDEX", "DINDEX":
		event.Control(&c, connectors.SchemaChange)
		return append(dst, c), nil
	case "QUERY", "TIDB_WATERMARK":
		event.Control(&c, connectors.OtherControl)
		return append(dst, c), nil
	default:
		if f.Get("isDdl") == "true" {
			event.Control(&c, connectors.SchemaChange)
			return append(dst, c), nil
		}
		return dst, connectors.Poison(connectors.ClassUnknown, "type is %q", kind)
	}

	c.OpText = event.OpText(c.Op)
	if keyOnly != "" && c.Op != connectors.Delete {
		return dst, connectors.Poison(connectors.ClassIncomplete,
			"TiCDC left out all columns but the key, since the row exceeds the message size limit (%s). Raise max-message-bytes of the "+
				"changefeed and of the topic, and set large-message-handle-option=none; the row arrives with its next change", keyOnly)
	}
	if keyOnly != "" {
		c.BeforeQuality = connectors.BeforeKeyOnly
	}
	return d.rows(dst, c, f, commit)
}

func (d *Decoder) rows(dst []connectors.Change, c connectors.Change, f event.Fields, commit uint64) ([]connectors.Change, error) {
	start := len(dst)
	data, before := f.Get("data"), f.Get("old")
	if data == "" && c.Op == connectors.Delete { // as older releases of Flink CDC write it
		data, before = before, ""
	}
	if data == "" {
		return dst, connectors.Poison(connectors.ClassIncomplete, "data is missing")
	}

	rows, err := d.Items(data)
	if err != nil {
		return dst, err
	}

	var old []string
	if before != "" {
		old, err = d.Items(before)
		if err != nil {
			return dst, err
		}
		if len(old) != len(rows) {
			return dst, connectors.Poison(connectors.ClassMalformed, "data has %d rows and old has %d", len(rows), len(old))
		}
	}

	keys, err := d.Texts(f.Get("pkNames"))
	if err != nil {
		return dst, err
	}
	if len(keys) == 0 && len(d.Keys) == 0 && f.Get("database") == "" {
		keys = d.RecordColumns(c.Record)
	}

	types, err := d.columns(f.Get("mysqlType"))
	if err != nil {
		return dst, err
	}
	if len(rows) == 0 {
		event.Control(&c, connectors.OtherControl)
		return append(dst, c), nil
	}

	for i, text := range rows {
		x := c
		x.Sub = int32(len(dst) - start)
		row, err := d.row(text, types)
		if err != nil {
			return dst[:start], err
		}

		x.Position = position(commit, i, x.Op)
		x.Key, err = d.KeyOf(row, keys)
		if err != nil {
			return dst[:start], err
		}

		if x.Op == connectors.Delete {
			x.Before, x.Raw.Before = row, text
			if x.BeforeQuality == connectors.BeforeNone {
				x.BeforeQuality = connectors.BeforeFull
			}
			dst = append(dst, x)
			continue
		}

		x.After, x.Raw.After = row, text
		if x.Op == connectors.Update && i < len(old) && old[i] != "null" {
			changed, err := d.row(old[i], types)
			if err != nil {
				return dst[:start], err
			}

			x.Raw.Before = old[i]
			x.Before, x.BeforeQuality = d.Overlay(row, changed), connectors.BeforeFull
			was, err := d.KeyOf(x.Before, keys)
			if err != nil {
				return dst[:start], err
			}
			if !was.IsZero() && !event.Same(was, x.Key) {
				dst = event.KeyChange(dst, x, was, position(commit, i, connectors.Delete), x.Position)
				continue
			}
		}

		dst = append(dst, x)
	}

	return dst, nil
}

// extension reads the fields that TiCDC adds. commit is the commit timestamp, or 0 if there is none; keyOnly is the
// reason why the message has only the key's columns.
func (d *Decoder) extension(f event.Fields) (commit uint64, keyOnly string, err error) {
	t := f.Get("_tidb")
	if t == "" {
		return 0, "", nil
	}
	x, err := d.Split(t)
	if err != nil {
		return 0, "", err
	}

	if x.Get("onlyHandleKey") == "true" {
		keyOnly = "onlyHandleKey"
	} else if at := d.Str(x.Get("claimCheckLocation")); at != "" {
		keyOnly = "it is stored at " + at
	}

	ts := d.Str(x.Get("commitTs"))
	if ts == "" {
		return 0, keyOnly, nil
	}
	commit, ok := pos.Unsigned(ts)
	if !ok {
		return 0, "", connectors.Poison(connectors.ClassBadPosition, "_tidb.commitTs is %q", ts)
	}
	return commit, keyOnly, nil
}

// position encodes the commit timestamp (u64), the row number (u64) and the sub order.
func position(commit uint64, row int, op connectors.Op) connectors.Position {
	if commit == 0 {
		return ""
	}
	return connectors.Position(append(pos.U64(pos.U64(nil, commit), uint64(row)), event.SubOrder(op)))
}

func typeName(mysqlType string) (base string, args []string, unsigned bool) {
	t := strings.ToLower(mysqlType)
	unsigned = strings.Contains(t, "unsigned")
	base, rest, _ := strings.Cut(t, "(")
	if f := strings.Fields(base); len(f) > 0 {
		base = f[0]
	}

	inner, _, _ := strings.Cut(rest, ")")
	for a := range strings.SplitSeq(inner, ",") {
		args = append(args, strings.TrimSpace(a))
	}
	return base, args, unsigned
}
