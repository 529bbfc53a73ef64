package silver

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/draft"
	"sluice.io/sluice/worker/silver/merge/historytime"
	"sluice.io/sluice/worker/silver/table"
)

// A table keeps the key, change order, SCD type and partitioning with which it was created. A configuration that differs is refused with
// an error that lists the remedies.

// ErrColumns reports that the table has lost a column that silver cannot do without.
var ErrColumns = errors.New("a column of the silver table is missing")

// Misfit is an error for a setting that an existing table contradicts. It wraps ErrConfig or ErrPartition.
type Misfit struct {
	// Key is the setting. Fact says what the table has instead, such as "has the key (id)".
	Key, Fact string
	err       error
}

// Error implements error.
func (e *Misfit) Error() string { return e.err.Error() }

// Unwrap returns the whole error.
func (e *Misfit) Unwrap() error { return e.err }

// Fits returns the reason for which a Merger with a configuration would refuse a version of the table at a path, or nil.
func Fits(snap *delta.Snapshot, path string, c *config.Sink) *Misfit {
	m := newMerger(Options{Bucket: snap.Table().Bucket(), Path: path, Connector: c.Name, Config: c})
	m.Delta = snap.Table()
	misfit, _ := errors.AsType[*Misfit](m.adopt(snap))
	return misfit
}

// adopt loads the key and columns from a table version. It fails if the configuration does not fit the table.
func (m *Merger) adopt(snap *delta.Snapshot) error {
	text, ok := snap.Property(table.PropKeys)
	if !ok {
		return fmt.Errorf("%s is a Delta table that Sluice did not create (property %s is missing): choose another silver.path",
			m.Delta.URL(), table.PropKeys)
	}
	if err := m.checkHistory(snap); err != nil {
		return err
	}
	if err := m.checkSequence(snap); err != nil {
		return err
	}

	keys, err := table.DecodeKeys(text)
	if err != nil {
		return err
	}

	m.Keys, m.Decided, m.Shapes = keys, keys != nil, nil
	m.useChosenKey(rebuildlog.Of(snap).ChosenKey())
	if err := m.checkAppends(snap); err != nil {
		return err
	}
	if err := m.checkKeys(snap); err != nil {
		return err
	}

	m.Loading = snap
	m.loadColumns(snap)
	if err := m.checkKeyMask(snap); err != nil {
		return err
	}
	if err := m.checkColumns(snap); err != nil {
		return err
	}
	if err := m.checkLoadTime(snap); err != nil {
		return err
	}
	if err := m.checkTypeMap(snap); err != nil {
		return err
	}

	if err := m.checkSalt(snap); err != nil {
		return err
	}
	if err := m.checkPartition(snap); err != nil {
		return err
	}
	if err := m.checkRefused(snap); err != nil {
		return err
	}
	return m.checkRetention(snap)
}

// checkSalt refuses a table whose columns were masked with another salt, because equal values would get different hashes.
func (m *Merger) checkSalt(snap *delta.Snapshot) error {
	was, known := snap.Property(table.PropSalt)
	if now := m.SaltFingerprint(); !known || now == "" || now == was {
		return nil
	}
	const key, fact = "silver.columns.mask.salt", "has columns that were masked with another salt"
	return &Misfit{key, fact, fmt.Errorf("%w: %s %s, so equal values would get different hashes. Set %s back, or rebuild the table "+
		"(sluice table rebuild)", ErrConfig, m.Delta.URL(), fact, key)}
}

// checkTypeMap refuses a table in which a column that identifies the rows has another type than the configured map of types gives it,
// because its rows would not be found.
func (m *Merger) checkTypeMap(snap *delta.Snapshot) error {
	for i := range m.Columns.Source {
		col := &m.Columns.Source[i]
		if !m.IsKeyless() && !slices.Contains(m.Keys, col.Source) {
			continue
		}

		if _, differs := m.MappedType(snap, col); differs || m.LostMapping(snap, col) {
			fact := fmt.Sprintf("identifies its rows by the column %s of type %s", col.Name, col.Type)
			return &Misfit{smt.TypesKey, fact,
				fmt.Errorf("%w: %s %s, and was created with other type(…) entries in %[4]s: existing rows would not be found. Set %[4]s back, "+
					"or rebuild the table (sluice table rebuild)", ErrConfig, m.Delta.URL(), fact, smt.TypesKey)}
		}
	}

	return nil
}

// lostColumnAdvice is the remedy for a column that the table has lost.
const lostColumnAdvice = "if it was renamed, rename it back; if it was dropped, rebuild the table (sluice table rebuild)"

// checkHistory refuses a table whose SCD type differs from the configured one.
func (m *Merger) checkHistory(snap *delta.Snapshot) error {
	is := snap.Schema().Index(lakeformat.ColEndSequence) >= 0
	if !is && snap.Schema().Index(lakeformat.ColStart) >= 0 {
		return fmt.Errorf("%w: %s is a history and has no column %s: %s", ErrColumns, m.Delta.URL(), lakeformat.ColEndSequence, lostColumnAdvice)
	}
	if is == m.History() {
		return nil
	}

	what := "is not a history (silver.scd.type=1)"
	if is {
		what = "is a history (silver.scd.type=2)"
	}
	return &Misfit{"silver.scd.type", what,
		fmt.Errorf("%w: %s %s: silver.scd.type of a table cannot change: set it back, choose another silver.path, or rebuild the table "+
			"(sluice table rebuild)", ErrConfig, m.Delta.URL(), what)}
}

// checkAppends refuses to append to a table whose rows were merged, and the reverse.
func (m *Merger) checkAppends(snap *delta.Snapshot) error {
	appended := snap.PropertyIs(table.PropAppend)
	if !m.Decided || appended == m.Config.Appends() {
		return nil
	}

	fact := "has one row for each key rather than for each record"
	if appended {
		fact = "has one row for each record rather than for each key"
	} else if len(m.Config.SilverKeys) > 0 {
		fact = "keeps the latest record for each value of silver.keys rather than the first"
	}
	return &Misfit{"cdc.format", fact, fmt.Errorf("%w: %s %s: set cdc.format back, choose another silver.path, or rebuild the table "+
		"(sluice table rebuild)", ErrConfig, m.Delta.URL(), fact)}
}

// checkKeys refuses a table whose key differs from silver.keys, because its rows would not be found.
func (m *Merger) checkKeys(snap *delta.Snapshot) error {
	if m.Sharded && m.Keyed() && !slices.Contains(m.Keys, lakeformat.ColShard) {
		return &Misfit{"silver.shards", "has a key without the shard",
			fmt.Errorf("%w: silver.shards lists %s, whose key (%s) does not include the shard: rebuild the table (sluice table rebuild)",
				ErrConfig, m.Delta.URL(), strings.Join(m.Keys, ", "))}
	}

	if len(m.Config.SilverKeys) > 0 && keyhash.In(snap.Schema()) {
		const fact = "identifies its rows by the keys of their records, which differ from its key columns"
		return &Misfit{"silver.keys", fact,
			fmt.Errorf("%w: %s %s: remove silver.keys, or rebuild the table (sluice table rebuild)", ErrConfig, m.Delta.URL(), fact)}
	}

	want := slices.Sorted(slices.Values(spelling.Spell(m.Keys, m.ConfiguredKeys())))
	eventsHaveKey := len(want) == 0 && !m.Config.Appends()
	if eventsHaveKey || !m.Decided || slices.Equal(want, slices.Sorted(slices.Values(m.Keys))) {
		return nil
	}

	has := "has the key (" + strings.Join(m.Keys, ", ") + ")"
	if !m.Keyed() {
		has = "has no key"
	}
	return &Misfit{"silver.keys", has,
		fmt.Errorf("%w: %s %s, silver.keys is (%s): a table keeps its key. Set silver.keys back, or rebuild the table from bronze "+
			"with the new one (sluice table rebuild)", ErrConfig, m.Delta.URL(), has, strings.Join(m.Config.SilverKeys, ", "))}
}

// checkColumns checks that the table has the columns that silver needs. With column mapping, any writer can drop or rename them.
func (m *Merger) checkColumns(snap *delta.Snapshot) error {
	if _, err := rows.MappingOf(snap.Metadata); err != nil {
		return fmt.Errorf("%s: %w", m.Delta.URL(), err)
	}
	need := []string{lakeformat.ColSequence, lakeformat.ColEventID, lakeformat.ColTimestamp}
	if m.History() {
		need = append(need, lakeformat.ColStart, lakeformat.ColEnd)
	}

	for _, name := range need {
		if snap.Schema().Index(name) < 0 {
			return fmt.Errorf("%w: %s has no column %s: %s", ErrColumns, m.Delta.URL(), name, lostColumnAdvice)
		}
	}

	for _, key := range m.Keys {
		if m.Columns.BySource(key) < 0 && snap.NumFiles() > 0 {
			return fmt.Errorf("%w: %s has lost its key column %q, so its rows can no longer be identified; choose another silver.path",
				ErrColumns, m.Delta.URL(), key)
		}
	}
	return nil
}

// checkPartition refuses a table that is partitioned by other columns than silver.partition.by says.
func (m *Merger) checkPartition(snap *delta.Snapshot) error {
	var is []string
	for _, name := range snap.Metadata.PartitionColumns {
		for i := range m.Columns.Source {
			if m.Columns.Source[i].Name == name {
				is = append(is, m.Columns.Source[i].Source)
			}
		}
	}

	if want := m.Config.SilverPartitionBy; !slices.Equal(is, spelling.Spell(is, want)) {
		fact := "is partitioned by (" + strings.Join(is, ", ") + ")"
		if len(is) == 0 {
			fact = "is not partitioned"
		}
		return &Misfit{"silver.partition.by", fact,
			fmt.Errorf("%w: %s is partitioned by (%s), silver.partition.by says (%s); a table keeps its partitioning, until it is rebuilt "+
				"(sluice table rebuild)", draft.ErrPartition, m.Delta.URL(), strings.Join(is, ", "), strings.Join(want, ", "))}
	}

	return nil
}

// checkSequence refuses a table that was created with a different silver.sequence.by, or that uses it for times against the
// configuration.
func (m *Merger) checkSequence(snap *delta.Snapshot) error {
	has, _ := snap.Property(table.PropSequence)
	if want := strings.Join(m.Config.SilverSequenceBy, ","); !strings.EqualFold(has, want) {
		return &Misfit{"silver.sequence.by", "orders changes by " + orderName(has),
			fmt.Errorf("%w: %s orders changes by %s, the configuration by %s: silver.sequence.by of a table cannot change: "+
				"set it back, choose another silver.path, or rebuild the table (sluice table rebuild)", ErrConfig,
				m.Delta.URL(), orderName(has), orderName(want))}
	}

	if m.Config.KeepsCommitTimes() && historytime.Applies(snap) {
		const key, fact = "silver.history.commit.times", "takes the times of its versions from silver.sequence.by"
		return &Misfit{key, fact, fmt.Errorf("%w: %s %s: remove %s, or rebuild the table (sluice table rebuild)",
			ErrConfig, m.Delta.URL(), fact, key)}
	}
	return nil
}

func orderName(columns string) string {
	if columns == "" {
		return "the source's log position"
	}
	return "its columns " + columns
}
