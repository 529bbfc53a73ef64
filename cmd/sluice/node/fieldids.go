package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/notice"
)

// Files get field IDs in bronze (package lakeformat), in published tables (package derivedid), and in tables with column mapping.

// fieldIDs says which files of a table have field IDs.
type fieldIDs int

const (
	inAllFiles fieldIDs = iota
	inNewFiles
	inNoFiles
)

const (
	// fieldIDsTimeout limits the search for tables without field IDs.
	fieldIDsTimeout = 5 * time.Second
	// tablesShown is the number of tables that a finding names.
	tablesShown = 10
)

// fieldIDsOf returns which files of a table have field IDs. Once a table writes them it always does, so its oldest file decides.
func fieldIDsOf(ctx context.Context, t *delta.Table) (fieldIDs, error) {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return inNoFiles, err
	}

	mapping, err := rows.MappingOf(s.Metadata)
	_, isBronze := rows.WithFixedIDs(s)
	writesIDs := mapping != columnar.MapNone || isBronze || derivedid.Enabled(s.Metadata.Configuration)
	if err != nil || !writesIDs {
		return inNoFiles, err
	}

	var oldest *delta.Add
	for file := range s.Files() {
		if oldest == nil || file.ModificationTime < oldest.ModificationTime {
			oldest = file
		}
	}

	if oldest == nil {
		return inAllFiles, nil
	}

	file, err := rows.OpenFile(ctx, t, oldest)
	if err != nil {
		return inNoFiles, err
	}
	if slices.ContainsFunc(file.Meta().Root.Children, func(column *parquet.Node) bool { return !column.HasFieldID }) {
		return inNewFiles, nil
	}
	return inAllFiles, nil
}

// diagnoseFieldIDs lists the tables of the node's lake whose files lack field IDs. Most readers do not need them, so these are only notes.
func (n *Node) diagnoseFieldIDs(ctx context.Context) (out []Finding) {
	if n.o.Settings.LakeURL == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, fieldIDsTimeout)
	defer cancel()

	names, err := n.names.Names(ctx, 0)
	if err != nil {
		return nil // the finding about lake.url says why
	}

	tables := map[fieldIDs][]string{}
	graph := n.connectors.Graph()
	var unread, gold, others []string
	for _, path := range slices.Sorted(maps.Values(names)) {
		t, err := n.names.Open(ctx, path)
		state := inNoFiles
		if err == nil {
			state, err = fieldIDsOf(ctx, t)
		}
		if err != nil {
			unread = append(unread, path)
			continue
		}

		writer := graph.Writer(lineage.Place{Lake: n.o.Settings.LakeURL, Path: path})
		switch {
		case state == inAllFiles:
		case writer != nil && writer.Kind == lineage.SilverClaim:
			tables[state] = append(tables[state], path)
		case writer != nil && writer.Kind == lineage.GoldClaim && state == inNewFiles:
			gold = append(gold, path)
		default:
			others = append(others, path)
		}
	}

	note := func(paths []string, format string) {
		if len(paths) > 0 {
			out = append(out, Finding{What: "field IDs", Note: fmt.Sprintf(format, someTables(paths)), Caveat: true})
		}
	}

	noteRebuild := func(paths, silver []string, format, before string) {
		note(paths, format)
		if len(silver) > 0 {
			rebuild := notice.Command("sluice", "table", "rebuild", silver[0])
			out[len(out)-1].Note += "; if you use such a reader, " + before + "rebuild each silver table, as in: " + rebuild
		}
	}

	noteRebuild(slices.Concat(tables[inNoFiles], others), tables[inNoFiles], "missing in %s, so Iceberg readers that ignore the name "+
		"mapping, such as Daft, return NULL", "publish the tables with catalog.url, and ")
	noteRebuild(tables[inNewFiles], tables[inNewFiles], "missing in the older files of %s, so Iceberg readers that ignore the name mapping "+
		"return NULL for those rows", "")
	note(gold, "missing in the older files of %s, so Iceberg readers that ignore the name mapping return NULL for those rows; if you use "+
		"such a reader, delete the connector, run sluice table drop, and create the connector again")
	note(unread, "not checked in %s, which could not be read in time")
	return out
}

// someTables names the first few of some tables. Silver comes first, since it is what most readers use.
func someTables(paths []string) string {
	slices.SortStableFunc(paths, func(a, b string) int {
		folderA, _, _ := strings.Cut(a, "/")
		folderB, _, _ := strings.Cut(b, "/")
		return strings.Compare(folderB, folderA)
	})
	if len(paths) <= tablesShown {
		return strings.Join(paths, ", ")
	}
	return fmt.Sprintf("%s and %d more tables", strings.Join(paths[:tablesShown], ", "), len(paths)-tablesShown)
}
