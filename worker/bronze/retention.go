package bronze

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
)

// beginPrefix begins the names of the txns that hold, for each partition, the offset below which retention has deleted records.
// The other records that a table lacks are stored under it, too (Gap).
const beginPrefix = lakeformat.TxnBegin

// Begins returns, for the partitions of a topic that have lost records to retention, the offset from which the table has all.
func Begins(s *delta.Snapshot, topic string) map[int32]int64 {
	out := map[int32]int64{}
	for x := range s.Txns() {
		if rest, ok := strings.CutPrefix(x.AppID, beginPrefix+topic+"/"); ok {
			if p, err := strconv.ParseInt(rest, 10, 32); err == nil {
				out[int32(p)] = x.Version
			}
		}
	}
	return out
}

// BelowExpired returns a function that reports whether a row is left although a later record of its partition has expired. That happens
// to the rows that a reset has fetched, since their files are younger. A rebuild must leave them out: their deletes may have expired.
func BelowExpired(s *delta.Snapshot) func(connector, topic string, partition int32, offset int64) bool {
	begins := map[string]map[int32]int64{}
	for p := range refetchedSince(nil, s, -1) {
		if begins[p.Topic] == nil {
			begins[p.Topic] = Begins(s, p.Topic)
		}
	}
	return func(_, topic string, partition int32, offset int64) bool { return offset < begins[topic][partition] }
}

// Expire removes the oldest files of a topic's table, as long as all their rows were appended before a time and are merged. merged has
// the offsets below which they are, by partition. It returns the number of rows that it has removed.
//
// Nothing expires during a reset, which would take the offsets that it has yet to fetch for expired ones.
//
// The table then is no longer append-only. Vacuum deletes the files later.
func Expire(ctx context.Context, s *delta.Snapshot, topic string, before time.Time, merged map[int32]int64) (n int64, err error) {
	if IsBeingReset(s, topic) {
		return 0, nil
	}

	var old []*delta.Add
	ends := map[int32]int64{}
	for _, f := range slices.SortedFunc(s.Files(), optimize.Age) {
		if f.ModificationTime >= before.UnixMilli() || len(old) == maxExpired {
			break
		}
		own, err := endsOf(ctx, s, f, topic)
		if err != nil {
			return 0, fmt.Errorf("read the offsets in %s of %s: %w", f.Path, s.Table().URL(), err)
		}

		all := own != nil
		for p, end := range own {
			all = all && end <= merged[p]
		}

		if !all {
			break
		}
		for p, end := range own {
			ends[p] = max(ends[p], end)
		}
		rows, _ := f.LiveRecords()
		old, n = append(old, f), n+rows
	}

	if len(old) == 0 {
		return 0, nil
	}
	s, err = allowDeletes(ctx, s)
	if err != nil {
		return 0, err
	}

	c, begins := s.Table().NewCommit(s), Begins(s, topic)
	for _, f := range old {
		if _, ok := s.File(f.Path); !ok {
			return 0, fmt.Errorf("%w: %s was rewritten", delta.ErrConflict, f.Path)
		}
		c.Remove(f)
	}

	for _, p := range slices.Sorted(maps.Keys(ends)) {
		from, ok := begins[p]
		if !ok {
			from = -1
		}
		if ends[p] > from {
			c.Progress(beginPrefix+topic+"/"+strconv.Itoa(int(p)), from, ends[p])
		}
	}

	c.Info(delta.CommitInfo{
		Operation:           "DELETE",
		OperationParameters: map[string]string{"predicate": `["bronze.retention.ms"]`},
		OperationMetrics:    map[string]string{"numDeletedRows": strconv.FormatInt(n, 10), "numRemovedFiles": strconv.Itoa(len(old))},
	})
	if out := c.Do(ctx); out.Kind != delta.Committed {
		return 0, out.Err
	}
	return n, nil
}

// maxExpired limits the files that one commit removes.
const maxExpired = 1000

// endsOf returns the offsets after the last rows of a file, by partition. It returns nil if the file has rows of another topic.
func endsOf(ctx context.Context, s *delta.Snapshot, f *delta.Add, topic string) (map[int32]int64, error) {
	ends := map[int32]int64{}
	o := deltarows.Options{Columns: []string{"topic", "partition", "offset"}, Files: []*delta.Add{f}, Parallel: 1, Reuse: true}
	for b, err := range deltarows.Scan(ctx, s, o) {
		if err != nil {
			return nil, err
		}
		at := func(col, row int, kind schema.Kind) connectors.Value {
			return columnar.ValueAt(b.Record.Column(col), schema.Of(kind), row)
		}

		for i := range int(b.Record.NumRows()) {
			if at(0, i, schema.String).Str != topic {
				return nil, nil
			}
			p := int32(at(1, i, schema.Integer).Int)
			ends[p] = max(ends[p], at(2, i, schema.Long).Int+1)
		}
	}

	return ends, nil
}

// allowDeletes returns a version of the table that is not append-only.
func allowDeletes(ctx context.Context, s *delta.Snapshot) (*delta.Snapshot, error) {
	if !s.PropertyIs(delta.PropAppendOnly) {
		return s, nil
	}

	m := s.Metadata.Clone()
	m.Configuration[delta.PropAppendOnly] = "false"
	c := s.Table().NewCommit(s)
	c.SetMetadata(m)
	c.Info(delta.CommitInfo{Operation: "SET TBLPROPERTIES"})
	out := c.Do(ctx)
	return out.Snapshot, out.Err
}

// DescribeBegins says where a table begins, as in "orders-0 at offset 17". It returns "" if retention has deleted nothing.
func DescribeBegins(s *delta.Snapshot) string {
	var parts []string
	for _, topic := range Topics(s) {
		begins := Begins(s, topic)
		for _, p := range slices.Sorted(maps.Keys(begins)) {
			parts = append(parts, fmt.Sprintf("%s-%d at offset %d", topic, p, begins[p]))
		}
	}
	return strings.Join(parts, ", ")
}
