package takeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachGeneratedColumnIsInheritedOrRefused(t *testing.T) {
	t.Parallel()

	columns := schema.Schema{Fields: []schema.Field{column("at", schema.Timestamp), column("text", schema.String)}}
	for i, g := range []struct {
		expression string
		kind       schema.Kind
	}{
		{"year(at)", schema.Short},
		{"to_date(text)", schema.Date},
		{"to_date(text)", schema.String},
		{"to_date(at)", schema.Long},
		{"year(at)", schema.String},
		{"date_trunc('day', at)", schema.String},
		{"date_format(at, 'yyyy-MM')", schema.Integer},
	} {
		f := column(fmt.Sprint("g", i), g.kind)
		f.Metadata = map[string]json.RawMessage{generationKey: []byte(strconv.Quote(g.expression))}
		columns.Fields = append(columns.Fields, f)
	}

	f := newFixture(t, false)
	cfg := f.handover("silver.partition.by=g0,day(at)").cfg
	inherited, problems := generatedColumns(columns, cfg)
	expect.Prints(t, inherited, "[{g0 at 2006 short false} {g1 text 2006-01-02 date true}]")
	expect.Equal(t, len(problems), 5)

	old := &oldTable{columns: columns, delta: f.table.Cached()}
	old.origin.Inherited.Generated = inherited
	old.origin.Inherited.SortBy = []string{"at"}
	expect.Contains(t, expect.Must(old.generatedChecks(cfg)).advice(), "compute g0, g1 in")
	expect.Equal(t, len(old.differences()), 3)
}

func TestEachMemberOfEachStructIsCounted(t *testing.T) {
	t.Parallel()

	pair := schema.StructOf(column("a", schema.Long), column("b", schema.Long))
	columns := schema.Schema{Fields: []schema.Field{{Name: "p", Type: pair}, {Name: "q", Type: pair}}}
	one, null := connectors.Int(schema.Long, 1), connectors.NullValue()

	b := columnar.NewBuilder(columns)
	for i, members := range [][]connectors.Value{{one, one}, {null, one}, {one, null}, {one, one}} {
		expect.NoError(t, b.Append(i%2, connectors.Nested(schema.Struct, members)))
	}

	counts := tally{columns: columns, leaves: foreign.Leaves(columns.Fields), values: make([]int64, 4)}
	counts.add(columnar.Batch{Record: b.NewRecord()}, delta.Partition{})
	expect.Prints(t, counts.values, "[2 1 1 2]")
}

func TestMembersOfListsKeepOnlyTheirNamesAndComments(t *testing.T) {
	t.Parallel()

	kept := map[string]json.RawMessage{"comment": []byte(`"c"`), columnar.KeyPhysicalName: []byte(`"mail"`)}
	member := schema.Field{Name: "email", Type: schema.Of(schema.String), Metadata: maps.Clone(kept)}
	member.Metadata[generationKey] = []byte(`"1"`)
	list := schema.Type{Kind: schema.Array, Elem: new(schema.StructOf(member))}

	plain := plainFields([]schema.Field{column("id", schema.Long), {Name: "users", Type: list}})
	expect.Equal(t, plain[1].Type,
		schema.ArrayOf(schema.StructOf(schema.Field{Name: "email", Type: member.Type, Nullable: true, Metadata: kept})))
	expect.Equal(t, needsMapping(plain), "users.email")
}

func TestAnOldTableHasTheParametersOfALakeInTheSameService(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ own, directory, want string }{
		{"", "s3a://old/t", "s3://old/t?region=a"},
		{"region=b", "s3://old/t", "s3://old/t?region=b"},
		{"", "abfss://old@account.invalid/t", "azblob://old/t"},
		{"", "file:/old/t", "/old/t"},
		{"", "gs://old/t", "gs://old/t"},
		{"", "/old/a:/t", "/old/a:/t"},
	} {
		opened := newHandover(Sink{Config: &config.Sink{LakeURL: "s3://lake?region=a"}}, nil, nil, nil).stores
		opened.parameters = c.own
		expect.Equal(t, opened.withParameters(c.directory), c.want, c)
	}
}

func TestOnlyTheUsualDataDirectoryIsNotShared(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ dataPath, file, want string }{
		{"", "/db/t/data/a", "/db/t/data false"},
		{"/db", "/db/t/data/a", "/db true"},
		{"", "/db/imported/a", "/db true"},
		{"", "s3://b/a", " true"},
	} {
		table := &foreign.Table{Location: "/db/t", Properties: map[string]string{catalog.DataPathProperty: c.dataPath}}
		directory, isShared := dataDirectory(table, []foreign.File{{URL: "/db/t/data/0"}, {URL: c.file}, {URL: "/db/t/data/b"}})
		expect.Equal(t, fmt.Sprint(directory, " ", isShared), c.want, c)
	}
}

func TestOnlyTheContentOfAFileIsAReasonToRefuseIt(t *testing.T) {
	t.Parallel()

	for err, want := range map[error]bool{parquet.ErrCorrupt: true, parquet.ErrUnsupported: true, columnar.ErrType: true, io.EOF: false} {
		expect.Equal(t, isRefusal(unreadable("f", err)), want, err)
	}

	_, unsupported := foreign.Parse([]byte(`{"format-version":1}`), false)
	expect.Equal(t, isRefusal(unsupported), true)
}

func TestAnOldTableWithinTheNewOneIsRefused(t *testing.T) {
	t.Parallel()

	h := newFixture(t, false).handover()
	old := &oldTable{name: strings.TrimSuffix(h.lake.URL(), "/") + "/silver/t/old", path: "silver/t"}
	wantRefusal(t, errors.Join(h.checkSettings(old)...), "share a directory")
}

func TestAnOldTableWithDeletedRowsIsRefused(t *testing.T) {
	t.Parallel()

	f := newFixture(t, false)
	const add = `{"add":{"path":"z.parquet","partitionValues":{"region":"eu"},"size":1,"modificationTime":1,"dataChange":true,` +
		`"deletionVector":{"storageType":"p","pathOrInlineDv":"file:///z.bin","offset":1,"sizeInBytes":34,"cardinality":1}}}`
	expect.NoError(t, os.WriteFile(f.dir+"/old/_delta_log/00000000000000000003.json", []byte(add), 0o600))

	_, err := f.handover().readDelta(t.Context(), &oldTable{})
	wantRefusal(t, err, "it has deletion vectors")
}
