package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/cli/diff"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

func (a *app) tableDiff() *cobra.Command {
	var one, two versionFlags
	o := rows.DiffOptions{}
	c := &cobra.Command{
		Use:   "diff TABLE [OTHER]",
		Short: "Compare the rows of two tables, or of two versions of a table",
		Args:  cobra.RangeArgs(1, 2),
		Long: "Print the rows that differ between two tables, or between two versions of one table. If you give one table and no\n" +
			"version, the command compares the latest version with the previous one.\n" +
			"Rows with the same key are compared column by column. Columns that exist on only one side are listed but not compared.",
		Example: "  sluice table diff orders\n  sluice table diff orders --version 10 --other-version 12\n" +
			"  sluice table diff orders s3://backup/silver/orders --columns id,status,total",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if len(args) == 1 && one.version < 0 && one.asOf == "" && two.version < 0 {
				s, err := two.open(ctx, args[0])
				if err != nil {
					return err
				}
				if s.Version == 0 {
					return usagef("%s has no version before 0; specify another table to compare it with", args[0])
				}
				one.version, two.version = s.Version-1, s.Version
			}

			var sides [2]*delta.Snapshot
			for i, v := range []*versionFlags{&one, &two} {
				target := args[i*(len(args)-1)]
				var err error
				sides[i], err = v.open(ctx, target)
				if err != nil {
					return err
				}
			}

			d, err := a.compare(ctx, sides[0], sides[1], o, nil)
			if err != nil {
				return tableError(strings.Join(args, ", "), err)
			}
			if err := a.printDiff(sides[0].Version, sides[1].Version, d); err != nil || d.Same() {
				return err
			}
			return foundError{errors.New("the tables differ")}
		},
	}

	one.add(c)
	versionFlag(c, &two.version, "other-version", "version of the second table (default: the newest)")
	c.Flags().StringSliceVar(&o.Columns, "columns", nil, "columns to compare, separated by commas (default: all)")
	c.Flags().StringSliceVar(&o.Key, "key", nil, "columns that identify a row, separated by commas (default: the key of a silver table)")
	c.Flags().IntVar(&o.Sample, "show", 10, "maximum number of differences to print for each side")
	return c
}

func nonNil(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}

// compare is diff.Compare with a progress bar.
func (a *app) compare(ctx context.Context, one, two *delta.Snapshot, o rows.DiffOptions, ignored []string) (*diff.Comparison, error) {
	bar := a.progress("comparing rows", countText)
	defer bar.done()
	o.Progress = bar.set
	return diff.Compare(ctx, one, two, o, ignored)
}

// comparisonFields returns the members of a comparison in JSON output.
func comparisonFields(d *diff.Comparison) map[string]any {
	columns := []map[string]any{}
	for _, c := range d.Columns {
		var examples []map[string]json.RawMessage
		for _, x := range c.Examples {
			examples = append(examples, map[string]json.RawMessage{"key": []byte(x.Key), "value": []byte(x.A), "other_value": []byte(x.B)})
		}
		columns = append(columns, map[string]any{"name": c.Name, "rows": c.Rows, "examples": examples})
	}

	return map[string]any{
		"same":          d.Same(),
		"rows":          d.RowsA,
		"other_rows":    d.RowsB,
		"only_in_table": d.OnlyA,
		"only_in_other": d.OnlyB,
		"sample":        nonNil(d.SampleA),
		"other_sample":  nonNil(d.SampleB),
		"key":           nonNil(d.Key),
		"changed":       d.Changed,
		"columns":       columns,
		"schema":        append([]diff.Shape{}, d.Shapes...),
	}
}

func (a *app) printDiff(version, other int64, d *diff.Comparison) error {
	if a.output == "json" {
		out := comparisonFields(d)
		out["version"], out["other_version"] = version, other
		return a.json(out)
	}

	a.printSamples(d)
	if d.Equal() {
		fmt.Fprintf(a.Out, "version %d and version %d have the same %s rows\n", version, other, countText(d.RowsA))
	} else {
		fmt.Fprintf(a.Out, "version %d has %s rows and version %d %s; %s only in the first (-), %s only in the second (+)\n",
			version, countText(d.RowsA), other, countText(d.RowsB), countText(d.OnlyA), countText(d.OnlyB))
	}
	return a.printColumns(d, "the first", "the second")
}

func (a *app) printSamples(d *diff.Comparison) {
	for _, l := range d.SampleA {
		fmt.Fprintf(a.Out, "- %s\n", l)
	}
	for _, l := range d.SampleB {
		fmt.Fprintf(a.Out, "+ %s\n", l)
	}
}

// printColumns prints how the columns of two tables differ. one and two name the tables.
func (a *app) printColumns(d *diff.Comparison, one, two string) error {
	for _, c := range d.Shapes {
		switch {
		case c.Other == "":
			fmt.Fprintf(a.Out, "column %s (%s) is only in %s\n", c.Name, c.Type, one)
		case c.Type == "":
			fmt.Fprintf(a.Out, "column %s (%s) is only in %s\n", c.Name, c.Other, two)
		default:
			fmt.Fprintf(a.Out, "column %s is %s in %s and %s in %s\n", c.Name, c.Type, one, c.Other, two)
		}
	}

	switch {
	case d.Equal():
		return nil
	case len(d.Key) == 0 && d.OnlyA > 0 && d.OnlyB > 0:
		_, err := fmt.Fprintln(a.Out, "the table has no known key; use sluice table diff --key to see the columns in which rows differ")
		return err
	case len(d.Key) == 0:
		return nil
	}

	_, err := fmt.Fprintf(a.Out, "by the key (%s): %s changed, %s removed, %s added\n", strings.Join(d.Key, ", "), countText(d.Changed),
		countText(d.OnlyA-d.Changed), countText(d.OnlyB-d.Changed))
	var lines [][]string
	for _, c := range d.Columns {
		name, count := c.Name, countText(c.Rows)
		for _, x := range c.Examples {
			lines = append(lines, []string{name, count, x.Key, shortValue(x.A), shortValue(x.B)})
			name, count = "", ""
		}
	}

	if err != nil || len(lines) == 0 {
		return err
	}
	return a.columns([]string{"COLUMN", "ROWS", "FOR EXAMPLE", "-", "+"}, lines)
}

// shortValue shortens a value for a column of text.
func shortValue(text string) string { return cut(text, 48) }
