//go:build real

package export

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// gateway stands before a real catalog. It counts the bytes of the answers, and may refuse to remove snapshots.
type gateway struct {
	http.Handler
	loaded, committed atomic.Int64
	keepsSnapshots    atomic.Bool
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body := expect.Must(io.ReadAll(r.Body))
	if g.keepsSnapshots.Load() && bytes.Contains(body, []byte("remove-snapshots")) {
		icebergrest.Refuse(w, http.StatusBadRequest, "BadRequestException", "not supported")
		return
	}

	r.Body = io.NopCloser(bytes.NewReader(body))
	answer := httptest.NewRecorder()
	g.Handler.ServeHTTP(answer, r)
	if r.Method == http.MethodGet {
		g.loaded.Add(int64(answer.Body.Len()))
	} else {
		g.committed.Add(int64(answer.Body.Len()))
	}

	w.WriteHeader(answer.Code)
	expect.Must(answer.Body.WriteTo(w))
}

func TestAHostedCatalog(t *testing.T) {
	rest := icebergrest.StartReal(t)
	readers := map[string]*engines.Engine{"pyiceberg": engines.StartIceberg(t, "pyiceberg"), "duckdb": engines.StartIceberg(t, "duckdb")}
	g := &gateway{Handler: httputil.NewSingleHostReverseProxy(expect.Must(url.Parse(rest)))}
	server := httptest.NewServer(g)
	defer server.Close()

	newEntry := func(namespace string) *realEntry {
		lake := expect.Must(file.Open(t.TempDir()))
		e := &realEntry{newWorld(newFixture(t), lake, setup{}), rest, readers}
		e.p.Name.Namespace = []string{namespace}
		e.to.Root = lake.URL()
		e.to.LowersNames = true
		e.to.Catalog = localWarehouse{expect.Must(catalog.OpenIceberg(catalog.Config{URL: "iceberg+" + server.URL, CacheBytes: 1 << 20}, nil))}
		return e
	}

	newEntry("with_ids").checkLowerCase(derivedid.Enable(map[string]string{}))
	newEntry("without_ids").checkLowerCase(nil)

	e := newEntry("busy")
	for range 80 {
		g.loaded.Store(0)
		g.committed.Store(0)
		e.must(e.insert(1).try())
	}
	t.Logf("the last publication has loaded %d bytes, and its commit has returned %d", g.loaded.Load(), g.committed.Load())
	expect.Equal(t, g.loaded.Load() < g.committed.Load()/4, true)

	first := e.deleteEvery(3).erase()
	g.keepsSnapshots.Store(true)
	e.must(e.try())
	expect.Error(t, Purge(t.Context(), e.to, e.p, first), ErrSnapshotsKept.Error())
	e.must(e.insert(1).try())
	expect.Equal(t, e.inPyIceberg("len(t.snapshots()), len(t.scan().to_arrow())"), fmt.Sprint(82, len(e.want)))

	g.keepsSnapshots.Store(false)
	e.must(e.try())
	e.must(Purge(t.Context(), e.to, e.p, first))
	expect.Equal(t, e.inPyIceberg("len(t.snapshots()), len(t.scan().to_arrow())"), fmt.Sprint(2, len(e.want)))
}

// inPyIceberg prints some expressions in which t is the table.
func (e *realEntry) inPyIceberg(expressions string) string {
	const load = "from pyiceberg.catalog import load_catalog\nt = load_catalog('c', uri='URL').load_table('NAME')\n"
	return strings.Join(e.run("pyiceberg", load+"print("+expressions+")"), "")
}

func (e *realEntry) checkLowerCase(properties map[string]string) {
	stored := schema.Schema{Fields: []schema.Field{column("userId", schema.Of(schema.Long))}}
	e.p.Path = "silver/users"
	e.table = expect.Must(delta.Create(e.Context(), e.to.Lake, e.p.Path, delta.CreateOptions{
		Schema:           schema.Schema{Fields: []schema.Field{stored.Fields[0], column("Zone", schema.Of(schema.String))}},
		PartitionColumns: []string{"Zone"},
		Configuration:    properties,
	}))

	for i, zone := range []string{"A", "B"} {
		b := columnar.NewBuilder(stored)
		b.AppendInt(0, int64(7+i))
		records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
		o := rows.WriteOptions{Partition: delta.NewPartition(delta.PartitionValue{Name: "Zone", Value: zone})}
		f := expect.Must(rows.WriteFile(e.Context(), e.table.Cached(), zone+".parquet", stored, records, o))
		e.commit(func(c *delta.Commit) { c.Append(f) })
		e.must(e.try())
	}

	expect.Equal(e, e.inPyIceberg("t.scan('userid = 7').to_arrow().to_pylist()"), "[{'userid': 7, 'zone': 'A'}]")
	expect.Prints(e, e.run("duckdb", "ATTACH '' AS c (TYPE iceberg, ENDPOINT 'URL', AUTHORIZATION_TYPE 'none', "+
		"ACCESS_DELEGATION_MODE 'none'); SELECT userid FROM c.NAME WHERE zone = 'B'"), "[(8,)]")
}
