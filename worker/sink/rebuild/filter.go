package rebuild

import (
	"context"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/privacy/reveal"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// This file has the checks and the advice for a rebuild that changes the filter of an appended table.

// filterMissingInputs returns what the rows that have passed one filter lack for another.
func filterMissingInputs(had, now string) []smt.MissingInput {
	return smt.TransformConfig{Filter: strings.TrimSpace(had)}.MissingInputs(smt.TransformConfig{Filter: strings.TrimSpace(now)})
}

func isFilterMissingInput(s smt.MissingInput) bool {
	return slices.Contains(filterMissingInputs("false", ""), s)
}

// hasRefetchedDrops reports whether a reset has brought back the events that former filters have dropped. The transform configs of the
// table still have those filters, but its notice has ended.
func (p *plan) hasRefetchedDrops(n class.Node) bool {
	s, merged := p.connector, progress.Of(p.table, "")
	wasRefetched := func(topic string) bool { return merged.At(progress.RefetchedKey(topic)) > 0 }
	if !slices.ContainsFunc(p.topics, wasRefetched) {
		return false
	}

	losses := n.Cluster.Reporter(s.Name, s.Agreed.Version).Keys("rows-lost")
	return !slices.ContainsFunc(losses, func(k notice.Key) bool { return k.Table == p.path })
}

// filtersIn returns the part of a patch that changes filters.
func filtersIn(patch apitypes.ConfigPatch) apitypes.ConfigPatch {
	filters := maps.Clone(patch)
	maps.DeleteFunc(filters, func(name string, _ *string) bool { return config.PlainKey(name) != "silver.filter" })
	return filters
}

// filterAdvice says how the table itself gets back the events that a filter has dropped, if it lacks any. Each sentence ends with a space.
func (p *plan) filterAdvice(ctx context.Context, n class.Node, unmet []smt.MissingInput) (text string) {
	if !slices.ContainsFunc(unmet, isFilterMissingInput) {
		return ""
	}

	name := p.connector.Name
	if u := p.undoOfFilter(ctx, n); u != nil {
		text = "To take back the last change with its filter, run `" + u.command() + "`." + u.describeRevealed() + " "
	}
	if !advice.IsOnlyCopy(p.table) {
		return text
	}

	fetch := advice.Refetch(name, p.table)
	if words := patchWords(filtersIn(p.patch)); len(words) > 0 {
		words = reveal.Confirmed(p.connector.Agreed.Config, words...)
		fetch = notice.Command(append([]string{"sluice", "connector", "put", name, "--patch"}, words...)...) + " && " + fetch
	}
	return text + "To fetch the dropped events from Kafka into this table, run `" + fetch + "`. "
}

// checkEmptyResult handles a filter that drops all rows which a forecast has read. It returns a *Refusal if a name seems misspelt.
func (p *plan) checkEmptyResult(source *storedrows.Source) error {
	const fact = "silver.filter matches none of the checked rows of which the table has the only copy"
	if column := source.UnknownFilterColumn(); column != "" && !p.dropsRows {
		return refusef("%s, and the table has no column %s. Correct the filter. %s", fact, column, acceptLossAdvice)
	}

	p.warnf("%s.", fact)
	return nil
}

// undoOfFilter returns the plan of the table's undo if that is possible and takes back a filter, or else nil.
func (p *plan) undoOfFilter(ctx context.Context, n class.Node) *undoPlan {
	if !p.isRequested { // The advice for the named table covers its siblings.
		return nil
	}

	u, err := p.connector.planUndo(ctx, n, p.table)
	if err == nil && len(filtersIn(u.patch)) > 0 {
		return u
	}
	return nil
}
