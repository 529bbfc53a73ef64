package silver

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
)

// A continued table keeps the types that the other writer gave its columns. They are marked as *fixed*: values without a schema are
// converted to them, and never widen them. A column that is *left to the rows* gets its type from its values, as in any other table.

// OldTable is the table of another writer that an appended table continues (silver.continue).
type OldTable struct {
	Origin lakeformat.Takeover
	// Columns may have the metadata of column mapping. LastColumnID is the highest ID that the old table has assigned, or 0.
	Columns          schema.Schema
	LastColumnID     int
	PartitionColumns []string
	// Files are the copies in the new table's directory. They lack Sluice's own columns, which are NULL in their rows.
	Files []*delta.Add
}

// Continue creates a table with the columns and the files of an old one, in one commit.
func Continue(ctx context.Context, o Options, old OldTable) error {
	m := newMerger(o)
	// The table is known to have no key, so no event needs to decide that.
	m.Keys, m.Decided = []string{}, true
	policy := m.policy()
	columns := schema.Schema{Fields: withoutMapping(old.Columns.Fields)}
	// Column mapping is used only if silver.compatibility allows features that not every reader knows.
	if m.full() {
		columns, policy.MaxID = rows.MapColumns(schema.Schema{Fields: evolve.RememberNames(old.Columns.Fields)}, old.LastColumnID, rows.OwnName)
	}

	m.Columns = evolve.New(evolve.Fix(columns, m.hiddenPartitions(old.Origin)), policy)
	m.ensureMetadataColumns()

	create, err := m.createOptions(ctx, old.PartitionColumns)
	if err != nil {
		return err
	}

	create.Files = old.Files
	create.Info.Operation = "CONTINUE TABLE"
	create.Configuration[lakeformat.PropContinued] = old.Origin.Encode()
	if _, hasIDs := columnar.ColumnID(&old.Columns.Fields[0]); hasIDs && !m.full() {
		create.Configuration = derivedid.Keep(create.Configuration, old.Columns)
	}

	// Origin.Entry is set only if the old table is an Iceberg table.
	// A rebuild then drops the periods that it does not need.
	if create.Configuration[admin.PropTransformConfigs] != "" && old.Origin.Entry != "" {
		configs := admin.NewTransformConfigs(m.Config.TransformConfig())
		configs.Imported.Partitions = m.Config.PartitionEntries()
		create.Configuration[admin.PropTransformConfigs] = configs.String()
	}

	_, err = delta.Create(ctx, o.Bucket, m.options.Path, create)
	return err
}

// hiddenPartitions returns the columns that stand for the hidden partitions of an Iceberg table, such as at_day for day(at). They are not
// the old writer's, and go with their partitions.
func (m *Merger) hiddenPartitions(origin lakeformat.Takeover) []string {
	if origin.Entry == "" {
		return nil
	}
	entries := m.Config.PartitionEntries()
	return slices.DeleteFunc(period.Columns(entries), func(column string) bool { return slices.Contains(entries, column) })
}

// withoutMapping returns fields without the metadata of column mapping.
func withoutMapping(fields []schema.Field) []schema.Field {
	fields = slices.Clone(fields)
	for i := range fields {
		f := &fields[i]
		f.Metadata = maps.Clone(f.Metadata)
		maps.DeleteFunc(f.Metadata, func(key string, _ json.RawMessage) bool { return strings.HasPrefix(key, "delta.columnMapping.") })
		f.Type = typeWithoutMapping(f.Type)
	}
	return fields
}

func typeWithoutMapping(t schema.Type) schema.Type {
	if t.Elem != nil {
		t.Elem = new(typeWithoutMapping(*t.Elem))
	}
	t.Fields = withoutMapping(t.Fields)
	return t
}

// fixedColumns returns the columns with which the rebuild of a continued table begins: those of the other writer, whatever values the new
// table sees first. A column that a property hides, renames or gives a type is left to the rows.
func (m *Merger) fixedColumns(old schema.Schema, wasMapped bool) []schema.Field {
	if (wasMapped && !m.full()) || len(hiding.ListsOf(m.Config).Included) > 0 {
		return nil
	}

	c := m.Config
	types, _ := smt.ParseTypes(c.Raw[smt.TypesKey]) // The configuration is valid.
	lists := hiding.ListsOf(c)
	renamed := strings.FieldsFunc(c.Raw[smt.RenamesKey], isRenameSeparator)
	rules := memberRules{masked: lists.Masked, excluded: lists.Excluded, types: types}

	var fixed []schema.Field
	for _, f := range old.Fields {
		if f.Metadata[evolve.MetaFixed] == nil || isLeftToRows(&f, slices.Concat(lists.Masked, lists.Excluded, renamed), types) {
			continue
		}
		if column, hasMembers := rules.apply(f); hasMembers {
			fixed = append(fixed, column)
		}
	}

	return fixed
}

// isLeftToRows reports whether some paths or types may concern a whole column, and not just its members.
func isLeftToRows(f *schema.Field, paths []string, types []smt.ColumnType) bool {
	column := "." + strings.ToLower(f.Name) + "."
	isNamed := func(path string) bool {
		return !isMemberOf(path, f) && strings.Contains("."+strings.ToLower(path)+".", column)
	}
	isRetyped := func(t smt.ColumnType) bool { // A type for user.id does not concern the column id.
		return !isMemberOf(t.Column, f) && strings.HasPrefix("."+strings.ToLower(t.Column)+".", column)
	}
	return slices.ContainsFunc(paths, isNamed) || slices.ContainsFunc(types, isRetyped)
}

func isRenameSeparator(r rune) bool { return r == ',' || r == ':' || r == ' ' }

// oldRowsTime returns the time from which the age of a continued table's rows counts, in µs, if they have no Kafka timestamp.
func (m *Merger) oldRowsTime() (us int64, known bool) {
	origin, _ := lakeformat.TakeoverOf(m.Snap.Metadata.Configuration) // Rows of an unknown age do not expire.
	if origin == nil {
		return 0, false
	}
	return origin.LastWriteMs * 1000, true
}
