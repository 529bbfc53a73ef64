package ordertable

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/text/jsontext"
)

const firstMs = 1_790_000_000_000

var (
	names = strings.Fields("Anna Müller José García Wei 田中 O'Brien Smith Olga Novak Amir Khan Zoë Martin Lucas Silva")
	words = append(strings.Fields(`please leave the parcel at back door call before noon "fragile" größe café 2\3 thanks`), "soon\n")
)

// Record is the key and value of a Kafka record. Those with one ID belong in one partition.
type Record struct {
	ID         int64
	Key, Value []byte
}

// Generator generates the records of a form. About a third of the changes are inserts, 3 % are deletes, and the others update random rows.
type Generator struct {
	form    Form
	columns []Column
	random  *rand.Rand
	// events counts the records. The ID of a row is the number of the record that inserted it.
	events int64
	alive  []int64
}

// New returns a Generator that begins with an empty table.
func New(form Form) *Generator {
	return &Generator{form: form, columns: form.Columns(), random: rand.New(rand.NewPCG(1, 2))}
}

// Next returns the next record.
func (g *Generator) Next() Record {
	g.events++
	if g.form.Envelope == Plain {
		return Record{ID: g.events, Value: g.row(g.events, 'c')}
	}

	return g.record(g.nextChange())
}

// Change returns the record of a change that the caller has chosen. op is 'c', 'u' or 'd'.
func (g *Generator) Change(id int64, op byte) Record {
	g.events++
	return g.record(id, op)
}

func (g *Generator) record(id int64, op byte) Record {
	row := g.row(id, op)
	r := Record{ID: id, Key: fmt.Appendf(nil, `{"id":%d}`, id)}
	ms, lsn := firstMs+g.events, 30_000_000_000+400*g.events
	before, after := []byte("null"), row
	if op == 'd' {
		before, after = after, before
	}

	switch g.form.Envelope {
	case Flat:
		r.Value = fmt.Appendf(row[:len(row)-1], `,"__deleted":"%t","__op":"%c","__table":"orders","__lsn":%d,"__source_ts_ms":%d}`,
			op == 'd', op, lsn, ms)
		return r
	case MongoDB:
		if op != 'd' {
			after = jsontext.AppendString(nil, string(row))
		}
		r.Key = fmt.Appendf(nil, `{"id":"{\"$oid\": \"%024x\"}"}`, id)
		r.Value = fmt.Appendf(nil, `{"before":null,"after":%s,"updateDescription":null,"source":{"version":"3.7.0.Final","connector":"mongodb",`+
			`"name":"bench","ts_ms":%[2]d,"snapshot":"false","db":"shop","sequence":null,"ts_us":%[2]d000,"ts_ns":%[2]d000000,`+
			`"collection":"orders","ord":%d,"lsid":null,"txnNumber":null,"wallTime":%d}`, after, ms-ms%1000, 1+ms%1000, ms)
	default:
		r.Value = fmt.Appendf(nil, `{"before":%s,"after":%s,"source":{"version":"3.7.0.Final","connector":"postgresql","name":"bench",`+
			`"ts_ms":%[3]d,"snapshot":"false","db":"shop","sequence":"[\"%[4]d\",\"%[5]d\"]","ts_us":%[3]d000,"ts_ns":%[3]d000000,`+
			`"schema":"public","table":"orders","txId":%[6]d,"lsn":%[5]d,"xmin":null}`, before, after, ms, lsn-100, lsn, 700_000+g.events)
	}

	// The three times must agree, as Debezium's do. Otherwise bronze also stores the whole value.
	r.Value = fmt.Appendf(r.Value, `,"transaction":null,"op":"%c","ts_ms":%[2]d,"ts_us":%[2]d000,"ts_ns":%[2]d000000}`, op, ms+5)
	return r
}

func (g *Generator) nextChange() (id int64, op byte) {
	percent := g.random.IntN(100)
	if percent < 33 || len(g.alive) == 0 {
		g.alive = append(g.alive, g.events)
		return g.events, 'c'
	}

	at, last := g.random.IntN(len(g.alive)), len(g.alive)-1
	id = g.alive[at]
	if percent < 97 {
		return id, 'u'
	}

	g.alive[at] = g.alive[last]
	g.alive = g.alive[:last]
	return id, 'd'
}

// row returns the JSON of a row. An update changes its optional columns and its times, and a delete has only its key.
func (g *Generator) row(id int64, op byte) []byte {
	start, comma, colon := `{"id":%d`, `,"`, `":`
	if g.form.Envelope == MongoDB {
		start, colon = `{"_id": {"$oid": "%024x"}`, `": `
	}

	b := fmt.Appendf(make([]byte, 0, 1024), start, id)
	constant := rand.New(rand.NewPCG(3, uint64(id)))
	for _, c := range g.columns[1:] {
		isNull := c.Optional && (op == 'd' || g.random.IntN(3) > 0)
		if isNull && g.form.OmitsNulls {
			continue
		}

		b = append(append(append(b, comma...), c.Name...), colon...)
		switch {
		case isNull:
			b = append(b, "null"...)
		case op == 'd':
			b = append(b, madeUp[c.Type]...)
		case c.Optional:
			b = g.appendValue(b, c, g.random)
		default:
			b = g.appendValue(b, c, constant)
		}
	}

	return append(b, '}')
}

// madeUp has what Debezium sends for the required columns of a deleted row.
var madeUp = map[Type]string{Integer: "0", Text: `""`, Decimal: `"0"`, Double: "0.0", Time: "0", Object: `"{}"`}

var decimalFormats = map[Envelope]string{Postgres: `"%.2f"`, Flat: `"%.2f"`, MongoDB: `{"$numberDecimal": "%.2f"}`, Plain: "%.2f"}

func (g *Generator) appendValue(b []byte, c Column, random *rand.Rand) []byte {
	switch c.Type {
	case Integer:
		return strconv.AppendInt(b, random.Int64N(c.below), 10)
	case Decimal:
		return fmt.Appendf(b, decimalFormats[g.form.Envelope], float64(random.IntN(50_000))/100)
	case Double:
		weight := float64(random.IntN(60)) / 2
		if g.form.WholeNumbers {
			return fmt.Append(b, weight)
		}
		return jsontext.AppendFloat(b, weight)
	case Time, Date:
		return g.appendTime(b, c.Type, time.UnixMilli(firstMs+g.events-random.Int64N(1e9)).UTC())
	}

	value := expand(c.patterns[random.IntN(len(c.patterns))], random)
	if c.Type == Object && (g.form.Envelope == Plain || g.form.Envelope == MongoDB) {
		return append(b, value...)
	}
	return jsontext.AppendString(b, string(value))
}

func (g *Generator) appendTime(b []byte, t Type, at time.Time) []byte {
	switch {
	case g.form.Envelope == MongoDB:
		return fmt.Appendf(b, `{"$date": %d}`, at.UnixMilli())
	case g.form.Envelope == Plain && t == Date:
		return at.AppendFormat(b, `"2006-01-02"`)
	case g.form.Envelope == Plain:
		return at.AppendFormat(b, `"2006-01-02T15:04:05.000Z"`)
	case t == Date:
		return strconv.AppendInt(b, at.Unix()/86_400, 10)
	}

	return strconv.AppendInt(b, at.UnixMicro(), 10)
}

// expand replaces each # in a pattern with a digit, % with a hexadecimal digit, ^ with a name, and * with a word.
func expand(pattern string, random *rand.Rand) (b []byte) {
	const digits = "0123456789abcdef"
	for _, c := range []byte(pattern) {
		switch c {
		case '#':
			b = append(b, digits[random.IntN(10)])
		case '%':
			b = append(b, digits[random.IntN(16)])
		case '^':
			b = append(b, names[random.IntN(len(names))]...)
		case '*':
			b = append(b, words[random.IntN(len(words))]...)
		default:
			b = append(b, c)
		}
	}

	return b
}
