package coordinator

import (
	"context"
	"strings"
	"time"

	"sluice.io/sluice/coordinator/internal/trials"
	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/sys/testhook"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// movesAtOnce limits how many running tasks are asked to move in one round.
const movesAtOnce = 500

// plan places tasks without owner and balances the load from time to time.
func (l *leadership) plan(ctx context.Context) error {
	now := time.Now()
	if now.Before(l.nextPlanAt) {
		return nil
	}

	changes := l.c.m.changes.Load()
	due := now.Sub(l.balanced) >= l.c.timing.Balance && now.Sub(l.since) >= 2*l.c.timing.Heartbeat
	if l.pulses.news.Swap(false) {
		l.planned = 0
	}

	alone := len(view(l.c.m, (*state.State).Members)) == 1 // there is nothing to balance
	if l.planned == changes+1 && (!due || alone) {
		return nil // nothing has changed since the last plan was executed
	}

	in := placement.Input{MaxMoves: int(testhook.Or[testhook.MovesAtOnce](ctx, movesAtOnce))}
	busy := false
	takers := []string{}
	var running []trials.Task
	view(l.c.m, func(s *state.State) bool {
		for _, m := range s.Members() {
			if m.Alive {
				out := m.Draining || m.Leaving
				in.Nodes = append(in.Nodes, placement.Node{ID: m.ID, Draining: out})
				if !out {
					takers = append(takers, m.ID)
				}
			}
		}

		in.Tasks = s.Placeable()
		in.Current = s.Assignments()
		if !alone {
			running = runningTasks(s, in.Current)
		}
		for _, a := range in.Current {
			busy = busy || a.Revoked
		}
		return true
	})

	var complete bool
	in.Reports, complete = l.pulses.reports(in.Nodes)
	if !complete && now.Sub(l.since) < 2*l.c.timing.Heartbeat {
		return nil // a new leader does not know yet who has which index
	}

	outage := l.pulses.addVitals(&in, now)
	l.pulses.closeFaultyDisks(in.Nodes)
	l.pulses.addTrials(&in, running, now, outage)
	l.pulses.evictUnloaded(&in, running)
	l.pulses.closeUnsteady(in.Nodes, now)
	if due && !busy && l.yieldIfOthersLoadMore(ctx, in) {
		return nil
	}

	l.pulses.addLoads(&in)
	in.Needs = l.connectorNeeds()

	// Balance soon after a node has joined or left, but not immediately: more nodes may follow.
	if names := strings.Join(takers, ","); names != l.takers {
		l.takers = names
		l.balanced = now.Add(-l.c.timing.Balance + 2*l.c.timing.Heartbeat)
	}

	in.Rebalance = !busy && due && !outage
	moves, standbys := l.scheduler.Plan(in)
	l.standbys.Store(&standbys)
	l.nextPlanAt = time.Now().Add(controlround.Pause(len(in.Tasks)))
	l.c.log.Debug("planned the tasks", "tasks", len(in.Tasks), "moves", len(moves))
	if due && !busy {
		l.balanced = now
	}

	if len(moves) == 0 {
		l.planned = changes + 1
		if due && !busy {
			l.yieldIfUnfit(ctx, in, now)
		}
		return nil
	}

	cmd := &raftv1.Place{}
	why := map[string]int{}
	for _, mv := range moves {
		why[mv.Why]++
		cmd.Moves = append(cmd.Moves, &raftv1.Place_Move{Task: state.TaskIDToProto(mv.Task), Epoch: mv.Epoch, Node: mv.To})
	}

	l.c.log.Info("placing tasks", "moves", len(moves), "new", why["new"], "drain", why["drain"], "balance", why["balance"], "gravity",
		why["gravity"])
	leaving := view(l.c.m, func(s *state.State) departures { return plannedDepartures(s, moves) })
	err := l.propose(ctx, &raftv1.Command{Body: &raftv1.Command_Place{Place: cmd}})
	if err == nil && l.c.m.changes.Load() == changes {
		l.planned = changes + 1 // no further move was possible; there is nothing to do before the next change
	} else if err == nil {
		leaving.report(ctx)
	}

	return err
}

// overdue takes tasks away from owners that did not release them in time. D2 makes later commits of such an owner
// harmless.
func (l *leadership) overdue(ctx context.Context) error {
	now := time.Now()
	if now.Sub(l.checked) < l.c.timing.Revoke/20 {
		return nil
	}

	l.checked = now
	cmd := &raftv1.Release{}
	seen := map[cluster.TaskID]bool{}
	for _, a := range l.c.sharedAssignments() {
		if !a.Revoked {
			continue
		}

		id := a.Task.ID
		seen[id] = true
		r, ok := l.revoked[id]
		if !ok || r.epoch != a.Epoch {
			l.revoked[id] = revocation{epoch: a.Epoch, since: now}
			continue
		}
		if now.Sub(r.since) >= l.c.timing.Revoke {
			l.c.log.Warn("an owner has not released its task; reassigning it", "task", id.String(), "member", a.Node, "epoch", a.Epoch)
			cmd.Items = append(cmd.Items, &raftv1.Release_Item{Task: state.TaskIDToProto(id), Epoch: a.Epoch})
		}
	}

	for id := range l.revoked {
		if !seen[id] {
			delete(l.revoked, id)
		}
	}
	if len(cmd.Items) == 0 {
		return nil
	}
	return l.propose(ctx, &raftv1.Command{Body: &raftv1.Command_Release{Release: cmd}})
}
