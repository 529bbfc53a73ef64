package mysql

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"iter"
	"net"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"go.uber.org/goleak"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// makeTable creates a table with "name type" columns.
func makeTable(t *testing.T, b objstore.Bucket, path, columns string, values ...[]connectors.Value) {
	t.Helper()
	writeTable(t, b, path, fieldsIn(t, columns), values...)
}

func fieldsIn(t *testing.T, columns string) (sc schema.Schema) {
	t.Helper()
	for f := range strings.SplitSeq(columns, ", ") {
		name, kind, _ := strings.Cut(f, " ")
		ty, err := schema.ParsePrimitive(kind)
		if kind == "list" {
			ty, err = schema.Type{Kind: schema.Array, Elem: &schema.Type{Kind: schema.Long}, ElemNullable: true}, nil
		}
		if err != nil {
			t.Fatal(err)
		}
		sc.Fields = append(sc.Fields, schema.Field{Name: name, Type: ty, Nullable: true})
	}

	return sc
}

func writeTable(t *testing.T, b objstore.Bucket, path string, sc schema.Schema, values ...[]connectors.Value) {
	t.Helper()
	ctx := context.Background()
	tab, err := delta.Create(ctx, b, path, delta.CreateOptions{Schema: sc, Configuration: map[string]string{"sluice.keys": `["id"]`}})
	if err != nil {
		t.Fatal(err)
	}

	rb := columnar.NewBuilder(sc)
	for _, row := range values {
		for i, v := range row {
			if err := rb.Append(i, v); err != nil {
				t.Fatal(err)
			}
		}
	}

	one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(rb.NewRecord(), nil) })
	file, err := rows.WriteFile(ctx, tab.Cached(), "f", sc, one, rows.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}

	c := tab.NewCommit(tab.Cached())
	c.Append(file)
	if out := c.Do(ctx); out.Err != nil {
		t.Fatal(out.Err)
	}
}

// shop is a lake with a table of each type, and two others.
func shop(t *testing.T) Options {
	t.Helper()
	b := mem.New("lake")
	null := connectors.NullValue()
	long := func(i int64) connectors.Value { return connectors.Int(schema.Long, i) }
	const noon = int64(1767268800) * 1e6 // 2026-01-01 12:00
	makeTable(t, b, "silver/shop.public.orders", "id long, status string, total decimal(12,2), placed_at timestamp, shipped_on date, "+
		"express boolean, _cdc_sequence binary",
		[]connectors.Value{long(1), connectors.Text("PAID"), connectors.Dec("\x04\x1a", 2), connectors.Int(schema.Timestamp, noon),
			connectors.Int(schema.Date, 20455),
			connectors.Bool(true), connectors.Bytes("\x00\xff")},
		[]connectors.Value{long(2), connectors.Text("it's \\ new"), connectors.Dec("\xfb", 2), connectors.Int(schema.Timestamp,
			noon+90*86400e6+1), null, connectors.Bool(false), null},
		[]connectors.Value{long(3), null, null, null, null, null, null})

	single := connectors.Float(0.5)
	single.Kind = schema.Float
	makeTable(t, b, "silver/types", "a byte, b short, c integer, d long, e float, f double, g timestamp_ntz, h list",
		[]connectors.Value{connectors.Int(schema.Byte, -128), connectors.Int(schema.Short, -32768), connectors.Int(schema.Integer, -1<<31),
			long(-1 << 63),
			single, connectors.Float(1e300), connectors.Int(schema.TimestampNTZ, noon), connectors.Nested(schema.Array,
				[]connectors.Value{long(1), null})})

	makeTable(t, b, "gold/revenue", "status string, orders long, revenue decimal(22,2)", []connectors.Value{connectors.Text("PAID"), long(1),
		connectors.Dec("\x04\x1a", 2)})
	return Options{
		Catalog: sql.Lake{Bucket: b},
		Version: "test",
		Tables: func(context.Context) ([]string, error) {
			return []string{"gold/revenue", "silver/shop.public.orders", "silver/types"}, nil
		},
	}
}

// start runs a server until the test ends, and returns its address.
func start(t *testing.T, o Options) string {
	t.Helper()
	return serve(t, New(o))
}

func serve(t *testing.T, s *Server) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, ln) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return ln.Addr().String()
}

// client is a small client that can send anything.
type client struct {
	wire
	t   *testing.T
	can uint32

	warnings byte // of the last answer with rows
}

type login struct {
	user, password, database string
	tls                      *tls.Config
	old                      bool // the client starts with another authentication method, and needs a packet after the columns
}

// connect logs in, or returns the error of the server.
func connect(t *testing.T, address string, l login) (*client, error) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}

	c := &client{t: t, can: abilities}
	c.use(conn)
	t.Cleanup(func() { _ = c.conn.Close() })
	hello := c.answer()
	if hello[0] == 0xff {
		return nil, refusal(hello)
	}

	in := cursor{rest: hello[1:]}
	if version := in.ended(); version != protocolName+"test" {
		t.Errorf("the version is %s", version)
	}

	in.take(4)
	nonce := append([]byte(nil), in.take(8)...)
	in.take(1 + 2 + 1 + 2 + 2 + 1 + 10)
	nonce = append(nonce, in.take(12)...)
	plugin := method
	if l.old {
		plugin, c.can = "mysql_native_password", c.can&^deprecatesEOF
	}

	flags := c.can
	if l.tls != nil {
		flags |= offersTLS
	}
	head := append(binary.LittleEndian.AppendUint32(nil, flags), 0, 0, 0, 1, anyText)
	head = append(head, make([]byte, 23)...)

	if l.tls != nil {
		c.must(c.send(head))
		seq := c.seq
		c.use(tls.Client(conn, l.tls))
		c.seq = seq
	}

	head = append(append(head, l.user...), 0)
	head = appendText(head, strings.Repeat("x", 32*min(len(l.password), 1)))
	head = append(append(head, l.database...), 0)
	c.must(c.send(append(append(head, plugin...), 0)))

	for {
		p := c.answer()
		switch {
		case p[0] == 0:
			return c, nil
		case p[0] == 0xff:
			return nil, refusal(p)
		case p[0] == 0xfe: // another method
			in := cursor{rest: p[1:]}
			if m := in.ended(); m != method {
				t.Fatalf("the server wants %s", m)
			}
			nonce = in.take(20)
			c.must(c.send([]byte(strings.Repeat("x", 32))))
		case p[0] == 1 && len(p) == 2 && l.tls != nil:
			c.must(c.send(append([]byte(l.password), 0)))
		case p[0] == 1 && len(p) == 2:
			c.must(c.send([]byte{2}))
		case p[0] == 1: // the key
			block, _ := pem.Decode(p[1:])
			key, err := x509.ParsePKIXPublicKey(block.Bytes)
			c.must(err)
			plain := append([]byte(l.password), 0)
			for i := range plain {
				plain[i] ^= nonce[i%20]
			}

			hidden, err := rsa.EncryptOAEP(sha1.New(), rand.Reader, key.(*rsa.PublicKey), plain, nil)
			c.must(err)
			c.must(c.send(hidden))
		}
	}
}

func (c *client) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *client) answer() []byte {
	c.t.Helper()
	p, err := c.read(64 << 20)
	c.must(err)
	return p
}

func refusal(p []byte) error {
	return fmt.Errorf("%d %s", binary.LittleEndian.Uint16(p[1:]), p[3:])
}

// ask sends a command and reads the answer: the names of the columns and the rows, with | between the values.
func (c *client) ask(letter byte, payload []byte) ([]string, error) {
	c.t.Helper()
	c.seq = 0
	c.must(c.send(append([]byte{letter}, payload...)))
	return c.rows(letter == comExecute)
}

func (c *client) query(text string) ([]string, error) {
	c.t.Helper()
	return c.ask(comQuery, []byte(text))
}

func (c *client) rows(packed bool) ([]string, error) {
	c.t.Helper()
	p := c.answer()
	switch p[0] {
	case 0:
		return nil, nil
	case 0xff:
		return nil, refusal(p)
	}

	n := (&cursor{rest: p}).length()
	var names []string
	var kinds []byte
	for range n {
		in := cursor{rest: c.answer()}
		for range 4 {
			in.take(in.length())
		}
		names = append(names, string(in.take(in.length())))
		in.take(in.length() + 1 + 2 + 4)
		kinds = append(kinds, byte(in.whole(1)))
	}

	if c.can&deprecatesEOF == 0 {
		if p := c.answer(); p[0] != 0xfe || len(p) != 5 {
			c.t.Fatalf("the columns end with %x", p)
		}
	}

	out := []string{strings.Join(names, "|")}
	for {
		p := c.answer()
		switch {
		case p[0] == 0xff:
			return out, refusal(p)
		case p[0] == 0xfe && len(p) < 9:
			c.warnings = p[1]
			if c.can&deprecatesEOF != 0 {
				c.warnings = p[5]
			}
			return out, nil
		case packed:
			out = append(out, unpacked(p, kinds))
			continue
		}

		in := cursor{rest: p}
		var row []string
		for range n {
			if in.rest[0] == 0xfb {
				in.take(1)
				row = append(row, "NULL")
				continue
			}
			row = append(row, string(in.take(in.length())))
		}

		out = append(out, strings.Join(row, "|"))
	}
}

// unpacked reads a row of a prepared statement, by the code that reads parameters: both have one form.
func unpacked(p []byte, kinds []byte) string {
	nulls := p[1 : 1+(len(kinds)+9)/8]
	in := cursor{rest: p[1+len(nulls):]}
	var row []string
	for i, kind := range kinds {
		if nulls[(i+2)/8]>>((i+2)%8)&1 == 1 {
			row = append(row, "NULL")
			continue
		}
		l, err := literal(&in, kind, false)
		if err != nil {
			return err.Error()
		}
		row = append(row, l.Text)
	}

	if in.bad || len(in.rest) > 0 {
		return fmt.Sprintf("%x does not end where it should", p)
	}
	return strings.Join(row, "|")
}

// prepare prepares a statement, and returns its id and the number of its parameters.
func (c *client) prepare(text string) (id []byte, params int, err error) {
	c.t.Helper()
	c.seq = 0
	c.must(c.send(append([]byte{comPrepare}, text...)))
	p := c.answer()
	if p[0] == 0xff {
		return nil, 0, refusal(p)
	}

	id, columns, n := p[1:5], int(p[5]), int(p[7])
	for _, some := range []int{n, columns} {
		for range some {
			c.answer()
		}
		if some > 0 && c.can&deprecatesEOF == 0 {
			c.answer()
		}
	}

	return id, n, nil
}

// run prepares a statement and executes it with texts, where "" is NULL.
func (c *client) run(text string, params ...string) ([]string, error) {
	c.t.Helper()
	id, n, err := c.prepare(text)
	if err != nil {
		return nil, err
	}
	if n != len(params) {
		return nil, errors.New("another number of parameters")
	}
	run := append(append([]byte(nil), id...), 0, 1, 0, 0, 0)

	if n > 0 {
		nulls := make([]byte, (n+7)/8)
		var types, values []byte
		for i, s := range params {
			types = append(types, typeVarString, 0)
			if s == "" {
				nulls[i/8] |= 1 << (i % 8)
				continue
			}
			values = appendText(values, s)
		}

		run = append(append(append(append(run, nulls...), 1), types...), values...)
	}

	return c.ask(comExecute, run)
}
