package silver_test

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
)

// After an upgrade, Debezium continues with a new slot in a log with lower positions. Its first transaction names no earlier commit.
func TestFirstChangeOfANewLog(t *testing.T) {
	t.Parallel()
	for _, lsn := range []int{100, 49_000, 55_000} {
		for _, size := range []int{1, 100} {
			t.Run(fmt.Sprint(lsn, "/", size), func(t *testing.T) {
				b, w := newBench(t, nil), newWire(t)
				first := func(op, marker string, lsn, id int, value string) []connectors.Change {
					source := fmt.Sprintf(`"snapshot":%q,"sequence":"[null,\"%d\"]","lsn":%[2]d`, marker, lsn)
					return w.event("postgresql", op, source, fmt.Sprintf(`{"id":%d}`, id), "", fmt.Sprintf(`{"id":%d,"a":%q}`, id, value))
				}
				changes := all(first("r", "first", 50_000, 1, "read"), first("r", "last", 50_000, 2, "read"),
					w.pg("u", 60_000, 60_100, 1, `{"id":1,"a":"old"}`), w.pg("u", 60_200, 60_300, 2, `{"id":2,"a":"old"}`),
					first("u", "false", lsn, 1, "new"), first("u", "false", lsn+10, 2, "new"),
					w.pg("u", lsn+100, lsn+200, 2, `{"id":2,"a":"newer"}`))

				for batch := range slices.Chunk(changes, size) {
					b.merge(batch...)
					b.reopen(nil)
				}
				b.want(`{"a":"new","id":1}`, `{"a":"newer","id":2}`)
				b.merge(changes[4:6]...)
				b.want(`{"a":"new","id":1}`, `{"a":"newer","id":2}`)
			})
		}
	}
}

// A snapshot row without an LSN is older than every change, even if it arrives later.
func TestSQLServerSnapshotWithoutLSN(t *testing.T) {
	t.Parallel()
	b, w := newBench(t, nil), newWire(t)
	one := w.event("sqlserver", "r", `"commit_lsn":"00"`, `{"id":1}`, "", `{"id":1,"a":"read"}`)
	two := w.event("sqlserver", "r", `"commit_lsn":"00"`, `{"id":2}`, "", `{"id":2,"a":"read"}`)
	b.merge(w.event("sqlserver", "u", `"commit_lsn":"0000002b:00000068:0020"`, `{"id":1}`, "", `{"id":1,"a":"new"}`)...)
	b.merge(all(one, two)...)
	b.want(`{"a":"new","id":1}`, `{"a":"read","id":2}`)
}

// A value of another type is converted if its column holds it exactly, and rescued otherwise.
func TestValuesThatFitExactly(t *testing.T) {
	t.Parallel()
	const (
		decimal = `{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"10"}}`
		date    = `{"type":"int32","name":"io.debezium.time.Date"}`
		micros  = `{"type":"int64","name":"io.debezium.time.MicroTimestamp"}`
		text    = `{"type":"string"}`
		double  = `{"type":"double"}`
		integer = `{"type":"int32"}`
		boolean = `{"type":"boolean"}`
	)

	for _, c := range []struct{ column, sent, value, same string }{ // same is the value in the column's own type
		{decimal, text, `"9.99"`, `"A+c="`}, {decimal, double, `9.99`, `"A+c="`}, {decimal, text, `"9.990"`, `"A+c="`},
		{decimal, text, `"9.999"`, `null`}, {decimal, double, `1e8`, `null`}, {decimal, text, `"NaN"`, `null`},
		{double, decimal, `"A+c="`, `9.99`}, {double, text, `"0.1"`, `0.1`}, {double, text, `"9007199254740993"`, `null`},
		{integer, text, `"-12"`, `-12`}, {integer, text, `"01067"`, `null`}, {integer, text, `"+49"`, `null`},
		{integer, text, `"1e3"`, `null`}, {integer, text, `"2147483648"`, `null`}, {integer, date, `3`, `null`},
		{boolean, text, `"true"`, `true`}, {boolean, text, `"maybe"`, `null`},
		{date, text, `"1970-01-04"`, `3`}, {date, text, `"1970-01-04 10:00:00"`, `null`}, {date, integer, `3`, `null`},
		{micros, text, `"1970-01-01T00:00:01.5"`, `1500000`}, {micros, text, `"1970-01-01T00:00:01+02:00"`, `null`},
		{micros, text, `"1970-01-01T00:00:01.000000001"`, `null`},
	} {
		keepsTypes := func(k *config.Sink) { k.EvolveType = "ignore" }
		got, want, w := newBench(t, keepsTypes), newBench(t, nil), newWire(t)
		got.merge(w.declared(1, c.column, "null")...)
		got.merge(w.declared(1, c.sent, c.value)...)
		want.merge(w.declared(1, c.column, c.same)...)
		rescued := got.m.Columns.Schema.Index("_rescued_data") >= 0
		if got.rows() != want.rows() || rescued != (c.same == "null") {
			t.Errorf("%s in a column of %s: got %s, want %s; rescued: %t", c.value, c.column, got.rows(), want.rows(), rescued)
		}
	}
}
