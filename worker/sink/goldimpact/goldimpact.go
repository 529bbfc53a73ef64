// Package goldimpact tells what new properties of a sink mean for the gold tables that read its silver tables.
//
// A query that was written for the current rows also counts the deleted rows or earlier versions that a table begins to keep. A query that
// names a column which the table loses fails, and so its gold table keeps the values. The fix for both is the same query, with a subquery
// in the place of the table. It keeps the columns of the gold table, so the tables that read this one need no change.
package goldimpact

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/rebuild"
)

// Change is a put or a rebuild.
type Change struct {
	// Before and Next are configurations of the whole sink.
	Before, Next *config.Sink
	Topics       []string
	// Rebuilt has the paths of the tables that are rebuilt. That also applies an earlier put to their stored rows.
	Rebuilt []string
}

// reader is a gold connector, with the paths of the tables that it reads.
type reader struct {
	*config.Gold
	stored cluster.Connector
	inputs []string
}

// Warnings returns a warning for each gold table whose meaning changes, and the paths of those that could not be checked.
func (c Change) Warnings(ctx context.Context, n class.Node, defaults config.Defaults) (warnings, unchecked []string) {
	c.Topics = slices.DeleteFunc(slices.Clone(c.Topics), func(topic string) bool { return c.Rebuilt == nil && !c.alters(topic) })
	if len(c.Topics) == 0 {
		return nil, nil
	}

	readers := readersIn(n.Cluster, c.Next.LakeURL, defaults)
	tables := &catalog{node: n, lakeURL: c.Next.LakeURL, byPath: map[string]opened{}}
	for _, r := range readers {
		found := &impact{reader: r, tables: tables, views: map[string]view{}}
		for _, path := range r.inputs {
			c.examine(ctx, found, path)
		}

		if len(found.sentences) > 0 {
			warnings = append(warnings, strings.Join(found.sentences, " ")+dependents(readers, r.Path)+found.fix(ctx))
		}
		if found.isIncomplete {
			unchecked = append(unchecked, r.Path)
		}
	}

	return warnings, unchecked
}

func (c Change) alters(topic string) bool {
	hidesMore := hiding.PolicyOf(c.Next, topic).HidesMore(hiding.PolicyOf(c.Before, topic))
	return hidesMore || formerModes(c.Before.For(topic), c.Next.For(topic)) != nil
}

// formerModes returns the settings that take back a change of which rows a table keeps.
func formerModes(before, next *config.Sink) (settings []string) {
	if before.Appends() != next.Appends() {
		settings = append(settings, before.Settings("cdc.format", before.Format)...)
		settings = append(settings, before.Settings("silver.keys", before.Raw["silver.keys"])...)
	}
	if before.SilverDeleteMode != next.SilverDeleteMode {
		settings = append(settings, before.Settings("silver.delete.mode", before.SilverDeleteMode)...)
	}
	if before.SilverSCDType != next.SilverSCDType {
		settings = append(settings, before.Settings("silver.scd.type", strconv.Itoa(before.SilverSCDType))...)
	}
	return settings
}

func readersIn(cluster class.Cluster, lake string, defaults config.Defaults) (readers []reader) {
	for _, c := range cluster.Connectors() {
		if c.Config["gold.query"] == "" {
			continue
		}
		if g, err := config.ParseGold(c.Named().Config, defaults); err == nil && lineage.LakeRoot(g.LakeURL) == lineage.LakeRoot(lake) {
			inputs, _ := sql.Reads(g.Query) // Its task reports the error.
			readers = append(readers, reader{Gold: g, stored: c, inputs: inputs})
		}
	}

	return readers
}

// dependents returns a sentence about the gold tables that are made of the one at a path, or "".
func dependents(readers []reader, path string) string {
	paths := []string{path}
	for i := 0; i < len(paths); i++ {
		for _, r := range readers {
			if slices.Contains(r.inputs, paths[i]) && !slices.Contains(paths, r.Path) {
				paths = append(paths, r.Path)
			}
		}
	}

	if len(paths) == 1 {
		return ""
	}
	return " That also affects " + strings.Join(paths[1:], ", ") + "."
}

// examine adds what the change does to one input of a gold table.
func (c Change) examine(ctx context.Context, to *impact, path string) {
	isRebuilt := slices.Contains(c.Rebuilt, path)
	isAltered := func(topic string) bool { return config.PathMatches(c.Next.SilverTable(topic), path) && c.alters(topic) }
	if !isRebuilt && !slices.ContainsFunc(c.Topics, isAltered) {
		return
	}

	s, err := to.tables.snapshot(ctx, path)
	if err != nil {
		to.noteUnread(err)
		return
	}

	topics := rebuild.TopicsOf(c.Next, s, c.Topics)
	writers, _ := admin.Writers(s) // A path with variables may also match a table that is not silver.
	if len(topics) == 0 || !slices.Contains(writers, c.Next.Name) {
		return
	}

	in := input{Snapshot: s, path: path, before: c.Before.ForTopics(topics...), next: c.Next.ForTopics(topics...), isRebuilt: isRebuilt}
	text, _ := s.Property(table.PropKeys)
	in.keys, _ = table.DecodeKeys(text) // The table's task reports a damaged property.

	v := view{input: in, condition: to.checkRows(ctx, in)}
	v.constants = to.checkColumns(ctx, in, hiding.PolicyOf(c.Next, topics[0]))
	if v.condition != "" || len(v.constants) > 0 {
		to.views[path] = v
	}
}

// input is a silver table before the change, with its own properties.
type input struct {
	*delta.Snapshot
	path         string
	keys         []string
	before, next *config.Sink
	isRebuilt    bool
}

// checkRows notes that the query will get other rows. It returns the condition that leaves them out, if there is one.
func (m *impact) checkRows(ctx context.Context, in input) (condition string) {
	former, mode := formerModes(in.before, in.next), in.next.SilverDeleteMode
	isHistory, isSoft := in.next.SilverSCDType == 2, mode == "soft" && len(in.keys) > 0

	var conditions []string
	if isHistory && in.Schema().Index(lakeformat.ColEnd) < 0 {
		m.addf("will count every version of a row of %s once that is rebuilt.", in.path)
		conditions = append(conditions, lakeformat.ColEnd+" IS NULL")
	}
	if isSoft && (former != nil || in.isRebuilt) && !m.names(ctx, in, lakeformat.ColDeleted) {
		m.addf("will count the deleted rows of %s.", in.path)
		conditions = append(conditions, lakeformat.ColDeleted+" IS NOT TRUE")
	}

	// No column tells these rows apart. Without its history, a table still has the rows for a query that selects the current versions.
	ignoresDeletes := mode == "ignore" && in.before.SilverDeleteMode != mode
	losesHistory := in.before.SilverSCDType == 2 && !isHistory && !m.names(ctx, in, lakeformat.ColEnd)
	if ignoresDeletes || losesHistory || in.before.Appends() != in.next.Appends() {
		m.addf("will count other rows, because %s treats updates or deletes differently. If that is not intended, run `%s %s`.", in.path,
			notice.Rebuild(in.Table().Bucket().URL(), in.path, in.next.Name), notice.Command(former...))
	}
	return strings.Join(conditions, " AND ")
}

// checkColumns notes the columns that the query names, and that a rebuild removes. If there are any, it returns a constant for
// each removed column.
func (m *impact) checkColumns(ctx context.Context, in input, policy hiding.Policy) map[string]string {
	constants := map[string]string{}
	var lost []string
	lose := func(column, constant string) {
		constants[column] = constant
		if m.names(ctx, in, column) {
			lost = append(lost, column)
		}
	}

	for _, column := range evolve.New(in.Schema(), evolve.Policy{}).Source {
		cover, _ := policy.Cover(column.Source, nil)
		if (cover == hiding.Omitted || policy.Discards(column.Source)) && !slices.Contains(in.keys, column.Source) {
			lose(column.Name, fmt.Sprintf("CAST(NULL AS %s)", column.Type))
		}

		for _, path := range hiding.ListsOf(in.next).Excluded {
			isField := column.Type.Kind == schema.Struct && strings.HasPrefix(path, column.Source+".")
			if isField && m.mentions(path[strings.LastIndexByte(path, '.')+1:]) && m.names(ctx, in, column.Name) {
				m.addf("keeps the values of %s of %s until you remove that field from gold.query.", path, in.path)
			}
		}
	}

	// Until the rebuild, the query needs these columns to skip the rows that the table still has.
	if in.isRebuilt && in.next.SilverDeleteMode != "soft" {
		lose(lakeformat.ColDeleted, "false")
	}
	if in.isRebuilt && in.next.SilverSCDType != 2 {
		lose(lakeformat.ColStart, "CAST(NULL AS timestamp)")
		lose(lakeformat.ColEnd, "CAST(NULL AS timestamp)")
	}

	if len(lost) == 0 {
		return nil
	}
	m.addf("uses %s, which %s loses in a rebuild. Its query then fails, so it keeps the old values and is not updated.",
		strings.Join(lost, ", "), in.path)
	return constants
}
