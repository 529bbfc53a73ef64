package cli

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/cli/restorenote"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/worker/backup"
)

func (a *app) backupCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "backup LAKE DESTINATION",
		Short:   "Copy a consistent lake while Sluice is running",
		Args:    cobra.ExactArgs(2),
		Example: "  sluice backup /var/lib/sluice/mirror/lake /mnt/backup/lake\n  sluice backup s3://bucket/lake gs://backups/lake",
		Long: "Copy matching versions of all tables, with their history, the connectors and the positions of a mirror's sources, and\n" +
			"check the result. LAKE and DESTINATION are directories or URLs, as in lake.url. The lake is only read.\n\n" +
			"DESTINATION must be empty or an earlier backup of this lake. A later run copies only what is new, and removes what has\n" +
			"expired or been erased. If a run is interrupted, the backup can still be restored.\n\n" +
			"To restore, stop the original, and start a mirror or a cluster with a new data directory, and with the URL of\n" +
			"DESTINATION as --lake-url, such as file:///mnt/backup/lake. DESTINATION is then a live lake. To keep the backup, first\n" +
			"copy it with this command, and start on the copy.",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			lake, err := stores.Open(ctx, args[0])
			if err != nil {
				return err
			}
			defer lake.Close()

			destination, err := stores.Open(ctx, args[1])
			if err != nil {
				return err
			}
			defer destination.Close()

			// The backup reports a source that cannot be read.
			if content, taken, err := backup.Open(ctx, lake); err == nil && !taken.IsZero() {
				fmt.Fprintf(a.Err, "%s is the backup of %s. If you start Sluice on the copy, %s\n", lake.URL(), taken.Format(time.RFC3339),
					restorenote.Of(ctx, content))
			}

			shown := backupProgress{app: a}
			result, err := backup.Run(ctx, lake, destination, shown.set)
			shown.bar.done()
			if err != nil && ctx.Err() != nil {
				return errors.New("the backup was interrupted. An earlier one can still be restored, and the next run reuses the copied files")
			}
			if err != nil {
				return err
			}

			for _, warning := range append(restorenote.MissingKeys(ctx, lake), restorenote.OtherLakes(ctx, lake, args[0])...) {
				fmt.Fprintln(a.Err, "warning:", warning)
			}
			return a.printBackup(result, destination.URL())
		},
	}
}

// backupLineEvery is the time between two lines about the same step, where there is no terminal for a bar.
const backupLineEvery = 10 * time.Second

// backupProgress shows the progress of a backup on standard error.
type backupProgress struct {
	app      *app
	step     backup.Step
	bar      *progress
	nextLine time.Time
}

func (p *backupProgress) set(step backup.Step, done, total int64) {
	begins := step != p.step
	if begins {
		units := countText
		if step == backup.CopyingFiles {
			units = bytesText
		}
		p.bar.done()
		p.bar = p.app.progress(string(step), units)
		p.step = step
	}

	p.bar.set(done, total)
	if p.bar.w != nil || p.app.output == "json" || (!begins && time.Now().Before(p.nextLine)) {
		return
	}
	p.nextLine = time.Now().Add(backupLineEvery)

	if begins {
		fmt.Fprintln(p.app.Err, step)
	} else {
		fmt.Fprintln(p.app.Err, p.bar.line(done, total, time.Since(p.bar.began)))
	}
}

func (a *app) printBackup(result backup.Result, destination string) error {
	if a.output == "json" {
		return a.json(result)
	}

	var rows [][]string
	for _, t := range result.Tables {
		note := ""
		if t.Whole {
			note = "whole transactions"
		}
		rows = append(rows, []string{t.Path, strconv.FormatInt(t.Version, 10), countText(t.Rows), note})
	}

	if err := a.columns([]string{"TABLE", "VERSION", "ROWS", "NOTE"}, rows); err != nil {
		return err
	}
	if result.Warning != "" {
		fmt.Fprintln(a.Err, "warning:", result.Warning)
	}
	if result.ErasuresRunning > 0 {
		fmt.Fprintln(a.Err, "warning: an erasure is in progress, so the backup may contain its rows until a run after its end")
	}

	_, err := fmt.Fprintf(a.Out, "\n%s contains the lake as of %s, and has been checked.\nFiles copied: %s (%s). Files removed: %s.\n",
		destination, result.Time.Format(time.RFC3339), countText(result.FilesCopied), bytesText(result.BytesCopied),
		countText(result.FilesRemoved))
	return err
}
