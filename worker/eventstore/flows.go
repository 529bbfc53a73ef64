package eventstore

import (
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/class"
)

// Flows implements class.Connector. The topic of the store is made of its outbox topics and feeds bronze, which feeds the other tables.
func (c *connector) Flows(topics []string, tasks []cluster.TaskID) []lineage.Flow {
	withRole := func(roles ...role) []cluster.TaskID {
		return slices.DeleteFunc(slices.Clone(tasks), func(id cluster.TaskID) bool { return !slices.Contains(roles, roleOf(c.EventStore, id)) })
	}
	log := lineage.Flow{Output: lineage.Topic(c.Topic), Kind: lineage.TopicClaim, Tasks: withRole(commandsRole, outboxRole)}
	for _, topic := range topics {
		if topic != c.Topic {
			log.Inputs = append(log.Inputs, lineage.Topic(topic))
		}
	}

	flows := []lineage.Flow{log}
	inputs := []lineage.Place{log.Output}
	appenders := withRole(bronzeRole)

	var readModels []string
	for _, t := range c.Tables(c.agreed.Config, c.defaults) {
		switch t.Kind {
		case lineage.BronzeClaim:
			bronze := class.TableFlow(lineage.BronzeClaim, c.LakeURL, t.Path)
			bronze.Inputs = []lineage.Place{log.Output}
			bronze.Tasks = appenders
			flows = append(flows, bronze)
			inputs = append(inputs, bronze.Output)
		case lineage.SilverClaim:
			readModels = append(readModels, t.Path)
		}
	}

	// madeBy returns the flow of a table that the task with a path writes.
	madeBy := func(task, kind, path string) lineage.Flow {
		f := lineage.Flow{Output: lineage.Place{Lake: c.LakeURL, Path: path}, Kind: kind, Inputs: inputs}
		if id := (cluster.TaskID{Connector: c.Name, Kind: cluster.TableTask, Table: task}); slices.Contains(tasks, id) {
			f.Tasks = append(f.Tasks, id)
		}
		f.Tasks = append(f.Tasks, appenders...)
		return f
	}

	flows = append(flows, madeBy(c.Path, lineage.EventsClaim, c.Path))
	for _, template := range c.ReadModels() {
		// The model names all tables, so one that it no longer has is not written, although it fits the template.
		all := madeBy(template, lineage.SilverClaim, template)
		all.Matches = func(path string) bool { return slices.Contains(readModels, path) && config.PathMatches(template, path) }
		flows = append(flows, all)
		for _, path := range readModels {
			if all.Matches(path) {
				flows = append(flows, madeBy(template, lineage.SilverClaim, path))
			}
		}
	}

	return flows
}
