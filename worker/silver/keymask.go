package silver

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/memo"
)

// In a table without a key, table.PropMask is a hash of all the connector's masks, although most are meant for other tables. Earlier
// releases compare it, so it keeps that meaning. A second property has the hash followed by the names, as in "3fa0,email,phone".

// checkKeyMask refuses a table whose identifying columns are masked differently, because its rows would not be found.
func (m *Merger) checkKeyMask(snap *delta.Snapshot) error {
	stored, ok := snap.Property(table.PropMask)
	if !m.Salting.Load(stored, m.Config) {
		const fact = "identifies its rows by hashes that were made with another salt than the connector has now"
		return &Misfit{config.SaltKey, fact, fmt.Errorf("%w: %s %s, so existing rows would not be found. Set %s back, or rebuild the table "+
			"(sluice table rebuild)", ErrConfig, m.Delta.URL(), fact, config.SaltKey)}
	}
	if !ok || !m.Decided || stored == m.KeyMask() || (m.IsKeyless() && m.hasSameOwnMasks(snap, stored)) {
		return nil
	}

	return &Misfit{"silver.columns.mask", "identifies its rows by columns that are masked differently",
		fmt.Errorf("%w: the columns that identify the rows of %s (its key, or all columns if it has none) were masked differently: "+
			"existing rows would not be found. Set silver.columns.mask and its salt back, choose another silver.path, or rebuild the table "+
			"(sluice table rebuild)", ErrConfig, m.Delta.URL())}
}

// loadOwnSalt refuses a table whose state has lost its own salt. An empty one goes on, since it may precede its first state.
func (m *Merger) loadOwnSalt(snap *delta.Snapshot) error {
	wasStored := memo.Has(m.State.Findings, memo.KeySalt, "")
	if !m.Salting.LoadOwn(&m.State.Findings, snap.NumFiles() == 0) {
		return fmt.Errorf("%w: %s has lost the salt of the hashes that identify its rows: rebuild the table (sluice table rebuild)",
			ErrColumns, m.Path)
	}

	m.Unsaved = m.Unsaved || wasStored != memo.Has(m.State.Findings, memo.KeySalt, "")
	return nil
}

// hasSameOwnMasks reports whether the masks behind a stored hash are known, and do the same to this table as the present ones.
func (m *Merger) hasSameOwnMasks(snap *delta.Snapshot, hash string) bool {
	var before []string
	if hash != m.Config.KeyMask(nil) {
		text, _ := snap.Property(lakeformat.PropKeyMaskList)
		names, isKnown := strings.CutPrefix(text, hash+",")
		if !isKnown {
			return false
		}
		before = strings.Split(names, ",")
	}

	own := m.ownMasks(before)
	salt, _ := snap.Property(table.PropSalt)
	return slices.Equal(own, m.ownMasks(m.Lists().Masked)) && (len(own) == 0 || salt == m.Config.SaltFingerprint())
}

// ownMasks returns the sorted masks that may apply to a column of the table, also if that is renamed, nested or flattened.
func (m *Merger) ownMasks(masks []string) []string {
	separator := hiding.Separator(m.Config)
	return slices.DeleteFunc(slices.Sorted(slices.Values(masks)), func(mask string) bool {
		names := append(evolve.Parents([]string{mask}), mask)
		for _, r := range hiding.Renames(m.Config) {
			if spelling.Covers(names, r.From) {
				names = append(names, r.To)
			}
		}

		return !slices.ContainsFunc(m.Columns.Source, func(c evolve.Column) bool {
			isFlattened := separator != "" && slices.ContainsFunc(names, func(name string) bool {
				_, isWithin := spelling.CutPrefix(c.Source, name+separator)
				return isWithin
			})
			return isFlattened || spelling.Covers(names, c.Source) || m.Columns.Calls(names, c.Source, nil)
		})
	})
}

// withKeyMask returns the properties of a table without a key with its present masks, and reports whether that is a change.
func (m *Merger) withKeyMask(properties map[string]string) (map[string]string, bool) {
	if !m.Decided || !m.IsKeyless() || properties[table.PropKeys] != m.KeysText() {
		return properties, false
	}

	next := maps.Clone(properties)
	m.Describe(next)
	return next, !maps.Equal(next, properties)
}
