package source

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/privacy/succession"
)

// An excluded table that is renamed or moved leaves its exclude list. So the progress has a record for each excluded table, by which a new
// table is recognized, and then waits for an operator.

// excludedTables are the tables that the exclude lists left out at some poll of the catalog.
type excludedTables map[capture.TableID]excludedTable

type excludedTable struct {
	capture.Excluded
	// Origins are the excluded tables because of which this one waited until it was excluded too. If it leaves the list, it waits again.
	Origins []capture.TableID `json:"origins,omitempty"`
}

// excludedOrigins returns the excluded tables whose rows a table may have, unless an operator has released it.
func (a *ancestry) excludedOrigins() (origins []capture.TableID) {
	for _, f := range a.Former {
		if f.Excluded && !f.Released {
			origins = append(origins, f.Table)
		}
	}
	return origins
}

// pollExcluded returns the excluded tables that the last poll has found.
func (r *session) pollExcluded() excludedTables {
	now := excludedTables{}
	if lister, ok := r.db.(capture.ExclusionLister); ok {
		for _, x := range lister.Excluded() {
			origins := r.excluded[x.ID].Origins
			if t := r.tables[x.ID]; t != nil && len(t.Former) > 0 {
				origins = t.excludedOrigins()
			}
			now[x.ID] = excludedTable{x, origins}
		}
	}

	return now
}

// changesSince returns the records of progress that turn the stored tables into these.
func (all excludedTables) changesSince(stored excludedTables) (records []connectors.Record) {
	for id := range stored {
		if _, kept := all[id]; !kept {
			records = append(records, connectors.Record{Key: tableKey(excludedPrefix, id)})
		}
	}

	for id, x := range all {
		if !reflect.DeepEqual(x, stored[id]) {
			records = append(records, connectors.Record{Key: tableKey(excludedPrefix, id), Value: marshal(x)})
		}
	}
	return records
}

// mayHaveRowsOf reports whether a table may have the rows of an excluded one. gone means that the latter may have just lost its name.
func mayHaveRowsOf(x capture.Excluded, table succession.Observed, gone bool) bool {
	old := succession.Observed{Name: x.As.Name, Identity: x.Identity, Columns: x.Columns}
	evidence := succession.Evidence{Old: old, Now: table, Fate: succession.Remains, Excluded: true}
	if gone {
		evidence.Fate = succession.Vanished
	}
	return evidence.Judge().IsRelated()
}

// continuesCapturedSeries reports whether a new table is the next of a series, such as one for each month, of which the source captures
// others. Excluding its old tables says nothing about the new ones.
func (r *session) continuesCapturedSeries(name capture.TableID, a *ancestry) bool {
	for id, t := range r.tables {
		isCaptured := t.isKnown() && !t.Gone
		if isCaptured && succession.InSeries(id.String(), name.String()) && slices.Equal(t.names(), a.names()) {
			return true
		}
	}
	return false
}

// excludedPredecessors returns the names under which the lists may have excluded a table at the previous poll. listed and now have the
// tables that they select and exclude at this one.
func (r *session) excludedPredecessors(name capture.TableID, a *ancestry, listed map[capture.TableID]bool,
	now excludedTables) (found []capture.TableID) {
	if x := r.excluded[name]; x.As == name { // an operator has changed the lists, perhaps with the fix for another table
		return slices.DeleteFunc(slices.Clone(x.Origins), func(id capture.TableID) bool { return !r.staysExcluded(id, listed[id]) })
	}

	// Online migrations build a table's replacement under a name that is often excluded, and it has the same rows.
	if own := r.tables[name]; own.isKnown() && succession.SameTable(own.evidence(), a.evidence()) >= succession.MostColumns {
		return nil
	}

	for _, id := range slices.SortedFunc(maps.Keys(r.excluded), capture.TableID.Compare) {
		x := r.excluded[id]
		_, stays := now[id]
		if !r.staysExcluded(x.As, listed[x.As]) || !mayHaveRowsOf(x.Excluded, a.observed(name), !stays) {
			continue
		}
		if x.Identity != "" && x.Identity == a.Identity { // then the others merely look alike
			return []capture.TableID{x.As}
		}

		isSibling := stays && succession.InSeries(x.As.String(), name.String())
		if !isSibling || !r.continuesCapturedSeries(name, a) {
			found = append(found, x.As)
		}
	}

	// The notice names the first.
	slices.SortStableFunc(found, func(x, y capture.TableID) int { return nameDistance(x, name) - nameDistance(y, name) })
	return found
}

// staysExcluded reports whether the rows that an exclude list has left out under a name must still be kept out. Removing the name from
// the list shows them only if it is still that of a table. Otherwise the operator may just have tidied up after a rename.
func (r *session) staysExcluded(id capture.TableID, listed bool) bool {
	return r.Options.Excludes(id) || (r.Options.Wants(id) && !listed)
}

// mayBeExcluded reports whether rows of a table that the catalog has not shown may be those of an excluded one.
func (r *session) mayBeExcluded(shape *capture.Table) bool {
	if len(r.excluded) == 0 {
		return false
	}

	table := succession.Observed{Name: shape.ID.Name, Identity: shape.Identity, Columns: columnNamesOf(shape)}
	for _, x := range r.excluded {
		if mayHaveRowsOf(x.Excluded, table, true) {
			return true
		}
	}

	return shape.Document && shape.Identity == "" // nothing tells its collection from another
}

// excludedOrigin returns the excluded table because of which a table must wait.
func (r *session) excludedOrigin(t *table) (origin capture.TableID, found bool) {
	for _, id := range t.excludedOrigins() {
		if _, listed := r.traced[id]; r.staysExcluded(id, listed) {
			return id, true
		}
	}
	return origin, false
}

// lostExclusion returns why a table may have the rows of an excluded one, and the command that excludes it too. Both may be empty.
func (r *session) lostExclusion(t *table) (cause, repair string) {
	origin, found := r.excludedOrigin(t)
	if !found {
		return "", ""
	}

	cause = fmt.Sprintf("it may contain the rows of the excluded table %s", origin)
	_, key := listNouns(r.db.Dialect().Connector)
	if len(r.Options.Tables.Include) > 0 { // a source cannot have both lists
		return cause + ", so remove it from " + key + ".include.list", ""
	}
	return cause, r.excludeCommand(key+".exclude.list", expressions(r.Options.Tables.Exclude), r.needed.tables)
}

// exposedFields returns the hidden fields that a renamed collection would show.
func (r *session) exposedFields(t *table) []string {
	var lost []string
	for _, f := range t.Former {
		if !f.Released && f.Table != (capture.TableID{}) {
			lost = append(lost, without(r.Options.ExcludedFieldsOf(f.Table), r.Options.ExcludedFieldsOf(t.id))...)
		}
	}

	if len(t.Columns) == 0 { // documents may have any field
		lost = append(lost, without(t.Erased, r.Options.ExcludedFieldsOf(t.id))...)
	}
	return distinct(lost)
}

// lostFields returns why a renamed collection would show hidden fields, and the command that excludes them. Both may be empty.
func (r *session) lostFields(t *table) (cause, repair string) {
	lost := r.exposedFields(t)
	if len(lost) == 0 {
		return "", ""
	}
	return fmt.Sprintf("%s was excluded or erased from its documents under its former name", strings.Join(lost, ", ")),
		r.excludeCommand(config.ExcludedFieldsKey, r.Options.ExcludedFields, r.needed.fields)
}

// expressions returns patterns as the entries of a list.
func expressions(patterns []*regexp.Regexp) (list []string) {
	for _, p := range patterns {
		list = append(list, capture.Expression(p))
	}
	return list
}
