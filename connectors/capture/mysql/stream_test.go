package mysql

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"sluice.io/sluice/connectors/capture"
)

// binlog builds a stream of MariaDB by hand, for what a healthy server does not write. As in version 11.4, events have no offsets.
type binlog struct {
	events    [][]byte
	checksums bool
}

const fileTime = 1790000000

// newBinlog starts a stream at b.000001:4.
func newBinlog(checksums bool) *binlog {
	b := &binlog{}
	b.add(replication.ROTATE_EVENT, "\x04\x00\x00\x00\x00\x00\x00\x00b.000001")
	if checksums {
		b.checksums = true
		return b.add(replication.FORMAT_DESCRIPTION_EVENT, "\x01")
	}
	return b.add(replication.FORMAT_DESCRIPTION_EVENT, "\x00\x00\x00\x00\x00")
}

func (b *binlog) add(typ replication.EventType, body string) *binlog {
	le, size := binary.LittleEndian, headerLen+len(body)
	if b.checksums {
		size += crc32.Size
	}

	e := append(le.AppendUint32(nil, fileTime), byte(typ))
	e = le.AppendUint32(le.AppendUint32(e, 7), uint32(size))
	e = slices.Concat(e, make([]byte, 6), []byte(body))
	if b.checksums {
		e = le.AppendUint32(e, crc32.ChecksumIEEE(e))
	}
	return b.packet(append([]byte{0}, e...))
}

func (b *binlog) packet(body []byte) *binlog {
	b.events = append(b.events, body)
	return b
}

func (b *binlog) begin() *binlog {
	return b.add(replication.MARIADB_GTID_EVENT, "\x01"+strings.Repeat("\x00", 12))
}

// tableOne is the number and the flags of the table d.t, whose only column is the int id.
const tableOne = "\x01\x00\x00\x00\x00\x00\x00\x00"

func (b *binlog) mapTable() *binlog {
	return b.add(replication.TABLE_MAP_EVENT, tableOne+"\x01d\x00\x01t\x00\x01\x03\x00\x00\x04\x03\x02id")
}

func (b *binlog) rows(data string) *binlog {
	return b.add(replication.WRITE_ROWS_EVENTv1, tableOne+"\x01\x01"+data)
}

func (b *binlog) insert(id byte) *binlog { return b.mapTable().rows(string([]byte{0, id, 0, 0, 0})) }

func (b *binlog) query(statement string) *binlog {
	return b.add(replication.QUERY_EVENT, strings.Repeat("\x00", 8)+"\x01\x00\x00\x00\x00d\x00"+statement)
}

func (b *binlog) commit() *binlog { return b.add(replication.XID_EVENT, strings.Repeat("\x00", 8)) }

var startOfFile = resume{Server: "7", place: place{"b.000001", 4}, Created: fileTime}.position(place{"b.000001", 4})

// readAll returns the changes of the log, and the error that ends them.
func readAll(f *fixture) (got []string, err error) {
	err = f.until(1<<63, func(e *capture.Event) {
		if e.Kind == capture.Insert {
			got = append(got, rowText(e.After))
		} else if e.Kind == capture.Statement {
			got = append(got, "statement "+e.ID.String())
		} else if e.Kind == capture.Skipped {
			got = append(got, "skip "+e.ID.String())
		} else if e.Table != nil {
			got = append(got, "truncate "+e.Table.ID.String())
		}
	})
	return got, err
}

func TestUnusualStreams(t *testing.T) {
	const ended = "has ended the stream"
	start := func() *binlog { return newBinlog(true).begin().insert(1).commit() }
	damaged := start().begin().insert(2).commit()
	damaged.events[len(damaged.events)-2][headerLen+12]++
	ignorable := newBinlog(false).begin().insert(1).commit().add(200, "")
	ignorable.events[len(ignorable.events)-1][18] = 0x80
	ignorableWithin := newBinlog(false).begin().insert(1).commit().begin().add(200, "x")
	ignorableWithin.events[len(ignorableWithin.events)-1][18] = 0x80
	load := strings.Repeat("\x00", 8) + "\x01\x00\x00\x00\x00" + strings.Repeat("\x01", 13) + "d\x00LOAD DATA INFILE 'f' INTO TABLE t"
	payload := func(b *binlog) string { // Its header says that the events are not compressed.
		text := "\x02\x01\xff\x00"
		for _, e := range b.events {
			text += string(e[1:])
		}
		return text
	}

	for name, test := range map[string]struct {
		log        *binlog
		rows, stop string
	}{
		"crash in a transaction": {start().begin().insert(2).begin().insert(3).commit(), "1 3", ended},
		"rollback":               {start().begin().insert(2).query("ROLLBACK").begin().insert(3).query("COMMIT"), "1 3", ended},
		"savepoint of another": {start().begin().insert(2).query("SAVEPOINT s").commit().
			begin().insert(3).query("ROLLBACK TO s").insert(4).commit(), "1 2 4", ended},
		"savepoint set again": {start().begin().query("SAVEPOINT `s`").insert(2).query(`SAVEPOINT "S"`).insert(3).
			query("ROLLBACK TO s").commit(), "1 2", ended},
		"file sent again": {start().add(replication.ROTATE_EVENT, "\x04\x00\x00\x00\x00\x00\x00\x00b.000001").
			add(replication.FORMAT_DESCRIPTION_EVENT, "\x01").begin().insert(1).commit().begin().insert(2).commit(), "1 2", ended},
		"unknown XA":                 {start().begin().query("XA COMMIT X'78',X'',1").begin().insert(2).commit(), "1 2", ended},
		"event without rows":         {start().begin().rows("").insert(2).commit(), "1 2", ended},
		"ignorable event":            {ignorable.begin().insert(2).commit(), "1 2", ended},
		"ignorable in a transaction": {ignorableWithin.insert(2).commit(), "1 2", ended},
		"events without changes": {start().begin().add(replication.MARIADB_ANNOTATE_ROWS_EVENT, "x").add(replication.INTVAR_EVENT, "x").
			add(replication.RAND_EVENT, "x").add(replication.USER_VAR_EVENT, "x").add(replication.TRANSACTION_CONTEXT_EVENT, "x").
			add(replication.VIEW_CHANGE_EVENT, "x").add(replication.BEGIN_LOAD_QUERY_EVENT, "x").insert(2).commit(), "1 2", ended},
		"unknown event":     {start().begin().insert(2).add(200, "x").commit(), "1", "an event of type 200"},
		"fragment of a row": {start().begin().mapTable().add(172, "x").commit(), "1", "SET GLOBAL binlog_row_event_fragment_threshold"},
		"encrypted file":    {start().add(replication.MARIADB_START_ENCRYPTION_EVENT, "").add(replication.STOP_EVENT, ""), "1", ended},
		"wrong checksum":    {damaged, "1", "wrong checksum"},
		"no transaction":    {start().insert(2).commit(), "1", "belongs to no transaction"},
		"new file": {start().begin().insert(2).add(replication.FORMAT_DESCRIPTION_EVENT, "\x01").commit(), "1",
			"belongs to no transaction"},
		"map of another": {start().begin().rows("\x00\x02\x00\x00\x00").commit(), "1", "has not described"},
		"other columns": {start().begin().mapTable().add(replication.WRITE_ROWS_EVENTv1, tableOne+"\x02\x03\x03").commit(), "1",
			"has not described"},
		"partial new row": {start().begin().mapTable().add(replication.UPDATE_ROWS_EVENTv1, tableOne+"\x01\x01\x00\x00abcd").commit(),
			"1 skip d.t", ended},
		"partial old row": {start().begin().mapTable().add(replication.UPDATE_ROWS_EVENTv1, tableOne+"\x01\x00\x01\x00abcd").commit(),
			"1 skip d.t", ended},
		"short row":   {start().begin().mapTable().rows("\x00\x02\x00").commit(), "1", "a row of table d.t"},
		"short map":   {start().begin().add(replication.TABLE_MAP_EVENT, tableOne+"\x01d\x00\x01t\x00\x09").commit(), "1", "ends early"},
		"short GTID":  {start().add(replication.MARIADB_GTID_EVENT, "\x01"), "1", "ends early"},
		"short query": {start().begin().add(replication.QUERY_EVENT, "\x01"), "1", "ends early"},
		"short event": {start().packet(make([]byte, headerLen)), "1", "ends early"},
		"no bytes":    {start().packet(nil), "1", "ends early"},
		"key outside": {start().begin().add(replication.TABLE_MAP_EVENT, tableOne+"\x01d\x00\x01t\x00\x01\x03\x00\x00\x08\x01\x01").commit(),
			"1", "ends early"},
		"short names": {start().begin().add(replication.TABLE_MAP_EVENT, tableOne+"\x01d\x00\x01t\x00\x01\x03\x00\x00\x04\x02\x05i").commit(),
			"1", "ends early"},
		"unknown collation": {start().begin().add(replication.TABLE_MAP_EVENT,
			tableOne+"\x01d\x00\x01t\x00\x01\x0f\x02\x09\x00\x00\x02\x01\x63\x04\x02\x01v").commit(),
			"1", "collation that the server does not list"},
		"plain payload":   {start().begin().add(replication.TRANSACTION_PAYLOAD_EVENT, payload((&binlog{}).insert(2).commit())), "1 2", ended},
		"endless payload": {start().begin().add(replication.TRANSACTION_PAYLOAD_EVENT, payload((&binlog{}).insert(2))), "1", "unpack"},
		"empty payload":   {start().begin().add(replication.TRANSACTION_PAYLOAD_EVENT, strings.Repeat("\x00", 40)), "1", "ends early"},
		"unknown compression": {start().begin().mapTable().add(replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1,
			tableOne+"\x01\x01\x91\x05abcdefg").commit(), "1", "unknown form"},
		"statement on another": {start().begin().query("INSERT INTO uncopied VALUES (1)").commit(), "1 statement .", ended},
		"heartbeat of RDS":     {start().begin().query("INSERT INTO mysql.rds_heartbeat2 VALUES (1)").commit(), "1", ended},
		"LOAD DATA":            {start().begin().add(replication.EXECUTE_LOAD_QUERY_EVENT, load).commit(), "1 statement d.t", ended},
		"a function":           {start().begin().query("SELECT `d`.`f`()").commit(), "1", "through a stored function"},
		"server's error":       {start().packet(errorPacket(0, 1236, "the file is gone")[4:]), "1", "the file is gone"},
	} {
		t.Run(name, func(t *testing.T) {
			server := &fakeServer{mariaDB: true, events: test.log.packet(eofBody).events}
			server.answer("APPLICABILITY", 1054) // Versions before 10.10 have no numbers there.
			server.answer("information_schema.TRIGGERS", table("d|v|the view"))
			server.answer("@@global.binlog_row_image", table("FULL"))
			f := server.connect(t)
			f.ok(f.open(startOfFile))
			got, err := readAll(f)
			f.equal(strings.Join(got, " "), test.rows)
			wantError[error](f, err, test.stop)
		})
	}
}

// With lower_case_table_names, a statement may spell a table in any case.
func TestNamesInAnotherCase(t *testing.T) {
	for setting, want := range map[string]string{"0": "[]", "1": "[truncate d.t]"} {
		server := &fakeServer{mariaDB: true, events: newBinlog(false).begin().query("TRUNCATE D.T").commit().packet(eofBody).events}
		server.answer("CURRENT_USER(), @@lower_case", table("7|app@%|"+setting))
		f := server.connect(t)
		f.o.Schemas = only("d")
		f.ok(f.open(startOfFile))
		got, _ := readAll(f)
		f.equal(fmt.Sprint(got), want)
	}
}

// Prepared transactions that together exceed the limit for memory wait in files, and come back whole.
func TestLargePreparedTransactions(t *testing.T) {
	b := newBinlog(false)
	for _, xid := range []string{"a", "b"} {
		b.begin().mapTable()
		for range maxInMemory * 2 / 3 / 1000 {
			b.add(replication.WRITE_ROWS_EVENTv2, tableOne+"\xe8\x03"+strings.Repeat("x", 998)+"\x01\x01\x00"+xid+"\x00\x00\x00")
		}
		b.query("XA END "+xid).add(replication.XA_PREPARE_LOG_EVENT, "\x00")
	}

	b.begin().query("XA COMMIT b").begin().query("XA COMMIT a").packet(eofBody)
	f := (&fakeServer{mariaDB: true, events: b.events}).connect(t)
	f.ok(f.open(startOfFile))
	got, err := readAll(f)
	wantError[error](f, err, "has ended the stream")
	f.equal([]any{len(got), slices.Compact(got)}, []any{2 * (maxInMemory * 2 / 3 / 1000), []string{"98", "97"}})

	f.o.TempDir = filepath.Join(t.TempDir(), "file")
	f.ok(os.WriteFile(f.o.TempDir, nil, 0o600))
	f.ok(f.open(startOfFile))
	_, err = readAll(f)
	wantError[error](f, err, "keep a large transaction")
}

// In an encrypted file of MariaDB, one more event precedes the GTIDs of earlier files.
func TestOffsetAtStartOfEncryptedFile(t *testing.T) {
	const list = "\x01\x00\x00\x00" + "\x02\x00\x00\x00" + "\x07\x00\x00\x00" + "\x09\x00\x00\x00\x00\x00\x00\x00"
	b := newBinlog(false).add(replication.MARIADB_START_ENCRYPTION_EVENT, "").add(replication.MARIADB_GTID_LIST_EVENT, list)
	f := (&fakeServer{mariaDB: true, events: b.packet(eofBody).events}).connect(t)
	at := must(f.db.FromDebezium(f.ctx, map[string]any{"file": "b.000001", "pos": 4}))(f)
	f.equal(must(parseResume(at.Resume))(f).GTIDs, "2-7-9")
}

// A column that was added to existing rows may have no bytes, and a vector may contain numbers that JSON cannot.
func TestValuesWithoutLiterals(t *testing.T) {
	f := &fixture{T: t}
	for _, test := range []struct {
		kind      kind
		raw, want string
	}{
		{kindJSON, "", `"null"`},
		{kindJSON, "\x0f\xfd\x01a", `"\"a\""`},
		{kindGeometry, "", "null"},
		{kindGeometry, "\x00\x00\x00\x00", "null"},
		{kindPoint, "", "null"},
		{kindVector, "\x00\x00\xc0\x7f\x00\x00\x80\x7f\x00\x00\x80\xff", `["NaN","Infinity","-Infinity"]`},
	} {
		column := field{kind: test.kind}
		_, encode := column.encoding(capture.Modes{})
		f.equal(string(must(encode(nil, must(column.print(nil, []byte(test.raw)))(f)))(f)), test.want)
	}
}

func TestLogThatCannotBeSentIsAGap(t *testing.T) {
	server := &fakeServer{mariaDB: true, events: [][]byte{errorPacket(0, 1236, "the file is gone")[4:]}}
	f := server.connect(t)
	wantError[*capture.GapError](f, f.open(startOfFile), "b.000001:4", "the file is gone")
	wantError[*capture.Finding](f, f.open(capture.Position{Resume: `{"v":1}`}), "reset the connector's offsets")
}

// The server ends a session when another one uses its id. So a derived id is stable, and differs between sources.
func TestDerivedReplicaID(t *testing.T) {
	server := &fakeServer{mariaDB: true, events: newBinlog(false).events}
	f := server.connect(t)
	id := func() uint32 {
		f.ok(f.open(startOfFile))
		_, dump := server.lastSession()
		return binary.LittleEndian.Uint32(dump[7:])
	}

	first := id()
	f.equal([]bool{first == id(), first >= 1<<30}, []bool{true, true}) // Operators choose small numbers for their servers.
	f.o.Name = "other"
	second := id()
	f.o.TempDir = t.TempDir()
	f.equal([]bool{first == second, second == id()}, []bool{false, false})
}

// An idle log is fine as long as heartbeats arrive. After a minute without any, the connection counts as lost.
func TestSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t}
		server, client := net.Pipe()
		defer server.Close()
		c := &conn{net: client}
		c.in = bufio.NewReader(c)
		s := &stream{conn: c}
		beat := (&binlog{}).add(replication.HEARTBEAT_EVENT, "b.000001").events[0]
		var beating sync.WaitGroup
		defer beating.Wait()

		beating.Go(func() {
			for range 3 {
				time.Sleep(50 * time.Second)
				p := packet(1, beat)
				_, _ = server.Write(p[:9]) // The reader reports a missing heartbeat.
				time.Sleep(time.Second)
				_, _ = server.Write(p[9:])
			}
		})
		defer client.Close()

		for range 3 {
			f.equal(must(s.await(t.Context()))(f).typ, replication.HEARTBEAT_EVENT)
		}
		_, err := s.await(t.Context())
		wantError[error](f, err, "not even a heartbeat")
	})
}

// A transaction comes back as it was added and rolled back, whichever parts of it are in a file.
func TestEventBuffer(t *testing.T) {
	f := &fixture{T: t}
	rng := rand.New(rand.NewPCG(3, 4))
	h := &eventBuffer{dir: filepath.Join(t.TempDir(), "not yet there")}
	for range 20 {
		var want [][]byte
		var sizes []int64
		for range 12 {
			if len(want) > 0 && rng.IntN(4) == 0 {
				n := rng.IntN(len(want))
				h.truncate(sizes[n])
				want, sizes = want[:n], sizes[:n]
				continue
			}

			body := bytes.Repeat([]byte{byte(rng.IntN(256))}, 1+[]int{0, 1000, maxInMemory / 3, maxInMemory}[rng.IntN(4)])
			want, sizes = append(want, body), append(sizes, h.size())
			f.ok(h.add(replication.EventType(body[0]), body))
			f.equal(len(h.memory) <= maxInMemory, true)
		}

		left, _ := os.ReadDir(h.dir) // A crash must leave no file behind.
		f.equal(len(left), 0)
		h.rewind()
		for i, body := range want {
			typ, got, err := h.next()
			if err != nil || byte(typ) != body[0] || !bytes.Equal(got, body) {
				t.Fatalf("event %d has type %d and %d bytes (%v), want type %d and %d bytes", i, typ, len(got), err, body[0], len(body))
			}
		}

		_, _, err := h.next()
		f.equal(err, io.EOF)
		h.reset()
	}

	h.dir = filepath.Join(t.TempDir(), "file")
	f.ok(os.WriteFile(h.dir, nil, 0o600))
	wantError[error](f, h.add(1, make([]byte, maxInMemory)), "keep a large transaction in "+h.dir)
}
