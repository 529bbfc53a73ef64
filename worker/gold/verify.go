package gold

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// ErrNoGold means that a table was not created by a Maintainer.
var ErrNoGold = errors.New("this is not a gold table")

// Verified is the result of Verify.
type Verified struct {
	// Sources are the versions that the table reflects, by path.
	Sources map[string]int64 `json:"sources"`
	// Rows is the number of rows that the table should have, Missing how many of them it lacks, and Extra how many
	// others it has.
	Rows    int64 `json:"rows"`
	Missing int64 `json:"missing"`
	Extra   int64 `json:"extra"`
}

// Verify computes the query of a gold table again, over the versions of the sources and at the time that the table
// reflects, and compares the rows.
func Verify(ctx context.Context, s *delta.Snapshot) (Verified, error) {
	var v Verified
	text, ok := s.Property(propQuery)
	if !ok || origins(s) == nil {
		return v, fmt.Errorf("%s: %w", s.Table().URL(), ErrNoGold)
	}

	v.Sources = Sources(s)
	q, err := syntax.Parse(text)
	if err != nil {
		return v, err
	}

	q.Tables(func(from *syntax.Source) {
		path := sql.Path(from.Parts)
		if n, ok := v.Sources[path]; ok {
			from.Version = n
		} else if err == nil {
			err = fmt.Errorf("%s has no record of the version of %s that it reflects", s.Table().URL(), path)
		}
	})

	if err != nil {
		return v, err
	}

	path, _ := s.Property(propPath)
	root := strings.TrimSuffix(s.Table().Path(), path) // the bucket may hold more than the lake
	writer, _ := Writer(s)
	seconds, _ := s.Txn(clockID(writer))
	clock := time.Unix(seconds, 0)
	options := sql.Options{
		Now:        clock,
		Clock:      &clock,
		Repeatable: true,
		Stored:     true,
		Star:       starExpansionOf(s, text).allows(root),
		Dialect:    computedIn(s),
	}

	query, err := keepingTypes(s, text, options, func(o sql.Options) (*sql.Query, error) {
		return sql.Bind(ctx, text, q, sql.Lake{Bucket: s.Table().Bucket(), Root: root}, o)
	})
	if err != nil {
		return v, err
	}

	if !query.Schema().Equal(s.Schema()) {
		return v, fmt.Errorf("%s does not have the columns of its query", s.Table().URL())
	}

	left := map[rowHash]int32{}
	for b, err := range rows.Scan(ctx, s, rows.Options{Reuse: true}) {
		if err != nil {
			return v, err
		}
		for _, row := range valueHashes(b.Record, query.Schema()) {
			left[row]++
		}
	}

	for rec, err := range query.Run(ctx) {
		if err != nil {
			return v, err
		}
		v.Rows += rec.NumRows()

		for _, row := range valueHashes(rec, query.Schema()) {
			left[row]--
			if left[row] < 0 {
				v.Missing++
				left[row] = 0
			}
		}
	}

	for _, n := range left {
		v.Extra += int64(n)
	}
	return v, ctx.Err()
}

// valueHashes is like hashes, but the same for numbers stored as text that are equal: the group of 1.5 and 1.50 has the
// text of the row that was read first.
func valueHashes(rec arrow.Record, sc schema.Schema) []rowHash {
	cols := make([]*vec.Vec, len(sc.Fields))
	for i, f := range sc.Fields {
		cols[i] = vec.FromArrow(rec.Column(i), sql.ValueType(f)).Canonical()
	}
	return hashes(cols, int(rec.NumRows()))
}

// Sources returns the versions of its sources that a gold table reflects, by path, or none if it is not a gold table.
func Sources(s *delta.Snapshot) map[string]int64 {
	out := map[string]int64{}
	writer, _ := s.Property(propWriter)
	for path, o := range origins(s) {
		if n, ok := s.Txn(AppID(writer, path)); ok {
			out[path] = n - o.Base
		}
	}
	return out
}

// Writer returns the connector that maintains a gold table. ok is false if it is not one.
func Writer(s *delta.Snapshot) (connector string, ok bool) { return s.Property(propWriter) }
