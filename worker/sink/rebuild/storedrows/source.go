// Package storedrows turns the rows of an appended table back into changes, from which a rebuild makes the rows whose records bronze does
// not have.
//
// A row goes through three steps. It becomes the event that it was, as far as the table shows that: rescued values return to their
// columns, and structs become JSON again (columns.go). It then gets those steps of the present configuration that it has not had, which the
// table's admin.TransformConfigs tell (smt.Stored). Finally the new table's Merger takes it like any event, but keeps its metadata.
// Ordinary rows get the same result without a merge (shortcut.go).
//
// Each row that is not copied is counted by its reason, and an Audit compares these numbers with the logs of both tables (account.go).
//
// ../DESIGN.md describes how a task runs the copy.
package storedrows

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/silver/table/record"
)

// An *era* is a range of offsets with one transform config. *Imported* rows come from another writer's table. A fatal missing input
// prevents the rebuild.

// CanRebuild reports whether a table can be rebuilt from its own rows with a configuration. Rows that were merged do not show their events.
func CanRebuild(s *delta.Snapshot, cfg *config.Sink) bool {
	return cfg.Appends() && s.PropertyIs(table.PropAppend)
}

// Source is an appended table that is rebuilt.
type Source struct {
	Table *delta.Snapshot
	// Config has the properties of the new table, and Topics are those that feed it.
	Config *config.Sink
	Topics []string
	// InBronze reports whether the rebuild gets a record from bronze. It is nil if bronze has all records of the table.
	InBronze func(admin.Event) bool
	// MayBeComplete means that bronze may only be missing offsets without records, such as the markers of transactions.
	MayBeComplete bool

	configs admin.TransformConfigs
	// retention is the one that the rows have had.
	retention rebuildlog.Retention
	// partitions caches the results of partitionName.
	partitions map[admin.Event]string
	// groups has those that findsGroup has found in all files but the unread ones.
	groups []int
	unread []*delta.Add
}

// NewSource returns the Source of a table that had the configuration before, as far as it has not recorded its transform configs.
func NewSource(s *delta.Snapshot, before, after *config.Sink, topics []string) (*Source, error) {
	configs, err := admin.TransformConfigsOf(s, before.TransformConfig())
	if err != nil {
		return nil, err
	}

	return &Source{
		Table:      s,
		Config:     after,
		Topics:     topics,
		configs:    configs,
		retention:  PastRetention(s, before),
		partitions: map[admin.Event]string{},
		unread:     slices.Collect(s.Files()),
	}, nil
}

// The rows of a table fall into groups by their transform configs. The group of an era is its index, and the imported rows come last.

func (s *Source) importedGroup() int { return len(s.configs.Eras) }

func (s *Source) transformConfigOf(group int) smt.TransformConfig {
	if group == s.importedGroup() {
		return s.configs.Imported
	}
	return s.configs.Eras[group].TransformConfig
}

// transformConfigsOfRows returns the transform configs of all groups that may have rows.
func (s *Source) transformConfigsOfRows() (had []smt.TransformConfig) {
	for _, era := range s.configs.Eras {
		had = append(had, era.TransformConfig)
	}
	if admin.HasImportedRows(s.Table) {
		had = append(had, s.configs.Imported)
	}
	return had
}

// locate returns the record of a row and its group. The offset is -1 if no record has brought the row. isCopied is false if the rebuild
// takes the record from bronze.
func (s *Source) locate(eventID string, us int64) (e admin.Event, group int, isCopied bool) {
	topic, partition, offset, ok := record.ParseEventID(eventID)
	if !ok {
		return admin.Event{Topic: s.Topics[0], Offset: -1}, s.importedGroup(), true
	}

	e = admin.Event{Topic: topic, Partition: partition, Offset: offset, Us: us}
	if s.InBronze == nil || s.InBronze(e) {
		return e, 0, false
	}

	last := len(s.configs.Eras) - 1
	for group < last && offset >= s.configs.Eras[group].Until[s.partitionName(topic, partition)] {
		group++
	}
	return e, group, true
}

// partitionName returns the key of a partition in admin.Era.Until.
func (s *Source) partitionName(topic string, partition int32) string {
	if name, ok := s.partitions[admin.Event{Topic: topic, Partition: partition}]; ok {
		return name
	}

	name := topic + ":" + strconv.Itoa(int(partition))
	s.partitions[admin.Event{Topic: name[:len(topic)], Partition: partition}] = name // The memory of topic is reused.
	return name
}

// wanted returns the condition that skips the rows which are certainly not copied, or nil.
func (s *Source) wanted() rows.Predicate {
	if s.InBronze != nil || s.Table.Schema().Index(lakeformat.ColEventID) < 0 {
		return nil
	}
	return rows.Term{Column: lakeformat.ColEventID, Op: rows.IsNull}
}

// mayBeMasked returns the columns that some rows of a group may have as hashes, although its transform config does not mask them.
func (s *Source) mayBeMasked(group int) (columns []string) {
	for _, transforms := range s.configs.Earlier {
		columns = append(columns, transforms.Masks...)
	}

	for _, era := range s.laterEras(group) {
		columns = append(columns, era.Masks...)
	}
	// Unsure means that some rows may be older than their transform config, so their masks are unknown.
	if s.transformConfigOf(group).Unsure {
		columns = append(columns, s.Config.TransformConfig().Masks...)
	}
	return columns
}

// laterEras returns the eras whose transform configs some rows of a group may have instead of its own. A dead letter that is retried, for
// example, has the offset of one era and the transform config of a later one.
func (s *Source) laterEras(group int) []admin.Era {
	if group == s.importedGroup() || progress.Of(s.Table, "").LateMerges() <= s.configs.Eras[group].Late {
		return nil
	}
	return s.configs.Eras[group+1:]
}

// lateMissingInputs returns the reasons why the expressions of a transform config cannot run on a group, if some of its rows may have had
// them.
func (s *Source) lateMissingInputs(group int, now smt.TransformConfig) (all []smt.MissingInput) {
	had := s.transformConfigOf(group)
	overwritten := func(r smt.TransformConfig) []smt.MissingInput {
		return smt.TransformConfig{Computed: r.Computed}.MissingInputs(smt.TransformConfig{})
	}

	for _, era := range s.laterEras(group) {
		for _, x := range overwritten(era.TransformConfig) {
			if !slices.Contains(overwritten(had), x) && slices.Contains(overwritten(now), x) {
				all = append(all, smt.MissingInput{
					Fatal: true,
					Text:  "do not show whether " + x.Column + " has been computed, since some arrived late",
				})
			}
		}

		hidden := era.TransformConfig // with the expressions that the group has had
		hidden.Computed = had.Computed
		hidden.Filter = had.Filter
		all = append(all, slices.DeleteFunc(hidden.MissingInputs(now), func(x smt.MissingInput) bool { return !x.Fatal })...)
	}

	return all
}

// missingInputsOf returns what the rows of a group lack for a configuration.
func (s *Source) missingInputsOf(group int, cfg *config.Sink) []smt.MissingInput {
	had, now := s.transformConfigOf(group), cfg.TransformConfig()
	all := append(had.MissingInputs(now), s.lateMissingInputs(group, now)...)

	salt, isKnown := s.Table.Property(table.PropSalt)
	if len(had.Masks) > 0 && len(now.Masks) > 0 && isKnown && salt != cfg.SaltFingerprint() {
		all = append(all, smt.MissingInput{Fatal: true, Text: "have hashes with another silver.columns.mask.salt"})
	}

	if group == s.importedGroup() && admin.Rebuilds(s.Table) == 0 { // Nothing has been taken from these rows yet.
		return slices.DeleteFunc(all, func(x smt.MissingInput) bool { return !x.Fatal })
	}

	for _, transforms := range s.configs.Earlier {
		all = append(all, slices.DeleteFunc(transforms.MissingInputs(now), func(x smt.MissingInput) bool { return x.Fatal })...)
	}
	return all
}

// MissingInputs returns what the copied rows lack for a configuration. It reads the table only if some of its rows may lack anything. If
// ctx ends after it has found something, it returns that.
func (s *Source) MissingInputs(ctx context.Context, cfg *config.Sink) (all []smt.MissingInput, err error) {
	var failure error
	for group := range s.importedGroup() + 1 {
		found := s.missingInputsOf(group, cfg)
		found = slices.DeleteFunc(found, func(x smt.MissingInput) bool { return slices.Contains(all, x) })
		if len(found) == 0 {
			continue
		}

		isCopied, err := s.findsGroup(ctx, func(other int) bool { return other == group })
		failure = cmp.Or(failure, err)
		if isCopied {
			all = append(all, found...)
		}
	}

	if len(all) > 0 && ctx.Err() != nil {
		return all, nil
	}
	return all, failure
}

// keepsColumns reports whether the new table begins with the old columns and types. If bronze has all records, those decide instead.
func (s *Source) keepsColumns(ctx context.Context) (bool, error) {
	if !s.MayBeComplete {
		return s.InBronze != nil, nil
	}
	return s.findsGroup(ctx, func(int) bool { return true })
}

// findsGroup reports whether a row of a wanted group is copied. It reads files until it has found one.
func (s *Source) findsGroup(ctx context.Context, isWanted func(group int) bool) (bool, error) {
	for len(s.unread) > 0 && !slices.ContainsFunc(s.groups, isWanted) {
		groups, err := s.groupsIn(ctx, s.unread[0])
		if err != nil && !s.isLost(ctx, s.unread[0], err) {
			return false, fmt.Errorf("read the events of the rows in %s: %w", s.Table.Table().URL(), err)
		}

		s.groups = slices.Compact(slices.Sorted(slices.Values(append(s.groups, groups...))))
		s.unread = s.unread[1:]
	}

	return slices.ContainsFunc(s.groups, isWanted), nil
}

// groupsIn returns the groups of the rows that are copied from a file.
func (s *Source) groupsIn(ctx context.Context, f *delta.Add) (groups []int, err error) {
	o := rows.Options{
		Columns: []string{lakeformat.ColEventID, lakeformat.ColTimestamp},
		Files:   []*delta.Add{f},
		Where:   s.wanted(),
		Reuse:   true,
	}

	for batch, err := range rows.Scan(ctx, s.Table, o) {
		if err != nil {
			return nil, err
		}

		for i := range int(batch.Record.NumRows()) {
			id := columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.String), i).Str
			us := columnar.ValueAt(batch.Record.Column(1), schema.Of(schema.Timestamp), i).Int
			if _, group, isCopied := s.locate(id, us); isCopied && !slices.Contains(groups, group) {
				groups = append(groups, group)
			}
		}
	}

	return groups, nil
}

// isAllInBronze reports whether bronze is known to have the records of all rows in a file, which may be lost.
func (s *Source) isAllInBronze(ctx context.Context, f *delta.Add) bool {
	if s.wanted() == nil {
		return false
	}

	groups, err := s.groupsIn(ctx, f)
	if err != nil {
		return !admin.HasImportedRows(s.Table) && s.isLost(ctx, f, err)
	}
	return len(groups) == 0
}

// isLost reports whether the error of reading a file means that its rows are gone, so that the copy counts them and goes on. If they may be
// the only copy, that needs proof: the file is missing, or has another size.
func (s *Source) isLost(ctx context.Context, f *delta.Add, reading error) bool {
	if s.InBronze == nil && !admin.HasImportedRows(s.Table) {
		return admin.IsDamage(ctx, s.Table, f, reading)
	}
	return admin.IsMissing(ctx, s.Table, f)
}

// IsStale reports whether some rows would get a mask, an exclusion, a filter, a type or a computed column that they have not had.
func (s *Source) IsStale() bool {
	now := s.Config.TransformConfig()
	adds := func(before, after []string) bool {
		return slices.ContainsFunc(after, func(name string) bool { return !slices.Contains(before, name) })
	}

	return slices.ContainsFunc(s.configs.Eras, func(era admin.Era) bool {
		includesLess := len(now.Included) > 0 && (len(era.Included) == 0 || adds(now.Included, era.Included))
		hides := adds(era.Masks, now.Masks) || adds(era.Excluded, now.Excluded) || includesLess
		narrows := era.Filter != now.Filter &&
			len(smt.TransformConfig{Filter: era.Filter}.MissingInputs(smt.TransformConfig{Filter: now.Filter})) == 0
		reshapes := era.Types != now.Types || era.Structs != now.Structs || (now.Computed != "" && era.Computed != now.Computed)
		return hides || narrows || reshapes
	})
}
