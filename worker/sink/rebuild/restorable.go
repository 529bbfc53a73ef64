package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/takeover"
)

// This file answers one question: can bronze give this table back? It is asked when a rebuild is requested, when a configuration would
// make one necessary, and by each run of a task that works on one.

// Refusal is the reason why bronze cannot restore a table, with the way out.
type Refusal struct {
	text string
	// isForLaterChange means that an undo is refused because properties have changed since the rebuild.
	isForLaterChange bool
	// lacksFiles means that an undo is refused because the old version is gone.
	lacksFiles bool
}

// Error implements error.
func (r *Refusal) Error() string { return r.text }

func refusef(format string, args ...any) error { return &Refusal{text: fmt.Sprintf(format, args...)} }

// IsRefusal reports whether an error is a verdict of Restore.Check, and not a failure to reach one.
func IsRefusal(err error) bool {
	_, ok := errors.AsType[*Refusal](err)
	return ok
}

// Restore is a silver table with the bronze tables from which it would be rebuilt.
type Restore struct {
	Table *delta.Snapshot
	// Inputs has the topics that the rebuild reads, by the path of their bronze table. Nil stands for all topics of that table.
	Inputs map[string][]string
	// Connectors is called only to word a refusal.
	Connectors func() []cluster.Connector
	// Config has the properties with which the table is rebuilt, or is nil if they are not known.
	Config *config.Sink
	// Recent keeps the bronze tables for the checks of other silver tables. It may be nil.
	Recent *class.RecentTables

	topics []string
}

// RestoreFrom returns the Restore of a table that a sink rebuilds from some topics.
func RestoreFrom(table *delta.Snapshot, cfg *config.Sink, topics []string, connectors func() []cluster.Connector) Restore {
	path := table.Table().Path()
	own := takeover.Inherit(configOfRows(cfg, table, topics), path, table).At(path)
	r := Restore{Table: table, Inputs: map[string][]string{}, Connectors: connectors, Config: own, topics: topics}
	for _, topic := range topics {
		if !layout.Of(cfg, topic).HasRawRecords() && r.UsesOwnRows() { // The task may have stopped reading a former bronze table.
			continue
		}
		input := cfg.BronzeTable(topic)
		r.Inputs[input] = append(r.Inputs[input], topic)
	}

	return r
}

// configOfRows returns the configuration of those among some topics that have given a table its rows.
func configOfRows(cfg *config.Sink, table *delta.Snapshot, topics []string) *config.Sink {
	return cfg.ForTopics(fedBy(cfg, table, topics)...)
}

// fedBy returns those topics, or all if there are none. Without bronze, TopicsOf also returns the topics that have only fed the other
// tables of a path with ${table}, and these may have other settings.
func fedBy(cfg *config.Sink, table *delta.Snapshot, topics []string) []string {
	appended := silver.AppendedOffsets(table)
	fed := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		of := layout.Of(cfg, topic)
		return of.HasManyTables() && !of.HasRawRecords() && len(appended[topic]) == 0
	})
	if len(fed) == 0 {
		return topics
	}
	return fed
}

// RestoreAsBuilt returns the Restore of a table from the bronze tables that it has merged.
func RestoreAsBuilt(table *delta.Snapshot, connectors func() []cluster.Connector) (Restore, error) {
	_, merged, err := silver.MergedVersions(table)
	r := Restore{Table: table, Inputs: map[string][]string{}, Connectors: connectors}
	for input := range merged {
		r.Inputs[input] = nil
	}
	return r, err
}

// input is an existing bronze table of a Restore.
type input struct {
	*delta.Snapshot
	path   string
	topics []string // that the rebuild reads
}

// Check returns a *Refusal if a rebuild would fail on damaged bronze, or would lose rows that the table has.
func (r Restore) Check(ctx context.Context) error {
	if r.UsesOwnRows() {
		return r.checkOwnRows(ctx)
	}

	inputs, err := r.readableInputs(ctx)
	if err != nil {
		return err
	}
	return r.checkRows(ctx, inputs)
}

// CheckFiles is the part of Check that finds damaged bronze. It is enough for topics that keep all their records.
func (r Restore) CheckFiles(ctx context.Context) error {
	_, err := r.readableInputs(ctx)
	return err
}

// readableInputs opens the bronze tables that exist, and refuses one that has lost a file.
func (r Restore) readableInputs(ctx context.Context) (inputs []input, err error) {
	for _, name := range slices.Sorted(maps.Keys(r.Inputs)) {
		t, err := r.Recent.Open(ctx, r.Table.Table().Bucket(), name)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return nil, err
		}

		f := input{Snapshot: t.Cached(), path: name, topics: r.Inputs[name]}
		if f.topics == nil {
			f.topics = bronze.Topics(f.Snapshot)
		}

		lost, err := lostFiles(ctx, f.Snapshot)
		if err != nil {
			return nil, err
		}
		if len(lost) > 0 {
			return nil, refusef("a rebuild would fail, since files of %s are missing or truncated (%d in all, such as %s). Restore them from a "+
				"backup. Without one, move %s out of the lake and restart the connector's tasks: they read the topic again from the oldest record "+
				"that Kafka retains, and this table keeps its rows. Then repeat the rebuild", name, len(lost), lost[0], t.URL())
		}
		inputs = append(inputs, f)
	}

	return inputs, nil
}

// unseenFiles returns the data files of a version that do not exist, or not with the size that its log records, by their keys.
func unseenFiles(ctx context.Context, s *delta.Snapshot) (map[string]*delta.Add, error) {
	t := s.Table()
	folder := t.Path() + "/"
	unseen := map[string]*delta.Add{}
	for f := range s.Files() {
		if key, err := t.ObjectKey(f.Path); err == nil && strings.HasPrefix(key, folder) {
			unseen[key] = f
		}
	}

	// The log has many more objects than the table has files, so the listing leaves it out.
	log := folder + "_delta_log/"
	for _, after := range []string{"", log + "~"} {
		for info, err := range t.Bucket().List(ctx, folder, after) {
			if err != nil {
				return nil, fmt.Errorf("list the files of %s: %w", t.URL(), err)
			}
			if strings.HasPrefix(info.Key, log) {
				break
			}
			if f := unseen[info.Key]; f != nil && f.Size == info.Size {
				delete(unseen, info.Key)
			}
		}
	}

	return unseen, nil
}

// lostFiles returns the paths of those unseenFiles that the table still needs.
func lostFiles(ctx context.Context, s *delta.Snapshot) ([]string, error) {
	unseen, err := unseenFiles(ctx, s)
	if len(unseen) == 0 {
		return nil, err
	}
	now, err := s.Table().Snapshot(ctx) // an erasure may have replaced and deleted files meanwhile
	if err != nil {
		return nil, err
	}

	var lost []string
	for _, f := range unseen {
		if _, live := now.File(f.Path); live {
			lost = append(lost, f.Path)
		}
	}

	slices.Sort(lost)
	return lost, nil
}

// checkRows refuses a rebuild unless the event of every row is in one of the inputs. It reads data only if the logs leave a doubt.
func (r Restore) checkRows(ctx context.Context, inputs []input) error {
	merged := progress.Of(r.Table, "")
	if r.Table.NumFiles() == 0 {
		return nil
	}
	if admin.HasImportedRows(r.Table) {
		return refusef("a rebuild would lose the rows that were imported from another writer's table. %s", keepAppending)
	}
	if r.hasAllRecords(merged, inputs) {
		return nil
	}

	inBronze, err := recordsInBronze(ctx, merged, inputs)
	if err != nil {
		return err
	}

	losses, err := admin.Losses(ctx, r.Table, inBronze.has)
	if err != nil || len(losses) == 0 {
		return err
	}
	if r.Config != nil && !r.Config.Appends() && r.Table.PropertyIs(table.PropAppend) {
		return refusef("a rebuild would lose rows, since bronze does not have all their records. %s", keepAppending)
	}
	return r.refuseLosses(losses, inputs)
}

// keepAppending is the advice for an appended table that would become one of changes.
const keepAppending = "Only a table that stays appended is rebuilt from its own rows. For another cdc.format, change silver.path"

// hasAllRecords reports whether the logs prove that the inputs have the record of every row that Sluice has written.
func (r Restore) hasAllRecords(merged *progress.Progress, inputs []input) bool {
	return !silver.WithoutBronze(r.Table) && allWhole(merged, inputs)
}

// allWhole reports whether the logs prove that the inputs have every record that a table has merged.
func allWhole(merged *progress.Progress, inputs []input) bool {
	for name, version := range merged.Bronze() {
		i := slices.IndexFunc(inputs, func(f input) bool { return f.path == name })
		if i < 0 {
			return false
		}
		f := inputs[i]
		same := merged.Follows(name, f.Metadata.ID) && !merged.Restarted(name) && version <= f.Version
		if !same || !f.hasEveryOffset() {
			return false
		}
	}

	return true
}

// hasEveryOffset reports whether the rebuild reads a row for each offset, from 0 on, that the bronze table has passed.
func (f input) hasEveryOffset() bool {
	offsets := int64(0)
	for _, topic := range f.topics {
		for _, next := range bronze.Offsets(f.Snapshot, "", topic) {
			offsets += next
		}
	}
	rows, exact := f.NumRecords()
	return exact && rows == offsets
}

// refuseLosses words the refusal of a rebuild that would lose rows.
func (r Restore) refuseLosses(losses map[string]admin.Loss, inputs []input) error {
	var total admin.Loss
	for _, loss := range losses {
		total.Rows += loss.Rows
		total.Past += loss.Past
	}

	read := slices.Concat(slices.Collect(maps.Values(r.Inputs))...)
	for _, f := range inputs {
		read = append(read, f.topics...)
	}
	slices.Sort(read)
	read = slices.Compact(read)

	lost := slices.Sorted(maps.Keys(losses))
	unread := slices.DeleteFunc(slices.Clone(lost), func(topic string) bool { return slices.Contains(read, topic) })
	expired := slices.ContainsFunc(inputs, func(f input) bool { return len(bronze.Begins(f.Snapshot, lost[0])) > 0 })
	var cause, when string

	renew := lost // the topics that need a snapshot
	switch {
	case len(unread) > 0 && len(read) > 0:
		cause = "they came through the topic " + strings.Join(unread, ", ") + ", which was deleted or no longer feeds the table"
		renew = read
	case expired:
		cause = "their events have expired under bronze.retention.ms"
		when = ", and before that snapshot expires too"
	default:
		cause = "bronze no longer has their events from " + strings.Join(lost, ", ") + ": it was deleted, replaced or repaired"
		when = ", or when bronze has these events again"
	}

	snapshot := SnapshotAdvice(renew, r.Connectors())
	if total.Past > 0 {
		return refusef("a rebuild would lose %d rows, since %s, and no snapshot restores the %d earlier or deleted versions among them. Keep "+
			"this table, and start a new one: change the connector's silver.path, then %s", total.Rows, cause, total.Past, snapshot)
	}
	return refusef("a rebuild would lose %d rows or some of their values, since %s. To accept the loss, give the table a different "+
		"silver.path. To keep them, restart the table's task if it has failed (`%s`), and rebuild the table when a new snapshot is merged%s; %s",
		total.Rows, cause, r.restartFailed(), when, snapshot)
}

// restartFailed returns the command that restarts the failed tasks of the table's connector.
func (r Restore) restartFailed() string {
	connector := "CONNECTOR"
	if writers := progress.Writers(r.Table); len(writers) == 1 {
		connector = writers[0]
	}
	return notice.Command("sluice", "connector", "restart", connector, "--tasks", "--failed")
}
