package silver_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

// newContinued returns a table that continues an empty Iceberg table with the partitions day(at). Its sink has lost silver.continue.
func newContinued(t *testing.T) *watched {
	t.Helper()
	return newContinuedWith(t, schema.Timestamp)
}

// newContinuedWith is like newContinued, with another type for the column at.
func newContinuedWith(t *testing.T, at schema.Kind) *watched {
	t.Helper()
	x := newDaily(t, dailyPartitions)
	old := silver.OldTable{Origin: lakeformat.Takeover{Entry: "uuid"}, PartitionColumns: []string{"at_day"}}
	old.Columns.Fields = []schema.Field{
		{Name: "n", Type: schema.Of(schema.Long), Nullable: true},
		{Name: "at", Type: schema.Of(at), Nullable: true},
		{Name: "at_day", Type: schema.Of(schema.Date), Nullable: true},
	}

	x.b = mem.New("lake")
	x.must(silver.Continue(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf}, old))
	x.open("silver/t")
	return x
}

func TestOldRowsAreNotAdvisedToLoseTheirTime(t *testing.T) {
	t.Parallel()
	x := newContinued(t)
	x.merge(x.events(`{"at":"yesterday"}`)...)
	x.expect("an unreadable time", 1, "--dismiss time-unreadable", "--dismiss value-rescued")
}

func TestHiddenPartitionOfAContinuedTableLeavesNoColumn(t *testing.T) {
	t.Parallel()
	x := newContinued(t)
	const event = `{"n":1,"at":"2026-03-14T09:00:00Z"}`
	x.merge(x.events(event)...)

	x.rebuildWith([]string{"silver.partition.by=month(at)"}, event)
	if s := x.newest(); s.Schema().Index("at_day") >= 0 || !slices.Equal(s.Metadata.PartitionColumns, []string{"at_month"}) {
		t.Errorf("the columns are %s", s.Schema())
	}
}

func TestFractionInAContinuedColumnIsRescuedUntilItIsADouble(t *testing.T) {
	t.Parallel()
	x := newContinued(t)
	values := []string{`{"n":1}`, `{"n":1.5}`}
	x.merge(x.events(values...)...)
	if !x.has(`"n":null`) || !strings.Contains(x.notice("value-rescued").Repair, "n:double") {
		t.Errorf("the rows are %s, and the notices %v", x.rows(), x.reporter.All())
	}

	x.fix("value-rescued", []string{dailyPartitions}, values...)
	if !x.has(`"n":1.5`) {
		t.Errorf("after the fix, the rows are %s", x.rows())
	}
}

func TestContinuedColumnWithoutAZoneKeepsTheWallClock(t *testing.T) {
	t.Parallel()
	for kind, want := range map[schema.Kind][]string{
		schema.TimestampNTZ: {`"at":"2026-03-14T03:00:00`, `"at_day":"2026-03-14"`},
		schema.Timestamp:    {`"at":"2026-03-13T22:00:00`, `"at_day":"2026-03-13"`},
	} {
		x := newContinuedWith(t, kind)
		x.merge(x.events(`{"n":1,"at":"2026-03-14T03:00:00+05:00"}`)...)
		if !x.has(want...) {
			t.Errorf("the rows are %s, want %s", x.rows(), want)
		}
	}
}

func TestTypeOfAMemberSparesTheContinuedColumnOfItsName(t *testing.T) {
	t.Parallel()
	x := newContinued(t)
	const event = `{"n":"7","user":{"n":1},"at":"2026-03-14T09:00:00Z"}`
	x.merge(x.events(event)...)

	x.rebuildWith([]string{dailyPartitions, "silver.columns.types=user.n:string"}, event)
	if s := x.newest().Schema(); s.Index("n") != 0 || !x.has(`"n":7`) {
		t.Errorf("the columns are %s, and the rows %s", s, x.rows())
	}
}

func TestEachContinuedColumnKeepsItsTypeAndItsWallClock(t *testing.T) {
	t.Parallel()
	const partitions = "silver.partition.by=day(a),day(b)"
	field := func(name string, kind schema.Kind) schema.Field {
		return schema.Field{Name: name, Type: schema.Of(kind), Nullable: true}
	}
	members := schema.StructOf(field("first", schema.Long), field("text", schema.String), field("last", schema.Long))
	old := silver.OldTable{Origin: lakeformat.Takeover{Entry: "uuid"}, PartitionColumns: []string{"a_day", "b_day"}}
	old.Columns.Fields = []schema.Field{
		field("a", schema.TimestampNTZ), field("a_day", schema.Date), field("b", schema.TimestampNTZ), field("b_day", schema.Date),
		{Name: "v", Type: schema.ArrayOf(members), Nullable: true},
	}

	x := newDaily(t, partitions)
	x.b = mem.New("lake")
	x.must(silver.Continue(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf}, old))
	x.open("silver/t")

	const event = `{"a":"2026-03-14T03:00:00+05:00","b":"2026-03-10T22:00:00-05:00","v":[{"first":1.5,"last":2.5}]}`
	x.merge(x.events(event)...)
	for rebuilds := range 3 {
		if !x.has(`"a_day":"2026-03-14"`, `"b_day":"2026-03-10"`, `"first":null`, `"last":null`) {
			t.Errorf("after %d rebuilds, the rows are %s", rebuilds, x.rows())
		}
		x.rebuildWith([]string{partitions}, event)
	}
}

func TestFixOfAMemberKeepsTheRestOfAContinuedStruct(t *testing.T) {
	t.Parallel()
	field := func(name string, of schema.Type) schema.Field {
		return schema.Field{Name: name, Type: of, Nullable: true}
	}
	user := schema.StructOf(field("age", schema.Of(schema.Long)), field("born", schema.Of(schema.Date)))
	old := silver.OldTable{Origin: lakeformat.Takeover{Entry: "uuid"}}
	old.Columns.Fields = []schema.Field{field("u", user)}

	x := newDaily(t)
	x.b = mem.New("lake")
	x.must(silver.Continue(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf}, old))
	x.open("silver/t")

	values := []string{`{"u":{"age":2,"born":"2024-01-02"}}`, `{"u":{"age":"old"}}`}
	x.merge(x.events(values...)...)
	x.fix("value-rescued", nil, values...)

	s := x.newest().Schema()
	if s.Fields[s.Index("u")].Type.String() != "struct<age: string, born: date>" || s.Index("u.age") >= 0 {
		t.Errorf("the columns are %s", s)
	}
}

func TestContinuedStructSurvivesAChangeOfOneMember(t *testing.T) {
	t.Parallel()
	field := func(name string, of schema.Type) schema.Field {
		return schema.Field{Name: name, Type: of, Nullable: true}
	}
	pets := schema.ArrayOf(schema.StructOf(field("chip", schema.Of(schema.Long))))
	user := schema.StructOf(field("age", schema.Of(schema.Long)), field("born", schema.Of(schema.Date)), field("pets", pets))
	const event = `{"u":{"age":41,"born":"2024-01-02","pets":[{"chip":7}]}}`
	const salt, unchanged = " silver.columns.mask.salt=pepper", "born: date, pets: array<struct<chip: long>>"

	for _, c := range []struct{ settings, members, value string }{
		{"silver.columns.types=u.age:string", "age: string, " + unchanged, `"age":"41"`},
		{"silver.columns.mask=U.Age" + salt, "age: string, " + unchanged, `"age":"`},
		{"silver.columns.mask=u.pets.chip" + salt, "age: long, born: date, pets: array<struct<chip: string>>", `"chip":"`},
		{"silver.columns.exclude=u.age", unchanged, `"chip":7`},
	} {
		for _, compatibility := range [][]string{nil, {"silver.compatibility=full"}} {
			old := silver.OldTable{Origin: lakeformat.Takeover{Entry: "uuid"}}
			old.Columns.Fields = []schema.Field{field("u", user)}
			x := newDaily(t, compatibility...)
			x.b = mem.New("lake")
			x.must(silver.Continue(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf}, old))
			x.open("silver/t")
			x.merge(x.events(event)...)

			for range 2 {
				x.rebuildWith(append(strings.Fields(c.settings), compatibility...), event)
				s := x.newest().Schema()
				if got := s.Fields[0].Type.String(); got != "struct<"+c.members+">" || s.Index("_rescued_data") >= 0 || !x.has(c.value) {
					t.Errorf("%s %s: the type is %s, and the rows are %s", c.settings, compatibility, got, x.rows())
				}
			}
		}
	}
}

// continuing returns a table that continues one with some columns, which are written as in silver.columns.types and have IDs from 41 on.
// It has one file with the row n=7, and was last written 300 days ago.
func continuing(t *testing.T, columns string, settings ...string) *watched {
	x := newDaily(t, settings...)
	old := silver.OldTable{Origin: lakeformat.Takeover{LastWriteMs: x.now.Add(-300 * day).UnixMilli()}}
	for _, c := range expect.Must(smt.ParseTypes("n:long," + columns)) {
		old.Columns.Fields = append(old.Columns.Fields, schema.Field{Name: c.Column, Type: c.Type, Nullable: true})
	}
	old.Columns, old.LastColumnID = rows.MapColumns(old.Columns, 40, rows.OwnName)

	stored := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}
	b := columnar.NewBuilder(stored)
	b.AppendInt(0, 7)
	scratch := expect.Must(delta.Create(t.Context(), x.b, "old", delta.CreateOptions{Schema: stored})).Cached()
	batches := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	old.Files = []*delta.Add{new(expect.Must(rows.WriteFile(t.Context(), scratch, "f", stored, batches, rows.WriteOptions{})))}
	x.must(x.b.Put(t.Context(), "silver/t/f", expect.Must(x.b.Get(t.Context(), "old/f"))))

	x.must(silver.Continue(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf}, old))
	x.open("silver/t")
	return x
}

func TestOldRowsWithoutATimestampAgeFromTheLastWrite(t *testing.T) {
	t.Parallel()

	for column, left := range map[string]int{"": 1, "at": 2} {
		x := continuing(t, "at:timestamp", retainedForAYear, "silver.retention.column="+column)
		x.merge(x.events(`{"n":8}`)...)
		x.pass(60 * day)
		x.expect("before the end of the year", 2)
		x.pass(10 * day)
		x.expect("after it", left)
	}
}

func TestAContinuedTableKeepsItsFieldIDsUntilARebuildMapsThem(t *testing.T) {
	t.Parallel()

	x := continuing(t, "l:array<struct<m:long>>")
	expect.Prints(t, x.operationsAfter(-1), "[CONTINUE TABLE]")
	expect.Equal(t, strings.Contains(x.newest().Metadata.SchemaString, "columnMapping"), false)

	x.rebuildWith(nil, `{"n":7}`)
	x.rebuildWith([]string{"silver.compatibility=full"}, `{"n":7}`)
	expect.Equal(t, string(x.field("n").Metadata[columnar.KeyColumnID]), "41")
	expect.Equal(t, string(x.field("l").Metadata[columnar.KeyColumnID]), "42")

	x.rebuildWith(nil, `{"n":7}`)
	expect.Equal(t, strings.Contains(x.newest().Metadata.SchemaString, "columnMapping"), false)
}
