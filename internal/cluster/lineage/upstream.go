package lineage

import (
	"slices"

	"sluice.io/sluice/internal/notice"
)

// KindInputAbandoned is the kind of a connector's notice about an abandoned table that it reads.
const KindInputAbandoned = "input-abandoned"

// Stage is a flow on the way to a place.
type Stage struct {
	*Writer
	// Notices are those of its connector that lower the health of its output.
	Notices []notice.Notice
}

// Upstream returns the flows that write a place, its inputs, their inputs and so on, the nearest first. It leaves out an abandoned input
// whose notice was dismissed.
func (g *Graph) Upstream(p Place) (stages []Stage) {
	seen := map[key]bool{g.key(p): true}
	for queue := []key{g.key(p)}; len(queue) > 0; queue = queue[1:] {
		for _, w := range g.feeders(queue[0]) {
			path, _ := g.pathOf(w, queue[0]) // a writer's lake contains the place
			stages = append(stages, Stage{Writer: w, Notices: w.noticesOf(path)})

			for i, input := range w.inputs {
				if !seen[input] && !w.HasDismissed(notice.Key{Kind: KindInputAbandoned, Table: w.Inputs[i].Path}) {
					seen[input] = true
					queue = append(queue, input)
				}
			}
		}
	}

	return stages
}

// HasDismissed reports whether an operator has dismissed a notice of the writer's connector.
func (w *Writer) HasDismissed(k notice.Key) bool {
	return slices.ContainsFunc(w.faults.all, func(n notice.Notice) bool { return n.Dismissed && n.Key == k })
}

// noticesOf returns all notices that concern the output at a path, of which Writer.fault reports only the first.
func (w *Writer) noticesOf(path string) (open []notice.Notice) {
	standsForAll := w.Matches != nil && path == w.Output.Path
	for _, n := range w.faults.all {
		if n.Dismissed || n.Effect() != notice.Rows {
			continue
		}

		isOfOutput := n.Table == path || n.Table == w.Output.Path || (standsForAll && w.Matches(n.Table))
		isOfInput := slices.ContainsFunc(w.Inputs, func(input Place) bool { return input.Path == n.Table })
		if n.Table == "" || isOfOutput || isOfInput {
			open = append(open, n)
		}
	}

	return open
}
