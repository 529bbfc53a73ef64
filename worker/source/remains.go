package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver/evolve"
)

// An exclusion applies to later events only. So the source looks for its excluded columns in the lakes of its sinks, and reports those
// that they still contain until an erasure has removed them.

const (
	kindRemains = "values-readable"
	// maxInspected limits the tables that are inspected after one poll, since the log waits meanwhile.
	maxInspected = 8
	// firstPause is the time until a table without such columns is inspected again, for a sink that was behind. Later pauses are longer.
	firstPause = time.Minute
	// maxOpenPause limits the pause while a notice is open, and so the time for which that outlasts an erasure.
	maxOpenPause = 2 * time.Minute
)

// inspections schedules the searches for excluded columns, by sink and topic.
type inspections map[[2]string]inspection

type inspection struct {
	due   time.Time
	pause time.Duration
	// names are those that were searched for.
	names []string
}

// excludedNames returns the present and former names of the columns and fields that the source leaves out of a table's events, or did
// until they were dropped.
func (r *session) excludedNames(t *table) []string {
	names := r.Options.ExcludedFieldsOf(t.id)
	for _, c := range t.Columns {
		isListed := (c.excluded() && !c.Guessed) || !r.Options.Columns.Matches(fullName(t.id, c.Name))
		if isListed && !slices.Contains(t.Key, c.Name) {
			names = append(append(names, c.Name), without(r.formerNames(t, c), t.names())...)
		}
	}
	return distinct(slices.Concat(names, without(t.Dropped, t.names())))
}

// formerNames returns the names that an excluded column may have had. If it is listed in the place of one of those, the others are left
// to the visible columns that may have had them.
func (r *session) formerNames(t *table, c column) []string {
	if c.ListedAs == "" {
		return c.Former
	}
	return slices.DeleteFunc(slices.Clone(c.Former), func(name string) bool {
		isListed := r.Options.Columns.Excludes(fullName(t.id, name)) || strings.HasSuffix(c.ExcludedAs, "."+name)
		mayHaveIt := func(other column) bool { return !other.hidden() && slices.Contains(other.Former, name) }
		return !isListed && slices.ContainsFunc(t.Columns, mayHaveIt)
	})
}

// reusedNames returns the names that have passed from one column to another, as in a swap. Under such a name, the lake has the values of
// the other column.
func (t *table) reusedNames() (names []string) {
	present := t.names()
	for _, c := range t.Columns {
		for _, former := range c.Former {
			if former != c.Name && slices.Contains(present, former) {
				names = append(names, former)
			}
		}
	}
	return names
}

func remainsKey(sink *config.Sink, t *table, name string) notice.Key {
	return notice.Key{Kind: kindRemains, Table: t.Topic, Subject: name + " in " + sink.Name}
}

// reportRemains raises and clears the notices about excluded columns that are still in a lake.
func (r *session) reportRemains(ctx context.Context) {
	if r.OpenLake == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.pace.catalogue)
	defer cancel()

	previous := r.inspections
	r.inspections = inspections{} // it gets only those that are still needed
	excluded, inspected := map[notice.Key]bool{}, 0
	for _, t := range r.tables {
		names := without(r.excludedNames(t), t.reusedNames())
		for _, sink := range r.sinks {
			if len(names) == 0 || !sink.Reads(t.Topic) {
				continue
			}
			for _, name := range names {
				excluded[remainsKey(sink, t, name)] = true
			}

			id := [2]string{sink.Name, t.Topic}
			last := previous[id]
			r.inspections[id] = last
			if inspected == maxInspected || (time.Now().Before(last.due) && slices.Equal(last.names, names)) {
				continue
			}

			inspected++
			if !slices.Equal(last.names, names) {
				last.pause = 0
			}
			next := inspection{names: names}
			open, err := r.inspectLake(ctx, sink, t, names)
			if err != nil {
				r.Log.Warn("cannot look for excluded columns in the lake; trying again", "table", t.id.String(), "sink", sink.Name, "error", err)
			}

			if open || err != nil {
				next.pause = min(max(r.pace.catalogue/2, 2*last.pause), maxOpenPause)
			} else {
				next.pause = min(max(firstPause, 4*last.pause), 24*time.Hour)
			}

			next.due = time.Now().Add(next.pause)
			r.inspections[id] = next
		}
	}

	for _, t := range r.tables {
		for _, n := range append(r.unmaskedChildNotices(t), r.generatedNotices(t)...) {
			excluded[n.Key] = true
			r.Notices.Raise(n)
		}
	}

	notice.ClearIf(r.Notices, kindRemains, func(k notice.Key) bool { return !excluded[k] })
}

// inspectLake updates the notices about some columns of a table in a sink's lake, and reports whether any is open.
func (r *session) inspectLake(ctx context.Context, sink *config.Sink, t *table, names []string) (open bool, err error) {
	lake, err := r.OpenLake(ctx, sink.LakeURL)
	if err != nil {
		return false, err
	}
	banned, err := bans.Load(ctx, lake, t.Topic)
	if err != nil {
		return false, err
	}

	raised := r.Notices.Keys(kindRemains)
	var unknown []string
	for _, name := range names {
		key := remainsKey(sink, t, name)
		erased := func(ban *bans.ColumnBan) bool { return ban.Finished && ban.Covers(name) }
		switch {
		case slices.ContainsFunc(banned.Columns(), erased):
			r.Notices.Clear(key)
		case slices.Contains(raised, key): // A later sample may miss the values.
			open = true
		default:
			unknown = append(unknown, name)
		}
	}

	database, schema := r.Options.Namespace(r.db.Dialect(), t.id)
	origin := connectors.Source{DB: database, Schema: schema, Table: t.id.Name}
	path := layout.Of(sink, t.Topic).TableOfSource(&origin)

	found, err := storedColumns(ctx, lake, sink.BronzeTable(t.Topic), path, t.Topic, unknown)
	for _, name := range found {
		r.Notices.Raise(notice.Notice{
			Key:      remainsKey(sink, t, name),
			Standing: true,
			Text: fmt.Sprintf("The column %s of table %s is excluded, but the values that were captured earlier remain in the lake: in %s, in "+
				"%s or its old versions, and in the tables that are built from them. The suggested fix erases them permanently, and ends time "+
				"travel to earlier versions.", name, t.id, sink.BronzeTable(t.Topic), path),
			Repair: notice.Advise(notice.Command("sluice", "table", "erase", strings.TrimSuffix(lake.URL(), "/")+"/"+path, "--column", name),
				"To keep the values, dismiss the notice instead."),
		})
	}

	return open || len(found) > 0, err
}

// storedColumns returns those of some columns that a silver table has, or a sample of a topic's events in bronze.
func storedColumns(ctx context.Context, lake objstore.Bucket, bronzePath, silverPath, topic string,
	names []string) (found []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}

	t, err := delta.Open(ctx, lake, bronzePath)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, nil
	}
	if err == nil {
		found, err = bronze.SampleColumns(ctx, t.Cached(), topic, names)
	}
	if err != nil {
		return nil, err
	}

	t, err = delta.Open(ctx, lake, silverPath)
	if errors.Is(err, delta.ErrNotTable) {
		return found, nil
	}
	if err != nil {
		return found, err
	}

	columns := evolve.New(t.Cached().Schema(), evolve.Policy{})
	for _, name := range without(names, found) {
		if columns.BySource(name) >= 0 {
			found = append(found, name)
		}
	}

	return found, nil
}

// ignoreErased makes the comparison remove erased columns from the database's rows, as bronze does. They would differ forever.
func (v *verification) ignoreErased(ctx context.Context) (err error) {
	v.Decoder, err = v.table().WithoutErased(ctx, v.Decoder)
	return err
}
