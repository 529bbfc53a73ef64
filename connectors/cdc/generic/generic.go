// Package generic decodes JSON change events of any shape by a mapping in the connector's configuration (package
// mapping).
package generic

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/cdc/generic/mapping"
	"sluice.io/sluice/connectors/cdc/internal/event"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/internal/pos"
	"sluice.io/sluice/connectors/cdc/internal/typed"
)

// Name is the format's name in cdc.format.
const Name = "generic"

// Format is the entry for a registry.
func Format() cdc.Format {
	return cdc.Format{
		Name: Name,
		New: func(o cdc.Options) (connectors.Decoder, error) {
			return New(o)
		},
	}
}

// Decoder decodes by a mapping. It is owned by one goroutine.
type Decoder struct {
	*event.Reader
	m     *mapping.Mapping
	keys  *debezium.Decoder
	types map[string]*typed.Type // keyed by the text of a schema and the path of a row
	slot  js.Slot
}

// New returns a Decoder for the mapping in the configuration.
func New(o cdc.Options) (*Decoder, error) {
	text := o.Config[mapping.Key]
	if text == "" {
		return nil, fmt.Errorf("cdc.format=generic needs %s", mapping.Key)
	}
	m, err := mapping.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", mapping.Key, err)
	}
	return Of(m, o)
}

// Of returns a Decoder for a mapping. If the mapping names no table, the topic does.
func Of(m *mapping.Mapping, o cdc.Options) (*Decoder, error) {
	if m.Partial != "" {
		o.Absent = m.Partial
	}
	e, err := event.New(o)
	if err != nil {
		return nil, err
	}

	e.Literal = !looksInside(m, e.Keys)
	if len(m.Key.Columns) > 0 { // columns of a key that is a single value or an array
		o.Config = map[string]string{"silver.keys": strings.Join(m.Key.Columns, ",")}
	}
	keys, err := debezium.New(o)
	if err != nil {
		return nil, err
	}
	return &Decoder{Reader: e, m: m, keys: keys}, nil
}

// Recycle implements connectors.Recycler.
func (d *Decoder) Recycle() bool { return d.Reader.Recycle() && d.keys.Recycle() }

// looksInside reports whether a mapping needs members that a value of only schema and payload can have only in its payload. keys are
// the columns of silver.keys.
func looksInside(m *mapping.Mapping, keys []string) bool {
	paths := []string{m.Op.Path, m.Table.Path}
	if m.After != nil && *m.After != "" {
		paths = append(paths, *m.After)
	} else {
		paths = slices.Concat(paths, m.Key.Columns, keys)
	}

	return slices.ContainsFunc(paths, func(path string) bool {
		first, _, _ := strings.Cut(path, ".")
		return first != "" && first != "schema" && first != "payload"
	})
}

// at returns the text of the value at a path.
func (d *Decoder) at(f event.Fields, path string) (string, bool, error) {
	for {
		name, rest, deeper := strings.Cut(path, ".")
		t, ok := f.Find(path) // a name may contain dots itself
		if ok {
			return t, true, nil
		}

		t, ok = f.Find(name)
		if !ok || !deeper || t == "null" {
			return "", false, nil
		}
		if inner, ok := js.TextInText(&d.R, t); ok { // an object that is sent as text
			t = inner
		}

		var err error
		f, err = d.Split(t)
		if err != nil {
			return "", false, err
		}
		path = rest
	}
}

// text returns the text at a path, or "" if there is none.
func (d *Decoder) text(f event.Fields, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	t, ok, err := d.at(f, path)
	if err != nil || !ok || t == "null" {
		return "", err
	}
	return d.Str(t), nil
}

// Decode implements connectors.Decoder.
func (d *Decoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	c := connectors.Change{Record: rec}
	f, none, err := d.Object(rec)
	if err != nil {
		return dst, err
	}

	if len(d.m.Key.Columns) == 0 {
		if err = d.keys.Keys(&c, rec, ""); err != nil && !d.m.Appends() {
			return dst, err
		}
		if err != nil { // the table has no use for the key
			c.Key = connectors.Row{}
		}
	}

	if none {
		return d.tombstone(dst, c)
	}
	name, err := d.operation(f)
	if err != nil {
		return dst, err
	}

	c.Op = mapping.Operations[name]
	c.OpText = event.OpText(c.Op)
	if err = d.source(&c, f); err != nil && name != "ignore" {
		return dst, err
	}
	if name == "ignore" {
		event.Control(&c, connectors.OtherControl)
		return append(dst, c), nil
	}

	if c.Op == connectors.Truncate {
		c.Kind = connectors.TruncateTable
		c.Position, err = d.position(&c, f, c.Op)
		if err != nil {
			return dst, err
		}
		return append(dst, c), nil
	}

	return d.images(dst, c, f)
}

// operation returns the mapping's word for the operation of an event.
func (d *Decoder) operation(f event.Fields) (string, error) {
	for _, path := range d.m.Ignore {
		if _, ok, err := d.at(f, path); ok || err != nil {
			return "ignore", err
		}
	}

	word, err := d.text(f, d.m.Op.Path)
	if err != nil {
		return "", err
	}

	name, ok := d.m.Op.Map[word]
	switch {
	case ok:
		return name, nil
	case d.m.Op.Default == mapping.Images:
		return d.byImages(f)
	case d.m.Op.Default == "" && d.m.Op.Path == "":
		return "update", nil
	case d.m.Op.Default == "" || d.m.Op.Default == "error":
		return "", connectors.Poison(connectors.ClassUnknown, "%s is %q, which the mapping does not name", d.m.Op.Path, word)
	}

	return d.m.Op.Default, nil
}

// byImages derives the operation from the images that the event has.
func (d *Decoder) byImages(f event.Fields) (string, error) {
	has := func(path *string) (there, null bool, err error) {
		if path == nil || *path == "" {
			return path != nil, false, nil
		}
		t, ok, err := d.at(f, *path)
		return ok, ok && t == "null", err
	}

	after, gone, err := has(d.m.After)
	if err != nil {
		return "", err
	}
	if !after || gone {
		return "delete", nil
	}

	before, none, err := has(d.m.Before)
	if before && none {
		return "insert", err
	}
	return "update", err
}

// tombstone returns a delete for a null value whose record key identifies the row. If the record's key lacks the
// columns of the mapping's key, and the source sends events for deletes, the null value only repeats such an event and
// is skipped.
func (d *Decoder) tombstone(dst []connectors.Change, c connectors.Change) ([]connectors.Change, error) {
	event.Tombstone(&c)
	cols := d.m.Key.Columns

	if d.m.Tombstone == "ignore" {
		c.Key = connectors.Row{}
	} else if len(cols) > 0 && len(c.Record.Key) > 0 {
		err := d.keys.Keys(&c, c.Record, "")
		c.Key = d.Pick(c.Key, cols)
		if err == nil && c.Key.IsZero() {
			err = connectors.Poison(connectors.ClassIncomplete,
				"the value is null, and the record's key does not have %s, the key of the mapping: the deleted row cannot be identified. "+
					"\"tombstone\": \"ignore\" skips such records",
				strings.Join(cols, ", "))
		}

		if err != nil && !slices.Contains(slices.Collect(maps.Values(d.m.Op.Map)), "delete") {
			return dst, err
		}
	}

	return append(dst, c), nil
}

func (d *Decoder) source(c *connectors.Change, f event.Fields) error {
	table := d.m.Table.Const
	if d.m.Table.Path != "" {
		t, err := d.text(f, d.m.Table.Path)
		if err != nil {
			return err
		}
		table = t
		if table == "" {
			return connectors.Poison(connectors.ClassIncomplete, "%s, which names the table, is missing", d.m.Table.Path)
		}
	}

	if table == "" {
		table = c.Record.Topic
	}
	src := connectors.Source{Connector: Name, Table: table}

	if d.m.Table.Split != "" {
		switch p := strings.Split(table, d.m.Table.Split); len(p) {
		case 2:
			src.Schema, src.Table = p[0], p[1]
		case 3:
			src.DB, src.Schema, src.Table = p[0], p[1], p[2]
		}
	}

	c.Source = d.Source(src)
	t, err := d.text(f, d.m.SrcTs.Path)
	if err != nil {
		return err
	}

	if t != "" {
		c.SourceTsNs, c.SourceTsDigits, err = d.time(t)
		if err != nil {
			return err
		}
	}

	var tx connectors.Tx
	tx.ID, err = d.text(f, d.m.Tx.ID)
	if err != nil {
		return err
	}

	tx.Group = tx.ID
	t, err = d.text(f, d.m.Tx.TotalOrder)
	if err != nil {
		return err
	}

	if t != "" {
		tx.TotalOrder, err = strconv.ParseInt(t, 10, 64)
		if err != nil || tx.TotalOrder < 0 {
			return connectors.Poison(connectors.ClassBadPosition, "%s is %q", d.m.Tx.TotalOrder, t)
		}
	}

	c.SetTx(&tx)
	return nil
}

func (d *Decoder) time(t string) (int64, int8, error) {
	unit, digits := int64(1000000), int8(3)
	switch d.m.SrcTs.Unit {
	case "rfc3339":
		ns, dg := d.Time(t)
		if ns == 0 {
			return 0, 0, connectors.Poison(connectors.ClassBadValue, "%s is %q", d.m.SrcTs.Path, t)
		}
		return ns, dg, nil
	case "s":
		unit, digits = 1000000000, 0
	case "us":
		unit, digits = 1000, 6
	case "ns":
		unit, digits = 1, 9
	}

	n, err := strconv.ParseInt(t, 10, 64)
	if err != nil || n > math.MaxInt64/unit || n < math.MinInt64/unit {
		return 0, 0, connectors.Poison(connectors.ClassBadValue, "%s is %q", d.m.SrcTs.Path, t)
	}
	return n * unit, digits, nil
}

func (d *Decoder) images(dst []connectors.Change, c connectors.Change, f event.Fields) ([]connectors.Change, error) {
	image := func(path *string, role string) (connectors.Row, string, error) {
		if path == nil {
			return connectors.Row{}, "", nil
		}
		text := ""

		if *path == "" {
			text = d.Whole
		} else {
			t, ok, err := d.at(f, *path)
			if err != nil || !ok || t == "null" {
				return connectors.Row{}, "", err
			}
			text = t
		}

		d.R.Detect = true
		row, err := d.row(text, role, *path)
		d.R.Detect = false
		if err == nil {
			err = d.trueKey(&c, row, text, role)
		}
		return row, text, err
	}

	var err error
	c.After, c.Raw.After, err = image(d.m.After, "after")
	if err != nil {
		return dst, err
	}

	c.Before, c.Raw.Before, err = image(d.m.Before, "before")
	if err != nil {
		return dst, err
	}
	if !c.Before.IsZero() {
		c.BeforeQuality = connectors.BeforePartial
	}

	c.Position, err = d.position(&c, f, c.Op)
	if err != nil {
		return dst, err
	}
	c.Omitted = d.Omitted(c.Op, connectors.OmittedUnchanged)
	if d.m.Values == "cells" && d.m.Partial == "" {
		c.Omitted = connectors.OmittedUnchanged
	}
	cols := d.m.Key.Columns

	if c.Op == connectors.Delete {
		if c.Before.IsZero() {
			c.Before = c.After
		}
		c.After = connectors.Row{}
		if len(cols) > 0 {
			c.Key = d.Pick(c.Before, cols)
		}

		if len(cols) > 0 && c.Before.IsZero() && len(c.Record.Key) > 0 { // nothing but the record's key is known
			if err := d.keys.Keys(&c, c.Record, ""); err != nil {
				return dst, err
			}
			c.Key = d.Pick(c.Key, cols)
		}

		if c.Key.IsZero() && c.Before.IsZero() {
			return dst, connectors.Poison(connectors.ClassIncomplete, "a delete with neither key nor before")
		}
		return append(dst, c), nil
	}

	if c.After.IsZero() {
		hint := ""
		if d.m.Values == "mongodb" {
			hint = "; let the source look up documents (change.stream.full.document=updateLookup)"
		}
		return dst, connectors.Poison(connectors.ClassIncomplete, "op is %s and %s is missing%s", c.OpText, *d.m.After, hint)
	}

	if len(cols) > 0 {
		c.Key = d.Pick(c.After, cols)
		if old := d.Pick(c.Before, cols); c.Op == connectors.Update && !old.IsZero() && !c.Key.IsZero() && !event.Same(old, c.Key) {
			del, err := d.position(&c, f, connectors.Delete)
			if err != nil {
				return dst, err
			}
			return event.KeyChange(dst, c, old, del, c.Position), nil
		}
	}

	return append(dst, c), nil
}

// trueKey restores key columns of a row that look like the placeholder: a key is always sent.
func (d *Decoder) trueKey(c *connectors.Change, row connectors.Row, text, role string) error {
	names := d.m.Key.Columns
	if len(names) == 0 && !c.Key.IsZero() {
		names = c.Key.Shape.Names
	}

	var sent connectors.Row
	for _, n := range names {
		i := row.Shape.Index(n)
		if i < 0 || row.Values[i].State != connectors.Unavailable {
			continue
		}

		if sent.IsZero() {
			var err error
			sent, err = d.Row(text, role)
			if err != nil {
				return err
			}
		}

		row.Values[i] = sent.Get(n)
	}

	return nil
}

// position joins the order fields: numbers take 8 or 16 bytes, and texts have their end marked. The transaction order
// and the sub order follow. If a field is missing, only the offset orders the event. Without a transaction order the
// offset breaks ties.
func (d *Decoder) position(c *connectors.Change, f event.Fields, op connectors.Op) (connectors.Position, error) {
	if len(d.m.Order) == 0 {
		return "", nil
	}

	var b []byte
	for _, o := range d.m.Order {
		t, err := d.text(f, o.Path)
		if err != nil {
			return "", err
		}
		if t == "" {
			return "", nil
		}

		ok := true
		switch o.Type {
		case "uint":
			var n uint64
			n, ok = pos.Unsigned(t)
			if ok {
				b = pos.U64(b, n)
			}
		case "bigint":
			b, ok = pos.Big(b, t)
		case "decimal": // the digits before and after the point
			whole, frac, _ := strings.Cut(t, ".")
			var n, m uint64
			n, ok = pos.Unsigned(whole)
			if len(frac) < 19 {
				frac += strings.Repeat("0", 19-len(frac))
			}
			if ok {
				m, ok = pos.Unsigned(frac[:19])
			}
			b = pos.U64(pos.U64(b, n), m)
		case "hex":
			h := strings.NewReplacer(":", "", "-", "").Replace(strings.TrimPrefix(t, "0x"))
			b = pos.U32(b, uint32(len(h)))
			b, ok = pos.Hex(b, h)
		case "lsn":
			hi, lo, cut := strings.Cut(t, "/")
			h, err1 := strconv.ParseUint(hi, 16, 32)
			l, err2 := strconv.ParseUint(lo, 16, 32)
			ok = cut && err1 == nil && err2 == nil
			b = pos.U64(b, h<<32|l)
		case "string":
			ok = strings.IndexByte(t, 0) < 0
			b = append(append(b, t...), 0)
		case "rfc3339":
			ns, _ := d.Time(t)
			ok = ns != 0
			b = pos.U64(b, uint64(ns)^1<<63)
		}

		if !ok {
			return "", connectors.Poison(connectors.ClassBadPosition, "%s is %q, not a valid %s", o.Path, t, o.Type)
		}
	}

	lineage := d.m.Lineage.Const
	if d.m.Lineage.Path != "" {
		var err error
		lineage, err = d.text(f, d.m.Lineage.Path)
		if err != nil {
			return "", err
		}
	}

	c.Lineage, c.PosQuality = connectors.Lineage(lineage), connectors.Exact
	sub := event.SubOrder(op)
	if d.m.Tx.TotalOrder == "" {
		// Several changes of a row may share a time or a transaction number: the last one counts.
		c.PosQuality, sub = connectors.TieMayHappen, 1
	}
	return connectors.Position(append(pos.U64(b, uint64(c.Tx().TotalOrder)), sub)), nil
}
