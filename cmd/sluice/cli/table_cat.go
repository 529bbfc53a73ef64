package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // zones, wherever the program runs
	"unicode/utf8"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql"
)

// rowFlags select the rows of a table that a command reads.
type rowFlags struct {
	versionFlags
	columns []string
	where   string
	zone    string
	limit   int64
	bar     *progress // of the rows that are read; may be nil
}

func (f *rowFlags) add(c *cobra.Command) {
	f.versionFlags.add(c)
	c.Flags().StringSliceVar(&f.columns, "columns", nil, "columns to read, separated by commas (default: all)")
	c.Flags().StringVar(&f.where, "where", "", "rows to read: an SQL condition, such as \"status IN ('PAID', 'SENT') AND NOT (total < 100 "+
		"OR shipped_on IS NULL)\"")
	c.Flags().StringVar(&f.zone, "zone", "UTC", "time zone of the writers, such as Europe/Berlin: older writers stored timestamp partition "+
		"values in local time, without a zone")
	c.Flags().Int64Var(&f.limit, "limit", 0, "maximum number of rows; 0: all")
}

// scan returns the names of the columns, then each row as canonical JSON, which is only valid during the call.
func (f *rowFlags) scan(ctx context.Context, s *delta.Snapshot, begin func(columns []string), row func(line []byte) error) error {
	o := rows.Options{Columns: f.columns, Reuse: true}
	sc, err := o.Schema(s)
	if err != nil {
		for _, name := range f.columns {
			if meant := nearest(name, columnNames(s.Schema())); meant != "" && s.Schema().Index(name) < 0 {
				return unknownName("column", name, []string{meant}, "")
			}
		}
		return fmt.Errorf("%w; available: %s", err, strings.Join(columnNames(s.Schema()), ", "))
	}

	if f.where != "" {
		o.Where, err = sql.Condition(f.where, s.Schema())
		if err != nil {
			return usageError{fmt.Errorf("--where: %w", err)}
		}
	}

	o.Zone, err = time.LoadLocation(f.zone)
	if err != nil {
		return usageError{fmt.Errorf("--zone: %w", err)}
	}

	begin(columnNames(sc))
	var line []byte
	n := int64(0)
	total, exact := s.NumRecords()
	if f.limit > 0 {
		total = min(total, f.limit)
	}
	if !exact || f.where != "" { // the number of rows is not known in advance
		total = 0
	}

	for batch, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return s.ExplainExpiry(ctx, err)
		}

		for i := range int(batch.Record.NumRows()) {
			if f.limit > 0 && n >= f.limit {
				return nil
			}

			line, err = columnar.AppendCanonicalJSON(line[:0], batch.Record, sc, i)
			if err != nil {
				return err
			}
			if err := row(line); err != nil {
				return err
			}
			n++
		}

		f.bar.set(n, total)
	}

	return ctx.Err()
}

// changes prints the row changes of a range of versions.
func (f *rowFlags) changes(ctx context.Context, t *delta.Table, feed string, p printer) error {
	if f.version >= 0 || f.asOf != "" || f.where != "" || f.zone != "UTC" {
		return usagef("--cdf cannot be combined with --version, --as-of, --where or --zone")
	}

	from, to, _ := strings.Cut(feed, ":")
	o := cdf.Options{To: -1, Columns: f.columns}
	var err error
	o.From, err = strconv.ParseInt(from, 10, 64)
	if err == nil && to != "" {
		o.To, err = strconv.ParseInt(to, 10, 64)
	}
	if err != nil || o.From < 0 {
		return usagef("--cdf is %q: use FROM:TO with two versions", feed)
	}

	shape, err := cdf.Shape(ctx, t, o)
	if err != nil {
		return delta.ExplainExpiry(ctx, err)
	}
	sc, err := cdf.Schema(shape, o)
	if err != nil {
		return err
	}

	p.begin(columnNames(sc))
	var line []byte
	n := int64(0)
	for batch, err := range cdf.Read(ctx, t, o) {
		if err != nil {
			return err
		}

		for i := range int(batch.Record.NumRows()) {
			if f.limit > 0 && n >= f.limit {
				return nil
			}

			line, err = columnar.AppendCanonicalJSON(line[:0], batch.Record, sc, i)
			if err != nil {
				return err
			}
			if err := p.row(line); err != nil {
				return err
			}
			n++
		}
	}

	return ctx.Err()
}

func columnNames(s schema.Schema) []string {
	out := make([]string, 0, len(s.Fields))
	for _, f := range s.Fields {
		out = append(out, f.Name)
	}
	return out
}

func (a *app) tableCat() *cobra.Command {
	var f rowFlags
	var sorted bool
	var feed string
	c := &cobra.Command{
		Use:   "cat TABLE",
		Short: "Print the rows of a table",
		Args:  cobra.ExactArgs(1),
		Long: "Print the rows of a table, in the order of its files.\n\n" +
			"With --output json each row is a line of canonical JSON: sorted keys, no white space, decimals as strings with their scale,\n" +
			"binary as base64, timestamps with six digits in UTC, maps as sorted pairs. Two tables have the same rows if and only if\n" +
			"their sorted lines are equal, whichever engine wrote them.",
		Example: "  sluice table cat orders --where \"status = 'PAID'\" --columns id,total --limit 10\n" +
			"  sluice table cat s3://bucket/lake/silver/orders --version 7 --output json --sort",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if sorted || !isTerminal(a.Out) { // otherwise the rows themselves show the progress
				f.bar = a.progress("reading rows", countText)
			}

			out := bufio.NewWriterSize(a.Out, 1<<16)
			p := printer(&jsonLines{out: out})
			if a.output == "text" {
				p = &textRows{out: out}
			}
			if sorted {
				p = &sortedRows{next: p, limit: f.limit}
				f.limit = 0
			}
			var err error

			if feed != "" {
				var t *delta.Table
				t, err = openTable(ctx, args[0])
				if err != nil {
					return err
				}
				err = f.changes(ctx, t, feed, p)
			} else {
				var s *delta.Snapshot
				s, err = f.open(ctx, args[0])
				if err != nil {
					return err
				}
				err = f.scan(ctx, s, p.begin, p.row)
			}

			f.bar.done()
			if err == nil {
				err = p.end()
			}
			if flush := out.Flush(); err == nil { // rows before the error are rows of the table too
				return flush
			}
			return tableError(args[0], err)
		},
	}

	f.add(c)
	c.Flags().StringVar(&feed, "cdf", "", "FROM:TO: print the row changes of these versions, inclusive, instead of rows; TO may be omitted")
	c.Flags().BoolVar(&sorted, "sort", false, "sort the lines by bytes, to compare tables")
	return c
}

// printer receives the names of the columns and then rows as canonical JSON.
type printer interface {
	begin(columns []string)
	row(line []byte) error
	end() error
}

type jsonLines struct{ out *bufio.Writer }

func (j *jsonLines) row(line []byte) error {
	if _, err := j.out.Write(line); err != nil {
		return err
	}
	return j.out.WriteByte('\n')
}

func (j *jsonLines) begin([]string) {}
func (j *jsonLines) end() error     { return nil }

type sortedRows struct {
	next  printer
	limit int64 // 0: all
	lines []string
}

func (s *sortedRows) begin(columns []string) { s.next.begin(columns) }

func (s *sortedRows) row(line []byte) error {
	s.lines = append(s.lines, string(line))
	return nil
}

func (s *sortedRows) end() error {
	slices.Sort(s.lines)
	if s.limit > 0 && int64(len(s.lines)) > s.limit {
		s.lines = s.lines[:s.limit]
	}
	for _, l := range s.lines {
		if err := s.next.row([]byte(l)); err != nil {
			return err
		}
	}

	return s.next.end()
}

// textRows prints rows in columns whose widths fit the first rows. It buffers only these.
type textRows struct {
	out   *bufio.Writer
	held  [][]string
	width []int
	cols  []string
	n     int64
	// fit is the maximum width of a line, 0: any. If tall is set, wider rows are printed with a line for each column.
	fit  int
	tall bool
	// uncut keeps long cells whole.
	uncut bool
}

const (
	heldRows = 200
	maxCell  = 48
)

func (t *textRows) begin(columns []string) { t.cols = columns }

func (t *textRows) row(line []byte) error {
	var m map[string]json.RawMessage
	if err := json.Unmarshal(line, &m); err != nil {
		return err
	}

	cells := make([]string, len(t.cols))
	for i, c := range t.cols {
		cells[i] = cellText(m[c])
	}
	t.cells(cells)
	return nil
}

// cells adds a row as text.
func (t *textRows) cells(row []string) {
	t.held = append(t.held, row)
	t.n++
	if len(t.held) == heldRows {
		t.print()
	}
}

func (t *textRows) end() error {
	if len(t.held) > 0 || t.width == nil {
		t.print()
	}
	word := "rows"
	if t.n == 1 {
		word = "row"
	}
	_, err := fmt.Fprintf(t.out, "(%s %s)\n", countText(t.n), word)
	return err
}

// print prints the rows that are held.
func (t *textRows) print() {
	block := t.held
	t.held = t.held[:0]
	first := t.width == nil
	if first {
		t.width = make([]int, len(t.cols))
		for i, c := range t.cols {
			t.width[i] = utf8.RuneCountInString(c)
		}
	}

	if first {
		total := 2 * (len(t.cols) - 1)
		for i := range t.cols {
			for _, row := range block {
				t.width[i] = max(t.width[i], utf8.RuneCountInString(t.cell(row[i])))
			}
			total += t.width[i]
		}
		t.tall = t.fit > 0 && total > t.fit && len(t.cols) > 1
	}

	if t.tall {
		t.records(block)
		return
	}

	if first {
		t.line(t.cols)
		rule := make([]string, len(t.cols))
		for i := range rule {
			rule[i] = strings.Repeat("-", min(t.width[i], 2*maxCell))
		}
		t.line(rule)
	}

	for _, r := range block {
		t.line(r)
	}
}

// records prints rows one column a line.
func (t *textRows) records(block [][]string) {
	name := 0
	for _, c := range t.cols {
		name = max(name, utf8.RuneCountInString(c))
	}

	for k, row := range block {
		head := fmt.Sprintf("-[ %d ]", t.n-int64(len(block)-k-1))
		_, _ = t.out.WriteString(head + strings.Repeat("-", max(0, min(t.fit, name+2+maxCell)-len(head))) + "\n")
		for i, c := range t.cols {
			pad := strings.Repeat(" ", name+2-utf8.RuneCountInString(c))
			_, _ = t.out.WriteString(c + pad + cut(row[i], max(t.fit-name-2, maxCell/2)) + "\n")
		}
	}
}

// cell returns a text as its column shows it.
func (t *textRows) cell(s string) string {
	if t.uncut {
		return s
	}
	return cut(s, maxCell)
}

// cut shortens a text to n characters.
func cut(s string, n int) string {
	if utf8.RuneCountInString(s) > n {
		return string([]rune(s)[:n-1]) + "…"
	}
	return s
}

func (t *textRows) line(cells []string) {
	var b strings.Builder
	for i, c := range cells {
		c = t.cell(c)
		if i > 0 {
			b.WriteString("  ")
		}
		b.WriteString(c)
		if i < len(cells)-1 {
			b.WriteString(strings.Repeat(" ", max(0, t.width[i]-utf8.RuneCountInString(c))))
		}
	}

	b.WriteByte('\n')
	_, _ = t.out.WriteString(b.String()) // the error stays in the writer, for Flush
}

// cellText is a value as a person reads it.
func cellText(raw json.RawMessage) string {
	s := string(raw)
	if len(s) > 0 && s[0] == '"' {
		var text string
		if json.Unmarshal(raw, &text) == nil {
			s = oneLine(text)
		}
	} else if s == "null" {
		s = "NULL"
	}

	return s
}

// oneLine removes characters that would move the terminal's cursor.
func oneLine(text string) string {
	return strings.Map(func(r rune) rune {
		if r < 0x20 || (r >= 0x7f && r < 0xa0) {
			return ' '
		}
		return r
	}, text)
}
