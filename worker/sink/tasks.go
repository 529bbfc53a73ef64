package sink

import (
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
)

// tasksOf returns the tasks of a connector for the topics that it reads: first the partition tasks, in at most
// tasks.max groups, and then a task for each silver table (or for each path that depends on the event). The ids depend
// only on the topics and their partitions, so they are stable.
func tasksOf(s *config.Sink, topics []cluster.Topic) []cluster.Task {
	var out []cluster.Task
	groups := groupsOf(s.TasksMax, topics)
	tables := map[string][]string{}
	for i, t := range topics {
		for g := range groups[i] {
			task := cluster.Task{ID: cluster.TaskID{Connector: s.Name, Kind: cluster.PartitionTask, Topic: t.Name, Group: g}}
			// Partition p is in group p modulo the number of groups, so new partitions do not move the others.
			for p := g; p < t.Partitions; p += groups[i] {
				task.Partitions = append(task.Partitions, p)
			}
			out = append(out, task)
		}

		if path := s.SilverTable(t.Name); path != "" {
			tables[path] = append(tables[path], t.Name)
		}
	}

	for _, path := range slices.Sorted(maps.Keys(tables)) {
		slices.Sort(tables[path])
		out = append(out, cluster.Task{
			ID:     cluster.TaskID{Connector: s.Name, Kind: cluster.TableTask, Table: path},
			Topics: tables[path],
		})
	}
	slices.SortFunc(out, func(a, b cluster.Task) int { return a.ID.Compare(b.ID) })
	return out
}

// groupsOf returns the number of partition tasks for each topic. If most is 0 or large enough, there is one for each
// partition. Otherwise there are most in total, but at least one for each topic, distributed so that all groups have
// about the same size.
func groupsOf(most int, topics []cluster.Topic) []int32 {
	groups := make([]int32, len(topics))
	total := 0
	for i, t := range topics {
		groups[i] = t.Partitions
		total += int(t.Partitions)
	}

	if most <= 0 || total <= most {
		return groups
	}
	left := most
	for i, t := range topics {
		groups[i] = min(1, t.Partitions)
		left -= int(groups[i])
	}

	for ; left > 0; left-- {
		best := -1
		for i, t := range topics {
			if groups[i] >= t.Partitions {
				continue
			}
			// The topic with the largest groups: partitions/groups, compared without division.
			if best < 0 || int64(t.Partitions)*int64(groups[best]) > int64(topics[best].Partitions)*int64(groups[i]) {
				best = i
			}
		}

		if best < 0 {
			break
		}
		groups[best]++
	}

	return groups
}
