package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/cli/fsck"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/notice"
)

const refetchAdvice = "The sink's notice rows-lost then shows the commands that fetch the rows from Kafka"

func (a *app) tableFsck() *cobra.Command {
	var v versionFlags
	var quick, repair, dropRows bool
	c := &cobra.Command{
		Use:     "fsck TABLE",
		Short:   "Check the integrity of a table: log, files, deletion vectors, statistics, key index",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice table fsck orders --quick",
		RunE: func(cmd *cobra.Command, args []string) error {
			if dropRows && !repair {
				return usagef("--drop-rows requires --repair")
			}
			ctx := cmd.Context()
			lake, path, b, err := openLake(ctx, args[0])
			if err != nil {
				return err
			}
			defer b.Close()

			bar := a.progress("checking", countText)
			o := rows.FsckOptions{Deep: !quick, Progress: func(done, total int) { bar.set(int64(done), int64(total)) }}
			r, err := fsck.Check(ctx, b, path, func() (*delta.Snapshot, error) { return v.snapshotIn(ctx, b, path) }, o)
			bar.done()
			if err != nil {
				return tableError(args[0], err)
			}

			if r.Unreadable != nil {
				r.Table = strings.TrimSuffix(lake, "/") + "/" + path
			} else if repair && r.Damaged() {
				options := fsck.RepairOptions{DropRows: dropRows, IsChosenVersion: v.version >= 0 || v.asOf != ""}
				if err := r.Repair(ctx, options); err != nil {
					return changeError(args[0], err)
				}
			}

			if err := a.printFsck(r); err != nil {
				return err
			}

			rebuild := notice.Command("sluice", "table", "rebuild", args[0], "--yes")
			switch {
			case r.Unreadable != nil:
				return a.advise(fmt.Errorf("the table can't be read: %w", r.Unreadable))
			case r.Damaged() && r.NeedsRebuild && repair && !dropRows:
				return a.advise(fmt.Errorf("the table is damaged, and --repair cannot restore its rows: `%s` restores them from bronze. To remove "+
					"missing data files from the table and accept the loss of their rows, add --drop-rows", rebuild))
			case r.Damaged() && r.NeedsRebuild:
				return a.advise(fmt.Errorf("the table is damaged: `%s` restores it from bronze", rebuild))
			case r.Damaged() && r.NeedsRefetch:
				return a.advise(errors.New("the table is damaged: restore its files from a backup, or remove them with --repair --drop-rows. " +
					refetchAdvice))
			case r.Damaged():
				return foundError{errors.New("the table is damaged")}
			case r.NeedsRefetch:
				fmt.Fprintln(a.Err, "warning: rows are now missing from the table. "+refetchAdvice)
			case r.NeedsRebuild:
				fmt.Fprintf(a.Err, "warning: rows are now missing from the table, and it needs attention until `%s` restores them\n", rebuild)
			}

			return nil
		},
	}

	v.add(c)
	c.Flags().BoolVar(&quick, "quick", false, "check only files and footers, without reading the rows")
	c.Flags().BoolVar(&repair, "repair", false, "delete checkpoints, hints, checksums and parts of the key index that are wrong, and remove "+
		"missing files from the table: their rows are lost, and readers work again. A silver table needs a rebuild instead")
	c.Flags().BoolVar(&dropRows, "drop-rows", false, "with --repair, remove missing files from a silver table, too. A table without "+
		"bronze also loses the files that cannot be read")
	return c
}

// advise prints what to do about the findings, and returns it as a foundError, whose text Main does not print.
func (a *app) advise(advice error) error {
	fmt.Fprintf(a.Err, "sluice: %v\n", advice)
	return foundError{advice}
}

func (a *app) printFsck(r *fsck.Report) error {
	if a.output == "json" {
		return a.json(r)
	}
	for _, p := range r.Problems {
		fmt.Fprintf(a.Out, "%s: %s: %s\n", p.File, p.Kind, p.Text)
	}
	for _, f := range r.Removed {
		fmt.Fprintf(a.Out, "%s: removed from the table\n", f)
	}

	if r.Version < 0 {
		_, err := fmt.Fprintf(a.Out, "%d problems in the log\n", len(r.Problems))
		return err
	}
	_, err := fmt.Fprintf(a.Out, "version %d: %s files, %s rows, %d problems\n", r.Version, countText(int64(r.Files)),
		rowsText(r.Rows, r.RowsExact), len(r.Problems))
	return err
}
