package coordinator

import (
	"context"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
)

// departure is why tasks of a connector leave their node.
type departure struct {
	connector, text string
	level           activity.Level
}

// departures groups tasks for the activity of their connectors.
type departures map[departure][]cluster.TaskID

func (all departures) add(task cluster.TaskID, level activity.Level, reason string) {
	d := departure{task.Connector, "{tables} moved " + reason, level}
	all[d] = append(all[d], task)
}

func (all departures) report(ctx context.Context) {
	for d, tasks := range all {
		activity.Report(ctx, d.connector, activity.Event{Kind: activity.Moved, Level: d.level, Text: d.text, Tasks: tasks})
	}
}

// reportReturn reports that the node which these tasks have left was only frozen or cut off. One that restarts reports that itself.
func (all departures) reportReturn(ctx context.Context, node string) {
	for d := range all {
		activity.Report(ctx, d.connector, activity.New(activity.Restarted, "{nodes} responded again", node))
	}
}

// plannedDepartures explains the moves of tasks that have an owner.
func plannedDepartures(s *state.State, moves []placement.Move) departures {
	all := departures{}
	for _, mv := range moves {
		switch owner, hasOwner := s.Member(mv.From); {
		case !hasOwner:
		case owner.Draining:
			all.add(mv.Task, "", "from "+mv.From+", which was drained")
		case owner.Leaving:
			all.add(mv.Task, "", "from "+mv.From+", which was shutting down")
		case mv.Why == "drain":
			all.add(mv.Task, activity.Warning, "from "+mv.From+", which could not run the tasks")
		default:
			all.add(mv.Task, "", "to balance the load")
		}
	}

	return all
}

// departuresOfDead explains the moves that follow if a node is declared dead.
func departuresOfDead(s *state.State, node string) departures {
	all := departures{}
	for _, a := range s.Owned(node) {
		all.add(a.Task.ID, activity.Warning, "from "+node+", which had died or stopped responding")
	}
	return all
}
