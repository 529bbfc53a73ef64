package snapshots

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	silvertable "sluice.io/sluice/worker/silver/table"
)

// This file decides whether the sink may request the snapshot of a table by itself.

// review is that decision. Its texts are clauses that follow "because", and are empty if there is no such reason.
type review struct {
	// obstacle rules out a snapshot, even on command.
	obstacle string
	// exposure is how a snapshot may reveal what somebody wanted to hide. A command must then name the table.
	exposure string
	// risk is any other reason to leave the decision to an operator.
	risk string
	// rows is an estimate.
	rows int64
}

func (r *review) allowsRequest() bool { return r.obstacle == "" && r.exposure == "" && r.risk == "" }

// facts are what a review depends on, apart from the configuration.
type facts struct {
	rows                            int64
	lacksKey                        bool
	isMissing, isUnpublished        bool
	hasErasedRows, hasErasedColumns bool
	mayHaveHiddenColumns            bool
	isReviewed, hidesNothing        bool
	version                         string
}

func (l *Loop) review(ctx context.Context, t target) (*review, error) {
	f := facts{rows: l.registry.find(t.Name).Scan.Rows}
	for _, gather := range []func(context.Context, target, *facts) error{l.askSilver, l.askKafka, l.askErasures} {
		if err := gather(ctx, t, &f); err != nil {
			return nil, fmt.Errorf("examine %s: %w", t.Name, err)
		}
	}

	l.askCatalog(ctx, t, &f)
	if err := l.askPatterns(ctx, t, &f); err != nil {
		return nil, fmt.Errorf("examine %s: %w", t.Name, err)
	}

	cfg := l.Sink.For(t.Topic)
	return &review{obstacle: obstacle(cfg.Debezium, f), exposure: exposure(cfg, t.Name, f), risk: risk(cfg.Debezium, f), rows: f.rows}, nil
}

func (l *Loop) askSilver(ctx context.Context, t target, f *facts) error {
	if t.Path == "" {
		return nil
	}
	table, err := layout.In(ctx, l.Lake)(t.Path)
	if table == nil {
		return err
	}

	rows, _ := table.NumRecords()
	f.rows = max(f.rows, rows)
	text, isDecided := table.Property(silvertable.PropKeys)
	if !isDecided {
		return nil
	}

	keys, err := silvertable.DecodeKeys(text)
	if err != nil {
		return err
	}
	f.lacksKey = len(keys) == 0

	cfg := l.Sink.For(t.Topic)
	if !hiding.Any(cfg) {
		return nil
	}
	columns, err := silver.SourceColumnsAt(ctx, table, cfg)
	if lifecycle.IsDamage(err) { // A snapshot may be the repair, and a command can still request it.
		return nil
	}

	f.isReviewed = columns.IsReviewed
	f.hidesNothing = columns.HidesNothing
	return err
}

// askKafka looks at the newest event, whose key may differ from that of the silver table.
func (l *Loop) askKafka(ctx context.Context, t target, f *facts) error {
	limits, err := l.limits(ctx, t.Topic)
	if err != nil {
		return err
	}

	newest, err := l.tailOf(ctx, l.debezium.TopicPrefix, t.Topic, limits)
	f.version = newest.version
	if newest.table == t.Name {
		f.lacksKey = !newest.hasKey && len(l.Sink.For(t.Topic).SilverKeys) == 0
	}
	return err
}

func (l *Loop) askErasures(ctx context.Context, t target, f *facts) (err error) {
	f.hasErasedRows, err = bans.HasErasures(ctx, l.Lake, t.Topic)
	if err != nil {
		return err
	}

	stored, err := bans.Load(ctx, l.Lake, t.Topic)
	f.hasErasedColumns = len(stored.Columns()) > 0
	return err
}

// askCatalog adds what the database knows. If that cannot be read, only commands go on.
func (l *Loop) askCatalog(ctx context.Context, t target, f *facts) {
	if l.Database == nil {
		return
	}
	if l.catalog == nil && l.catalogError == nil {
		l.catalog, l.catalogError = l.Database.Catalog(ctx)
	}
	if l.catalogError != nil {
		return
	}

	i := l.indexInCatalog(t.Name)
	if i < 0 {
		f.isMissing = true
		return
	}

	f.rows = max(f.rows, l.catalog[i].Rows)
	f.lacksKey = len(l.catalog[i].Key) == 0 && len(l.Sink.For(t.Topic).SilverKeys) == 0
	f.isUnpublished = l.catalog[i].Unpublished
}

func (l *Loop) indexInCatalog(name string) int {
	return slices.IndexFunc(l.catalog, func(e capture.Entry) bool { return e.ID.Schema+"."+e.ID.Name == name })
}

// headerAdvice returns how to add the headers that flattened events are missing, or "".
func headerAdvice(d *debeziumprops.Config) string {
	key, value := d.MissingHeaders()
	if key == "" {
		return ""
	}
	return fmt.Sprintf("Set %s=%s in Debezium, and with the prefix %s on the sink", key, value, debeziumprops.Prefix)
}

func obstacle(d *debeziumprops.Config, f facts) string {
	switch {
	case !d.HasCountableRows():
		return "its rows could not be counted in flattened events. " + headerAdvice(d)
	case f.isMissing:
		return "the sink's account finds no such table among those that Debezium captures. Check its name and the privileges"
	case f.isUnpublished:
		return "the table is not in Debezium's publication, so the copy would go stale. Publish it first"
	case isTooOld(f.version):
		return "its newest event is from Debezium " + f.version + ", which can lose changes after a failed snapshot. Upgrade to 3.3 or later"
	}

	return ""
}

func exposure(cfg *config.Sink, table string, f facts) string {
	overrides := strings.Split(strings.ReplaceAll(cfg.Debezium.Get("snapshot.select.statement.overrides"), `"`, ""), ",")
	mode := strings.ToLower(cfg.Debezium.Get("snapshot.mode"))
	switch {
	case slices.ContainsFunc(overrides, func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), table) }):
		return "Debezium would ignore the table's snapshot.select.statement.overrides, and send the rows that these leave out"
	case slices.Contains([]string{"no_data", "never", "schema_only"}, mode):
		return "it would send the old rows that snapshot.mode=" + mode + " has left out"
	case f.hasErasedColumns:
		return "it would write the values of an erased column to Kafka again, possibly under another name"
	case f.hasErasedRows:
		return "it would bring back the erased rows that the database still has"
	case len(hiding.ListsOf(cfg).NeverStored) > 0:
		return "bronze would store all values of a column in " + config.BronzeExcludeKey + " if that was renamed"
	case ((hiding.Any(cfg) && !f.hidesNothing) || f.mayHaveHiddenColumns) && !hiding.Reviews(cfg) && !f.isReviewed:
		return "it would reveal all values of a hidden column if that was renamed, which columns.new=review prevents"
	}

	return ""
}

func risk(d *debeziumprops.Config, f facts) string {
	var reasons []string
	if f.rows > d.MaxRows {
		reasons = append(reasons, fmt.Sprintf("the table has about %d rows, more than %s, and a snapshot pauses all of Debezium's tables",
			f.rows, debeziumprops.MaxRowsKey))
	}
	if f.lacksKey {
		reasons = append(reasons, "the table has no key, so rows that are written during a snapshot can arrive twice")
	}
	if d.IsMySQL {
		reasons = append(reasons, "on MySQL and MariaDB, an ALTER TABLE at the start of a snapshot can break Debezium, and only you know "+
			"when the migration is over")
	}
	return strings.Join(reasons, ", and because ")
}
