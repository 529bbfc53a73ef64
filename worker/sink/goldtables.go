package sink

import (
	"context"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink/goldimpact"
)

const (
	effectGold  = "gold"
	goldTimeout = 4 * time.Second
)

// goldWarnings warns of each gold table whose meaning changes with a configuration.
func (s *connector) goldWarnings(ctx context.Context, n class.Node, change goldimpact.Change) (problems []config.Problem) {
	if change.Before == nil || change.Next == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, goldTimeout)
	defer cancel()

	texts, unchecked := change.Warnings(ctx, n, s.defaults.ForTasks())
	for _, text := range texts {
		problems = append(problems, warning(effectGold, text))
	}
	return append(problems, Unchecked(unchecked)...)
}

// warnOfGold adds those warnings to the answer of a rebuild, each on its own line.
func (s *connector) warnOfGold(ctx context.Context, n class.Node, answer *apitypes.RebuildAnswer) {
	next, _ := config.Parse(answer.Config, s.defaults) // The rebuild has checked it.
	change := goldimpact.Change{Before: s.Sink, Next: next, Topics: answer.Topics}
	for _, table := range answer.Tables {
		change.Rebuilt = append(change.Rebuilt, table.Path)
	}

	for _, problem := range s.goldWarnings(ctx, n, change) {
		answer.Warning = strings.TrimSpace(answer.Warning + "\n" + problem.Reason)
	}
}
