//go:build real

package postgres

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// longest limits each wait. The tests pass in far less.
const longest = 2 * time.Minute

// mirror is a database and the node that mirrors it.
type mirror struct {
	db   *pgconn.PgConn
	rest string
	lake *sql.Tables // queries run in this process, which is faster than asking the node
}

// startMirror starts a database in the time zone of Berlin, runs statements in it, and mirrors it.
func startMirror(t *testing.T, statements string) *mirror {
	t.Helper()
	server, rest := pgserver.Start(t, "jit=off"), ports.Address(t)
	server.Exec(t, "postgres", "ALTER DATABASE postgres SET timezone = 'Europe/Berlin'")
	url := fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres", server.Port)
	db, err := pgconn.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = db.Conn().Close() })
	data := t.TempDir()
	lake := sql.NewTables(func(context.Context) (objstore.Bucket, error) { return file.Open(filepath.Join(data, "lake")) })
	m := &mirror{db: db, rest: "http://" + rest, lake: lake}
	m.exec(t, statements)
	proc.Start(t, "sluice mirror", nil, proc.Sluice(t), "mirror", url, "name=shop", "--data", data, "--rest-listen", rest,
		"--peer-listen", ports.Address(t))
	return m
}

func (m *mirror) exec(t *testing.T, statements string) {
	t.Helper()
	if _, err := m.db.Exec(t.Context(), statements).ReadAll(); err != nil {
		t.Fatal(err)
	}
}

// inLake returns a query with the names that its tables, which are written as {name}, have in the lake.
var inLake = strings.NewReplacer("{t}", `silver."shop.public.t"`, "{u}", `silver."shop.public.u"`).Replace

// inDatabase is inLake for the database.
var inDatabase = strings.NewReplacer("{t}", "t", "{u}", "u").Replace

var errRefused = errors.New("refused")

// send sends JSON to the node.
func (m *mirror) send(t *testing.T, method, path string, request any) ([]byte, http.Header, error) {
	body, _ := json.Marshal(request)
	r, _ := http.NewRequestWithContext(t.Context(), method, m.rest+path, bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()

	body, err = io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("status %d: %s", resp.StatusCode, body)
	}
	return body, resp.Header, err
}

// cell is a value of Sluice's answer, with the name of its column.
type cell struct {
	name string
	json json.RawMessage
}

// ask returns Sluice's answer to a query. The error wraps errRefused if the query is at fault.
func (m *mirror) ask(t *testing.T, dialect, query string) (rows [][]cell, err error) {
	var body bytes.Buffer
	q, err := sql.Prepare(t.Context(), inLake(query), m.lake, sql.Options{Now: time.Now(), Dialect: sql.Dialect(dialect)})
	if err == nil {
		_, err = format.Write(&body, format.Lines, q.Schema(), q.Run(t.Context()))
	}
	if sql.AtFault(err) {
		err = fmt.Errorf("%w: %w", errRefused, err)
	}
	if err != nil {
		return nil, err
	}

	for line := range bytes.Lines(body.Bytes()) {
		d := json.NewDecoder(bytes.NewReader(line))
		var row []cell
		for _, err = d.Token(); err == nil && d.More(); {
			name, _ := d.Token()
			row = append(row, cell{name: fmt.Sprint(name)})
			err = d.Decode(&row[len(row)-1].json)
		}

		if err != nil {
			return nil, err
		}
		rows = append(rows, row)
	}

	return rows, nil
}

// compare returns an error unless Sluice's answer to one query is PostgreSQL's answer to another. With names, those of the columns count.
func (m *mirror) compare(t *testing.T, dialect, query, original string, names bool) error {
	want := m.db.ExecParams(t.Context(), inDatabase(original), nil, nil, nil, nil).Read()
	got, err := m.ask(t, dialect, query)
	refusal, refused := errors.AsType[*pgconn.PgError](want.Err)
	switch {
	case refused && (errors.Is(err, errRefused) || (err == nil && strings.HasPrefix(refusal.Code, "42"))): // or PostgreSQL lacks the function
		return errInvalid
	case err != nil:
		return err
	case want.Err != nil:
		return fmt.Errorf("Sluice has an answer, and PostgreSQL says: %w", want.Err)
	case len(got) != len(want.Rows):
		return fmt.Errorf("Sluice has %d rows, and PostgreSQL %d", len(got), len(want.Rows))
	}

	for i, row := range want.Rows {
		if len(got[i]) != len(row) {
			return fmt.Errorf("Sluice has %d columns, and PostgreSQL %d", len(got[i]), len(row))
		}

		for k, value := range row {
			column := want.FieldDescriptions[k]
			if names && got[i][k].name != column.Name {
				return fmt.Errorf("Sluice has the column %q, and PostgreSQL %q", got[i][k].name, column.Name)
			}
			if !equal(got[i][k].json, value, column.DataTypeOID) {
				return fmt.Errorf("row %d, column %d: Sluice has %s, and PostgreSQL %q", i+1, k+1, got[i][k].json, value)
			}
		}
	}

	return nil
}

var errInvalid = errors.New("PostgreSQL refuses the query")

// await waits until Sluice's answer to a query is PostgreSQL's answer to another.
func (m *mirror) await(t *testing.T, query, original string) {
	t.Helper()
	proc.Eventually(t, longest, query, func() (bool, string) {
		err := m.compare(t, "postgres", query, original, false)
		return err == nil, fmt.Sprint(err)
	})
}

// The oids of the types that JSON and PostgreSQL print in different ways.
const (
	oidBool        = 16
	oidBytea       = 17
	oidReal        = 700
	oidDouble      = 701
	oidTimestamp   = 1114
	oidTimestampTZ = 1184
	oidNumeric     = 1700
)

// equal compares a value in JSON with PostgreSQL's text for a type. Floats may differ in their last digits.
func equal(value json.RawMessage, want []byte, oid uint32) bool {
	if want == nil || string(value) == "null" {
		return want == nil && string(value) == "null"
	}
	got := string(value)
	_ = json.Unmarshal(value, &got) // if it is a string

	switch oid {
	case oidBool:
		return got[:1] == string(want)
	case oidBytea:
		b, _ := base64.StdEncoding.DecodeString(got)
		return `\x`+hex.EncodeToString(b) == string(want)
	case oidReal, oidDouble:
		x, err := strconv.ParseFloat(got, 64)
		y, _ := strconv.ParseFloat(string(want), 64)
		tolerance := map[uint32]float64{oidReal: 1e-6, oidDouble: 1e-12}[oid]
		return err == nil && (x == y || math.Abs(x-y) <= tolerance*math.Abs(y) || (math.IsNaN(x) && math.IsNaN(y)))
	case oidNumeric:
		x, ok := new(big.Rat).SetString(got)
		y, finite := new(big.Rat).SetString(string(want))
		return ok && finite && x.Cmp(y) == 0
	case oidTimestamp:
		x, err := time.Parse("2006-01-02T15:04:05", got)
		return err == nil && x.Format("2006-01-02 15:04:05.999999") == string(want)
	case oidTimestampTZ:
		x, err := time.Parse(time.RFC3339, got)
		y, _ := time.Parse("2006-01-02 15:04:05-07", string(want))
		return err == nil && x.Equal(y)
	}

	return got == string(want)
}
