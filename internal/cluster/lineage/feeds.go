package lineage

import "slices"

// Feeds has the paths of the bronze tables and the names of the topics that have fed some tables. If a table's flow has variables, its
// other inputs do not affect the table's condition.
type Feeds map[Place][]string

// Knowing returns the graph for questions about one table, whose feeds the caller has just read.
func (g *Graph) Knowing(table Place, feeds []string) *Graph {
	knowing := *g
	knowing.feeds = map[key][]string{g.key(table): feeds}
	return &knowing
}

// feeders is like writers, but leaves out the inputs that are known not to have fed the place.
func (g *Graph) feeders(k key) []*Writer {
	writers, feeds := g.writers(k), g.feeds[k]
	if len(feeds) == 0 || len(writers) != 1 || writers[0].Matches == nil {
		return writers
	}

	w := writers[0]
	for i, input := range w.Inputs {
		if bronze := g.byOutput[w.inputs[i]]; len(bronze) > 0 && slices.Contains(feeds, input.Path) {
			feeds = slices.Concat(feeds, bronze[0].Topics())
		}
	}

	narrow := &Writer{Connector: w.Connector, Flow: w.Flow, output: w.output, faults: w.faults}
	narrow.Inputs = slices.DeleteFunc(slices.Clone(w.Inputs), func(input Place) bool { return !slices.Contains(feeds, input.Path) })
	if len(narrow.Inputs) == 0 { // Another configuration has written the table.
		return writers
	}

	for _, input := range narrow.Inputs {
		narrow.inputs = append(narrow.inputs, g.key(input))
	}
	return []*Writer{narrow}
}
