package foreign

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/columnar/schematest"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// publishedLake is a lake with the tables plain and mapped, which two nodes publish in a REST catalog and in Glue.
type publishedLake struct {
	*testing.T
	dir        string
	bucket     objstore.Bucket
	rest, glue string
	readers    []*engines.Engine
	began      time.Time
}

// await waits until all engines read the rows of the Delta table through both catalogs.
func (l *publishedLake) await(k *kit, step string) {
	l.Helper()
	want := ours(l, l.bucket, k.tab.Path(), -1, "")

	// No node has written the change, so only the checks of idle tables find it. Their interval grows with the time since the last change.
	limit := time.Minute + time.Since(l.began)
	for _, e := range l.readers {
		for _, catalog := range []string{l.rest, "glue+" + l.glue} {
			proc.Eventually(l, limit, fmt.Sprintf("%s reads %s in %s after %s", e.Name, k.tab.Path(), catalog, step), func() (bool, string) {
				got, err := e.Ask(engines.Request{Do: "iceberg", Path: catalog, Name: "default." + k.tab.Path()})
				return err == nil && slices.Equal(got, want), fmt.Sprint(err, firstDifferences(got, want))
			})
		}
	}
}

// rebuild replaces the columns, partitions and files of a table in one commit. With column mapping, the IDs begin at 1 again.
func (k *kit) rebuild(partitions []string, fields ...schema.Field) {
	sc := schemaOf(append([]schema.Field{must("id", of(schema.Long))}, fields...)...)
	m := k.s.Metadata.Clone()
	if m.Configuration[delta.PropColumnMappingMode] != "" {
		var top int
		sc, top = rows.MapColumns(sc, 0, schematest.RandomName)
		m.Configuration[delta.PropMaxColumnID] = strconv.Itoa(top)
	}

	m.SchemaString, m.PartitionColumns = sc.String(), partitions
	c := removed(k, 1)
	c.SetMetadata(m)
	k.do(c, "REBUILD")
}

// TestPublishedThroughChanges changes tables in all the ways that Iceberg has no direct counterpart for, and lets Spark maintain one.
func TestPublishedThroughChanges(t *testing.T) {
	l := &publishedLake{T: t, began: time.Now(), rest: icebergrest.StartReal(t), glue: icebergrest.StartGlue(t)}
	l.dir, l.bucket, _ = lakeOf(t, nil)
	text, list := of(schema.String), schema.ArrayOf(of(schema.Long))
	columns := schemaOf(col("l", list), col("i", of(schema.Integer)), col("d", schema.DecimalOf(10, 2)), col("p", text))
	plain := newKit(t, l.bucket, "plain", columns, []string{"p"}, withDVs(delta.PropEnableTypeWidening, "true"))
	mapped := newKit(t, l.bucket, "mapped", columns, []string{"p"}, withDVs(delta.PropColumnMappingMode, "name"))
	plain.plain, mapped.plain = true, true

	for _, catalog := range []string{"iceberg+" + l.rest, "iceberg+glue://?region=eu-central-1&endpoint=" + l.glue} {
		proc.Start(t, "sluice serve", []string{"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true"},
			proc.Sluice(t), "serve", "--lake-url", "file://"+l.dir, "--data-dir", filepath.Join(t.TempDir(), "data"),
			"--kafka-bootstrap-servers", broker.Start(t).Servers(), "--rest-listen", ports.Address(t), "--peer-listen", ports.Address(t),
			"--log-level", "warn", "--catalog-url", catalog, "--catalog-interval", "10ms")
	}

	for _, name := range []string{"pyiceberg", "duckdb", "spark"} {
		l.readers = append(l.readers, engines.StartIceberg(t, name))
	}

	l.await(plain.add(20, 1, 2), "the first rows")
	l.sortBy(plain, "i")
	plain.metadata(func(m *delta.Metadata, _ *schema.Schema) { m.Configuration = derivedid.Enable(m.Configuration) })
	l.await(plain.add(5, 1), "the first file with field IDs")
	l.await(plain.add(20, 1, 3).del(3, 0, 1), "deletions")
	plain.metadata(widen(of(schema.Long), "integer", "i")).metadata(widen(schema.DecimalOf(20, 2), "decimal(10,2)", "d"))
	l.await(plain.add(20, 2), "widening")
	l.readHistory(plain)
	l.maintain(plain)

	l.await(mapped.add(20, 1, 2), "the first rows")
	mapped.metadata(func(_ *delta.Metadata, sc *schema.Schema) { sc.Fields[2].Name = "renamed" })
	l.await(mapped.add(5, 1).del(4, 1, 1), "a rename")

	for _, k := range []*kit{plain, mapped} {
		l.sortBy(k, "d")
		k.rebuild([]string{"p"}, col("i", text), col("p", of(schema.Integer)), col("d", list), col("l", of(schema.Long)))
		l.await(k.add(10, 1, 2).del(3, 0, 1), "a rebuild with other types")
		l.sortBy(k, "i")
		k.rebuild(nil, col("l", of(schema.Long)))
		l.await(k.add(10), "a rebuild without partitions")
	}

	l.await(plain.add(10).del(3, 0, 1), "more files")
	_, err := optimize.Run(t.Context(), plain.tab, optimize.Options{})
	plain.must(err)
	plain.s, err = plain.tab.Snapshot(t.Context())
	plain.must(err)
	if plain.s.NumFiles() != 1 {
		t.Errorf("after a compaction, there are %d files", plain.s.NumFiles())
	}
	l.await(plain, "a compaction")

	o := vacuum.Options{Retention: time.Nanosecond, Unsafe: true}
	plan, err := vacuum.Make(t.Context(), plain.s, o)
	plain.must(err)
	_, err = vacuum.Execute(t.Context(), plain.tab, plan, o)
	plain.must(err)
	l.await(plain, "a vacuum")
}

// sortBy sets the sort order of a table in the REST catalog, and makes id its identifier field.
func (l *publishedLake) sortBy(k *kit, column string) {
	program := fmt.Sprintf(`
from pyiceberg.catalog import load_catalog
from pyiceberg.transforms import IdentityTransform
t = load_catalog('c', uri=%q).load_table(%q)
t.update_sort_order().asc(%q, IdentityTransform()).commit()
with t.update_schema(allow_incompatible_changes=True) as u:
    u.update_column('id', required=True)
    u.set_identifier_fields('id')`,
		l.rest, "default."+k.tab.Path(), column)

	proc.Eventually(l, time.Minute, "the sort order is set", func() (bool, string) { // Sluice may commit in between.
		_, err := l.readers[0].Ask(engines.Request{Do: "run", SQL: program})
		return err == nil, fmt.Sprint(err)
	})
}

// readHistory reads the snapshots from before a column was widened, with a filter that uses its bounds.
func (l *publishedLake) readHistory(k *kit) {
	open := fmt.Sprintf("from pyiceberg.catalog import load_catalog\nt = load_catalog('c', uri='%s').load_table('default.plain')\n", l.rest)
	list := open + "for s in t.snapshots(): print(s.summary['delta.version'], s.snapshot_id)"
	snapshots, err := l.readers[0].Ask(engines.Request{Do: "run", SQL: list})
	if err != nil || len(snapshots) < 3 {
		l.Fatalf("the snapshots are %v, %v", snapshots, err)
	}

	for _, line := range snapshots {
		var version, id int64
		_, err := fmt.Sscan(line, &version, &id)
		k.must(err)

		want := strconv.Itoa(len(ours(l, l.bucket, "plain", version, "i > 0")))
		for i, program := range []string{
			open + fmt.Sprintf("print(len(t.scan(snapshot_id=%d, row_filter='i > 0').to_arrow()))", id),
			fmt.Sprintf("ATTACH '' AS c (TYPE iceberg, ENDPOINT '%s', AUTHORIZATION_TYPE 'none', ACCESS_DELEGATION_MODE 'none'); "+
				`SELECT count(id) FROM c."default".plain AT (VERSION => %d) WHERE i > 0`, l.rest, id),
			l.inSpark(fmt.Sprintf("SELECT count(id) FROM c.default.plain VERSION AS OF %d WHERE i > 0", id)),
		} {
			got, err := l.readers[i].Ask(engines.Request{Do: "run", SQL: program})
			if err != nil || (got[0] != want && got[0] != "("+want+",)") {
				l.Errorf("%s reads %v rows of version %d, want %s: %v", l.readers[i].Name, got, version, want, err)
			}
		}
	}
}

// inSpark returns a program that runs a statement with the REST catalog c, and prints the first value of each row.
func (l *publishedLake) inSpark(statement string) string {
	return fmt.Sprintf(`
for key, value in {"": "org.apache.iceberg.spark.SparkCatalog", ".type": "rest", ".uri": %q, ".cache-enabled": "false"}.items():
    spark.conf.set("spark.sql.catalog.c" + key, value)
for row in spark.sql(%q).collect(): print(row[0])`, l.rest, statement)
}

// maintain runs Spark's maintenance and a write against a published table. Sluice undoes them, and the Delta table keeps all its files.
func (l *publishedLake) maintain(k *kit) {
	var files []string
	for info, err := range l.bucket.List(l.Context(), "plain/", "") {
		k.must(err)
		files = append(files, filepath.Join(l.dir, info.Key))
	}

	const future = "older_than => TIMESTAMP '2100-01-01 00:00:00'"
	for _, step := range []struct {
		statement string
		refused   bool
	}{
		{"ALTER TABLE c.default.plain ALTER COLUMN i COMMENT 'kept'", false},
		{"CALL c.system.rewrite_data_files(table => 'default.plain', options => map('rewrite-all', 'true'))", false},
		{"CALL c.system.expire_snapshots(table => 'default.plain', " + future + ")", true},
		{"CALL c.system.remove_orphan_files(table => 'default.plain')", true},
		{"CALL c.system.rewrite_manifests(table => 'default.plain')", false},
		{"DELETE FROM c.default.plain WHERE id < 30", false},
	} {
		var err error
		for range 3 { // Sluice may commit in between.
			_, err = l.readers[2].Ask(engines.Request{Do: "run", SQL: l.inSpark(step.statement)})
			if err == nil || step.refused {
				break
			}
		}

		if (err != nil) != step.refused {
			l.Errorf("%s: %v", step.statement, err)
		}
		l.Logf("%s: %.200v", step.statement, err)
	}

	l.await(k.add(3, 1), "Spark's maintenance")
	for _, file := range files {
		if _, err := os.Stat(file); err != nil {
			l.Error(err)
		}
	}
}
