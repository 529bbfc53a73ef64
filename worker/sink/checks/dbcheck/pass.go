package dbcheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/source/reverify"
	"sluice.io/sluice/worker/source/rowdiff"
)

// pass reads a version of silver, and a later state of the database.
type pass struct {
	*comparison
	hasSchemas bool

	// view is nil if there is no silver table. merged has its next offsets.
	view   *silver.View
	merged map[int32]int64
	// names and layout have the name at the source and the definition of each of its columns. key and skipped have indexes into them.
	names, layout []string
	key, skipped  []int
	// encoded has those skipped columns that are still compared as NULL or not NULL.
	encoded []int

	// These describe the database, once it has been read.
	columns, generated []string
	rows, unfit        int64
	unfitColumns       map[string]bool
	hasOtherKey        bool
	lacksKeyColumn     bool
	isRejected         bool
	// times has the indexes of the columns whose times are sent as text, and filled those of the new columns that have a value in some row.
	times  []int
	filled map[int]bool
}

// maxUnmerged is the number of records by which silver may be behind in a pass that need not wait. Each may add a suspect.
const maxUnmerged = rowdiff.MaxExamined / 10

// newPass waits until silver has all that its topic contains now, or with mayLag all but maxUnmerged records.
func (c *comparison) newPass(ctx context.Context, mayLag bool) (*pass, error) {
	t := c.table.silver
	offsets, err := c.stream.offsets(ctx, t.Topic)
	if err != nil {
		return nil, err
	}

	last, err := c.stream.sample(ctx, t.Topic, offsets)
	if err != nil {
		return nil, err
	}

	c.ends = offsets.ends()
	p := &pass{comparison: c, hasSchemas: !last.isSchemaless, unfitColumns: map[string]bool{}, filled: map[int]bool{}}
	if exists, err := class.TableExists(ctx, t.Lake, t.Path); !exists {
		return p, err
	}

	required := offsets.ends()
	if mayLag {
		for partition, end := range required {
			required[partition] = max(0, end-maxUnmerged/int64(len(required)))
		}
	}

	p.view, p.merged, err = t.Await(ctx, required)
	if err != nil {
		return nil, err
	}

	if c.Sink.Debezium.Router != nil && p.view.HasSeveralSources() { // Another connector may write to the topic too.
		return nil, errShared
	}

	p.names = p.view.SourceNames()
	p.key = p.view.Key()
	for i, name := range p.names {
		_, columnType := p.view.Column(i)
		p.layout = append(p.layout, name+" "+columnType.String())
		if !p.isOpaque(name) {
			continue
		}

		if slices.Contains(p.key, i) {
			return nil, fmt.Errorf("its rows cannot be identified, because Debezium changes or encodes the key column %s in its own way", name)
		}
		if p.skips(name) {
			p.skipped = append(p.skipped, i)
		}
		if p.skips(name) && !p.ignoresNulls && !hasColumn(p.table.masked, name) {
			p.encoded = append(p.encoded, i)
		}
	}

	return p, nil
}

// isOpaque reports whether a column may look different in silver although it is right.
func (p *pass) isOpaque(name string) bool {
	return hasColumn(p.table.Opaque, name) || hasColumn(p.table.masked, name)
}

// skips reports whether the values of a column are left out of the comparison.
func (p *pass) skips(name string) bool {
	if p.doubtsOpaque {
		return hasColumn(p.table.masked, name)
	}
	return p.isOpaque(name)
}

func hasColumn(columns []string, name string) bool {
	return slices.ContainsFunc(columns, func(column string) bool { return name == column || name == avroName(column) })
}

// sides returns the rows of the database and of silver. If silver is missing or rejects rows, they are not compared one by one.
func (p *pass) sides(ctx context.Context) []rowdiff.Source {
	inDatabase := func(each func(rowdiff.Row)) error {
		err := p.read(ctx, func(ctx context.Context, rows *rowdiff.Converter, scan capture.Scan) error {
			return rows.ConvertAll(ctx, scan, func(row rowdiff.Row) {
				p.rows++
				if p.view != nil {
					p.noteFilled(row)
					row = p.comparable(row)
					p.countUnfit(row)
					each(row)
				}
			})
		})
		if errors.Is(err, rowdiff.ErrRejected) {
			p.isRejected = true
			return nil
		}
		return err
	}

	inSilver := func(each func(rowdiff.Row)) error {
		if p.view == nil || p.isRejected {
			return nil
		}
		return p.table.silver.Rows(ctx, p.view, func(row rowdiff.Row) { each(p.comparable(row)) })
	}
	return []rowdiff.Source{inDatabase, inSilver}
}

// comparable removes the skipped columns from a row, and those that silver does not have. So a verdict never shows their values.
func (p *pass) comparable(row rowdiff.Row) rowdiff.Row {
	isLeftOut := func(i int) bool { return i >= len(p.names) || slices.Contains(p.skipped, i) }
	notNull := slices.DeleteFunc(slices.Clone(p.encoded), func(i int) bool { return !hasValue(row, i) })

	row.Values = row.Values[:len(p.names)]
	for _, i := range p.skipped {
		row.Values[i] = connectors.Value{}
	}
	for _, i := range p.times {
		row.Values[i].Str = withoutTrailingZeros(row.Values[i].Str)
	}

	maps.DeleteFunc(row.Rescued, func(i int, _ string) bool { return isLeftOut(i) })
	row.Unfit = slices.DeleteFunc(row.Unfit, isLeftOut)

	for _, i := range notNull {
		if row.Rescued == nil {
			row.Rescued = map[int]string{}
		}
		row.Rescued[i] = "not null" // Unlike a value, this text fits a column of any type.
	}
	return row
}

// hasValue reports whether a column is not NULL at the source, even if its value does not fit silver.
func hasValue(row rowdiff.Row, column int) bool {
	_, isRescued := row.Rescued[column]
	return isRescued || row.Values[column].State == connectors.Present || slices.Contains(row.Unfit, column)
}

func (p *pass) countUnfit(row rowdiff.Row) {
	if len(row.Unfit) > 0 {
		p.unfit++
	}
	for _, i := range row.Unfit {
		p.unfitColumns[p.names[i]] = true
	}
}

// read opens a transaction in the database, and ends it as soon as use returns or a migration waits for it.
func (p *pass) read(ctx context.Context, use func(context.Context, *rowdiff.Converter, capture.Scan) error) error {
	cfg := p.table.silver.ForJSON()
	cfg.Format = "debezium" // The encoder writes whole events, even if those in the topic are flattened.
	decoder, err := p.NewDecoder(cfg)
	if err != nil {
		return err
	}

	decoder, err = p.table.silver.WithoutErased(ctx, decoder)
	if err != nil {
		return err
	}

	if p.readLimit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, p.readLimit, reverify.ErrTooSlow)
		defer cancel()
	}
	began := time.Now()
	defer func() { p.busy += time.Since(began) }()

	cut, err := p.db.Peek(ctx, p.table.ID)
	if err == nil {
		defer cut.Close()
		err = class.Beside(ctx, func(ctx context.Context) error {
			scan, err := cut.Scan(ctx, 0, p.table.ID, "")
			if err != nil {
				return err
			}
			return use(ctx, p.table.silver.NewConverter(p.newEncoder(), decoder, cut, p.view), p.asDebezium(scan))
		}, func(ctx context.Context) error { return watchLock(ctx, cut, p.table.ID) })
	}

	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (p *pass) newEncoder() *capture.Encoder {
	options := p.source
	options.KeySchemas = p.hasSchemas
	options.ValueSchemas = p.hasSchemas
	return capture.NewEncoder(&options, p.db.Dialect(), 1)
}

// watchLock fails once a session waits for a lock that the cut holds.
func watchLock(ctx context.Context, cut capture.Cut, id capture.TableID) error {
	if locking, ok := cut.(capture.LockingCut); ok {
		if err := locking.WatchLock(ctx, id); ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// verdict returns what the pass has found, apart from the keys that differ.
func (p *pass) verdict() capture.Verdict {
	v := capture.Verdict{Table: p.table.name(), Path: p.table.silver.Path, Version: -1, Rows: p.rows, GeneratedColumns: p.generated}
	v.SkippedColumns = slices.DeleteFunc(slices.Clone(p.columns), func(name string) bool { return !p.skips(name) })
	if p.view == nil {
		v.Missing = p.rows
		return v
	}

	v.Version = p.view.Version()
	if p.isRejected {
		v.Rows = max(p.rows+1, p.table.Rows)
		v.Different = 1
		v.Partial = true
		v.Outdated = []string{"silver rejects the rows, because their key or their columns have changed"}
		return v
	}

	v.MissingColumns = slices.DeleteFunc(p.view.MissingColumns(), p.mayBeUnsent)
	v.UnsentColumns = slices.DeleteFunc(slices.Clone(v.SkippedColumns), func(name string) bool {
		return slices.Contains(p.names, name) || slices.Contains(p.names, avroName(name)) || slices.Contains(v.MissingColumns, name)
	})

	v.Outdated = p.outdated()
	if p.rows == 0 && len(v.MissingColumns)+len(v.Outdated) > 0 { // No event describes the columns of an empty table.
		v.MissingColumns = nil
		v.Outdated = []string{"the table is empty, so silver keeps its earlier columns and key until a row arrives"}
	}

	v.OnlyUnfit = p.unfit > 0 && v.Equal()
	v.Unfit = p.unfit
	v.UnfitColumns = slices.Sorted(maps.Keys(p.unfitColumns))
	v.Different = p.unfit
	return v
}

// mayBeUnsent reports whether Debezium may leave a column out because it does not know its type.
func (p *pass) mayBeUnsent(name string) bool {
	return p.isOpaque(name) && !p.Sink.Debezium.IsMySQL && (p.ignoresNulls || !p.sendsUnknownTypes())
}

func (c *Checker) sendsUnknownTypes() bool {
	return strings.EqualFold(c.Sink.Debezium.Get("include.unknown.datatypes"), "true")
}

// outdated describes what silver has kept of an earlier definition of the table.
func (p *pass) outdated() (changes []string) {
	dropped, retyped := p.view.Outdated()
	for _, i := range dropped {
		isMetadata := strings.HasPrefix(p.names[i], "__") // Flattened events have fields such as __op.
		if !isMetadata && !slices.ContainsFunc(p.table.Columns, func(c capture.EntryColumn) bool { return c.Name == p.names[i] }) {
			changes = append(changes, "column "+p.names[i]+" was dropped or renamed")
		}
	}

	for _, i := range retyped {
		if !p.skips(p.names[i]) {
			changes = append(changes, "column "+p.names[i]+" has another type")
		}
	}

	// A transform may supply a key column that the database lacks. Otherwise silver refuses even the made-up row that shows the layout.
	tookRow := slices.ContainsFunc(p.names, func(name string) bool { return p.view.Supplied(name) >= 0 })
	if p.hasOtherKey || (p.lacksKeyColumn && !tookRow) {
		changes = append(changes, "the key is now ("+strings.Join(p.table.Key, ", ")+")")
	}
	return changes
}

// compareLayout compares only the columns and the key of the table, and reads none of its rows.
func (c *comparison) compareLayout(ctx context.Context) (capture.Verdict, error) {
	p, err := c.newPass(ctx, false)
	if err != nil {
		return capture.Verdict{}, err
	}

	p.rows = max(c.table.Rows, 1) // The estimate may be missing.
	err = p.read(ctx, func(_ context.Context, rows *rowdiff.Converter, scan capture.Scan) error {
		rows.DescribeEmpty(scan)
		return nil
	})
	return p.verdict(), err
}
