package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
)

// Completeness reports whether a table is complete as of a time, and whether a consistent state has that version if its sink makes states.
// published is asked last, and returns what the table's catalog lacks of a version, or "".
func (cs *Connectors) Completeness(ctx context.Context, q apitypes.CompletenessQuery,
	published func(*lineage.Writer, lineage.Place, consistent.Table) string) (out apitypes.Completeness, err error) {
	g := cs.Graph() // first, so that the version is not older than the time
	lake, _, err := cs.named(ctx, q.Lake)
	if err != nil {
		return out, err
	}
	path, err := tablePath(q.Table)
	if err != nil {
		return out, err
	}

	place := cs.placeOf(ctx, g, lake, path)
	t, err := cs.Recent.Open(ctx, lake, path)
	if errors.Is(err, delta.ErrNotTable) {
		return cs.completenessOfMissing(ctx, g, place, q)
	}
	if err != nil {
		return out, err
	}

	s := t.Cached()
	about, w := cs.lineageOf(g, place, s), writerOf(g, place, s)
	if w != nil && w.Matches != nil {
		g = g.Knowing(place, feedsOf(s))
	}

	out = cs.judgeCompleteness(ctx, g, w, about.report, place, q)
	out.Connector = about.connector
	if out.Problem != "" || out.WaitingFor != "" {
		return out, nil
	}

	version := consistent.Table{ID: s.Metadata.ID, Version: s.Version}
	if q.Version >= 0 {
		version.Version = min(q.Version, s.Version)
	}
	out.Version = &version.Version

	out.WaitingFor, err = cs.awaitedState(ctx, g, w, s, version.Version)
	if err == nil && out.WaitingFor == "" {
		out.WaitingFor = published(w, place, version)
		out.Complete = out.WaitingFor == ""
	}
	return out, err
}

// judgeCompleteness compares the time of a table with the requested one, unless something is known to be missing in front of the table.
// w is nil if no connector writes it.
func (cs *Connectors) judgeCompleteness(ctx context.Context, g *lineage.Graph, w *lineage.Writer, report *lineage.Report,
	place lineage.Place, q apitypes.CompletenessQuery) apitypes.Completeness {
	out := apitypes.Completeness{Table: place.Path, CompleteAsOfMs: report.CompleteAsOfMs}
	health := cluster.ParseHealth(report.Health)
	if w == nil || report.Abandoned || health == cluster.HealthFailed {
		out.Problem = cmp.Or(report.HealthReason, "no connector writes "+place.Path+" from a topic or a query")
		return out
	}

	stages := g.Upstream(place)
	out.Problem = cs.abandonedUpstream(ctx, g, stages)
	if out.Problem != "" {
		return out
	}

	until := time.UnixMilli(q.UntilMs)
	awaitedPoll := cs.addPolls(ctx, stages, until)
	out.WaitingFor = awaitedNotice(stages)
	if out.WaitingFor == "" && q.Check && health != cluster.HealthOK {
		out.WaitingFor = "the table is not ok: " + report.HealthReason
	}

	out.Blocked = out.WaitingFor != ""
	if out.Blocked {
		return out
	}

	if time.Until(until) > time.Second {
		out.WaitingFor = "the requested time is still in the future"
		return out
	}

	until, out.WaitingFor = cs.awaitedDebezium(ctx, stages, until)
	out.WaitingFor = cmp.Or(out.WaitingFor, awaitedPoll)
	if out.WaitingFor == "" && (out.CompleteAsOfMs == nil || time.UnixMilli(*out.CompleteAsOfMs).Before(until)) {
		out.WaitingFor = "records wait for " + cmp.Or(w.Completeness().Awaited, "the tasks to start")
	}
	if out.WaitingFor != "" && report.HealthReason != "" {
		out.WaitingFor += "; " + report.HealthReason
	}
	return out
}

// completenessOfMissing is Completeness for a table that does not exist. It is complete as long as its topics have had no row.
func (cs *Connectors) completenessOfMissing(ctx context.Context, g *lineage.Graph, place lineage.Place,
	q apitypes.CompletenessQuery) (apitypes.Completeness, error) {
	w := g.Writer(place)
	if w == nil || w.Matches != nil {
		return apitypes.Completeness{}, cluster.Errorf(cluster.ErrNotFound, "there is no table %s in %s", place.Path, place.Lake)
	}

	report := lineage.NewReport(g.Condition(place), w.Inputs)
	if asOf := w.Completeness().AsOf; !asOf.IsZero() {
		report.CompleteAsOfMs = new(asOf.UnixMilli())
	}

	out := cs.judgeCompleteness(ctx, g, w, report, place, q)
	out.Connector = w.Connector
	out.Complete = out.Problem == "" && out.WaitingFor == ""
	return out, nil
}

// awaitedState returns why no consistent state has a version of a table, or "" if one has or the table is not meant to be in any.
func (cs *Connectors) awaitedState(ctx context.Context, g *lineage.Graph, w *lineage.Writer, s *delta.Snapshot,
	version int64) (string, error) {
	c, err := cs.Cluster.Connector(w.Connector)
	if err != nil {
		return "", err
	}
	source := c.Config[config.TransactionsSourceKey]
	if w.Kind != lineage.SilverClaim || source == "" || readsOnlyOtherTopics(g, w, source) {
		return "", nil
	}

	awaited := fmt.Sprintf("no consistent state has version %d yet", version)
	o, err := consistent.Store{Lake: s.Table().Bucket(), Connector: c.Name}.Newest(ctx)
	if errors.Is(err, consistent.ErrNone) {
		return awaited, nil
	}
	if err != nil {
		return "", err
	}

	path := s.Table().Path()
	if in := o.Tables[path]; in.ID == s.Metadata.ID && in.Version >= version {
		return "", nil
	}
	if why := o.Missing[path]; why != "" {
		awaited += ", because " + why
	}
	return awaited, nil
}

// readsOnlyOtherTopics reports whether a source exists, but writes no topic of a table. No state then has that table.
func readsOnlyOtherTopics(g *lineage.Graph, w *lineage.Writer, source string) bool {
	isOfSource := func(topic lineage.Place) bool {
		return slices.ContainsFunc(g.Writers(topic), func(writer *lineage.Writer) bool { return writer.Connector == source })
	}
	return len(g.Flows(source)) > 0 && !slices.ContainsFunc(w.Inputs, isOfSource)
}
