// Package lineage answers three questions about a table or a topic: who writes it, what is it made of, and can it be trusted?
//
// A Graph is a function of the state that the cluster has agreed on, and of Feeds, so every node gives the same answers. The package
// starts no goroutines and sends no requests. It compares lakes by their LakeRoot.
package lineage

import (
	"path"
	"slices"
	"strings"

	"sluice.io/sluice/internal/cluster"
)

// Place is a table in a lake, or a topic if Lake is empty. Lake is the URL as it is configured, with its parameters.
type Place struct{ Lake, Path string }

// Topic returns the place of a topic.
func Topic(name string) Place { return Place{Path: name} }

// IsTopic reports whether the place is a topic.
func (p Place) IsTopic() bool { return p.Lake == "" }

// String names the place in a sentence. It leaves out the lake, whose URL may contain secrets.
func (p Place) String() string {
	if p.IsTopic() {
		return "the topic " + p.Path
	}
	return p.Path
}

// Flow is one output of a connector, with what it is made of and the tasks that make it.
type Flow struct {
	Output Place
	// Matches is set if Output.Path has variables. It reports whether they can become a path.
	Matches func(path string) bool
	// Kind is one of the kinds of claims, such as SilverClaim.
	Kind   string
	Inputs []Place
	// Tasks are all tasks that the output depends on. For a silver table they include those that read its topics. A stopped connector
	// has flows, but no tasks.
	Tasks []cluster.TaskID
}

// Topics returns the names of the topics among the inputs.
func (f Flow) Topics() (names []string) {
	for _, input := range f.Inputs {
		if input.IsTopic() {
			names = append(names, input.Path)
		}
	}
	return names
}

// Connector is a connector with its current status.
type Connector struct {
	Status cluster.ConnectorStatus
	Flows  []Flow
}

// Writer is a flow with the name of its connector.
type Writer struct {
	Connector string
	Flow

	output key
	inputs []key
	faults *faults
}

// Graph has the flows of all connectors at one moment. It never changes, and is safe for concurrent use.
type Graph struct {
	roots       map[string]string // the comparable form of each lake that a flow names
	lakes       []string          // the keys of roots, in the order of the connectors
	byConnector map[string][]*Writer
	byOutput    map[key][]*Writer
	patterns    []*Writer // the flows whose outputs have variables
	// conditions has every output and every input.
	conditions map[key]Condition
	feeds      map[key][]string
}

// key is equal for all spellings of a place.
type key struct {
	topic bool
	name  string
}

// New returns the graph of some connectors. If several causes are equally bad, the order of the connectors decides which is reported.
func New(all []Connector) *Graph { return NewWithFeeds(all, nil) }

// NewWithFeeds is New for a caller that has read some tables.
func NewWithFeeds(all []Connector, known Feeds) *Graph {
	flows := 0
	for _, c := range all {
		flows += len(c.Flows)
	}

	g := &Graph{roots: map[string]string{}, byConnector: make(map[string][]*Writer, len(all)), byOutput: make(map[key][]*Writer, flows)}
	writers := make([]*Writer, 0, flows)
	for _, c := range all {
		faults := faultsOf(c.Status)
		first := len(writers)
		for _, f := range c.Flows {
			w := &Writer{Connector: c.Status.Name, Flow: f, faults: faults}
			g.add(w)
			writers = append(writers, w)
		}
		g.byConnector[c.Status.Name] = slices.Clip(writers[first:])
	}

	g.feeds = make(map[key][]string, len(known))
	for table, feeds := range known {
		g.feeds[g.key(table)] = feeds
	}

	g.assess(writers)
	return g
}

func (g *Graph) add(w *Writer) {
	g.addLake(w.Output.Lake)
	w.output = g.key(w.Output)
	w.inputs = make([]key, len(w.Inputs))
	for i, input := range w.Inputs {
		g.addLake(input.Lake)
		w.inputs[i] = g.key(input)
	}

	g.byOutput[w.output] = append(g.byOutput[w.output], w)
	if w.Matches != nil {
		g.patterns = append(g.patterns, w)
	}
}

func (g *Graph) addLake(lake string) {
	if _, known := g.roots[lake]; !known && lake != "" {
		g.roots[lake] = LakeRoot(lake)
		g.lakes = append(g.lakes, lake)
	}
}

func (g *Graph) key(p Place) key {
	if p.IsTopic() {
		return key{topic: true, name: p.Path}
	}
	root, known := g.roots[p.Lake]
	if !known {
		root = LakeRoot(p.Lake)
	}
	return key{name: root + path.Clean("/"+p.Path)}
}

// pathOf returns the path by which the writer's connector knows a place. That differs from the caller's path if one lake is a
// directory of another. ok is false if the place is outside the writer's lake.
func (g *Graph) pathOf(w *Writer, k key) (path string, ok bool) {
	if k.topic || w.Output.IsTopic() {
		return k.name, k.topic == w.Output.IsTopic()
	}
	rest, inside := strings.CutPrefix(k.name, g.roots[w.Output.Lake])
	path, below := strings.CutPrefix(rest, "/")
	return path, inside && below
}

// Lakes returns the URLs of the lakes that connectors read or write. The caller must not change the result.
func (g *Graph) Lakes() []string { return g.lakes }

// Flows returns the flows of a connector. The caller must not change the result.
func (g *Graph) Flows(connector string) []*Writer { return g.byConnector[connector] }

// Writers returns the flows that write a place. A flow that names the place takes precedence over those whose variables only match it.
// There is more than one if several patterns match, or if an earlier release has accepted two writers. The caller must not change the
// result.
func (g *Graph) Writers(p Place) []*Writer { return g.writers(g.key(p)) }

func (g *Graph) writers(k key) []*Writer {
	if named := g.byOutput[k]; len(named) > 0 {
		return named
	}
	var matching []*Writer
	for _, w := range g.patterns {
		if path, ok := g.pathOf(w, k); ok && w.Matches(path) {
			matching = append(matching, w)
		}
	}

	return matching
}

// Writer returns the first of Writers, or nil if no connector writes the place.
func (g *Graph) Writer(p Place) *Writer {
	if all := g.Writers(p); len(all) > 0 {
		return all[0]
	}
	return nil
}

// Cycle returns the places through which a new flow of a connector would read its own output, or nil if it would not. The result
// begins and ends with that output. The connector's present flows are ignored, since the new one replaces them.
func (g *Graph) Cycle(connector string, f Flow) []Place {
	output := g.key(f.Output)
	seen := map[key]bool{}
	var search func(inputs []Place) []Place
	search = func(inputs []Place) []Place {
		for _, input := range inputs {
			k := g.key(input)
			if k == output {
				return []Place{f.Output}
			}
			if seen[k] {
				continue
			}
			seen[k] = true

			for _, w := range g.writers(k) {
				if w.Connector == connector {
					continue
				}
				if rest := search(w.Inputs); rest != nil {
					return slices.Insert(rest, 0, input)
				}
			}
		}

		return nil
	}
	if rest := search(f.Inputs); rest != nil {
		return slices.Insert(rest, 0, f.Output)
	}
	return nil
}
