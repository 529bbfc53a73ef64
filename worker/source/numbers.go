package source

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
)

// numbersAsDecimals is the entry of silver.columns.types that the warning suggests. Its type is also BigQuery's NUMERIC.
const numbersAsDecimals = "type(numeric):decimal(38,9)"

// checkNumbers returns a warning that names the numeric columns which silver stores as text, if there are any.
func (c *Config) checkNumbers(ctx context.Context, db capture.Database) []capture.Finding {
	lister, ok := db.(capture.NumberLister)
	if !ok {
		return nil
	}
	columns, err := timed(ctx, lister.TextNumbers)
	if err != nil {
		return []capture.Finding{{Warning: true, Text: "the types of numeric columns were not checked: " + err.Error()}}
	}
	return numbersFindings(c.Options, columns, c.currentSinks(), c.SinksRun)
}

// numbersFindings is checkNumbers for known columns. running reports whether the sinks exist on a node.
func numbersFindings(o *capture.Options, columns map[capture.TableID][]string, sinks []*config.Sink, running bool) []capture.Finding {
	var tables, settings, rebuilds []string
	for _, id := range slices.SortedFunc(maps.Keys(columns), capture.TableID.Compare) {
		topic := o.Topic(id)
		readers := slices.DeleteFunc(slices.Clone(sinks), func(s *config.Sink) bool { return !s.Reads(topic) })
		var names []string
		if len(readers) == 0 {
			names = columns[id]
			settings = append(settings, notice.Command(smt.TypesKey+"="+numbersAsDecimals))
			rebuilds = append(rebuilds, notice.Command("sluice", "table", "rebuild", "silver/"+topic, "--yes"))
		}

		for _, sink := range readers {
			asText := storedAsText(sink.For(topic), id, columns[id])
			if len(asText) == 0 {
				continue
			}
			names = append(names, asText...)
			settings = append(settings, numbersSetting(sink, topic, running))
			rebuilds = append(rebuilds, rebuildCommand(sink, topic, id, running))
		}

		if len(names) > 0 {
			tables = append(tables, fmt.Sprintf("%s (%s)", id, strings.Join(distinct(names), ", ")))
		}
	}

	if len(tables) == 0 {
		return nil
	}
	how := "# Add this argument to sluice mirror, or set the property on the sink:"
	if running && !slices.ContainsFunc(settings, func(s string) bool { return !strings.HasPrefix(s, "sluice ") }) {
		how = "# If a mirror's command line or settings contain this property, change it there too."
	}

	repair := slices.Concat([]string{how}, distinct(settings), []string{"# Then rebuild the tables that already exist:"}, distinct(rebuilds))
	return []capture.Finding{{
		Warning:     true,
		TextNumbers: true,
		Repair:      strings.Join(repair, "\n"),
		Text: "other engines will see these numeric columns as text, and sort 9.5 after 100, because no decimal type holds all their possible " +
			"values: " + strings.Join(tables, ", ") + ". The fix stores them as decimal(38,9). A value with more digits is not rounded: it " +
			"becomes NULL and is kept in _rescued_data, so choose a scale that fits your data (docs/types.md)",
	}}
}

// storedAsText returns those numeric columns of a table that a sink stores, and for which it has chosen no type.
func storedAsText(sink *config.Sink, id capture.TableID, columns []string) []string {
	if !sink.SilverEnabled || sink.MapsNumbers() {
		return nil
	}
	lists := hiding.ListsOf(sink)
	chosen := slices.Concat(lists.Masked, lists.Excluded)
	types := sink.ColumnTypes()
	for _, t := range types {
		chosen = append(chosen, strings.TrimPrefix(t.Column, id.Name+"/"))
	}

	return slices.DeleteFunc(slices.Clone(columns), func(name string) bool {
		leftOut := len(lists.Included) > 0 && !spelling.Lists(lists.Included, name, columns)
		return leftOut || spelling.Lists(chosen, name, columns)
	})
}

// numbersSetting returns the argument or the command that adds numbersAsDecimals to the types that a sink has for a topic.
func numbersSetting(sink *config.Sink, topic string, running bool) string {
	own := sink.ForTopics(topic)
	setting := own.KeyName(smt.TypesKey) + "=" + strings.TrimPrefix(own.Raw[smt.TypesKey]+","+numbersAsDecimals, ",")
	if running {
		return notice.Command("sluice", "connector", "put", sink.Name, "--patch", setting)
	}
	return notice.Command(setting)
}

// rebuildCommand returns the command that rebuilds the silver table of a source table.
func rebuildCommand(sink *config.Sink, topic string, id capture.TableID, running bool) string {
	path := sink.SilverTable(topic)
	switch {
	case layout.Of(sink, topic).HasManyTables():
		return notice.Command("sluice", "table", "rebuild", id.Name, "--yes")
	case running:
		return notice.Rebuild(sink.LakeURL, path, sink.Name)
	}
	return notice.Command("sluice", "table", "rebuild", path, "--yes")
}

// distinct returns the first occurrence of each text.
func distinct(texts []string) (out []string) {
	seen := map[string]bool{}
	for _, text := range texts {
		if !seen[text] {
			out = append(out, text)
		}
		seen[text] = true
	}
	return out
}
