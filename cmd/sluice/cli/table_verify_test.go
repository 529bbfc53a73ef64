package cli

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/cmd/sluice/cli/verify"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	silverprogress "sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/tableio"
)

// tableWithProgress creates a silver table without bronze, which has some txns and no rows.
func tableWithProgress(t *testing.T, lake, path string, txns map[string]int64) *delta.Snapshot {
	table := expect.Must(delta.Create(t.Context(), bucketAt(t, lake), path, delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}},
		Configuration: map[string]string{"sluice.keys": "", "sluice.bronze": "false"},
	}))

	c := table.NewCommit(table.Cached())
	c.Progress("sluice/shop/state", -1, 0)
	for name, version := range txns {
		c.Progress(name, -1, version)
	}

	expect.NoError(t, c.Do(t.Context()).Err)
	return expect.Must(table.Snapshot(t.Context()))
}

func bucketAt(t *testing.T, dir string) objstore.Bucket {
	b := expect.Must(file.Open(dir))
	t.Cleanup(func() { expect.NoError(t, b.Close()) })
	return b
}

func TestTheVerdictAboutAPartition(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		found   verify.Partition
		fails   bool
		verdict string
	}{
		{verify.Partition{}, false, "every offset once"},
		{verify.Partition{Omits: "a filter"}, false, "every offset once"},
		{verify.Partition{Lost: 1}, true, "1 RECORDS ARE LOST"},
		{verify.Partition{Lost: 1, Omits: "a filter"}, false, "1 records have no row, which a filter may explain"},
		{verify.Partition{Doubled: 1, Omits: "a filter"}, true, "1 offsets are duplicated"},
		{verify.Partition{Beyond: 1}, true, "1 rows lie beyond the progress"},
		{verify.Partition{Splits: true}, false, "every offset; duplicates are not checked, since a record may have several rows"},
		{verify.Partition{Letters: 1}, false, "every offset once; dead letters: 1"},
		{verify.Partition{Start: 1}, false, "every offset once; it continues another writer at offset 1"},
	} {
		a, out := printingApp("text")
		err := a.printVerify([]*verify.Partition{&c.found}, true)
		expect.Equal(t, err != nil, c.fails, c.found)
		expect.Contains(t, out.String(), c.verdict+"\n")
	}
}

func TestEachTopicIsVerifiedWithItsOwnPropertiesGenerationsAndDeadLetters(t *testing.T) {
	t.Parallel()

	props := map[string]string{
		"name":                                 "shop",
		"connector.class":                      config.LakehouseClass,
		"topics":                               "a,b",
		"cdc.format":                           "append",
		"topic.override.a.format.append.split": "array",
		"topic.override.b.silver.filter":       "true",
	}

	lake := t.TempDir()
	tableWithProgress(t, lake, "silver/t/"+lakeformat.Offsets+"a", map[string]int64{"sluice-generation/a/100": 1})
	tableWithProgress(t, lake, "silver/t/"+lakeformat.Offsets+"b", map[string]int64{"sluice-generation/b/200": 1})
	tableWithProgress(t, lake, "silver/t", map[string]int64{
		"sluice/shop/" + silverprogress.AppendedKey("a", 0): 100,
		"sluice/shop/" + silverprogress.AppendedKey("b", 0): 201,
	})

	box := deadletter.New(deadletter.Options{Connector: "shop", Bucket: bucketAt(t, lake), Tables: tableio.NewTables(nil)})
	expect.NoError(t, box.Write(t.Context(), []connectors.DeadLetter{{Record: &connectors.Record{Topic: "b", Offset: 200}}}, nil))

	line := "table verify -o json " + filepath.Join(lake, "silver/t")
	wantParts(t, newScriptedNode(script{shopConfigRoute: {props}}).run(t, exitOK, line), "!without the configuration",
		`"base": 100`, `"splits": true, "omits": "records without events"`, `"base": 200`, `"dead_letters": 1, "omits": "silver.filter"`)
	wantParts(t, newScriptedNode(nil).run(t, exitOK, line), "without the configuration of shop", `"base": 200`, "!splits")
}

func TestOnlyItsOwnWritersTimeWithoutBronzeExplainsAGapInBronze(t *testing.T) {
	t.Parallel()

	lake := t.TempDir()
	raw := tableWithProgress(t, lake, "bronze/all", map[string]int64{
		"sluice/gone/default/0": 9,
		"sluice/gone/moved/0":   9,
		"sluice/shop/moved/0":   9,
		"sluice/zoo/moved/0":    9,
		"sluice/gone/foreign/0": 9,
		"sluice/gone/never/0":   9,
	})

	tableWithProgress(t, lake, "silver/default/"+lakeformat.Offsets+"default", map[string]int64{"sluice/gone/default/0": 5})
	tableWithProgress(t, lake, "events/moved/"+lakeformat.Offsets+"moved", map[string]int64{"sluice/shop/moved/0": 5})
	tableWithProgress(t, lake, "silver/foreign/"+lakeformat.Offsets+"foreign", map[string]int64{"sluice/other/foreign/0": 5})

	n := newScriptedNode(script{shopConfigRoute: {`{"connector.class":"LakehouseSink","topics":"moved","silver.path":"events/${topic}"}`}})
	report := []*verify.Partition{
		{Topic: "default"}, {Topic: "default", Lost: 1}, {Topic: "foreign", Lost: 2}, {Topic: "never", Lost: 3}, {Topic: "moved", Lost: 4},
	}
	expect.NoError(t, (&app{url: n.listen(t)}).explainSwitches(t.Context(), filepath.Join(lake, "bronze/all"), raw, report))

	for i, want := range []string{"", "bronze.enabled=false", "", "", "bronze.enabled=false"} {
		expect.Contains(t, report[i].Omits, want, report[i])
	}
}

func TestTheSearchForATablePassesClosedDirectoriesButNoFailures(t *testing.T) {
	t.Parallel()

	for cause, want := range map[error]string{objstore.ErrPermission: "", io.ErrClosedPipe: "closed pipe"} {
		synctest.Test(t, func(t *testing.T) {
			_, err := openNearest(t.Context(), storetest.Wrap(mem.New("lake")).Fail(storetest.Any, "a/letters", cause), "a/b", "letters")
			expect.Error(t, err, want, cause)
		})
	}
}

func TestTheLakeOfATableIsTheNearestDirectoryWithTheRecordOfACluster(t *testing.T) {
	t.Parallel()

	bucket := mem.New("bucket")
	_, err := clusterRoot(t.Context(), bucket, "team/lake/silver/t")
	expect.Error(t, err, "no directory above it")

	for _, root := range []string{"", "team/lake/"} {
		expect.NoError(t, bucket.Put(t.Context(), root+lakeformat.Clusters+"record", nil))
		expect.Equal(t, expect.Must(clusterRoot(t.Context(), bucket, "team/lake/silver/t")), strings.TrimSuffix(root, "/"))
	}
}

func TestACommandThatHasOpenedTheLakeNeedsNoSecretsOfItsCatalog(t *testing.T) {
	t.Parallel()

	for key, want := range map[string]bool{
		"lake.url":                   true,
		"catalog.token":              true,
		"iceberg.catalog.credential": true,
		"catalog.tables":             false,
		config.SaltKey:               false,
	} {
		expect.Equal(t, reachesLake(key), want, key)
	}
}

func TestOneOfManyTablesHasItsGenerationsInTheLake(t *testing.T) {
	t.Parallel()

	props := map[string]string{"name": "shop", "connector.class": config.LakehouseClass, "topics": "a,b", "silver.path": "silver/${table}"}
	cfg := expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))

	lake := t.TempDir()
	tableWithProgress(t, lake, cfg.OffsetsTable("a"), map[string]int64{"sluice-generation/a/100": 1})
	tableWithProgress(t, lake, "silver/t", map[string]int64{
		"sluice/shop/" + silverprogress.AppendedKey("a", 0): 100,
		"sluice/shop/" + silverprogress.AppendedKey("b", 0): 1,
	})

	out := newScriptedNode(script{shopConfigRoute: {props}}).run(t, exitOK, "table verify -o json "+filepath.Join(lake, "silver/t"))
	wantParts(t, out, `"base": 100`, `"omits": "the routing to other tables"`)
}
