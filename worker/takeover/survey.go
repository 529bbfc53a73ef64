package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
)

// This file examines another writer's tables before the switch.

// plan has the old tables that remain to be copied, and the offsets that belong to their rows.
type plan struct {
	tables  []*oldTable
	offsets offsets
}

// oldTable is one version of the old writer's table.
type oldTable struct {
	// name is for people, and path is that of the silver table.
	name, path string
	// columns have the metadata of column mapping if the files need that. lastColumnID is the highest ID that was ever assigned.
	columns      schema.Schema
	lastColumnID int
	// partitionBy has entries of silver.partition.by.
	partitionBy []string
	files       []foreign.File
	// rewrites counts the files that checkFiles has found to need a rewrite.
	rewrites atomic.Int64
	// origin lacks what all tables of a switch share.
	origin lakeformat.Takeover

	// One of these is set.
	iceberg *foreign.Table
	delta   *delta.Snapshot
	// commits says how far each Iceberg sink had read its control topic at its last commit to this table (foreign.Table.SinkCommits).
	commits map[string]map[int32]int64
}

// survey reads the old tables, and then the offsets. It returns what it has found, and all reasons to refuse as one error.
func (h *handover) survey(ctx context.Context, p progress) (found plan, err error) {
	// A path is taken if it has a silver table that continues no other.
	if p.origin == nil && len(p.taken) > 0 {
		return found, refusef("the table %s already exists, and only a new one can continue another: remove silver.continue, or drop that "+
			"table and its bronze table with sluice table drop", p.taken[0])
	}

	var problems []error
	for _, path := range p.pending {
		t := &oldTable{path: path}
		exists, err := h.readTable(ctx, t)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s cannot be continued: %w", t.name, err))
		} else if exists {
			found.tables = append(found.tables, t)
		}

		if exists {
			problems = append(problems, t.inherit(h.cfg.At(path))...)
			problems = append(problems, h.checkSettings(t)...)
		}
	}

	switch {
	case len(found.tables) > 0:
		found.offsets, err = h.findOffsets(ctx, found.tables)
	case len(problems) == 0:
		err = refusef("the catalog has no table to continue: check iceberg.tables, or remove silver.continue")
	}
	return found, errors.Join(append(problems, err)...)
}

// readTable reads the table that the silver table at t.path continues. found reports that t has its columns and partitions, which may be so
// although its files are refused.
func (h *handover) readTable(ctx context.Context, t *oldTable) (found bool, _ error) {
	if url, _ := h.cfg.Continues(); url != "" {
		return h.readDelta(ctx, t)
	}
	return h.readIceberg(ctx, t)
}

func (h *handover) readIceberg(ctx context.Context, t *oldTable) (found bool, _ error) {
	c := h.cfg.Catalog
	var name catalog.Identifier
	name.Namespace, name.Name = c.Name(t.path)
	t.name = name.String()

	settings := catalog.Config{URL: c.URL, Token: c.Token, Credential: c.Credential, Headers: c.Headers, AWSKeys: c.AWSKeys}
	client, err := catalog.OpenIceberg(settings, glueFiles{h})
	if err != nil {
		return false, err
	}

	entry, err := client.Load(ctx, name)
	if err != nil {
		return false, err
	}
	if entry == nil {
		return false, nil
	}

	t.iceberg, err = foreign.Parse(entry.Metadata, h.cfg.SilverCompatibility == "full")
	if err != nil {
		return false, err
	}
	if location := cmp.Or(t.iceberg.Properties[catalog.LocationProperty], t.iceberg.Properties[catalog.CopyProperty]); location != "" {
		return false, refusef("Sluice already publishes %s under that name: remove silver.continue", location)
	}

	t.commits, err = t.iceberg.SinkCommits()
	if err != nil {
		return false, err
	}

	t.files, err = t.iceberg.Files(ctx, h.stores.get)
	t.columns, t.lastColumnID = t.iceberg.Columns, t.iceberg.LastColumnID
	t.partitionBy = t.iceberg.PartitionBy
	t.origin = lakeformat.Takeover{Entry: t.iceberg.UUID, Snapshot: t.iceberg.SnapshotID}
	if current := t.iceberg.Current(); current != nil {
		directory, isShared := dataDirectory(t.iceberg, t.files)
		t.origin.LastWriteMs = current.TimestampMs
		t.origin.Directory, t.origin.IsShared = h.stores.withParameters(directory), isShared
	}

	return true, err
}

// dataDirectory returns the directory with the data files of an Iceberg table. Its location also has the metadata, which stays in use.
// Any directory but the usual one may be shared with other tables.
//
// If files lie outside of the configured directory, the result is the closest parent that contains them all. Files in s3://b/db/t/data and
// s3://b/db/imported give s3://b/db, which counts as shared.
func dataDirectory(t *foreign.Table, files []foreign.File) (directory string, isShared bool) {
	usual := strings.TrimSuffix(t.Location, "/") + "/data"
	directory = strings.TrimSuffix(cmp.Or(t.Properties[catalog.DataPathProperty], usual), "/")
	for _, f := range files {
		for _, _, key := splitURL(directory); key != "" && !isWithin(f.URL, directory); _, _, key = splitURL(directory) {
			directory = directory[:strings.LastIndexByte(directory, '/')]
		}
		isShared = isShared || !isWithin(f.URL, usual)
	}

	return directory, isShared || directory != usual
}

func (h *handover) readDelta(ctx context.Context, t *oldTable) (found bool, _ error) {
	url, _ := h.cfg.Continues()
	url, parameters, _ := strings.Cut(url, "?")
	t.name = strings.TrimSuffix(url, "/")
	h.stores.parameters = parameters
	bucket, key, err := h.stores.open(ctx, t.name)
	if err != nil {
		return false, err
	}

	table, err := delta.Open(ctx, bucket, key)
	if errors.Is(err, delta.ErrNotTable) {
		return false, refusef("there is no Delta table at that address: check silver.continue")
	}
	if err != nil {
		return false, err
	}

	s := table.Cached()
	t.delta = s
	t.columns = schema.Schema{Fields: plainFields(s.Schema().Fields)}
	t.lastColumnID, _ = strconv.Atoi(s.Metadata.Configuration[delta.PropMaxColumnID]) // A table without column mapping has none.
	t.partitionBy = s.Metadata.PartitionColumns
	t.origin = lakeformat.Takeover{Directory: h.stores.withParameters(t.name), LastWriteMs: s.Timestamp.UnixMilli()}

	leaves := foreign.Leaves(t.columns.Fields)
	for a := range s.Files() {
		if a.DeletionVector != nil {
			return true, refusef("it has deletion vectors: remove them first, as with Spark's REORG TABLE … APPLY (PURGE)")
		}
		fileKey, err := table.ObjectKey(a.Path)
		if err != nil {
			return true, refusef("%v: rewrite the table first, so that all its files are in its directory", err)
		}

		f := foreign.File{URL: strings.TrimSuffix(t.name, key) + fileKey, Size: a.Size, Partition: a.PartitionValues, Stats: a.Stats}
		f.Rows, f.Values = countsIn(a, leaves)
		t.files = append(t.files, f)
	}

	_, err = rows.MappingOf(s.Metadata)
	return true, err
}

// plainFields returns optional fields that keep only their comments and their column mapping. Sluice would not honor constraints, and
// keeps the expressions of generated columns in the origin.
func plainFields(fields []schema.Field) []schema.Field {
	fields = slices.Clone(fields)
	for i := range fields {
		f := &fields[i]
		*f = schema.Field{
			Name:     f.Name,
			Type:     plainType(f.Type),
			Nullable: true,
			Metadata: only(f.Metadata, "comment",
				columnar.KeyColumnID, columnar.KeyPhysicalName, columnar.KeyNestedIDs),
		}
	}

	return fields
}

func plainType(t schema.Type) schema.Type {
	if t.Elem != nil {
		t.Elem = new(plainType(*t.Elem))
		t.ElemNullable = true
	}
	t.Fields = plainFields(t.Fields)
	return t
}

func only[V any](all map[string]V, keys ...string) map[string]V {
	kept := map[string]V{}
	for _, key := range keys {
		if value, ok := all[key]; ok {
			kept[key] = value
		}
	}
	return kept
}

// inherit chooses what the new table takes over because its configuration does not say it, and returns the reasons to refuse.
func (t *oldTable) inherit(cfg *config.Sink) (problems []error) {
	inherited := &t.origin.Inherited
	if len(cfg.PartitionEntries()) == 0 {
		inherited.Partitions = t.partitionBy
	}
	if t.iceberg != nil && cfg.Raw[sortorder.Key] == "" {
		inherited.SortBy = t.iceberg.SortBy()
	}
	if t.delta != nil {
		inherited.Generated, problems = generatedColumns(t.delta.Schema(), cfg)
	}

	// PyIceberg cannot read a file that has a name both as a column and as the path of a member.
	if t.iceberg != nil && strings.Contains(strings.Join(inherited.Partitions, ""), ".") && cfg.SilverCompatibility != "full" {
		problems = append(problems, refusef("%s is partitioned by a nested field, which needs column mapping: set silver.compatibility=full",
			t.name))
	}
	return problems
}

// checkSettings returns the reasons why new rows would not be stored like the old ones.
func (h *handover) checkSettings(t *oldTable) (problems []error) {
	cfg := h.cfg.Inheriting(t.path, t.origin.Inherited).At(t.path)
	refuse := func(format string, args ...any) { problems = append(problems, refusef(format, args...)) }

	own := strings.TrimSuffix(h.lake.URL(), "/") + "/" + t.path
	if isWithin(own, t.location()) || isWithin(t.location(), own) {
		refuse("%s and the silver table %s share a directory, so the maintenance of one would delete the other: choose another "+
			"lake.url or silver.path", t.name, own)
	}
	if unmappable := needsMapping(t.columns.Fields); unmappable != "" && cfg.SilverCompatibility != "full" {
		refuse("the column %s of %s has another name in the files, which needs column mapping: set silver.compatibility=full",
			unmappable, t.name)
	}

	wanted := cfg.PartitionEntries()
	if t.delta != nil { // A column at_day may be continued by day(at).
		wanted = period.Columns(wanted)
	}
	if !slices.EqualFunc(normalized(wanted), normalized(t.partitionBy), strings.EqualFold) {
		refuse("the partitions of %s differ from the configured ones: remove those, or set %s=%s", t.name, cfg.WrittenKey("silver.partition.by"),
			strings.Join(t.partitionBy, ","))
	}

	var hidden []string
	for i, f := range t.columns.Fields {
		first := slices.IndexFunc(t.columns.Fields, func(other schema.Field) bool { return strings.EqualFold(other.Name, f.Name) })
		switch {
		case evolve.Reserved(f.Name), cfg.SilverLoadTime && strings.EqualFold(f.Name, lakeformat.ColLoadedAt):
			refuse("%s has the column %s, whose name Sluice needs: rename it", t.name, f.Name)
		case first != i:
			refuse("%s has the columns %s and %s, which Delta cannot tell apart: rename one", t.name,
				t.columns.Fields[first].Name, f.Name)
		case hides(cfg, f.Name):
			hidden = append(hidden, f.Name)
		}
	}

	if len(hidden) > 0 {
		refuse("the files of %s are copied with all values, so their values of %s would not be hidden: continue the table without masking "+
			"or leaving out columns, and then hide them with sluice table rebuild", t.name, strings.Join(hidden, ", "))
	}
	return problems
}

// hides reports whether silver masks or leaves out a column, or some of its members.
func hides(cfg *config.Sink, column string) bool {
	lists := hiding.ListsOf(cfg)
	isIncluded := len(lists.Included) == 0 || spelling.Covers(slices.Concat(lists.Included, cfg.SilverPartitionBy), column)
	return !isIncluded || spelling.Touches(slices.Concat(lists.Masked, lists.Excluded), column)
}

// normalized returns entries of silver.partition.by in a form that is equal for day(at) and days( at ), but not for at_day.
func normalized(entries []string) []string {
	columns := period.Columns(entries)
	for i, entry := range entries {
		source, _ := period.Source(entry)
		columns[i] += " " + source
	}
	return columns
}

// location returns the directory that the old table's maintenance cleans.
func (t *oldTable) location() string {
	if t.iceberg != nil {
		return t.iceberg.Location
	}
	return t.name
}

// isWithin reports whether a URL is a directory or lies below it, however their schemes are spelled.
func isWithin(url, directory string) bool {
	clean := func(url string) string {
		_, root, key := splitURL(url)
		return path.Join("/", root, key) + "/"
	}
	return strings.HasPrefix(clean(url), clean(directory))
}

// needsMapping returns the name of a field that a table without column mapping could not have with the same files, or "".
//
// Without column mapping, readers look for a column in the files under its name in the table. They would not find a column email that the
// files call mail.
func needsMapping(fields []schema.Field) string {
	for i := range fields {
		f := &fields[i]
		if columnar.PhysicalName(f, columnar.MapName) != f.Name || evolve.EscapeName(f.Name) != f.Name {
			return f.Name
		}

		inner := f.Type
		for inner.Elem != nil {
			inner = *inner.Elem
		}
		if member := needsMapping(inner.Fields); member != "" {
			return f.Name + "." + member
		}
	}

	return ""
}

// glueFiles implements catalog.Files for Glue, which has only the address of a table's metadata.
type glueFiles struct{ h *handover }

// Read implements catalog.Files. The publisher will have to read the same file, and opens nothing but the lake.
func (f glueFiles) Read(ctx context.Context, url string) ([]byte, error) {
	if !isWithin(url, f.h.lake.URL()) {
		return nil, refusef("its metadata file %s is outside of the lake: set lake.url to a directory that contains it", url)
	}
	return f.h.stores.get(ctx, url)
}

// Write implements catalog.Files.
func (glueFiles) Write(context.Context, string, []byte) error { return errors.ErrUnsupported }

// Delete implements catalog.Files.
func (glueFiles) Delete(context.Context, string) error { return errors.ErrUnsupported }
