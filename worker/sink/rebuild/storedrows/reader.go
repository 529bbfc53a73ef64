package storedrows

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
)

// This file reads the old table in *pieces*, each of which becomes one commit to the new table. That commit also has the position of the
// next row and the counts of the rows' fates, so that a new owner continues exactly there (D1).
//
// Each of these numbers is a progress key: a batch names it, and has its new value as the Version. A batch's rows are in a *pack*, a
// compact list of changes.

// A position is the index of a file, shifted by rowBits, plus the number of a row in it. End follows all others.
const (
	rowBits = 36
	End     = math.MaxInt64
)

// A batch has one row for each batchRowBytes of the piece's budget, within these limits. A large one has more rows for each partition.
const minBatchRows, maxBatchRows, batchRowBytes = 2048, 20_000, 1 << 10

// source is that of all changes. It names no table, so the events that follow do not count as those of a second one.
var source = &connectors.Source{Connector: config.AppendFormat}

// RowError reports a row that cannot be given the new properties. It cannot become a dead letter, since its record is gone.
type RowError struct {
	// Record has the topic, the partition and the offset of the row.
	Record *connectors.Record
	Err    error
}

// Error implements error.
func (e *RowError) Error() string {
	row := "an imported row"
	if e.Record.Offset >= 0 {
		row = "the row " + e.Record.EventID()
	}
	return fmt.Sprintf("%s does not fit the properties, and has no record that could become a dead letter: %s", row, redact.Text(e.Err))
}

// Rejection returns the RowError for a row that the new table would turn into a dead letter.
func Rejection(letter connectors.DeadLetter) *RowError {
	return &RowError{Record: letter.Record, Err: errors.New(letter.Reason)}
}

// Unwrap returns the cause.
func (e *RowError) Unwrap() error { return e.Err }

// Reader returns the rows of a Source as batches for the new table. It keeps no file open between calls.
type Reader struct {
	*Source
	// Moved, if not nil, is called whenever rows have been read.
	Moved func()
	// Layout, if not nil, is that method of the new table's Merger. It enables the shortcut (shortcut.go).
	Layout func(topic string) *silver.Layout

	// end is the position after the last row.
	end    int64
	log    *slog.Logger
	files  []*delta.Add
	layout *rowMapping
	chains map[int]*smt.Stored // by group
	// columns names the columns that are read, and inBatch has the index in that list for each column of the table.
	columns []string
	inBatch []int
	// routes has the names that the topics have in expressions.
	routes map[string]route
	// named is the result of namedSource.
	named *connectors.Source
	// oldExpiry and newExpiry apply the retentions of both tables at the same moment.
	oldExpiry, newExpiry *expiry
}

type route struct{ topic, routed string }

// NewReader returns a Reader of a Source.
func NewReader(s *Source, log *slog.Logger) *Reader {
	byAge := func(a, b *delta.Add) int {
		return cmp.Or(cmp.Compare(a.ModificationTime, b.ModificationTime), strings.Compare(a.Path, b.Path))
	}

	now := time.Now()
	old, next := s.Retentions()
	r := &Reader{
		Source:    s,
		end:       End,
		log:       log,
		files:     slices.SortedFunc(s.Table.Files(), byAge),
		layout:    newLayout(s.Table.Schema(), s.transformConfigsOfRows(), s.Config.TransformConfig()),
		chains:    map[int]*smt.Stored{},
		routes:    map[string]route{},
		named:     namedSource(s.Config, s.Topics, s.Table.Table().Path()),
		oldExpiry: newExpiry(s.Table, old, now),
		newExpiry: newExpiry(s.Table, next, now),
	}

	r.chooseColumns()
	return r
}

// chooseColumns makes the Reader read the columns that its layout and the retentions need.
func (r *Reader) chooseColumns() {
	l := r.layout
	needed := append([]int{l.operation, l.timestamp, l.eventID, l.sequence, l.rescued, r.oldExpiry.column, r.newExpiry.column}, l.at...)

	r.columns = []string{}
	r.inBatch = slices.Repeat([]int{-1}, len(r.Table.Schema().Fields))
	for at, field := range r.Table.Schema().Fields {
		if slices.Contains(needed, at) {
			r.inBatch[at] = len(r.columns)
			r.columns = append(r.columns, field.Name)
		}
	}
}

// piece collects the changes for one merge.
type piece struct {
	packer packed.Packer
	// shortcut is nil if all rows go into the packer. shortcutBytes is its size after the last batch.
	shortcut      *shortcut
	shortcutBytes int64
	// maxRows limits rows, unless it is 0.
	maxRows int64
	// rows counts the rows that were taken, also those that the filter has dropped.
	rows int64
	// These count the rows that the new table does not get from the copy.
	inBronze, filtered, expired, newRetention, missing int64
	// onlyCounts is set for a forecast, which needs no changes.
	onlyCounts bool
	// skipsImported leaves out the rows that no record has brought.
	skipsImported bool
	// unfit is Forecast.Unfit.
	unfit map[string]int64
	// next is the position after the last row that was read.
	next int64
}

func (p *piece) isFull(budget int64) bool {
	return p.packer.Bytes()+p.shortcutBytes >= budget || (p.maxRows > 0 && p.rows >= p.maxRows)
}

// Next returns the batches with the next rows, which take about budget bytes. merged returns the progress of the new table, which says
// where to continue. The batches move progress.CopyPositionKey, the last of them to End, or to the end of the Increment.
func (r *Reader) Next(ctx context.Context, merged func(progressKey string) int64, budget int64) ([]silver.Batch, error) {
	p := &piece{next: max(0, merged(progress.CopyPositionKey))}
	// A negative position means that this is the first piece.
	if merged(progress.CopyPositionKey) < 0 {
		keeps, err := r.keepsColumns(ctx)
		if err != nil {
			return nil, err
		}
		if keeps {
			r.describe(p)
		}
	}

	if r.mayTakeShortcut() {
		p.shortcut = r.newShortcut(merged)
		if merged(progress.CopyPositionKey) < 0 {
			p.maxRows = firstRows
		}
	}

	if err := r.fill(ctx, p, budget); err != nil {
		return nil, err
	}
	p.next = min(p.next, r.end)

	if p.rows > 0 && r.Config.SilverFilter != "" { // The new table must know that a filter has dropped events, now or when they arrived.
		marker := r.control(connectors.OtherControl)
		marker.Filtered = true
		p.packer.Add([]connectors.Change{marker})
	}

	batches := append(p.counts(merged), silver.Batch{ProgressKey: progress.CopyPositionKey, Version: p.next})
	for _, pack := range p.packer.Take() {
		batches = append(batches, silver.Batch{ProgressKey: progress.CopyPositionKey, Version: p.next, Pack: pack})
	}

	written, err := p.shortcut.batches(ctx, p.next)
	return append(batches, written...), err
}

// NextMissing is like Next for a table that has all rows but those of some records. The batches move a progress key of the caller's from a
// position, which is negative at first.
func (r *Reader) NextMissing(ctx context.Context, progressKey string, position, budget int64) ([]silver.Batch, error) {
	p := &piece{next: max(0, position), skipsImported: true}
	if err := r.fill(ctx, p, budget); err != nil {
		return nil, err
	}

	batches := []silver.Batch{{ProgressKey: progressKey, Version: p.next}}
	for _, pack := range p.packer.Take() {
		batches = append(batches, silver.Batch{ProgressKey: progressKey, Version: p.next, Pack: pack})
	}
	return batches, nil
}

// counts returns the batches that add the numbers of a piece to those of the new table.
func (p *piece) counts(merged func(progressKey string) int64) (batches []silver.Batch) {
	for progressKey, n := range map[string]int64{
		progress.CopyRowsKey:       p.rows,
		rebuildlog.InBronzeKey:     p.inBronze,
		rebuildlog.FilteredKey:     p.filtered,
		rebuildlog.ExpiredKey:      p.expired,
		rebuildlog.NewRetentionKey: p.newRetention,
		rebuildlog.MissingKey:      p.missing,
	} {
		batches = append(batches, silver.Batch{ProgressKey: progressKey, Version: max(0, merged(progressKey)) + n})
	}

	return batches
}

// fill adds rows to a piece until it is full or the table ends.
func (r *Reader) fill(ctx context.Context, p *piece, budget int64) error {
	for p.next != End && !p.isFull(budget) {
		if err := r.readFile(ctx, p, budget); err != nil {
			return err
		}
	}
	return nil
}

// control returns a change without a row.
func (r *Reader) control(kind connectors.ControlKind) connectors.Change {
	return connectors.Change{
		Kind:        connectors.Control,
		ControlKind: kind,
		Record:      &connectors.Record{Topic: r.Topics[0], Offset: -1, TimestampMs: -1},
		Source:      source,
	}
}

// describe adds a change that creates the new table with the columns of the old one, even if it gets no row.
func (r *Reader) describe(p *piece) {
	c := r.control(connectors.Description)
	c.After = r.layout.row(slices.Repeat([]connectors.Value{connectors.NullValue()}, len(r.layout.shape.Names)), "")

	// If the chain refuses the NULLs, the table gets its columns from the first row instead.
	chain, err := r.chainOf(r.importedGroup() - 1)
	if err != nil {
		return
	}
	if _, err := r.apply(chain, &c); err == nil {
		p.packer.Add([]connectors.Change{c})
	}
}

// readFile adds the rows of the file at the piece's position, until the file ends or the piece is full.
func (r *Reader) readFile(ctx context.Context, p *piece, budget int64) error {
	index := p.next >> rowBits
	if index >= int64(len(r.files)) {
		p.next = End
		return nil
	}

	f, from := r.files[index], p.next-index<<rowBits
	skipFile := func(count *int64) error {
		n, err := CountRows(ctx, r.Table, f)
		*count += n
		p.next = (index + 1) << rowBits
		return err
	}
	if from == 0 && r.isAllInBronze(ctx, f) {
		return skipFile(&p.inBronze)
	}

	o := rows.Options{
		Columns:   r.columns,
		Files:     []*delta.Add{f},
		From:      from,
		Parallel:  1,
		BatchRows: int(min(max(budget/batchRowBytes, minBatchRows), maxBatchRows)),
		Positions: true,
		Reuse:     true,
	}

	for batch, err := range rows.Scan(ctx, r.Table, o) {
		if err != nil && !r.isLost(ctx, f, err) {
			return fmt.Errorf("read %s of %s: %w", f.Path, r.Table.Table().URL(), err)
		}
		if err != nil {
			r.log.Warn("a file of the table is lost, so its rows cannot be copied", "file", f.Path, "error", err)
			return skipFile(&p.missing)
		}

		if r.Moved != nil {
			r.Moved()
		}

		if err := r.addBatch(ctx, p, batch, index<<rowBits, budget); err != nil {
			return err
		}
		if p.isFull(budget) {
			return nil
		}
	}

	p.next = (index + 1) << rowBits
	return nil
}

func (r *Reader) routeOf(topic string) route {
	known, ok := r.routes[topic]
	if !ok {
		topic = strings.Clone(topic) // The memory of the batch is reused.
		known = route{topic: topic, routed: r.Config.SilverTopic(topic)}
		r.routes[topic] = known
	}
	return known
}

// chainOf returns the steps of the new configuration, such as masks, that a group of rows has not had yet. A group has the rows that were
// written with the same properties. Groups are numbered from the oldest, and imported rows come last.
func (r *Reader) chainOf(group int) (*smt.Stored, error) {
	if r.chains[group] == nil {
		chain, err := r.Config.StoredChain(r.transformConfigOf(group), r.mayBeMasked(group))
		if err != nil {
			return nil, err
		}
		r.chains[group] = chain
	}
	return r.chains[group], nil
}
