//go:build real

package export

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// localWarehouse is a catalog whose tables are in a directory, where a node would refuse to write.
type localWarehouse struct{ catalog.Iceberg }

func (localWarehouse) Storage(_ context.Context, _ catalog.Identifier, location string) (objstore.Bucket, error) {
	return file.Open("/" + strings.TrimLeft(strings.TrimPrefix(location, "file:"), "/"))
}

// realEntry is a table with its entry in Iceberg's own REST catalog.
type realEntry struct {
	*world
	rest    string
	readers map[string]*engines.Engine
}

// publish publishes the table, and checks that all engines read its rows.
func (e *realEntry) publish(step string) {
	e.Helper()
	e.must(e.try())

	want := strings.ReplaceAll(fmt.Sprint(slices.Sorted(maps.Keys(e.want))), " ", ", ")
	for name, lines := range map[string][]string{
		"spark": e.spark("SELECT sort_array(collect_list(id)) FROM ENTRY"),
		"duckdb": e.run("duckdb", "ATTACH '' AS c (TYPE iceberg, ENDPOINT 'URL', AUTHORIZATION_TYPE 'none', ACCESS_DELEGATION_MODE 'none'); "+
			"SELECT list(id ORDER BY id) FROM c.NAME"),
		"pyiceberg": e.run("pyiceberg", "from pyiceberg.catalog import load_catalog\n"+
			"print(sorted(load_catalog('c', uri='URL').load_table('NAME').scan().to_arrow()['id'].to_pylist()))"),
	} {
		expect.Equal(e.TB, strings.Trim(strings.Join(lines, ""), "(,)"), want, name, e.p.Name, step)
	}
}

// run runs a program in which URL stands for the catalog, and NAME for the table.
func (e *realEntry) run(engine, program string) []string {
	e.Helper()
	program = strings.NewReplacer("URL", e.rest, "NAME", e.p.Name.String()).Replace(program)
	lines, err := e.readers[engine].Ask(engines.Request{Do: "run", SQL: program})
	e.must(err)
	return lines
}

// spark runs a statement in which ENTRY stands for the table, and returns the first value of each row.
func (e *realEntry) spark(statement string) []string {
	e.Helper()
	return e.run("spark", fmt.Sprintf(`
for key, value in {"": "org.apache.iceberg.spark.SparkCatalog", ".type": "rest", ".uri": "URL", ".cache-enabled": "false"}.items():
    spark.conf.set("spark.sql.catalog.c" + key, value)
for row in spark.sql(%q).collect(): print(row[0])`, strings.ReplaceAll(statement, "ENTRY", "c.NAME")))
}

// TestEnginesReadVersion3 also has them read the shared delete files of version 2, and lets Spark maintain copies.
func TestEnginesReadVersion3(t *testing.T) {
	rest, readers := icebergrest.StartReal(t), map[string]*engines.Engine{}
	for _, name := range []string{"pyiceberg", "duckdb", "spark"} {
		readers[name] = engines.StartIceberg(t, name)
	}

	newEntry := func(namespace string, s setup) *realEntry {
		lake := expect.Must(file.Open(t.TempDir()))
		e := &realEntry{newWorld(newFixture(t), lake, s), rest, readers}
		e.p.Name.Namespace = []string{namespace}
		e.to.Root = lake.URL()
		e.to.Catalog = localWarehouse{expect.Must(catalog.OpenIceberg(catalog.Config{URL: "iceberg+" + rest}, nil))}

		e.insert(5).deleteEvery(4)
		e.publish("the first rows")
		return e
	}

	upgraded := newEntry("upgraded", setup{inLake: true})
	upgraded.insert(1).deleteEvery(17)
	upgraded.publish("other shared delete files")
	upgraded.spark("ALTER TABLE ENTRY SET TBLPROPERTIES ('format-version'='3')")
	upgraded.publish("the upgrade")
	upgraded.checkVectorsAndRowIDs()

	copied := newEntry("copied", setup{version: 3})
	copied.checkVectorsAndRowIDs()
	copied.maintainCopies()
	copied.rebuild()
}

// rebuild replaces all rows, and changes the type of the partition column.
func (e *realEntry) rebuild() {
	m := e.table.Cached().Metadata.Clone()
	m.SchemaString = schema.Schema{Fields: []schema.Field{idColumn, column("p", schema.Of(schema.Integer))}}.String()
	e.commit(func(c *delta.Commit) {
		for f := range c.Base().Files() {
			c.Remove(f)
		}
		c.SetMetadata(m)
	})

	clear(e.want)
	e.insert(3).deleteEvery(3)
	e.publish("a rebuild")
}

func (e *realEntry) checkVectorsAndRowIDs() {
	expect.Prints(e, e.spark("SELECT concat(max(file_format), count(DISTINCT file_path)) FROM ENTRY.delete_files"), "[PUFFIN1]")
	const rowIDs = "SELECT concat(id, ' ', _row_id) FROM ENTRY"
	before := e.spark(rowIDs)

	// A new column makes Sluice rewrite all manifests.
	e.setColumns(append(slices.Clone(e.table.Cached().Schema().Fields), column("more", schema.Of(schema.Long)))...)
	e.insert(2)
	e.publish("a new column")
	after := e.spark(rowIDs)
	expect.Prints(e, slices.DeleteFunc(before, func(row string) bool { return slices.Contains(after, row) }), "[]", "changed IDs")
	expect.Equal(e, e.spark("SELECT count(DISTINCT _row_id) FROM ENTRY"), []string{fmt.Sprint(len(after))})

	e.deleteEvery(13)
	e.publish("new vectors for some files")
}

func (e *realEntry) maintainCopies() {
	const (
		compact = "CALL c.system.rewrite_data_files(table => 'ENTRY', options => map('rewrite-all', 'true'))"
		expire  = "CALL c.system.expire_snapshots(table => 'ENTRY', older_than => TIMESTAMP '2100-01-01 00:00:00')"
	)

	for _, statements := range [][]string{{compact}, {compact, expire}} {
		for _, statement := range statements {
			e.spark(statement)
		}
		e.publish("Spark's maintenance")
		expect.Equal(e, e.p.Committed, false, statements)

		e.insert(1)
		e.publish("a change after Spark's maintenance")
		expect.Equal(e, e.p.Recopied > 0, slices.Contains(statements, expire), statements)
	}

	e.must(Purge(e.Context(), e.to, e.p, e.table.Cached().Version))
	e.publish("a purge")

	var files int
	storage := expect.Must(e.to.Catalog.Storage(e.Context(), e.p.Name, e.p.CopiesAt))
	for info, err := range storage.List(e.Context(), "", "") {
		e.must(err)
		if strings.HasSuffix(info.Key, ".parquet") {
			files++
		}
	}
	expect.Equal(e, files, e.table.Cached().NumFiles())
}
