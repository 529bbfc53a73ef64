package sink

import (
	"cmp"
	"maps"
	"slices"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
)

// Flows implements class.Connector. A bronze table is made of its topics, and a silver table of its topics and their bronze tables.
func (s *connector) Flows(topics []string, tasks []cluster.TaskID) []lineage.Flow {
	if s.TopicsRegex == "" {
		topics = s.Topics
	}

	// Some topics may have been planned for an earlier configuration. They only count while their tables are being finished.
	finishing := s.finishing()
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !s.Reads(topic) })
	topics = append(topics, slices.Sorted(maps.Keys(finishing))...)

	readers, mergers := map[string][]cluster.TaskID{}, map[string][]cluster.TaskID{}
	for _, id := range tasks {
		if id.Kind == cluster.TableTask {
			mergers[id.Table] = append(mergers[id.Table], id)
		} else {
			readers[id.Topic] = append(readers[id.Topic], id)
		}
	}

	var flows []lineage.Flow
	index := map[string]int{} // of the flows, by their paths
	feed := func(kind, path, topic string) *lineage.Flow {
		if _, known := index[path]; !known {
			index[path] = len(flows)
			f := class.TableFlow(kind, cmp.Or(finishing[topic], s).LakeURL, path)
			f.Tasks = mergers[path]
			flows = append(flows, f)
		}

		f := &flows[index[path]]
		f.Inputs = append(f.Inputs, lineage.Topic(topic))
		f.Tasks = append(f.Tasks, readers[topic]...)
		return f
	}

	for _, topic := range topics {
		sink := cmp.Or(finishing[topic], s)
		if !layout.Of(sink.Sink, topic).HasRawRecords() {
			feed(lineage.SilverClaim, sink.SilverTable(topic), topic)
			continue
		}

		bronze := feed(lineage.BronzeClaim, sink.BronzeTable(topic), topic).Output
		path := sink.SilverTable(topic)
		if path == "" {
			continue
		}

		silver := feed(lineage.SilverClaim, path, topic)
		if !slices.Contains(silver.Inputs, bronze) {
			silver.Inputs = append(silver.Inputs, bronze)
		}
	}

	return flows
}
