package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/delay"
)

// source verify prints its progress after firstProgress, and then at intervals of progressEvery.
const firstProgress, progressEvery = 4 * time.Second, 10 * time.Second

func (a *app) sourceVerify(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:   "verify NAME [SCHEMA.TABLE…]",
		Short: "Compare silver tables with the database and list the keys that differ",
		Args:  cobra.MinimumNArgs(1),
		Long: "Compare database tables with their silver tables while both are being written. NAME is the source connector, or a\n" +
			"sink behind Debezium that has a database account. If you list no tables, all of them are compared.\n" +
			"The command exits with status 0 if all tables are equal, and with status 1 if a table differs or cannot be compared.",
		Example: "  sluice source verify shop\n  sluice source verify shop public.orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			var c capture.Comparison
			if _, err := r.do(ctx, "POST", sourcePath(args[0], "/verify", args[1:]), nil, &c); err != nil {
				return err
			}

			blockers := &verifyBlockers{client: r, source: args[0], printed: map[string]bool{}}
			began, progressDue := time.Now(), firstProgress
			for printed := 0; !c.Done; {
				a.printBlockers(ctx, blockers)
				if elapsed := time.Since(began); elapsed >= progressDue {
					progressDue = elapsed + progressEvery
					fmt.Fprintf(a.Err, "comparing table %d of %d, after %v\n", min(len(c.Verdicts)+1, c.Tables), c.Tables, elapsed.Round(time.Second))
				}
				if !delay.Sleep(ctx, 200*time.Millisecond) {
					return ctx.Err()
				}

				path := sourcePath(args[0], "/verify/"+c.ID, nil)
				c = capture.Comparison{}
				if _, err := r.do(ctx, "GET", path, nil, &c); err != nil {
					return err
				}
				for ; printed < len(c.Verdicts) && a.output != "json"; printed++ {
					a.printVerdict(c.Verdicts[printed])
				}
			}

			if a.output == "json" {
				if err := a.json(c.Verdicts); err != nil {
					return err
				}
			}
			return outcome(c)
		},
	}
}

func (a *app) printVerdict(v capture.Verdict) {
	switch {
	case v.Error != "":
		fmt.Fprintf(a.Out, "%s: not compared: %s\n", v.Table, v.Error)
		return
	case v.Equal() && v.Undecided > 0:
		fmt.Fprintf(a.Out, "%s: no difference found, %s rows in version %d of %s\n", v.Table, countText(v.Rows), v.Version, v.Path)
		a.printRemarks(v)
		return
	case v.Equal() && v.Version < 0:
		fmt.Fprintf(a.Out, "%s: equal, no rows and no silver table\n", v.Table)
		return
	case v.Equal():
		fmt.Fprintf(a.Out, "%s: equal, %s rows in version %d of %s\n", v.Table, countText(v.Rows), v.Version, v.Path)
		a.printRemarks(v)
		return
	}

	least := ""
	if v.Partial {
		least = "at least "
	}

	silver := fmt.Sprintf("version %d of %s", v.Version, v.Path)
	if v.Version < 0 {
		silver = v.Path + ", which does not exist"
	}
	fmt.Fprintf(a.Out, "%s: DIFFERS from %s: of %s rows %s%s missing, %s extra, %s different\n", v.Table, silver,
		countText(v.Rows), least, countText(v.Missing), countText(v.Extra), countText(v.Different))

	for _, d := range v.Keys {
		columns := ""
		if len(d.Columns) > 0 {
			columns = " in " + strings.Join(d.Columns, ", ")
		}
		fmt.Fprintf(a.Out, "  %s: %s%s\n", d.Key, d.Kind, columns)
	}

	if len(v.MissingColumns) > 0 {
		fmt.Fprintf(a.Out, "  columns that silver does not have: %s\n", strings.Join(v.MissingColumns, ", "))
	}

	a.printRemarks(v)
	if v.Unfit > 0 {
		fmt.Fprintf(a.Out, "  rows with a value that silver cannot store exactly in its column (%s): %s\n",
			strings.Join(v.UnfitColumns, ", "), countText(v.Unfit))
	}
	if v.SharedKeys {
		fmt.Fprintln(a.Out, "  several rows have the same key, and silver keeps one of them: replace COLUMNS with columns that identify each row")
	}
	if v.MayBeErased {
		fmt.Fprintln(a.Out, "  WARNING: rows of this table were erased, and a snapshot brings back those that the database still has. "+
			"Delete them in the database first, and then erase them again")
	}
	fmt.Fprintf(a.Out, "  to repair it: %s\n", v.Repair)
}

// printRemarks prints what the counts of a verdict do not cover.
func (a *app) printRemarks(v capture.Verdict) {
	if v.Unconfirmed {
		fmt.Fprintln(a.Out, "  unconfirmed: Debezium has sent nothing since the table was read, so it may be stopped or behind. To be sure, "+
			"verify again while the application writes")
	}
	if v.Undecided > 0 {
		fmt.Fprintf(a.Out, "  rows that are undecided, because they kept changing: %s\n", countText(v.Undecided))
	}

	if len(v.SkippedColumns) > 0 {
		fmt.Fprintf(a.Out, "  columns that cannot be compared, because Debezium changes or encodes them in its own way: %s\n",
			strings.Join(v.SkippedColumns, ", "))
	}
	if len(v.UnsentColumns) > 0 {
		fmt.Fprintf(a.Out, "  of these, silver does not have: %s. Unless you exclude them, they need a snapshot, and on PostgreSQL first "+
			"include.unknown.datatypes=true in Debezium\n", strings.Join(v.UnsentColumns, ", "))
	}

	if len(v.Outdated) > 0 {
		fmt.Fprintf(a.Out, "  changes that silver has not followed: %s\n", strings.Join(v.Outdated, "; "))
	}
	if len(v.GeneratedColumns) > 0 {
		fmt.Fprintf(a.Out, "  generated columns that are left out, because the database does not publish them: %s\n",
			strings.Join(v.GeneratedColumns, ", "))
	}
}

// outcome returns an error unless all tables are equal.
func outcome(c capture.Comparison) error {
	var differ, unknown int
	for _, v := range c.Verdicts {
		if v.Error != "" {
			unknown++
		} else if !v.Equal() {
			differ++
		}
	}

	switch {
	case c.Error != "":
		return errors.New(c.Error)
	case unknown > 0:
		return fmt.Errorf("tables that differ: %d; could not be compared: %d; total: %d", differ, unknown, len(c.Verdicts))
	case differ > 0:
		return fmt.Errorf("silver differs from the database in %d of %d tables", differ, len(c.Verdicts))
	}
	return nil
}
