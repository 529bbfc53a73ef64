package export

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// Delta has no hidden partitions, so a table that is partitioned by day(at) has the partition column at_day. A published entry omits that
// column, and has Iceberg's own transform of at in its place.

// identity is the transform of a partition by the column's own value.
const identity = "identity"

// timeTransforms are Iceberg's transforms of times, the finest one first.
var timeTransforms = []string{"hour", "day", "month", "year"}

// period is a transform of a column, or of a member with a dotted path.
type period struct{ transform, of string }

// periodOf splits the name of a derived column. The transform is empty for other names.
func periodOf(column string) period {
	for _, transform := range timeTransforms {
		if of, ok := strings.CutSuffix(column, "_"+transform); ok {
			return period{transform, of}
		}
	}
	return period{}
}

// dotted returns the path of a part as users write it.
func (p part) dotted() string {
	return strings.ReplaceAll(strings.TrimSuffix(p.path, "\x00"), "\x00", ".")
}

// hasPeriods reports whether a time transform applies to the part.
func (p part) hasPeriods(transform string) bool {
	return p.typ == "timestamp" || p.typ == "timestamptz" || (p.typ == "date" && transform != "hour")
}

// derivedColumns returns the partition columns that an entry with some parts may omit. It keeps those that it has, since queries may use
// them. What it omits stays omitted after the sink is gone.
func (a *attempt) derivedColumns(entry []part) []string {
	// A table has an origin if it continues another writer's table. That was a Delta table if the origin names no Iceberg entry.
	if a.origin != nil && a.origin.Entry == "" { // Another Delta writer may have derived its column in another time zone.
		return nil
	}

	// Start with the columns that the sink derives now, and add those for which the entry's partitions already have a transform.
	derived := slices.Clone(a.Periods)
	parts := byID(entry)
	for _, s := range a.base.Specs {
		for _, f := range s.fields() {
			if s.ID == a.base.SpecID && f.Transform != identity {
				derived = append(derived, parts[f.SourceID].dotted()+"_"+f.Transform)
			}
		}
	}

	isInEntry := func(name string) bool {
		return slices.ContainsFunc(entry, func(p part) bool { return strings.EqualFold(p.path, name+"\x00") })
	}

	// A small table may be rebuilt before a.Periods has followed its configuration. The entry would then keep the new column for good.
	isUnknown := func(name string) bool {
		return periodOf(name).transform != "" && !slices.Contains(derived, name) && !isInEntry(name)
	}
	if a.to.PeriodsOf != nil && slices.ContainsFunc(a.exporter.snapshot.Metadata.PartitionColumns, isUnknown) {
		derived = append(derived, a.to.PeriodsOf(a.Path)...)
	}

	return slices.DeleteFunc(derived, isInEntry)
}

// hidePeriods replaces the partitions by derived columns with transforms of their sources. A column stays if its source is not stored as
// a time. Iceberg allows one time transform for each source, so of month(at) and day(at), at_month stays.
func (ex *exporter) hidePeriods(fields []field) {
	parts, _ := partsOf(tableSchema{Fields: []byte(jsonText(fields))})
	transformed := map[int]bool{}

	for _, transform := range timeTransforms {
		for i := range ex.partition {
			f := &ex.partition[i]
			derived := periodOf(f.column.Name)
			isDerived := slices.ContainsFunc(ex.derived, func(name string) bool { return strings.EqualFold(name, f.column.Name) })
			source := slices.IndexFunc(parts, func(p part) bool { return strings.EqualFold(p.dotted(), derived.of) && p.hasPeriods(transform) })
			if !isDerived || derived.transform != transform || source < 0 || transformed[source] {
				continue
			}

			transformed[source] = true
			// The ID 0 leaves the column out of the Iceberg schema.
			ex.ids[ex.snapshot.Schema().Index(f.column.Name)] = 0
			f.Transform = transform
			f.SourceID = parts[source].id
		}
	}
}

// firstHiddenID is above the IDs of all fields, and below those that Iceberg reserves.
const firstHiddenID = 2_147_000_000

// hiddenPeriodNames returns entries of the name mapping for the columns that hidePeriods has omitted. The files have these columns, and
// PyIceberg refuses a file without field IDs unless the mapping has all its names.
func (ex *exporter) hiddenPeriodNames() (names []mapped) {
	for i, f := range ex.partition {
		if f.Transform != identity {
			names = append(names, mapped{ID: firstHiddenID + i, Names: []string{columnar.PhysicalName(f.column, ex.mapping)}})
		}
	}
	return names
}

// valueType returns the type of the field's values in manifests.
func (f partitionField) valueType() schema.Type {
	if f.Transform == identity || f.Transform == "day" {
		return f.column.Type
	}
	return schema.Of(schema.Integer)
}

// valueIn returns the value of the field for a file. Iceberg counts periods from 1970, so the month 1971-02 is 13.
func (f partitionField) valueIn(file *delta.Add, mapping columnar.Mapping) (connectors.Value, error) {
	text, _, _ := file.PartitionValues.Get(columnar.PhysicalName(f.column, mapping))
	v, err := rows.ParsePartitionValue(text, f.column.Type, nil)
	if err != nil {
		return v, err
	}
	if v.State != connectors.Present {
		return v, nil
	}

	var start time.Time
	switch f.Transform {
	case "year":
		v = connectors.Int(schema.Integer, v.Int-1970)
	case "month":
		start, err = time.Parse("2006-01", v.Str)
		v = connectors.Int(schema.Integer, int64(start.Year()-1970)*12+int64(start.Month()-1))
	case "hour":
		start, err = time.Parse("2006-01-02-15", v.Str)
		v = connectors.Int(schema.Integer, start.Unix()/3600)
	}

	if err != nil {
		return v, fmt.Errorf("%w: the value of %s is no %s", ErrInexpressible, f.column.Name, f.Transform)
	}
	return v, nil
}
