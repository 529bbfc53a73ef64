package eventtable

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
)

// Is reports whether a table is an event table.
func Is(s *delta.Snapshot) bool {
	return !slices.ContainsFunc([]int{events.ColEventID, events.ColAggregateID, events.ColEventVersion, events.ColOffset}, func(col int) bool {
		return s.Schema().Index(tableSchema.Fields[col].Name) < 0
	})
}

// MayAppend returns an error unless a table is an event table.
func MayAppend(s *delta.Snapshot) error {
	if Is(s) {
		return nil
	}
	return fmt.Errorf("the lake already contains a table %s, and it is not an event table: give events.path another value", s.Table().Path())
}

// Report is the result of Verify.
type Report struct {
	Events     int64 `json:"events"`
	Aggregates int64 `json:"aggregates"`
	// Doubled is the number of events that occur more than once, and Beyond that of events after the table's progress,
	// which will be appended again.
	Doubled int64 `json:"doubled"`
	Beyond  int64 `json:"beyond_progress"`
	// Incomplete is the number of aggregates with missing versions. Examples names some aggregates with errors.
	Incomplete int64    `json:"incomplete"`
	Examples   []string `json:"examples,omitempty"`
	// Bronze is the bronze table that was compared, or "" if there was none, so that missing last events cannot be
	// detected.
	Bronze string `json:"bronze,omitempty"`
}

// maxExamples limits the examples in a Report.
const maxExamples = 5

// Verify reads all events and checks that each occurs once, and that none is missing that bronze had when the table was
// last appended to. It needs memory for each aggregate.
func Verify(ctx context.Context, s *delta.Snapshot) (*Report, error) {
	next := map[int32]int64{}
	for x := range s.Txns() { // sluice/<connector>/<topic>/<partition>
		parts := strings.Split(x.AppID, "/")
		if p, err := strconv.ParseInt(parts[len(parts)-1], 10, 32); err == nil && len(parts) >= 4 && parts[0] == "sluice" {
			next[int32(p)] = max(next[int32(p)], x.Version)
		}
	}

	cols := []int{events.ColAggregateType, events.ColAggregateID, events.ColEventVersion, events.ColPartition, events.ColOffset}
	var o rows.Options
	for _, col := range cols {
		o.Columns = append(o.Columns, tableSchema.Fields[col].Name)
	}

	r := &Report{}
	versions := map[string]*seen{}
	for b, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return nil, err
		}

		for i := range int(b.Record.NumRows()) {
			at := func(col int) (text string, number int64) {
				v := columnar.ValueAt(b.Record.Column(col), tableSchema.Fields[cols[col]].Type, i)
				return v.Str, v.Int
			}

			kind, _ := at(0)
			id, _ := at(1)
			key := eventmodel.Key(kind, id)
			a := versions[key]
			if a == nil {
				a = &seen{}
				versions[strings.Clone(key)] = a
			}

			_, version := at(2)
			_, partition := at(3)
			_, offset := at(4)
			r.Events++
			if !a.add(version) {
				r.Doubled++
				r.example(key)
			}
			if offset >= next[int32(partition)] {
				r.Beyond++
				r.example(key)
			}
		}
	}

	r.Aggregates = int64(len(versions))
	if err := r.compare(ctx, s, next, versions); err != nil {
		return nil, err
	}

	for key, a := range versions {
		if len(a.beyond) > 0 || a.upto < max(a.last, 1) {
			r.Incomplete++
			r.example(key)
		}
	}

	return r, nil
}

// compare notes the last versions that bronze has below the offsets next.
func (r *Report) compare(ctx context.Context, s *delta.Snapshot, next map[int32]int64, versions map[string]*seen) error {
	source, topic, err := sourceOf(ctx, s)
	if source == nil || err != nil {
		return err
	}
	r.Bronze = source.Table().URL()
	dec, err := events.NewRows()
	if err != nil {
		return err
	}

	b, err := bronze.Since(ctx, nil, source, dec)
	if err != nil {
		return err
	}
	defer b.Close()

	for {
		changes, _, _, err := b.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		for i := range changes {
			c := &changes[i]
			if c.Kind != connectors.RowChange || c.Record.Topic != topic || c.Record.Offset >= next[c.Record.Partition] {
				continue
			}

			row := c.After.Values
			key := eventmodel.Key(row[events.ColAggregateType].Str, row[events.ColAggregateID].Str)
			a := versions[key]
			if a == nil {
				a = &seen{}
				versions[strings.Clone(key)] = a
			}
			a.last = max(a.last, row[events.ColEventVersion].Int)
		}
	}
}

// sourceOf returns the bronze table that an event table is made from, and the topic. The bronze table is in a folder
// around the event table's, as in connectors/config, and the log of the event table has its id. It returns nil if it is
// not there.
func sourceOf(ctx context.Context, s *delta.Snapshot) (source *delta.Snapshot, topic string, err error) {
	ids, topics := map[string]bool{}, map[string]bool{}
	for x := range s.Txns() {
		if rest, ok := strings.CutPrefix(x.AppID, lakeformat.TxnProgress); ok {
			if _, id, ok := strings.Cut(rest, "/bronze/"); ok {
				ids[id] = true
			} else if parts := strings.Split(rest, "/"); len(parts) == 3 {
				topics[parts[1]] = true
			}
		}
	}

	for dir := s.Table().Path(); dir != "." && dir != "/"; {
		dir = path.Dir(dir)
		for topic := range topics {
			t, err := delta.Open(ctx, s.Table().Bucket(), path.Join(dir, "bronze", topic))
			if errors.Is(err, delta.ErrNotTable) || errors.Is(err, objstore.ErrPermission) { // above the lake
				continue
			}
			if err != nil {
				return nil, "", err
			}
			if now := t.Cached(); ids[now.Metadata.ID] {
				return now, topic, nil
			}
		}
	}

	return nil, "", nil
}

func (r *Report) example(key string) {
	if len(r.Examples) < maxExamples && !slices.Contains(r.Examples, key) {
		r.Examples = append(r.Examples, key)
	}
}

// seen is a set of versions of an aggregate: all up to one, and some beyond. last is the latest version in bronze.
type seen struct {
	upto   int64
	last   int64
	beyond map[int64]bool
}

// add adds a version and reports whether it is new.
func (s *seen) add(version int64) bool {
	if version <= s.upto || s.beyond[version] {
		return false
	}
	if s.beyond == nil && version != s.upto+1 {
		s.beyond = map[int64]bool{}
	}
	if version != s.upto+1 {
		s.beyond[version] = true
		return true
	}

	for s.upto++; s.beyond[s.upto+1]; s.upto++ {
		delete(s.beyond, s.upto+1)
	}
	return true
}
