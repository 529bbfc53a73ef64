package silver

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// ColumnReport has the source names of a table's columns.
type ColumnReport struct {
	// All has those that the table has, leaves out or holds.
	All []string
	// Stored has those that get values. Keys and partitions do even if a list leaves them out.
	Stored []string
	// Held has the reason for each hold, which is empty for a review.
	Held map[string]string
	// LastHidden has the columns and members that the newest rows hide, whatever the configuration is now. It omits those that
	// the table would hold at the request of its source, since they stay hidden.
	LastHidden []string
	// IsReviewed means that the table has a default review, and HidesNothing that no mask or exclusion is about a column it has ever had.
	IsReviewed, HidesNothing bool
}

// SourceColumns returns what a table knows about the columns of its source. o is as for Open.
func SourceColumns(ctx context.Context, o Options) (ColumnReport, error) {
	m, err := openView(ctx, o)
	if err != nil {
		return ColumnReport{}, err
	}
	return m.columnReport(), nil
}

// SourceColumnsAt is SourceColumns for a version that the caller has already read.
func SourceColumnsAt(ctx context.Context, s *delta.Snapshot, cfg *config.Sink) (ColumnReport, error) {
	m, err := newMerger(Options{Bucket: s.Table().Bucket(), Path: s.Table().Path(), Connector: cfg.Name, Config: cfg}).viewAt(ctx, s)
	if err != nil {
		return ColumnReport{}, err
	}
	return m.columnReport(), nil
}

func (m *Merger) columnReport() ColumnReport {
	report := ColumnReport{Held: map[string]string{}}
	report.All, _ = drift.Names(m.State.Findings)
	for _, col := range m.Columns.Source {
		report.All = union(report.All, []string{col.Source}, nil)
		if m.Columns.Wants(col.Source, nil) {
			report.Stored = append(report.Stored, col.Source)
		}
	}

	for _, hold := range m.Held.Holds() {
		report.All = union(report.All, []string{hold.Column}, nil)
		report.Held[hold.Column] = hold.Reason
	}

	report.LastHidden = slices.DeleteFunc(audit.LastHidden(&m.Table, report.All), m.wouldHold)
	report.IsReviewed = slices.ContainsFunc(m.State.Topics, func(t mergestate.Topic) bool { return m.ReviewsByDefault(t.Name) })
	report.HidesNothing = len(report.Held) == 0 && m.hidesNoneOf(report.All)
	return report
}

// hidesNoneOf reports whether the table certainly hides none of its present and former columns.
func (m *Merger) hidesNoneOf(present []string) bool {
	_, gone := drift.Names(m.State.Findings)
	last, _, showsRemoved := memo.LastColumns.Get(m.State.Findings) // No other list has the columns that a transform removes.
	mayHide := func(t mergestate.Topic) bool {
		mayRemove := !showsRemoved && len(hiding.ByTransforms(m.Config, t.Name)) > 0
		return mayRemove || hiding.PolicyOf(m.Config, t.Name).HidesOneOf(slices.Concat(present, gone, last))
	}
	return len(present) > len(m.Keys) && len(m.State.Topics) > 0 && !slices.ContainsFunc(m.State.Topics, mayHide)
}

// wouldHold reports whether the next row would hold a column or member, because another table, such as its parent, still hides it.
func (m *Merger) wouldHold(path string) bool {
	applies := func(h hiding.Hold) bool {
		return slices.Contains(h.Paths, path) && hiding.Keeps(m.Config, h) && !hiding.PolicyOf(m.Config, h.Origin).Shows(path)
	}
	return hiding.Guesses(m.Config) && slices.ContainsFunc(memo.Decode[[]hiding.Hold](m.State.Findings, memo.AskedHolds, ""), applies)
}
