package ddl

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/checks/upstream"
	"sluice.io/sluice/worker/silver/merge/gather"
)

const kindChanged = "schema-changed"

// subject tells the notices about a source table from those that its rows raise.
func (t *Table) subject() string { return "announced:" + t.source.Name + "." + nameOf(t.source) }

// notices returns the notice that the statements about the source table call for, if any.
func (s silverTable) notices(ctx context.Context) ([]notice.Notice, error) {
	isFed, err := s.isFedBySource(ctx)
	switch {
	case err != nil:
		return nil, err
	case !isFed:
		return nil, nil
	case !s.source.IsGone:
		return s.changeNotices(ctx)
	case s.has(lakeformat.ColSource): // Other source tables still feed it.
		return nil, nil
	}

	return []notice.Notice{s.goneNotice()}, nil
}

func (s silverTable) goneNotice() notice.Notice {
	n := notice.Notice{Kind: lineage.KindSourceTableGone, Table: s.topic, Subject: s.source.subject()}
	if layout.Of(s.config, s.topic).HasManyTables() {
		n.Table = s.Table().Path()
	}

	const effect = "Its tables in the lake keep their last rows, and are listed as abandoned."
	n.Text = fmt.Sprintf("The source table %s was dropped. %s", nameOf(s.source.source), effect)
	if s.source.newName != "" {
		n.Text = fmt.Sprintf("The source table %s was renamed to %s. %s",
			nameOf(s.source.source), s.source.newName, effect)
		n.Repair = notice.Advise(upstream.SnapshotAdvice(s.config, s.source.newName), "A snapshot brings the rows under the new name.")
	}

	return n
}

// changeNotices returns one notice for all changes that the table misses.
func (s silverTable) changeNotices(ctx context.Context) ([]notice.Notice, error) {
	key, err := s.key()
	if err != nil {
		return nil, err
	}

	var missed []string
	isOutdated := false
	for _, c := range s.source.changes {
		isMissed, err := s.misses(ctx, c, key)
		if err != nil {
			return nil, err
		}
		if isMissed {
			missed = append(missed, c.String())
			isOutdated = isOutdated || s.isOutdatedBy(c, key)
		}
	}

	if len(missed) == 0 {
		return nil, nil
	}

	name := nameOf(s.source.source)
	n := notice.Notice{
		Kind:        kindChanged,
		Table:       s.Table().Path(),
		Subject:     s.source.subject(),
		Text:        fmt.Sprintf("Debezium has announced a migration of %s: %s.", name, strings.Join(missed, "; ")),
		Information: !isOutdated,
		Reopens:     true,
	}
	if isOutdated {
		n.Text += " It has not sent the existing rows again, so they may differ from the database until a snapshot has arrived."
		n.Repair = upstream.SnapshotAdvice(s.config, name)
	}

	return []notice.Notice{n}, nil
}

// isOutdatedBy reports whether a change that the table misses calls for a snapshot.
func (s silverTable) isOutdatedBy(c change, key []string) bool {
	wouldBeReplaced := s.config.Debezium.Follows() && gather.Keeps(s.config) == "" && gather.Evolves(s.config)
	switch c.kind {
	case added: // A comparison finds out whether the column is NULL in all rows, and asks for the snapshot otherwise.
		return wouldBeReplaced && !s.isCompared()
	case dropped, retyped: // Without a key, rows are identified by all their values.
		return wouldBeReplaced || len(key) == 0
	default:
		return true
	}
}

// isCompared reports whether the sink compares its tables with the database after a migration.
func (s silverTable) isCompared() bool {
	debezium := s.config.Debezium
	return debezium.Get("database.user") != "" && debezium.UnknownTransform() == "" && debezium.ValueChanger() == ""
}
