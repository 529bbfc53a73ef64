package silver

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// versionWith returns the first version of a table with the columns a and b, unless edit changes them. All such tables have one ID.
func versionWith(t *testing.T, edit func(*delta.CreateOptions)) *delta.Snapshot {
	long := schema.Of(schema.Long)
	options := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{{Name: "a", Type: long}, {Name: "b", Type: long}}}}
	edit(&options)

	s := expect.Must(delta.Create(t.Context(), mem.New("lake"), "s", options)).Cached()
	s.Metadata.ID = "id"
	return s
}

func TestEncodedRowsAreOnlyForATableWithTheSameFiles(t *testing.T) {
	t.Parallel()

	unchanged := func(*delta.CreateOptions) {}
	earlier, recreated := &Merger{}, versionWith(t, unchanged)
	earlier.Snap = versionWith(t, unchanged)
	recreated.Metadata.ID = "other"

	for name, s := range map[string]*delta.Snapshot{
		"the same":         versionWith(t, unchanged),
		"recreated":        recreated,
		"partitioned":      versionWith(t, func(o *delta.CreateOptions) { o.PartitionColumns = []string{"a"} }),
		"a dropped column": versionWith(t, func(o *delta.CreateOptions) { o.Schema.Fields = o.Schema.Fields[:1] }),
		"another column":   versionWith(t, func(o *delta.CreateOptions) { o.Schema.Fields[1].Name = "c" }),
		"a property":       versionWith(t, func(o *delta.CreateOptions) { o.Configuration = derivedid.Enable(nil) }),
	} {
		m := &Merger{}
		m.Snap = s
		expect.Equal(t, m.takesFilesOf(earlier.Snap), name == "the same", name)

		files := addSection(nil, &Layout{frozen: earlier}, &section{rows: 1})
		expect.Equal(t, len(addSection(files, &Layout{frozen: m}, &section{rows: 1})) == 1, name == "the same", name)
	}
}

func TestAContinuedTableWithMappingKeepsTheNamesAndIDsOfItsFiles(t *testing.T) {
	t.Parallel()

	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "cdc.format": "append"}
	props["silver.compatibility"] = "full"
	o := Options{Bucket: mem.New("lake"), Path: "s", Connector: "c"}
	o.Config = expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))

	renamed := schema.Field{Name: "email", Type: schema.Of(schema.String), Nullable: true}
	renamed.Metadata = map[string]json.RawMessage{columnar.KeyColumnID: []byte("3"), columnar.KeyPhysicalName: []byte(`"mail"`)}
	expect.NoError(t, Continue(t.Context(), o, OldTable{Columns: schema.Schema{Fields: []schema.Field{renamed}}, LastColumnID: 7}))

	fields := expect.Must(delta.Open(t.Context(), o.Bucket, "s")).Cached().Schema().Fields
	expect.Equal(t, columnar.SourceName(&fields[0]), "email")
	expect.Equal(t, columnar.PhysicalName(&fields[0], columnar.MapName), "mail")

	for i, want := range []string{"3", "8"} {
		expect.Equal(t, string(fields[i].Metadata[columnar.KeyColumnID]), want)
	}
}

func TestOnlyTheTablesOwnTaskForgetsARefusedSetting(t *testing.T) {
	t.Parallel()

	for _, property := range []string{rebuildlog.RefusedFilterProperty, rebuildlog.RefusedTypesProperty} {
		for role, want := range map[Role]bool{Maintainer: true, Contributor: false} {
			stored := map[string]string{property: "refused"}
			got, isChanged := (&Merger{options: Options{Role: role}}).withoutRefused(stored)
			expect.Equal(t, isChanged, want, property)
			expect.Equal(t, len(got) == 0, want, property)
			expect.Equal(t, len(stored), 1, property)
		}
	}
}

func TestNoRowsAreEncodedWhileATableIsChanging(t *testing.T) {
	t.Parallel()

	for name, change := range map[string]func(*Merger){
		"a lost race":       func(m *Merger) { m.ready = false },
		"an unknown key":    func(m *Merger) { m.Decided = false },
		"a pending default": func(m *Merger) { m.Columns.Source[0].Backfill = &evolve.Backfill{Pending: true} },
	} {
		m := dueToBeSorted(t, 100)
		expect.Equal(t, m.Layout("t") != nil, true, name)
		change(m)
		expect.Equal(t, m.Layout("t") != nil, false, name)
	}
}

func TestATableThatIsGoneTakesNoEncodedRows(t *testing.T) {
	t.Parallel()

	expect.Equal(t, withoutTable(t, "").takesFilesOf(dueToBeSorted(t, 100).Snap), false)
}
