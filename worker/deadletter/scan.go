package deadletter

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/tableio"
)

// classErased is the error_class of a letter whose record was erased.
const classErased = "erased"

// maxCauses limits the causes that are told apart in a topic. Further ones share a group for each stage and class.
const maxCauses = 32

// cause is what the letters of a group have in common. shape is their reason without its values.
type cause struct{ connector, topic, stage, class, shape string }

type group struct {
	cause
	reason  string // of one letter
	lastUs  int64  // when the last one failed
	records Set
	// hasWindows reports whether a record with the key of a window could not be decoded.
	hasWindows bool
}

// summary has the letters of some files.
type summary struct {
	groups map[cause]*group
	causes map[[2]string]int // by connector and topic
}

func newSummary() *summary { return &summary{map[cause]*group{}, map[[2]string]int{}} }

// group returns the group of a cause, which it creates if necessary.
func (s *summary) group(c cause, reason string) *group {
	if s.groups[c] == nil && s.causes[[2]string{c.connector, c.topic}] >= maxCauses {
		c.shape, reason = "", "various reasons"
	}

	g := s.groups[c]
	if g == nil {
		c = cause{strings.Clone(c.connector), strings.Clone(c.topic), strings.Clone(c.stage), strings.Clone(c.class), strings.Clone(c.shape)}
		g = &group{cause: c, reason: strings.Clone(reason), records: Set{}}
		s.groups[c] = g
		s.causes[[2]string{c.connector, c.topic}]++
	}

	return g
}

// add adds the letters of another summary, which it does not change.
func (s *summary) add(o *summary) {
	for c, from := range o.groups {
		g := s.group(c, from.reason)
		g.records.AddAll(from.records)
		g.lastUs = max(g.lastUs, from.lastUs)
		g.hasWindows = g.hasWindows || from.hasWindows
	}
}

// summarize reads a file of the dead-letter table, without the values of its records.
func summarize(ctx context.Context, s *delta.Snapshot, f *delta.Add) (*summary, error) {
	o := rows.Options{
		Columns:  []string{"connector", "topic", "stage", "error_class", "reason", "partition", "offset", "failed_at", "kafka_key"},
		Files:    []*delta.Add{f},
		Parallel: 1,
	}
	columns, err := o.Schema(s)
	if err != nil {
		return nil, err
	}

	out := newSummary()
	var g *group
	var last [5]string
	for b, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return nil, fmt.Errorf("read %s of %s: %w", f.Path, s.Table().URL(), err)
		}

		for i := range int(b.Record.NumRows()) {
			at := func(col int) connectors.Value {
				return columnar.ValueAt(b.Record.Column(col), columns.Fields[col].Type, i)
			}
			if texts := [5]string{at(0).Str, at(1).Str, at(2).Str, at(3).Str, at(4).Str}; g == nil || texts != last {
				reason := apitypes.DeadLetterCause(texts[4])
				g = out.group(cause{texts[0], texts[1], texts[2], texts[3], tableio.Shape(reason)}, reason)
				last = texts
			}

			g.records.Add(apitypes.RecordPlace{Topic: g.topic, Partition: int32(at(5).Int), Offset: at(6).Int})
			g.lastUs = max(g.lastUs, at(7).Int)
			g.hasWindows = g.hasWindows || (g.stage == string(connectors.StageDecode) && IsWindowKey([]byte(at(8).Str)))
		}
	}

	return out, nil
}
