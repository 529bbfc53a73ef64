package silver

import (
	"context"
	"fmt"
	"maps"
	"math"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/timetext"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/known"
)

// Rows expire after silver.retention.ms. A pass reads the time column of the files whose statistics allow for an expired row, so nothing is
// deleted on the word of statistics. A file whose other rows will soon expire too is left until it can be dropped whole.

// reasonRetention marks the commits that delete expired rows.
const reasonRetention = "retention"

// timeBytes is what the time of one row counts towards Maintenance.PieceBytes, which limits a step of a pass.
const timeBytes = 8

// expiryState is what the Merger remembers between passes.
type expiryState struct {
	nextPass time.Time
	// began is the moment of the unfinished pass, or zero. If its steps used the present, they would always find further rows.
	began time.Time
	// spans has the times of the files that were read and left as they are, by path.
	spans map[string]timeSpan
}

// timeSpan is the range of the times in a file, in µs. If a row has no time, newest is the largest number.
type timeSpan struct{ oldest, newest int64 }

// expiryDue reports whether it is time to look for expired rows. A replacement keeps its rows until they are accounted for.
func (m *Merger) expiryDue() bool {
	return m.Config.SilverRetention > 0 && !m.rebuilding() && !m.now().Before(m.expiry.nextPass)
}

// withRetention returns the properties of the table with the configured retention, and reports whether that is a change.
func (m *Merger) withRetention(properties rebuildlog.Properties) (map[string]string, bool) {
	retention := rebuildlog.RetentionOf(m.Config)
	if properties.HasRetention(retention) {
		return properties, false
	}

	properties = maps.Clone(properties)
	properties.SetRetention(retention)
	return properties, true
}

// checkRetention refuses the retention of a rebuild that was given up.
func (m *Merger) checkRetention(snap *delta.Snapshot) error {
	properties, retention := rebuildlog.Of(snap), rebuildlog.RetentionOf(m.Config)
	if !properties.RefusesRetention(retention) {
		return nil
	}

	had, _ := properties.Retention()
	key := config.RetentionKey
	if had.Ms == retention.Ms {
		key = config.RetentionColumnKey
	}

	fact := fmt.Sprintf("has kept its retention (%s) after an unfinished rebuild", had)
	return &Misfit{key, fact, fmt.Errorf("%w: %s %s: set %s back, or rebuild the table with --drop-rows", ErrConfig, m.Delta.URL(), fact, key)}
}

// expireRows does one step of a pass, and reports whether it has read or deleted rows.
func (m *Merger) expireRows(ctx context.Context) (bool, error) {
	keep := m.Config.SilverRetention
	if m.expiry.began.IsZero() {
		m.expiry.began = m.now()
	}

	pass := expiryPass{m: m, Retention: m.Retention(m.expiry.began.UnixMilli()), graceUs: min(keep/4, 24*time.Hour).Microseconds()}
	expired, complete, err := pass.find(ctx)
	if complete || err != nil {
		m.expiry.began = time.Time{}
		m.expiry.nextPass = m.now().Add(min(max(keep/10, time.Second), time.Hour))
	}
	if err != nil || len(expired) == 0 {
		return !complete, err
	}

	attempt := m.newAttempt()
	defer attempt.releaseBuffers()

	attempt.onlyExpiry = true
	attempt.Remove(expired)
	attempt.copyCounts()
	retry, err := attempt.commit(ctx)
	if err != nil {
		return true, m.reloadAfter(err)
	}
	if retry == retryConflict {
		m.expiry.nextPass = time.Time{}
	}
	return true, nil
}

// expiryPass looks for the rows that have expired at one moment.
type expiryPass struct {
	known.Retention
	m *Merger
	// graceUs is how long expired rows may wait for the rest of their file.
	graceUs int64
}

// find returns the rows to delete, by the ordinals of their files. complete reports whether it has considered all files.
func (p *expiryPass) find(ctx context.Context) (expired map[uint32]*roaring64.Bitmap, complete bool, err error) {
	m := p.m
	at := p.timeColumn()
	if at < 0 {
		return nil, true, nil
	}

	boundsOf, err := rows.FileBounds(m.Snap)
	if err != nil {
		return nil, false, err
	}
	if m.expiry.spans == nil {
		m.expiry.spans = map[string]timeSpan{}
	}

	spans := m.expiry.spans
	maps.DeleteFunc(spans, func(path string, _ timeSpan) bool {
		_, exists := m.Snap.File(path)
		return !exists
	})

	expired = map[uint32]*roaring64.Bitmap{}
	read := int64(0)
	for file := range m.Snap.Files() {
		span, wasRead := spans[file.Path]
		if (wasRead && !p.isDue(span)) || (!wasRead && !p.mayHaveExpired(boundsOf(file)[at].Min)) {
			continue
		}
		if read*timeBytes >= m.options.Maintenance.PieceBytes {
			return expired, false, nil
		}

		positions, span, err := p.read(ctx, file, m.Snap.Schema().Fields[at])
		if err != nil {
			return nil, false, err
		}

		ordinal, indexed := m.Index.Ordinal(file.Path)
		if !indexed {
			return nil, false, m.mismatch("the index does not have the file " + file.Path)
		}
		read += m.Index.File(ordinal).Rows

		if p.isDue(span) {
			expired[ordinal] = positions
			delete(spans, file.Path)
		} else {
			spans[file.Path] = span
		}
	}

	return expired, true, nil
}

// timeColumn returns the index of the time column in the table's schema, or -1 if no row has it yet.
func (p *expiryPass) timeColumn() int {
	stored, columns := p.m.Snap.Schema(), p.m.Columns
	if p.Column == "" {
		return stored.Index(lakeformat.ColTimestamp)
	}
	if i := columns.Meant(p.Column); i >= 0 {
		return stored.Index(columns.Source[i].Name)
	}
	return -1
}

// mayHaveExpired reports whether a file may have an expired row, given the minimum in its statistics.
func (p *expiryPass) mayHaveExpired(least connectors.Value) bool {
	margin := int64(0)
	if least.Kind == schema.String { // Statistics cut texts off, and order them without regard to time zones.
		if !timetext.HasISODate(least.Str) { // The smallest text need not be the oldest time.
			return true
		}

		least.Str = least.Str[:len(time.DateOnly)]
		margin = (24 * time.Hour).Microseconds()
	}

	us, isTime := p.TimeOf(least)
	return !isTime || us-margin < p.BeforeUs
}

// isDue reports whether the expired rows of a file are to be deleted now.
func (p *expiryPass) isDue(span timeSpan) bool {
	soonWhole := span.newest >= p.BeforeUs && span.newest < p.BeforeUs+p.graceUs
	return span.oldest < p.BeforeUs && !soonWhole
}

// read returns the positions of the expired rows of a file, and the span of all its rows.
func (p *expiryPass) read(ctx context.Context, file *delta.Add, column schema.Field) (*roaring64.Bitmap, timeSpan, error) {
	positions := roaring64.New()
	span := timeSpan{oldest: math.MaxInt64, newest: math.MinInt64}
	oldUs, isContinued := p.m.oldRowsTime()

	o := rows.Options{Columns: []string{column.Name}, Files: []*delta.Add{file}, Positions: true, Parallel: 1, Reuse: true}
	if p.Column != "" {
		o.Columns = append(o.Columns, lakeformat.ColTimestamp)
	}

	for batch, err := range rows.Scan(ctx, p.m.Snap, o) {
		if err != nil {
			return nil, span, err
		}

		for i, position := range batch.Positions {
			v := columnar.ValueAt(batch.Record.Column(0), column.Type, i)
			sent := columnar.ValueAt(batch.Record.Column(len(o.Columns)-1), schema.Of(schema.Timestamp), i)
			us, hasTime := p.TimeOfRow(v, sent)
			if p.Column == "" && isContinued && v.State != connectors.Present {
				us = oldUs
			} else if !hasTime {
				us = math.MaxInt64
			}

			span.oldest = min(span.oldest, us)
			span.newest = max(span.newest, us)
			if us < p.BeforeUs {
				positions.Add(uint64(position))
			}
		}
	}

	return positions, span, nil
}
