package cli

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice/phrase"
)

// tableRow is one line of table list.
type tableRow struct {
	Path      string    `json:"path"`
	Version   int64     `json:"version"`
	Files     int       `json:"files"`
	Rows      int64     `json:"rows"`
	RowsExact bool      `json:"rows_exact"`
	Bytes     int64     `json:"bytes"`
	Committed time.Time `json:"committed"`
	Error     string    `json:"error,omitempty"`
	// StoredBytes includes old versions and the log. It is 0 until a node has measured it.
	StoredBytes int64 `json:"stored_bytes,omitempty"`
	// Health, HealthReason and CompleteAsOf are known only for the tables of a node.
	Health       string    `json:"health,omitempty"`
	HealthReason string    `json:"health_reason,omitempty"`
	CompleteAsOf time.Time `json:"complete_as_of,omitzero"`
	abandoned    bool
}

func (a *app) tableList() *cobra.Command {
	return &cobra.Command{
		Use:     "list [LAKE]",
		Short:   "List the node's tables, or the tables under a path or URL",
		Args:    cobra.MaximumNArgs(1),
		Example: "  sluice table list\n  sluice table list s3://bucket/lake",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if len(args) == 0 {
				if a.givenLake() == "" {
					return a.listOfNode(ctx)
				}
				args = []string{a.givenLake()}
			}

			if err := checkLocal(args[0]); err != nil {
				return err
			}
			b, err := stores.Open(ctx, args[0])
			if err != nil {
				return err
			}
			defer b.Close()

			paths, closed, err := delta.Find(ctx, b, "")
			if err != nil {
				return tableError(args[0], err)
			}
			rows := make([]tableRow, 0, len(paths)+len(closed))
			for _, p := range closed {
				rows = append(rows, tableRow{Path: p, Error: "no permission to read the directory"})
			}

			failed := len(closed)
			for _, p := range lakeformat.WithoutOffsets(paths) {
				row, exists := readTableRow(ctx, b, p)
				if !exists {
					continue
				}
				if row.Error != "" {
					failed++
				}
				rows = append(rows, row)
			}

			slices.SortStableFunc(rows, func(x, y tableRow) int { return strings.Compare(x.Path, y.Path) })
			if err := a.printList(args[0], rows); err != nil {
				return err
			}
			if failed > 0 {
				return fmt.Errorf("%d of %d below %s can't be read", failed, len(rows), args[0])
			}
			return nil
		},
	}
}

// readTableRow describes a table that a listing has found. The table may no longer exist: a rebuild, for example, deletes its scratch
// table when it ends.
func readTableRow(ctx context.Context, b objstore.Bucket, tablePath string) (row tableRow, exists bool) {
	row.Path = tablePath
	t, err := delta.Open(ctx, b, tablePath)
	var s *delta.Snapshot
	if err == nil {
		s, err = t.Snapshot(ctx)
	}
	if err != nil {
		row.Error = err.Error()
		return row, !logIsGone(ctx, b, tablePath)
	}

	row.Version = s.Version
	row.Files = s.NumFiles()
	row.Bytes = s.SizeBytes()
	usage, _ := vacuum.ReadUsage(ctx, s) // The table is listed even if its size is not known.
	row.StoredBytes = usage.Bytes
	row.Committed = s.Timestamp
	row.Rows, row.RowsExact = s.NumRecords()
	return row, true
}

// logIsGone reports whether a table's log is known to have no files.
func logIsGone(ctx context.Context, b objstore.Bucket, tablePath string) bool {
	for range b.List(ctx, path.Join(tablePath, "_delta_log")+"/", "") {
		return false
	}
	return true
}

// listOfNode prints the tables that the connectors of the cluster write, or have left behind.
func (a *app) listOfNode(ctx context.Context) error {
	var tables []lakeTable
	if err := a.get(ctx, "/sluice/v1/tables?abandoned=true", &tables); err != nil {
		return err
	}
	if len(tables) == 0 && a.output == "text" {
		_, err := fmt.Fprintln(a.Out, "no connector has written a table yet; `sluice status` shows their progress, and "+
			"`sluice table list LAKE` lists the tables in a lake")
		return err
	}

	rows := make([]tableRow, len(tables))
	for i, t := range tables {
		rows[i] = tableRow{
			Path:         t.Path,
			Version:      t.Version,
			Files:        t.Files,
			Rows:         t.Rows,
			RowsExact:    true,
			Bytes:        t.Bytes,
			Committed:    time.UnixMilli(t.CommittedMs).UTC(),
			Health:       t.Health,
			HealthReason: t.HealthReason,
			CompleteAsOf: t.completeAsOf(),
			StoredBytes:  t.StoredBytes,
			abandoned:    t.Abandoned,
		}

		if tables[0].Lake != tables[len(tables)-1].Lake { // they are sorted by lake
			rows[i].Path = t.Lake + "/" + t.Path
		}
	}

	return a.printList("", rows)
}

// sizeText returns the size of a table's data, followed by its stored size if that is known and not outdated by the table's growth.
func sizeText(r tableRow) string {
	if r.StoredBytes <= r.Bytes {
		return bytesText(r.Bytes)
	}
	return fmt.Sprintf("%s (%s stored)", bytesText(r.Bytes), bytesText(r.StoredBytes))
}

func (a *app) printList(lake string, rows []tableRow) error {
	if a.output == "json" {
		return a.json(rows)
	}
	if len(rows) == 0 {
		_, err := fmt.Fprintf(a.Out, "no tables below %s\n", lake)
		return err
	}

	header := []string{"TABLE", "VERSION", "ROWS", "FILES", "SIZE", "LAST COMMIT"}
	if rows[0].Health != "" {
		header = append(header, "COMPLETE AS OF", "HEALTH")
	}

	var lines [][]string
	for _, r := range rows {
		if r.Error != "" {
			lines = append(lines, []string{orDot(r.Path), "-", "-", "-", "-", r.Error})
			continue
		}

		line := []string{orDot(r.Path), strconv.FormatInt(r.Version, 10), rowsText(r.Rows, r.RowsExact),
			countText(int64(r.Files)), sizeText(r), timeText(r.Committed), completeText(r.CompleteAsOf), tableCondition(r.Health, r.abandoned)}
		if r.Committed.UnixMilli() == 0 { // The node cannot read the table, so its zeros mean nothing.
			copy(line[1:], []string{"-", "-", "-", "-", "-"})
		}
		lines = append(lines, line[:len(header)])
	}

	if err := a.columns(header, lines); err != nil {
		return err
	}
	return a.printReasons(rows)
}

// tableCondition returns the word that every list shows for a table.
func tableCondition(health string, abandoned bool) string {
	if abandoned {
		return "abandoned"
	}
	return health
}

// writtenPlace matches the clause in which the reasons of several tables differ if they have one cause.
var writtenPlace = regexp.MustCompile(`, ` + phrase.WhichWrites + ` [^,]+,`)

// printReasons prints why tables are not healthy. Tables with the same reason share a line.
func (a *app) printReasons(rows []tableRow) error {
	var reasons []string
	tables := map[string][]string{}
	for _, r := range rows {
		if r.HealthReason == "" {
			continue
		}
		reason := writtenPlace.ReplaceAllString(r.HealthReason, "")
		if tables[reason] == nil {
			reasons = append(reasons, reason)
		}
		tables[reason] = append(tables[reason], r.Path)
	}

	for _, reason := range reasons {
		if _, err := fmt.Fprintf(a.Out, "  %s: %s\n", someOf(tables[reason]), oneLine(reason)); err != nil {
			return err
		}
	}
	return nil
}

func orDot(p string) string {
	if p == "" {
		return "."
	}
	return p
}

func rowsText(n int64, exact bool) string {
	if !exact {
		return "≥ " + countText(n)
	}
	return countText(n)
}
