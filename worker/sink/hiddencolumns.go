package sink

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	silvertable "sluice.io/sluice/worker/silver/table"
)

// This file checks a sink's masks and exclusions before its configuration is accepted. They must not empty a key or hide a generated
// partition column, and the user is warned if values that are hidden so far would become readable.

// checkExcludedKeys refuses each key column that bronze would empty. Only the records show whether a key has an excluded member, so their
// partition checks that. table may be nil.
func (c *tableCheck) checkExcludedKeys(table *delta.Snapshot) {
	key := c.own.At(c.path).SilverKeys
	if len(key) == 0 && !c.own.At(c.path).Appends() && table != nil {
		text, _ := table.Property(silvertable.PropKeys)
		key, _ = silvertable.DecodeKeys(text) // a table without the property has no key
	}

	for _, column := range key {
		if spelling.Covers(hiding.NeverStored(c.own), column) {
			c.problems = append(c.problems, config.Problem{
				Key: c.own.KeyName(config.BronzeExcludeKey),
				Reason: fmt.Sprintf("it would empty the key column %s of %s, so rows could not be identified: remove the column from this "+
					"list. To hide it in silver, add it to %s and rebuild the table", column, c.path, config.MaskKey),
			})
		}
	}
}

// checkMaskedTypes warns of each new mask for a column that cannot store a hash. A key with a new mask has its own warning.
func (c *tableCheck) checkMaskedTypes(table *delta.Snapshot) {
	if c.misfit != nil {
		return
	}

	before, own := hiding.ListsOf(c.before).Masked, hiding.ListsOf(c.own).Masked
	for _, column := range evolve.New(table.Schema(), evolve.Policy{}).Source {
		isNew := spelling.Covers(own, column.Source) && !spelling.Covers(before, column.Source)
		if isNew && column.Type.Kind != schema.String && c.isRebuilt {
			text := fmt.Sprintf("a mask is text, so a gold table that computes with %s of %s will fail.", column.Name, c.path)
			c.problems = append(c.problems, warning(apitypes.EffectConversion, text))
		} else if isNew && column.Type.Kind != schema.String {
			text := fmt.Sprintf("a mask is text, but %s of %s has the type %s, so changed rows may have NULL there until you rebuild the "+
				"table. After that, a gold table that computes with the column fails.", column.Name, c.path, column.Type)
			c.problems = append(c.problems, warning(apitypes.EffectConversion, apitypes.NewRowsWarning+text))
		}
	}
}

// readColumns finds the table's columns, and those that it hides and the sink would show. The table is asked, since the old configuration
// knows nothing about a topic that was removed together with its masks.
func (c *tableCheck) readColumns(ctx context.Context, table *delta.Snapshot) error {
	topic := c.topics[0]
	mayReveal := !c.isWritten() || hiding.PolicyOf(c.old, topic).HidesMore(hiding.PolicyOf(c.Sink, topic))
	if !mayReveal && len(c.newNames()) == 0 {
		return nil
	}

	columns, hidden, err := knownColumns(ctx, table, c.own)
	c.columns = columns
	if mayReveal {
		c.warnOfHeld(hidden)
		c.revealed = slices.DeleteFunc(hidden, func(path string) bool { return c.hides(path) || c.HasNeverMatched(ctx, c.lake, path, topic) })
	}
	return err
}

// warnOfHeld warns of those hidden columns that lose their mask, and that only the review still hides.
func (c *tableCheck) warnOfHeld(hidden []string) {
	for _, path := range hidden {
		if spelling.Covers(hiding.ListsOf(c.before).Masked, path) && hiding.PolicyOf(c.Sink, c.topics[0]).Shows(path) && c.hides(path) {
			text := fmt.Sprintf("without its mask, %s is awaiting review, so changed rows have NULL there. To show its values, approve it "+
				"with `sluice connector columns`.", path)
			c.problems = append(c.problems, warning(apitypes.EffectConversion, apitypes.NewRowsWarning+text))
		}
	}
}

// hides reports whether the new configuration hides a column or member. With columns.new=review, a column that no property names stays out
// of silver too, until an operator approves it.
func (g *topicGroup) hides(path string) bool {
	policy := hiding.PolicyOf(g.Sink, g.topics[0])
	column, _, _ := strings.Cut(path, ".")
	return !policy.Shows(path) || (hiding.Reviews(g.own) && policy.Naming(column, nil) == "")
}

// HasNeverMatched reports whether the tasks of some topics have looked for a hidden name, and none has found it. No row hides anything
// under such a name, which is usually a typing error that has been corrected since. It reports false if the lake cannot be read.
func (s *connector) HasNeverMatched(ctx context.Context, lake objstore.Bucket, name string, topics ...string) bool {
	var properties []string
	for _, key := range []string{config.MaskKey, config.ExcludeKey, config.BronzeExcludeKey} {
		properties = append(properties, key)
		for _, topic := range topics {
			properties = append(properties, config.OverrideKey(topic, key))
		}
	}

	// Tasks leave small objects in the lake that record where they have found a name, and where they have missed it.
	wasMissed := false
	for _, property := range properties {
		for range lake.List(ctx, hiding.FoundPrefix(s.Sink, property, name), "") { //nolint:errcheck // An error leaves it in doubt.
			return false
		}
		for _, err := range lake.List(ctx, hiding.MissedPrefix(s.Sink, property, name)+"-", "") {
			wasMissed = wasMissed || err == nil
		}
	}

	return wasMissed
}

// hiddenPeriods returns a problem for each list that hides a column such as at_day under day(at). The user means the source's field of that
// name, but the partitions would be hashes or NULL.
func hiddenPeriods(sink *config.Sink) (problems []config.Problem) {
	if sink == nil {
		return nil
	}

	for _, topic := range append([]string{""}, sink.Overridden()...) {
		own := sink.ForTopics(topic)
		lists := hiding.ByProperty(own)
		lists[config.BronzeExcludeKey] = hiding.ListsOf(own).NeverStored

		entries := own.PartitionEntries()
		for i, column := range period.Columns(entries) {
			for _, key := range []string{config.MaskKey, config.ExcludeKey, config.BronzeExcludeKey} {
				problem := config.Problem{
					Key: key,
					Reason: fmt.Sprintf("it would hide %s, which is the partition column of %s. To hide the source's own field of that name, "+
						"rename it with the transform ReplaceField, and list its new name instead", column, entries[i]),
				}

				// The connector's own lists come first, and a topic does not repeat their problems.
				if column != entries[i] && spelling.Index(lists[key], column) >= 0 && !slices.Contains(problems, problem) {
					problem.Key = own.KeyName(key)
					problems = append(problems, problem)
				}
			}
		}
	}

	return problems
}

// revealWarning warns of the values that the stored rows hide, and that become readable.
func (r *review) revealWarning() []config.Problem {
	var stored []string
	for _, g := range r.groups {
		for _, c := range g.tables {
			if len(c.revealed) > 0 {
				stored = append(stored, strings.Join(c.revealed, ", ")+" in "+c.path)
			}
		}
	}

	if len(stored) == 0 {
		return nil
	}
	return []config.Problem{warning(apitypes.EffectReveal, apitypes.RevealWarning+"the stored rows hide "+listed(stored, "; ")+
		", but new rows will not. To keep hiding these columns, list them in "+config.MaskKey+" or "+config.ExcludeKey)}
}

// routerWarnings warns of each transform that stops hiding columns because a router changes the name that its predicate sees.
func (r *review) routerWarnings(topics []string) (warnings []config.Problem) {
	bypassed := hiding.Bypassed(r.old, r.Sink, topics)
	for _, t := range r.Transforms {
		if len(bypassed[t.Alias]) > 0 {
			text := fmt.Sprintf("the transform %s will not hide %s in %s, because its predicate sees the topic's name after the routers in "+
				"front of it. Make predicates.%s.pattern fit that name, or move the RegexRouter to the end of transforms", t.Alias,
				cmp.Or(listed(hiding.ByTransform(t), ", "), "columns"), listed(bypassed[t.Alias], ", "), t.Predicate)
			warnings = append(warnings, warning(apitypes.EffectReveal, apitypes.RevealWarning+text))
		}
	}

	return warnings
}
