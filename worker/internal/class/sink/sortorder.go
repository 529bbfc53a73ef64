package sink

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/sortorder"
	"sluice.io/sluice/worker/silver"
)

// unsortableTables refuses a new value of silver.sort.by that an existing table of some topics cannot be sorted by. old may be nil.
// It only warns if the types change too, since that may be part of a rebuild.
func (s *connector) unsortableTables(ctx context.Context, lake store.Bucket, old *config.Sink,
	topics []string) (problems, notes []config.Problem) {
	own := s.ForTopics(topics...)
	isChanged := func(key string) bool { return old == nil || old.For(topics[0]).Raw[key] != own.Raw[key] }
	if own.Raw[sortorder.Key] == "" || !isChanged(sortorder.Key) {
		return nil, nil
	}

	isRetyped := old != nil && (isChanged(config.ColumnTypesKey) || isChanged(config.JSONNestedKey))
	for _, path := range s.tablesOf(ctx, lake, topics[0]) {
		table := nextTable(ctx, lake, path)
		if table == nil {
			continue
		}

		switch reason := silver.WhyNotSortable(table, own.At(path)); {
		case reason == "":
		case isRetyped:
			text := fmt.Sprintf("The stored rows of %s get the new types only with sluice table rebuild. Until then, %s does not help to find them.",
				path, sortorder.Key)
			notes = append(notes, config.Problem{Key: sortorder.Key, Reason: text, Note: true})
		default:
			text := fmt.Sprintf("%s cannot be sorted, because %s: change or remove this property", path, reason)
			problems = append(problems, config.Problem{Key: own.KeyName(sortorder.Key), Reason: text})
		}
	}

	return problems, notes
}
