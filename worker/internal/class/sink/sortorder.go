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
func (s *connector) unsortableTables(ctx context.Context, lake store.Bucket, old *config.Sink,
	topics []string) (problems []config.Problem) {
	own := s.ForTopics(topics...)
	isChanged := func(key string) bool { return old == nil || old.For(topics[0]).Raw[key] != own.Raw[key] }
	if own.Raw[sortorder.Key] == "" || !isChanged(sortorder.Key) {
		return nil
	}
	if old != nil && (isChanged(config.ColumnTypesKey) || isChanged(config.JSONNestedKey)) { // A rebuild may change the column's type.
		return nil
	}

	for _, path := range s.tablesOf(ctx, lake, topics[0]) {
		table := nextTable(ctx, lake, path)
		if table == nil {
			continue
		}

		if reason := silver.WhyNotSortable(table, own.At(path)); reason != "" {
			problems = append(problems, config.Problem{
				Key:    own.KeyName(sortorder.Key),
				Reason: fmt.Sprintf("%s cannot be sorted, because %s: change or remove this property", path, reason),
			})
		}
	}

	return problems
}
