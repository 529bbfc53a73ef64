package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lakeformat/sortorder"
)

func (a *app) tableVacuum() *cobra.Command {
	o := vacuum.Options{}
	var dry bool
	c := &cobra.Command{
		Use:     "vacuum TABLE",
		Short:   "Delete unused files that are older than the retention period",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice table vacuum orders --dry-run",
		Long: "Delete files that the latest version of a table does not use and that are older than the retention period. Afterwards,\n" +
			"you cannot time travel to the versions that used those files. Files and directories whose names begin with _ or . are\n" +
			"ignored, except for change data.",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if cmd.Flags().Changed("retention") {
				if o.Retention < 0 {
					return usagef("--retention is %s: it must not be negative", o.Retention)
				}
				o.Retention = max(o.Retention, 1) // 0 would mean the table's own retention
			}

			t, err := openTable(ctx, args[0])
			if err != nil {
				return err
			}
			s, err := t.Snapshot(ctx)
			if err != nil {
				return tableError(args[0], err)
			}

			scanning := a.progress("looking at files", countText)
			o.Progress = func(done, total int) { scanning.set(int64(done), int64(total)) }
			plan, err := vacuum.Make(ctx, s, o)
			scanning.done()
			if errors.Is(err, vacuum.ErrRetention) {
				return usagef("%w; add --force if nothing reads or writes this table", err)
			}
			if err != nil {
				return tableError(args[0], err)
			}

			plan.Retention = plan.Retention.Truncate(time.Microsecond)
			n, bytes := len(plan.Files), plan.Bytes

			if !dry {
				bar := a.progress("deleting", countText)
				o.Progress = func(done, total int) { bar.set(int64(done), int64(total)) }
				res, err := vacuum.Execute(ctx, t, plan, o)
				bar.done()
				if err != nil {
					return changeError(args[0], err)
				}
				n, bytes = res.Deleted, res.Bytes
			}

			files := []string{} // relative to the table's folder
			for _, f := range plan.Files {
				files = append(files, strings.TrimPrefix(f.Key, t.Path()+"/"))
			}

			if a.output == "json" {
				return a.json(map[string]any{
					"files":     files,
					"deleted":   n,
					"bytes":     bytes,
					"dry_run":   dry,
					"retention": plan.Retention.String(),
					"too_young": plan.Young,
				})
			}

			done := "deleted"
			if dry {
				done = "would be deleted"
				for _, f := range files {
					fmt.Fprintln(a.Out, f)
				}
			}

			if limit, _ := s.VersionLimit(); limit.Max > 0 {
				fmt.Fprintf(a.Err, "The table also has a limit of %d versions, which its connector applies without this command. "+
					"It deletes older versions in batches, after at least %.0f minutes.\n", limit.Max, limit.MinAge.Minutes())
			}

			_, err = fmt.Fprintf(a.Out, "%d files, %s, %s; %d unused files are younger than %s\n", n, bytesText(bytes), done, plan.Young,
				plan.Retention)
			return err
		},
	}

	c.Flags().DurationVar(&o.Retention, "retention", 0,
		"how old an unused file must be (default: the table's delta.deletedFileRetentionDuration, else 168h)")
	c.Flags().BoolVar(&dry, "dry-run", false, "print what would be deleted")
	c.Flags().BoolVar(&o.Unsafe, "force", false, "allow a retention shorter than the table's")
	return c
}

func (a *app) tableOptimize() *cobra.Command {
	o := optimize.Options{}
	var target int64
	c := &cobra.Command{
		Use:     "optimize TABLE",
		Short:   "Merge small files into large ones, and drop deleted rows permanently",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice table optimize orders",
		Long: "Compact the files of a table without changing its rows. Other writers, including the node that owns a silver table,\n" +
			"can keep writing. Rows that they delete in the meantime are also deleted from the new files. The owning node also\n" +
			"compacts its tables automatically, in small steps.",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			t, err := openTable(ctx, args[0])
			if err != nil {
				return err
			}

			if _, isSorted := t.Cached().Property(sortorder.Property); isSorted {
				fmt.Fprintln(a.Err, "This command does not sort. The connector sorts new rows when their day or period is over.")
			}

			o.TargetSize = target << 20
			run := optimize.Run
			if o.Purge {
				run = optimize.Purge
			}

			began := time.Now()
			bar := a.progress("rewriting", bytesText)
			o.Progress = bar.set
			res, err := run(ctx, t, o)
			if err == nil && !o.Purge {
				err = new(survey.Files).ReplaceAll(ctx, t, &res)
			}

			bar.done()
			if err != nil {
				return changeError(args[0], err)
			}

			if a.output == "json" {
				return a.json(map[string]any{
					"files_removed": res.FilesRemoved,
					"files_added":   res.FilesAdded,
					"bytes_removed": res.BytesRemoved,
					"bytes_added":   res.BytesAdded,
					"rows_purged":   res.RowsPurged,
					"commits":       res.Bins,
					"lost":          res.Lost,
					"version":       res.Version,
				})
			}

			if res.Bins+res.Lost == 0 {
				_, err := fmt.Fprintln(a.Out, "nothing to do")
				return err
			}
			if res.Lost > 0 {
				fmt.Fprintf(a.Out, "%d new files were dropped: other writers changed their input files in the meantime; run it again\n", res.Lost)
			}

			_, err = fmt.Fprintf(a.Out, "%d files (%s) were merged into %d (%s), and %s deleted rows removed, "+
				"in %d commits and %s\n", res.FilesRemoved,
				bytesText(res.BytesRemoved),
				res.FilesAdded, bytesText(res.BytesAdded), countText(res.RowsPurged), res.Bins, time.Since(began).Round(time.Millisecond))
			return err
		},
	}

	c.Flags().Int64Var(&target, "target", 256, "target size of new files, in MiB")
	c.Flags().BoolVar(&o.Purge, "purge", false, "rewrite every file that has a deletion vector, and no others")
	return c
}
