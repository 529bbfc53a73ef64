package hiding

import (
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
)

// Bypassed returns the topics in which a transform no longer hides columns because its predicate sees a routed name, by the transform's
// alias. A Policy assumes that such a transform applies. old is the former configuration, or nil.
func Bypassed(old, sink *config.Sink, topics []string) map[string][]string {
	bypassed := map[string][]string{}
	for _, t := range sink.Transforms {
		if !hides(t) || !hasTopicPredicate(sink, t) {
			continue
		}

		now, before := conditionOf(sink, t.Alias), conditionOf(old, t.Alias)
		for _, topic := range topics {
			// Without a history, a pattern for the name in Kafka shows what is meant.
			isMeant, wasRouted := !t.Negate && mayApply(sink, t, topic), false
			if before != nil && old.Reads(topic) {
				isMeant, wasRouted = before(topic)
			}

			if applies, isRouted := now(topic); isMeant && !applies && (isRouted || wasRouted) {
				bypassed[t.Alias] = append(bypassed[t.Alias], topic)
			}
		}
	}

	return bypassed
}

// conditionOf returns a function that evaluates the predicate of a transform, or nil if there is no such transform. sink may be nil.
func conditionOf(sink *config.Sink, alias string) func(topic string) (applies, isRouted bool) {
	if sink == nil {
		return nil
	}

	chain, _ := sink.Chain() // The configuration is valid.
	routers := 0
	for _, t := range sink.Transforms {
		if t.Alias == alias {
			return func(topic string) (bool, bool) {
				name := slices.Concat(smt.TableRouter(sink.For(topic).Raw), chain.Router()[:routers]).Route(topic)
				return mayApply(sink, t, name), name != topic
			}
		}
		if isRouter(t) {
			routers++
		}
	}

	return nil
}
