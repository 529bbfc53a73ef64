package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/text/textfile"
)

func (a *app) sqlCommand() *cobra.Command {
	var memory, dialect, gold string
	var params []string
	var spreadsheet, latest bool
	c := &cobra.Command{
		Use:   "sql QUERY",
		Short: "Run a SELECT over Delta tables",
		Args: func(cmd *cobra.Command, args []string) error {
			if gold == "" {
				return cobra.ExactArgs(1)(cmd, args)
			}
			if len(args) > 0 {
				return usagef("--gold takes the query from the connector: remove the QUERY")
			}
			return nil
		},
		Long: "Run a SELECT over Delta tables. Refer to a table by its full name in the lake (silver.\"shop.public.orders\"), by the\n" +
			"last part of that name (orders), or by its path or URL in double quotes. SHOW TABLES lists the tables, and DESCRIBE\n" +
			"orders lists the columns of a table.\n\n" +
			"Use @FILE to read the query from a file, or - to read it from standard input. The query runs locally, or on the node\n" +
			"if only the node can read the lake.\n" +
			"Text output truncates long values unless the result has a single column. -o csv and -o json never truncate values.",
		Example: "  sluice sql 'SELECT status, count(*), sum(total) FROM orders GROUP BY status'\n  sluice sql -o csv @report.sql\n" +
			"  sluice sql --lake s3://bucket/lake 'SELECT * FROM gold.revenue AS OF 812 ORDER BY day LIMIT 10'",
	}

	a.restFlag(c)
	a.lakeFlag(c)
	c.Flags().StringVarP(&a.output, "output", "o", "text", "text, json (one row a line), csv, arrow (a stream) or parquet")
	c.Flags().StringVar(&memory, "memory", "512Mi", "memory limit for joins, groups and sorting, such as 2Gi; a bare number is MiB")
	c.Flags().StringArrayVar(&params, "param", nil, "value for the next ? in the query, as text; may be repeated")
	c.Flags().StringVar(&dialect, "dialect", "", "SQL dialect: sluice, or postgres for PostgreSQL-compatible results (default: the node's "+
		"query.dialect)")
	c.Flags().StringVar(&gold, "gold", "", "run the query of this gold connector instead of QUERY, to see the value on which it fails")
	c.Flags().BoolVar(&spreadsheet, "spreadsheet", false, "with -o csv: put ' before any text that a spreadsheet would interpret as a "+
		"formula")
	c.Flags().BoolVar(&latest, "latest", false, "read the newest version of each table, even if it contains parts of transactions")
	kinds := map[string]format.Kind{
		"text":    format.Lines,
		"json":    format.Lines,
		"csv":     format.CSV,
		"arrow":   format.Arrow,
		"parquet": format.Parquet,
	}

	c.PersistentPreRunE = func(*cobra.Command, []string) error {
		if kinds[a.output] == "" {
			return usagef("--output is %q: use text, json, csv, arrow or parquet", a.output)
		}
		if spreadsheet {
			if a.output != "csv" {
				return usagef("--spreadsheet is for CSV: add -o csv")
			}
			kinds["csv"] = format.Spreadsheet
		}

		if isTerminal(a.Out) && (a.output == "arrow" || a.output == "parquet") {
			return usagef("%s cannot be printed to a terminal: redirect it to a file with >", a.output)
		}
		return nil
	}

	c.RunE = func(cmd *cobra.Command, args []string) error {
		limit, ok := textfile.Size(memory)
		if strings.Trim(memory, "0123456789") == "" {
			limit, ok = textfile.Size(memory + "Mi")
		}
		if !ok || limit < 1<<20 {
			return usagef("--memory is %q: use a size such as 2Gi, at least 1Mi", memory)
		}

		text, err := a.chosenQuery(cmd.Context(), gold, args)
		if err != nil {
			return err
		}

		o := sql.Options{Now: time.Now(), NewViewer: serde.NewViewer, Memory: limit}
		o.Dialect, err = a.dialect(cmd.Context(), dialect)
		if err != nil {
			return err
		}

		for _, p := range params {
			o.Params = append(o.Params, syntax.Literal{Kind: syntax.String, Text: p})
		}
		tables := &queryTables{isForQuery: true, a: a, lake: a.givenLake()}
		defer tables.close()

		if !latest {
			o.States = sql.NewStates(tables.stateStores)
		}

		watched, reportMissing := tables.watchFiles(cmd.Context())
		err = a.query(watched, text, tables, o, kinds[a.output])
		reportMissing()
		if tables.remote && !cmd.Flags().Changed("memory") {
			err = a.queryNode(cmd.Context(), text, params, o, kinds[a.output])
		}
		if err != nil {
			return withLine(err, text)
		}

		fmt.Fprint(a.Err, tables.warnings(cmd.Context(), text))
		return nil
	}
	return c
}

var atCharacter = regexp.MustCompile(`\(at character (\d+)`)

// withLine returns an error that names the line instead of the character, if the query has several.
func withLine(err error, query string) error {
	m := atCharacter.FindStringSubmatch(err.Error())
	if m == nil || !strings.Contains(strings.TrimSpace(query), "\n") {
		return err
	}
	at, _ := strconv.Atoi(m[1]) // they are digits
	runes := []rune(query)
	line := 1 + strings.Count(string(runes[:max(0, min(at-1, len(runes)))]), "\n")
	return errors.New(strings.Replace(err.Error(), m[0], fmt.Sprintf("(in line %d", line), 1))
}

// protectComment returns the arguments of the program with a space before a query that begins with a comment, which is not a flag.
func protectComment(args []string) []string {
	args = slices.Clone(args)
	for i := 1; i < len(args) && args[0] == "sql"; i++ {
		name, _, _ := strings.Cut(args[i], "=")
		if strings.HasPrefix(name, "--") && strings.ContainsAny(name, " \n") && args[i-1] != "--param" {
			args[i] = " " + args[i]
		}
	}
	return args
}

// chosenQuery returns the query of a gold connector if one is named, and otherwise that of the argument.
func (a *app) chosenQuery(ctx context.Context, gold string, args []string) (string, error) {
	if gold == "" {
		return a.queryText(args[0])
	}

	var props map[string]string
	if err := a.get(ctx, connectorPath(gold, "/config"), &props); err != nil {
		return "", err
	}
	if props["gold.query"] == "" {
		return "", usagef("connector %s has no gold.query: give --gold the name of a gold connector", gold)
	}
	return props["gold.query"], nil
}

// queryText returns the query that an argument is or names.
func (a *app) queryText(arg string) (string, error) {
	if arg == "-" {
		b, err := io.ReadAll(a.In)
		if err != nil {
			return "", err
		}
		return textfile.Decode("", b)
	}

	if file, ok := strings.CutPrefix(arg, "@"); ok {
		return textfile.Read(file)
	}
	if strings.HasSuffix(arg, ".sql") && !strings.ContainsAny(arg, " \t\n") {
		return "", usagef("%s is not a query; to run that file, write @%s", arg, arg)
	}
	return arg, nil
}

// query runs a query in this process, and prints its result.
func (a *app) query(ctx context.Context, text string, tables *queryTables, o sql.Options, kind format.Kind) error {
	show, err := syntax.ReadShow(text)
	if err != nil {
		return err
	}
	if show != nil {
		return a.show(ctx, show, tables, kind)
	}

	q, err := sql.Prepare(ctx, text, tables, o)
	if err != nil {
		return err
	}
	defer a.printStateWarning(q.Choice().Warning(time.Now()))

	if a.output == "text" {
		defer a.printHint(q.Hint())
		return a.printRows(q.Schema(), format.Rows(q.Schema(), q.Run(ctx)), len(q.Schema().Fields) == 1)
	}
	_, err = format.Write(a.Out, kind, q.Schema(), q.Run(ctx))
	return err
}

// printRows prints rows in columns. On a terminal, rows that are too wide are printed with a line for each column.
func (a *app) printRows(s schema.Schema, rows iter.Seq2[[]string, error], uncut bool) error {
	out := bufio.NewWriterSize(a.Out, 1<<16)
	p := &textRows{out: out, fit: a.size().Width, uncut: uncut}
	p.begin(columnNames(s))
	var err error
	for row, wrong := range rows {
		if err = wrong; err != nil {
			break
		}
		for c := range row {
			row[c] = oneLine(row[c])
		}
		p.cells(row)
	}

	if err == nil {
		err = p.end()
	}
	if flush := out.Flush(); err == nil {
		return flush
	}
	return err
}

// show answers SHOW TABLES and DESCRIBE.
func (a *app) show(ctx context.Context, s *syntax.Show, tables *queryTables, kind format.Kind) error {
	sc, recs, err := sql.Show(ctx, s, tables, tables.paths)
	if err != nil {
		return err
	}
	if a.output == "text" {
		return a.printRows(sc, format.Rows(sc, recs), true)
	}
	_, err = format.Write(a.Out, kind, sc, recs)
	return err
}
