package mysql

import (
	"context"
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
)

// rows sends the answer of a query. binary: as prepared statements have it.
func (c *session) rows(ctx context.Context, q *sql.Query, binary bool) error {
	cols := columnsOf(q.Schema())
	begun := false
	begin := func() error {
		begun = true
		if err := c.write(appendLength(nil, uint64(len(cols)))); err != nil {
			return err
		}
		for _, col := range cols {
			if err := c.write(col.packet()); err != nil {
				return err
			}
		}

		return c.endOfColumns()
	}

	row := text
	if binary {
		row = packed
	}

	for rec, err := range q.Run(ctx) {
		if err != nil {
			return c.fail(err) // even after rows were sent
		}
		if !begun {
			if err := begin(); err != nil {
				return err
			}
		}

		vals := make([]values, len(cols))
		for i, col := range cols {
			vals[i], err = valuesOf(vec.FromArrow(rec.Column(i), col.of))
			if err != nil {
				return c.fail(err)
			}
		}

		var p []byte
		for i := range int(rec.NumRows()) {
			if i%1000 == 0 && ctx.Err() != nil { // a slow client holds the place of another
				return c.fail(ctx.Err())
			}
			p = row(p[:0], vals, i)
			if err := c.write(p); err != nil {
				return err
			}
		}
	}

	if !begun {
		if err := begin(); err != nil {
			return err
		}
	}
	return c.endOfRows()
}

// fields answers a question of old clients for the columns of a table.
func (c *session) fields(ctx context.Context, table string) error {
	q, _, err := c.plan(ctx, "SELECT * FROM "+quote(table)+" LIMIT 0", nil)
	if err != nil {
		return c.fail(err)
	}
	for _, col := range columnsOf(q.Schema()) {
		if err := c.write(append(col.packet(), 0xfb)); err != nil { // the default value is NULL
			return err
		}
	}

	return c.endOfRows()
}

// values is a column of a result, with nested values as JSON.
type values struct {
	*vec.Vec
	json []string
}

func valuesOf(v *vec.Vec) (values, error) {
	out := values{Vec: v}
	if vec.ClassOf(v.Type) != vec.Nested {
		return out, nil
	}

	one := schema.Schema{Fields: []schema.Field{{Name: "v", Type: v.Type, Nullable: true}}}
	b := columnar.NewBuilder(one)
	for _, x := range v.Nested {
		if err := b.Append(0, x); err != nil {
			return out, err
		}
	}

	rec := b.NewRecord()
	for i := range v.Nested {
		text, err := columnar.AppendCanonicalJSON(nil, rec, one, i)
		if err != nil {
			return out, err
		}
		out.json = append(out.json, string(text[len(`{"v":`):len(text)-1]))
	}
	return out, nil
}

// text appends a row of texts.
func text(p []byte, cols []values, i int) []byte {
	for _, v := range cols {
		if v.IsNull(i) {
			p = append(p, 0xfb)
			continue
		}
		p = v.appendText(p, i)
	}
	return p
}

func (v values) appendText(p []byte, i int) []byte {
	var room [40]byte
	switch k := v.Type.Kind; {
	case v.json != nil:
		return appendText(p, v.json[i])
	case v.Strs != nil:
		return appendText(p, v.Strs[i])
	case k == schema.Float:
		return appendText(p, expr.AppendMySQLFloat(room[:0], v.Floats[i], 32))
	case k == schema.Double:
		return appendText(p, expr.AppendMySQLFloat(room[:0], v.Floats[i], 64))
	case k == schema.Decimal:
		return appendText(p, columnar.FormatValue(v.Value(i), v.Type))
	case k == schema.Date:
		return appendText(p, v.time(i).AppendFormat(room[:0], "2006-01-02"))
	case k == schema.Timestamp || k == schema.TimestampNTZ:
		return appendText(p, v.time(i).AppendFormat(room[:0], "2006-01-02 15:04:05.000000"))
	}

	return appendText(p, strconv.AppendInt(room[:0], v.Ints[i], 10))
}

// time returns a date or a time, in UTC.
func (v values) time(i int) time.Time {
	if v.Type.Kind == schema.Date {
		return time.Unix(v.Ints[i]*86400, 0).UTC()
	}
	return time.UnixMicro(v.Ints[i]).UTC()
}

// packed appends a row as prepared statements have it.
func packed(p []byte, cols []values, i int) []byte {
	p = append(p, 0)
	nulls := len(p)
	p = append(p, make([]byte, (len(cols)+9)/8)...)
	for k, v := range cols {
		if v.IsNull(i) {
			p[nulls+(k+2)/8] |= 1 << ((k + 2) % 8)
			continue
		}

		switch v.Type.Kind {
		case schema.Boolean, schema.Byte:
			p = append(p, byte(v.Ints[i]))
		case schema.Short:
			p = binary.LittleEndian.AppendUint16(p, uint16(v.Ints[i]))
		case schema.Integer:
			p = binary.LittleEndian.AppendUint32(p, uint32(v.Ints[i]))
		case schema.Long:
			p = binary.LittleEndian.AppendUint64(p, uint64(v.Ints[i]))
		case schema.Float:
			p = binary.LittleEndian.AppendUint32(p, math.Float32bits(float32(v.Floats[i])))
		case schema.Double:
			p = binary.LittleEndian.AppendUint64(p, math.Float64bits(v.Floats[i]))
		case schema.Date, schema.Timestamp, schema.TimestampNTZ:
			p = appendMoment(p, v.time(i), v.Type.Kind == schema.Date)
		default:
			p = v.appendText(p, i)
		}
	}

	return p
}
