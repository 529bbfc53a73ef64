package debezium

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/testkit/expect"
)

// positioned returns an event with some further members in its source block.
func positioned(connector, op, members string) string {
	return strings.Replace(eventFrom(connector, op, keyOne, keyOne), `"table":"t"`, `"table":"t",`+members, 1)
}

// Tables store positions, so their layouts must stay as Decoder.position describes them.
func TestTheLayoutOfEachPosition(t *testing.T) {
	t.Parallel()

	// Each number of a layout is written in hexadecimal, after its size in bytes.
	bytesOf := func(layout string) (digits string) {
		for number := range strings.FieldsSeq(layout) {
			size, value, _ := strings.Cut(number, ":")
			digits += fmt.Sprintf("%0*s", 2*expect.Must(strconv.Atoi(size)), value)
		}
		return digits
	}

	const (
		exact, tie, none = connectors.Exact, connectors.TieMayHappen, connectors.OffsetOnly
		commitLSN        = `"commit_lsn":"00000000:00000001:0002"`
		mined            = `"scn":"5","commit_scn":"6","txSeq":3,"version":`
		byCommit         = "16:6 8:3 16:5 10:0 8:0 1:2"
		byChange         = "16:5 8:3 16:5 10:0 8:0 1:2"
	)

	d := newDecoder(t, always)
	for _, c := range []struct {
		connector, op, members, layout string
		quality                        connectors.PosQuality
		lineage                        connectors.Lineage
	}{
		{"sqlserver", "u", commitLSN, "10:10002 8:0 1:1", tie, "sqlserver/"},
		{"sqlserver", "r", commitLSN + `,"db":"d","snapshot":true`, "10:10002 8:0 1:1", exact, "sqlserver/d"},
		{"sqlserver", "r", `"commit_lsn":"NULL"`, "", none, ""},
		{"sqlserver", "u", `"commit_lsn":null`, "", none, ""},

		{"mysql", "u", `"server_id":1,"file":"a.02","pos":0,"row":4294967295`, "8:2 8:0 4:ffffffff 8:0 1:1", tie, "mysql/1/a"},
		{"mysql", "u", `"server_id":1,"file":"b.02","pos":3`, "8:2 8:3 4:0 8:0 1:1", tie, "mysql/1/b"},
		{"mysql", "t", `"server_id":7,"file":"b.02","pos":3`, "8:2 8:3 4:0 8:0 1:0", exact, "mysql/7/b"},
		{"mysql", "u", `"file":"","pos":0`, "", none, ""},

		{"postgresql", "u", `"sequence":"[\"3\",\"4\"]","lsn":5`, "8:3 8:4 8:0 1:2", exact, ""},
		{"postgresql", "d", `"sequence":"[\"3\",null]"`, "8:3 8:3 8:0 1:0", exact, ""},
		{"postgresql", "u", `"sequence":"[null,\"4\"]"`, "8:4 8:4 8:0 1:6", exact, ""},
		{"postgresql", "r", `"sequence":"[null,\"4\"]","snapshot":true`, "8:4 8:4 8:0 1:1", exact, ""},
		{"postgresql", "u", `"lsn":5`, "8:5 8:5 8:0 1:2", exact, ""},
		{"postgresql", "u", `"lsn":null`, "", none, ""},

		{"oracle", "u", mined + `"2.5.0.Final"`, byCommit, exact, "oracle/logminer"},
		{"oracle", "u", mined + `"2.4.1.Final"`, byChange, exact, "oracle/logminer"},
		{"oracle", "u", mined + `"1.9"`, byChange, exact, "oracle/logminer"},
		{"oracle", "u", mined + `"3.0"`, byCommit, exact, "oracle/logminer"},
		{"oracle", "u", mined + `"2.x"`, byCommit, exact, "oracle/logminer"},
		{"oracle", "u", mined + `"v3.1"`, byCommit, exact, "oracle/logminer"},
		{"oracle", "u", `"scn":5,"txSeq":3`, byChange, exact, "oracle/logminer"},
		{"oracle", "u", `"scn":5,"commit_scn":6,"rs_id":"0x07.08.09"`, "16:6 8:0 16:5 4:7 4:8 2:9 8:0 1:1", tie, "oracle/logminer"},
		{"oracle", "u", `"scn":"5","lcr_position":"0a0b"`, "16:5 2:2 2:a0b 8:0 1:2", exact, "oracle/xstream"},
		{"oracle", "u", `"scn":null`, "", none, ""},

		{"cockroachdb", "u", `"ts_hlc":"7.0000000002"`, "8:7 8:2 8:0 1:2", exact, ""},
	} {
		got := expect.Must(d.Decode(nil, recordWith(keyOne, positioned(c.connector, c.op, c.members))))[0]
		expect.Equal(t, []any{fmt.Sprintf("%x", got.Position), got.PosQuality, got.Lineage}, []any{bytesOf(c.layout), c.quality, c.lineage}, c)
	}

	sourceless := expect.Must(d.Decode(nil, recordWith(keyOne, `{"after":{},"mvcc_timestamp":"7.02"}`)))[0]
	expect.Equal(t, fmt.Sprintf("%x", sourceless.Position), bytesOf("8:7 8:2 8:0 1:2"))
}

func TestAWrongPartOfAPositionIsNamed(t *testing.T) {
	t.Parallel()

	const commitLSN = `"commit_lsn":"00000000:00000001:0002"`
	for _, c := range []struct{ connector, members, want string }{
		{"sqlserver", `"commit_lsn":"NULL"`, "source.commit_lsn"},
		{"sqlserver", commitLSN + `,"change_lsn":"1"`, "source.change_lsn"},
		{"sqlserver", commitLSN + `,"event_serial_no":"x"`, "source.event_serial_no"},
		{"mysql", `"pos":4`, "source.file"},
		{"mysql", `"file":"a.1"`, "source.pos"},
		{"mysql", `"file":"a.1","pos":-1`, "source.pos"},
		{"mysql", `"file":"a.1","pos":"x"`, "source.pos"},
		{"mysql", `"file":"a.1","pos":4,"row":-1`, "source.row"},
		{"mysql", `"file":"a.1","pos":4,"row":"x"`, "source.row"},
		{"mysql", `"file":"a.1","pos":4,"row":4294967296`, "source.row"},
		{"postgresql", `"lsn":"x"`, "source.lsn"},
		{"oracle", `"scn":""`, `scn is ""`},
		{"oracle", `"commit_scn":"6","version":"2.4"`, "source.scn"},
		{"oracle", `"lcr_position":"0a"`, "source.scn"},
		{"oracle", `"scn":"5","commit_scn":""`, "source.commit_scn"},
	} {
		_, err := newDecoder(t, always).Decode(nil, recordWith(keyOne, positioned(c.connector, "u", c.members)))
		expect.Error(t, err, c.want, c)
	}
}

func TestTheHeaderOfSluicesSourcesOverridesThePosition(t *testing.T) {
	t.Parallel()

	d := newDecoder(t, always)
	_, err := d.Decode(nil, recordWith(keyOne, eventFrom("mysql", "r", "null", keyOne), logpos.HeaderPosition, ""))
	expect.Error(t, err, "not LOG-COMMIT-ORDINAL")

	for _, c := range []struct {
		name, key, op string
		place         logpos.Place
		want          connectors.PosQuality
	}{
		{"a row of a snapshot", keyOne, "r", logpos.Place{Log: 1, Commit: 5}, connectors.Exact},
		{"an update at its place", keyOne, "u", logpos.Place{Log: 1, Commit: 5}, connectors.Exact},
		{"the next row", keyOne, "r", logpos.Place{Log: 1, Commit: 5}, connectors.Exact},
		{"a row without a key", "", "r", logpos.Place{Log: 1, Commit: 5}, connectors.TieMayHappen},
		{"a numbered one", "", "r", logpos.Place{Log: 1, Commit: 5, Ordinal: 3}, connectors.Exact},
		{"a delete without a key", "", "d", logpos.Place{Log: 1, Commit: 5}, connectors.Exact},
		{"another snapshot", keyOne, "r", logpos.Place{Log: 2, Commit: 6}, connectors.Exact},
	} {
		rec := recordWith(c.key, positioned("postgresql", c.op, `"lsn":9`), logpos.HeaderPosition, c.place.String())
		got := expect.Must(d.Decode(nil, rec))[0]

		sub := map[string]byte{"d": 0, "r": 1, "u": 2}[c.op]
		expect.Equal(t, []byte(got.Position), logpos.Append(nil, c.place.Commit, c.place.Ordinal, sub), c.name)
		expect.Prints(t, got.Lineage, fmt.Sprint("sluice/", c.place.Log), c.name)
		expect.Equal(t, got.PosQuality, c.want, c.name)
		d.Recycle()
	}
}

func TestTheMostPreciseTimeOfTheSourceCounts(t *testing.T) {
	t.Parallel()

	for members, want := range map[string]string{
		`"ts_ms":1`:                              "1000000 3",
		`"ts_ms":1,"ts_us":1002`:                 "1002000 6",
		`"ts_ms":1,"ts_us":1002,"ts_ns":1002003`: "1002003 9",
	} {
		got := expect.Must(newDecoder(t, always).Decode(nil, recordWith(keyOne, positioned("db2", "u", members))))[0]
		expect.Equal(t, fmt.Sprint(got.SourceTsNs, got.SourceTsDigits), want)
	}
}

func TestTheTransactionOfAnEvent(t *testing.T) {
	t.Parallel()

	d := newDecoder(t, always)
	for _, c := range []struct{ connector, block, want, problem string }{
		{"postgresql", `{"id":"59:3","total_order":2,"data_collection_order":1}`, "{59:3 59 2 1}", ""},
		{"postgresql", `{"id":7,"total_order":null}`, "{  0 0}", ""},
		{"postgresql", `{"id":"5a:3"}`, "{5a:3 5a:3 0 0}", ""},
		{"postgresql", `{"id":"5:3a"}`, "{5:3a 5:3a 0 0}", ""},
		{"mysql", `{"id":"5:3"}`, "{5:3 5:3 0 0}", ""},
		{"mysql", `7`, "", "transaction is not an object"},
		{"mysql", `{"total_order":-1}`, "", "transaction has -1"},
		{"mysql", `{"data_collection_order":true}`, "", "transaction has true"},
	} {
		changes, err := d.Decode(nil, recordWith(keyOne, `{"transaction":`+c.block+","+eventFrom(c.connector, "u", "{}", keyOne)[1:]))
		expect.Error(t, err, c.problem, c)

		for _, got := range changes {
			source := `{"connector":"` + c.connector + `","table":"t"}`
			expect.Prints(t, got.Tx(), c.want, c)
			expect.Equal(t, got.Raw, connectors.Raw{Before: "{}", After: keyOne, Source: source, Transaction: c.block, Complete: true})
		}
		d.Recycle()
	}
}
