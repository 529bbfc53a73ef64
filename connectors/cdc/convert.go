package cdc

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/internal/hoist"
	"sluice.io/sluice/internal/notice"
)

// A Converter reads the key or the value of a record as key.converter or value.converter says. It returns the JSON text
// that JsonConverter would have sent for the same data, which is what decoders read. Like a decoder it is owned by one
// goroutine and is a pure function of the record.
type Converter interface {
	// Convert returns the JSON text for data, which is the key or the value of rec. It returns data itself if that is
	// JSON already. Nulls are not converted. A *connectors.DecodeError makes the record a dead letter; other errors
	// come from the environment, and the caller tries again.
	Convert(rec *connectors.Record, data []byte) ([]byte, error)
}

// Written is a Converter for data whose schema is stored elsewhere.
type Written interface {
	Converter
	// Schema returns the text of the schema that the last call of Convert used, which is all that is needed to read the
	// data later. It is empty if the data needs none. A record that has connectors.Schemas is converted by those.
	Schema() string
}

// Noticing is a Converter that may have something to tell the operator.
type Noticing interface {
	Converter
	// Notify makes the converter raise its notices through a reporter. config is that of the connector.
	Notify(reporter notice.Reporter, config map[string]string)
}

// NewConverter returns a converter for a configured class, or nil if records are read as they are. key reports whether
// it is for keys. The error is about the options.
type NewConverter func(c config.Converter, key bool) (Converter, error)

// RegisterConverter adds a converter by its full class name.
func (r *Registry) RegisterConverter(class string, fn NewConverter) error {
	if _, taken := r.converters[class]; taken {
		return fmt.Errorf("register converter %q: the name is taken", class)
	}
	r.converters[class] = fn
	return nil
}

// ValueConverter returns the converter of value.converter, or nil if values are JSON already.
func (r *Registry) ValueConverter(o Options) (Converter, error) {
	return r.converter(o.ValueConverter, false)
}

// converter returns the converter that a configuration names. The default reads JSON.
func (r *Registry) converter(c config.Converter, key bool) (Converter, error) {
	setting := "value.converter"
	if key {
		setting = "key.converter"
	}
	if c.Class == "" {
		return nil, nil
	}

	fn, ok := r.converters[c.Class]
	if !ok {
		var known []string
		for class := range r.converters {
			known = append(known, class[strings.LastIndexByte(class, '.')+1:])
		}
		slices.Sort(known)
		return nil, fmt.Errorf("%s %s cannot be used here; use one of: %s", setting, c.Class, strings.Join(known, ", "))
	}

	made, err := fn(c, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	return made, nil
}

// converted puts the converters named by o in front of the decoder of a format.
func (r *Registry) converted(d connectors.Decoder, format string, o Options) (connectors.Decoder, error) {
	key, err := r.converter(o.KeyConverter, true)
	if err != nil {
		return nil, err
	}
	value, err := r.converter(o.ValueConverter, false)
	if err != nil {
		return nil, err
	}

	if _, ok := value.(Written); ok && key == nil && o.ValueConverter.Options[config.SchemaFile] == "" {
		// a converter for values passes JSON through, and most users have the same one for keys
		key, err = r.converter(o.ValueConverter, true)
		if err != nil {
			return nil, err
		}
	}

	if format == config.AppendFormat && strings.TrimSpace(o.Config[config.AppendSplitKey]) == "lines" {
		value = forLines(value)
	}
	hoists := hoist.TakesValue(o.Config)
	if key == nil && value == nil && !hoists {
		return d, nil
	}

	for _, x := range []Converter{key, value} {
		if n, ok := x.(Noticing); ok && o.Notices != nil {
			n.Notify(o.Notices, o.Config)
		}
	}

	c := &converting{inner: d, key: key, value: value, need: keyNeedOf(format, o)}
	c.hoists = hoists
	c.textValues = o.ValueConverter.Class == config.StringConverter
	c.writtenKey, _ = key.(Written)
	c.writtenValue, _ = value.(Written)
	if o.MayExtend != nil {
		c.file, _ = value.(*serde.Converter)
		c.mayExtend = o.MayExtend
	}

	if b, ok := d.(connectors.Rebuilder); ok {
		return &rebuilding{converting: c, Rebuilder: b}, nil
	}
	return c, nil
}

// converting is a decoder behind converters.
type converting struct {
	inner      connectors.Decoder
	key, value Converter
	need       keyNeed
	rec        connectors.Record // as inner sees it

	hoists     bool // HoistField$Value takes values that are not objects
	textValues bool // value.converter is StringConverter

	writtenKey, writtenValue Written             // key and value, if they are Written
	schemas                  *connectors.Schemas // those of the last record that had any

	file      *serde.Converter // value, if its schema may replace those of stored records
	mayExtend func(*connectors.Record) (bool, error)
}

type rebuilding struct {
	*converting
	connectors.Rebuilder
}

// Decode implements connectors.Decoder. It adds schemas that are stored elsewhere to the record, so that bronze keeps them.
func (d *converting) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	if d.file == nil || rec.Schemas == nil {
		return d.decode(dst, rec)
	}
	current, onlyAdds := d.file.Outdated(rec)
	if !onlyAdds {
		return d.decode(dst, rec)
	}

	isAllowed, err := d.mayExtend(rec)
	if err != nil {
		return dst, err
	}

	if isAllowed {
		stored := rec.Schemas
		d.setSchemas(rec, connectors.Schemas{Key: stored.Key, Value: current})
		if out, err := d.decode(dst, rec); err == nil {
			return out, nil
		}
		rec.Schemas = stored // The producer has used a new number for something else, which must not cost the row.
	}
	return d.decode(dst, rec)
}

// decode is Decode with the schemas that the record has, if any.
func (d *converting) decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	d.rec = *rec
	var s connectors.Schemas
	var keyErr, err error
	if d.key != nil && rec.Key != nil {
		d.rec.Key, keyErr = d.key.Convert(rec, rec.Key)
		if d.writtenKey != nil {
			s.Key = d.writtenKey.Schema()
		}
	}

	other := false // the text that was sent differs from what Rebuild would return
	if d.value != nil && rec.Value != nil {
		d.rec.Value, err = d.value.Convert(rec, rec.Value)
		if d.writtenValue != nil {
			s.Value = d.writtenValue.Schema()
		}
		other = s.Value == "" && !same(d.rec.Value, rec.Value)
	}

	if d.hoists && err == nil && d.rec.Value != nil {
		converted := d.rec.Value
		d.rec.Value = hoistable(converted, d.textValues)
		other = other || !same(d.rec.Value, converted)
	}

	if d.writtenKey != nil || d.writtenValue != nil {
		d.keep(rec, s)
	}

	if keyErr != nil {
		poison, ok := connectors.IsPoison(keyErr)
		if !ok {
			return dst, keyErr
		}
		keyErr = advised(poison, rec.Key)
		d.rec.Key = unreadKey
		if d.need.always {
			return dst, keyErr
		}
	}

	if err != nil {
		return dst, err
	}
	out, err := d.inner.Decode(dst, &d.rec)
	made := out[min(len(dst), len(out)):]
	if keyErr != nil && (err != nil || !d.need.spares(made, rec.Key)) {
		return dst, keyErr
	}

	for i := range made {
		c := &made[i]
		c.Record = rec
		c.Raw.Complete = c.Raw.Complete && !other
		if s.Value != "" {
			c.Raw.Schema = s.Value
		}
	}

	return out, err
}

// Recycle implements connectors.Recycler.
func (d *converting) Recycle() bool {
	d.rec = connectors.Record{}
	if !connectors.Recycle(d.inner) {
		return false // it may refer to converted texts
	}
	for _, c := range [...]Converter{d.key, d.value} {
		if r, ok := c.(connectors.Recycler); ok && !r.Recycle() {
			return false
		}
	}

	return true
}

// keep adds the schemas that were used to a record, unless it has them. A record may have only one of the two: a record
// that waits for a schema is decoded again once the schema is there.
func (d *converting) keep(rec *connectors.Record, s connectors.Schemas) {
	if has := rec.Schemas; has != nil {
		s.Key, s.Value = cmp.Or(has.Key, s.Key), cmp.Or(has.Value, s.Value)
	}
	if s != (connectors.Schemas{}) {
		d.setSchemas(rec, s)
	}
}

// setSchemas gives a record its schemas, in memory that it shares with the previous one if they are equal.
func (d *converting) setSchemas(rec *connectors.Record, s connectors.Schemas) {
	if d.schemas == nil || *d.schemas != s {
		d.schemas = new(s) // &s would allocate in every call
	}
	rec.Schemas = d.schemas
}

// same reports whether two slices share their memory.
func same(a, b []byte) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
