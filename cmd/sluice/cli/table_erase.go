package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/erase"
	"sluice.io/sluice/worker/silver"
)

// These texts are what a user must know before an erasure: one for each kind, and erasureCosts for all.
const (
	rowCosts     = "Delete the rows in the source first: a later change or snapshot brings a row back."
	whereCosts   = "Later events with the same values are stored again."
	columnCosts  = "The column, or its mask, will then be NULL in every row, also after a rebuild and in all later changes."
	erasureCosts = "Time travel and change data feeds of these tables end before the erasure, and queries that run during it may fail.\n" +
		"That includes the tables of other connectors that read the same topics, even if none of their rows change.\n" +
		"Earlier rebuilds and changes of properties can then no longer be undone, in any table of these topics.\n" +
		"Streaming readers of bronze skip the erasure, and keep what they have read; those of silver and gold must start again.\n" +
		"Kafka, backups and copies keep the values."
)

// eraseFlags say what to erase.
type eraseFlags struct {
	pairs, columns, conditions []string
	file                       string
}

// erasure is a request to erase something, and its description for the confirmation.
type erasure struct {
	body        map[string]any
	what, costs string
}

// erasureOf returns the erasure that the flags of a command describe.
func (a *app) erasureOf(cmd *cobra.Command, table string, f eraseFlags) (erasure, error) {
	if len(f.conditions) > 0 {
		return whereErasure(f)
	}
	if len(f.columns) > 0 {
		if len(f.columns) > 1 || f.columns[0] == "" || len(f.pairs) > 0 || f.file != "" {
			return erasure{}, usagef("--column erases one column from all rows: give it once, with a name, and without --key or --keys")
		}
		return erasure{map[string]any{"column": f.columns[0]}, "all values of the column " + f.columns[0], columnCosts}, nil
	}

	reader := keyReader{columns: func() []string { return a.erasureColumns(cmd.Context(), table) }, warnings: a.Err}
	keys, err := reader.read(f.pairs, f.file, cmd.InOrStdin())
	return erasure{map[string]any{"keys": keys}, "the rows of " + plural(len(keys), "key"), rowCosts}, err
}

// whereErasure returns the erasure of the events that --where selects.
func whereErasure(f eraseFlags) (erasure, error) {
	if len(f.pairs)+len(f.columns) > 0 || f.file != "" {
		return erasure{}, usagef("--where cannot be combined with --key, --keys or --column")
	}

	column, _, _ := strings.Cut(f.conditions[0], "=")
	var values []string
	for _, condition := range f.conditions {
		value, ok := strings.CutPrefix(condition, column+"=")
		if !ok || column == "" || value == "" {
			return erasure{}, usagef("--where needs COLUMN=VALUE. Repeat it for more values of the same column")
		}
		values = append(values, value)
	}

	return erasure{map[string]any{"where": map[string]any{"column": column, "values": values}},
		"the events with " + plural(len(values), "value") + " of " + column, whereCosts}, nil
}

func (a *app) tableErase() *cobra.Command {
	var flags eraseFlags
	var yes bool
	c := &cobra.Command{
		Use:   "erase TABLE",
		Args:  cobra.ExactArgs(1),
		Short: "Permanently erase rows or a column of a silver table from every file in the lake",
		Long: "Erase rows from a silver table and from everywhere else they are stored in the lake: the bronze tables and dead\n" +
			"letters of its topics, other silver and history tables built from the same events, gold tables, and all old versions.\n" +
			"Bronze keeps an empty row for each offset. Neither a rebuild nor a redelivered event restores an erased " +
			"row.\n" + rowCosts + "\n\nWith --where, it erases the events with the given value in a column, such as one person's ID.\n" +
			whereCosts + "\n\nWith --column, the values of one column are erased from the same places.\n" + columnCosts + "\n\n" +
			erasureCosts + "\n\n" +
			"The command shows its progress and prints a receipt. If you interrupt it, the cluster continues, even after a crash.",
		Example: "  sluice table erase customers --key id=7 --yes\n" +
			"  sluice table erase customers --keys people.csv --yes\n" +
			"  sluice table erase clicks --where user.id=7 --yes\n" +
			"  sluice table erase customers --column password --yes",
	}

	client := a.client
	c.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		e, err := a.erasureOf(cmd, args[0], flags)
		if err != nil {
			return err
		}

		path, id, err := inLake(ctx, args[0])
		if err != nil {
			return err
		}

		e.body["table_id"] = id
		if !yes {
			return usagef("this permanently erases %s from %s, from bronze, and from the tables that are derived from them.\n%s\n%s\nAdd "+
				"--yes to confirm", a.describeErasure(ctx, path, e), args[0], e.costs, erasureCosts)
		}

		r, err := client()
		if err != nil {
			return err
		}
		receipt := &erase.Receipt{}
		if _, err := r.do(ctx, "POST", "/sluice/v1/tables/"+url.PathEscape(path)+"/erase", e.body, receipt); err != nil {
			return err
		}

		receipt, err = a.awaitErasure(ctx, r, receipt)
		if err != nil {
			return err
		}
		if err := a.printReceipt(receipt); err != nil || receipt.State == erase.Done {
			return err
		}
		return errors.New("the erasure is incomplete: the receipt lists what it has not reached")
	}

	c.Flags().StringArrayVar(&flags.pairs, "key", nil, "primary key of a row, as column=value; repeat for each key column and for each "+
		"additional row")
	c.Flags().StringVar(&flags.file, "keys", "", "file with one key per line: CSV with a header, column=value, or JSON objects; - "+
		"reads standard input")
	c.Flags().StringArrayVar(&flags.conditions, "where", nil, "events to erase from a table without a key, as column=value; repeat for "+
		"more values")
	c.Flags().StringArrayVar(&flags.columns, "column", nil, "column whose values to erase from all rows; a dotted path names a nested "+
		"member")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}

// describeErasure says what an erasure removes. Many rows may show the same key, so it has a node count them.
func (a *app) describeErasure(ctx context.Context, path string, e erasure) string {
	keys, isByKey := e.body["keys"].([]map[string]any)
	if !isByKey {
		return e.what
	}

	var count struct{ Rows int }
	r, err := a.client()
	if err == nil {
		_, err = r.do(ctx, "POST", "/sluice/v1/tables/"+url.PathEscape(path)+"/erase/count", e.body, &count)
	}
	if err != nil {
		fmt.Fprintln(a.Err, "warning: the rows were not counted:", err)
		return e.what
	}
	return plural(count.Rows, "row") + " and all earlier versions of " + plural(len(keys), "key")
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return countText(int64(n)) + " " + noun
}

// isNodePath reports whether a target is a relative path that this machine does not have, and so one in the lake of the cluster.
func isNodePath(target string) bool {
	_, err := os.Stat(target)
	return errors.Is(err, os.ErrNotExist) && fs.ValidPath(strings.TrimSuffix(target, "/"))
}

// inLake returns the path of a silver table in its lake, and its id. The id is empty if only the node can read the table.
func inLake(ctx context.Context, target string) (path, id string, err error) {
	if isNodePath(target) {
		return strings.TrimSuffix(target, "/"), "", nil
	}
	_, path, b, err := openLake(ctx, target)
	if err != nil {
		return "", "", err
	}
	defer b.Close()

	t, err := delta.Open(ctx, b, path)
	if err != nil {
		return "", "", tableError(target, err)
	}
	_, merged, err := silver.MergedVersions(t.Cached())
	if err != nil {
		return "", "", fmt.Errorf("%s: %w: specify the silver table that contains the row; its bronze and gold tables are included "+
			"automatically. If the silver table does not exist yet, sluice status shows what it is waiting for", target, err)
	}

	root, err := lakeRoot(ctx, b, path, merged)
	if errors.Is(err, errNoBronze) && silver.WithoutBronze(t.Cached()) {
		root, err = clusterRoot(ctx, b, path)
	}
	if err != nil {
		return "", "", fmt.Errorf("%s: %w; specify the table's path in the lake, such as silver/orders", target, err)
	}
	return strings.TrimPrefix(strings.TrimPrefix(path, root), "/"), t.Cached().Metadata.ID, nil
}

// maxSilence is how long a node may not answer while an erasure is awaited.
const maxSilence = 2 * time.Minute

// awaitErasure shows the progress of an erasure until it has ended, and returns its last receipt.
func (a *app) awaitErasure(ctx context.Context, r *restClient, receipt *erase.Receipt) (*erase.Receipt, error) {
	var bar *progress
	defer func() { bar.done() }()

	left := func(err error) (*erase.Receipt, error) {
		return nil, fmt.Errorf("the erasure is not finished yet; the cluster continues it, and `sluice table erasures %s` shows its state: %w",
			receipt.ID, err)
	}

	said, answered := "", time.Now()
	for pause := 50 * time.Millisecond; receipt.State != erase.Done; pause = delay.Double(pause, 400*time.Millisecond) {
		if receipt.State == erase.Refused {
			return nil, errors.New(receipt.Problem)
		}
		if receipt.State == erase.Incomplete {
			break
		}

		text := receipt.Step
		if receipt.State == erase.Waiting {
			text = "the erasure waits: " + receipt.Problem
		}

		if text != said {
			bar.done()
			said = text
			bar = a.progress(text, bytesText)
			if receipt.State == erase.Waiting || !isTerminal(a.Err) {
				fmt.Fprintln(a.Err, text)
			}
		}

		if receipt.State == erase.Running {
			bar.set(receipt.Done, receipt.Total)
		}
		if !delay.Sleep(ctx, pause) {
			return left(context.Cause(ctx))
		}

		next := &erase.Receipt{}
		status, err := r.do(ctx, "GET", "/sluice/v1/erasures/"+receipt.ID, nil, next)
		switch {
		case err == nil:
			receipt, answered = next, time.Now()
		case status == http.StatusUnauthorized, status == http.StatusForbidden, time.Since(answered) > maxSilence:
			return left(err)
		}
	}

	return receipt, nil
}

func (a *app) printReceipt(r *erase.Receipt) error {
	if a.output == "json" {
		return a.json(r)
	}

	fmt.Fprintf(a.Out, "erasure %s in %s: %s", r.ID, r.Table, r.State)
	noun := "key"
	if r.Where != "" {
		noun = "value"
	}
	if r.Keys > 0 {
		fmt.Fprintf(a.Out, "; %s, %s", plural(r.Keys, noun), plural(r.Records, "record"))
	}
	if r.Column != "" {
		fmt.Fprintf(a.Out, "; column %s, %s", r.Column, plural(r.Records, "record"))
	}

	fmt.Fprintln(a.Out)
	if text := cmp.Or(r.Problem, r.Step); text != "" {
		fmt.Fprintln(a.Out, text)
	}

	if r.NotFound > 0 {
		fmt.Fprintf(a.Out, "NOT FOUND: %d of %s had neither a row nor an event: they were already erased, have expired, or are not written "+
			"exactly as the table shows them\n",
			r.NotFound, plural(r.Keys, noun))
		fmt.Fprintln(a.Out, "their positions in the list of "+noun+"s:", strings.Trim(fmt.Sprint(r.NotFoundAt), "[]"))
	}

	if r.Live > 0 {
		fmt.Fprintf(a.Out, "NOT DELETED IN THE SOURCE: the erasure has removed %s that silver still contained. If you have overwritten the "+
			"personal values in the source, take a snapshot of the table to restore the rest. Otherwise, delete the same rows in the source and "+
			"erase them again, or the next change or snapshot brings them back\n", plural(r.Live, "row"))
	}
	var rows [][]string
	for _, t := range r.Tables {
		rows = append(rows, []string{t.Path, t.Kind, countText(t.Rows), countText(int64(t.FilesDeleted)), strconv.FormatInt(t.FirstVersion, 10)})
	}

	if len(rows) > 0 {
		fmt.Fprintln(a.Out)
		if err := a.columns([]string{"TABLE", "KIND", "ROWS", "FILES DELETED", "TIME TRAVEL FROM VERSION"}, rows); err != nil {
			return err
		}
	}

	if len(r.NotReached) > 0 {
		fmt.Fprintf(a.Out, "\nnot reached:\n  %s\n", strings.Join(r.NotReached, "\n  "))
	}
	return nil
}

func (a *app) tableErasures() *cobra.Command {
	c := &cobra.Command{
		Use:     "erasures [ID]",
		Args:    cobra.MaximumNArgs(1),
		Short:   "List the erasures, or print the receipt of one",
		Example: "  sluice table erasures",
	}

	client := a.client
	c.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := client()
		if err != nil {
			return err
		}

		if len(args) == 1 {
			receipt := &erase.Receipt{}
			if _, err := r.do(cmd.Context(), "GET", "/sluice/v1/erasures/"+url.PathEscape(args[0]), nil, receipt); err != nil {
				return err
			}
			return a.printReceipt(receipt)
		}

		all := []erase.Receipt{}
		if _, err := r.do(cmd.Context(), "GET", "/sluice/v1/erasures", nil, &all); err != nil {
			return err
		}
		if a.output == "json" {
			return a.json(all)
		}

		var rows [][]string
		for _, x := range all {
			rows = append(rows, []string{x.ID, x.Table, timeText(x.Requested), x.By, strconv.Itoa(x.Keys), x.State,
				cmp.Or(x.Column, x.Where)})
		}
		return a.columns([]string{"ERASURE", "TABLE", "REQUESTED", "BY", "KEYS", "STATE", "COLUMN"}, rows)
	}
	return c
}
