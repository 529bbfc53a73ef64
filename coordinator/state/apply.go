package state

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"sluice.io/sluice/internal/cluster"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// Result is the answer to the proposer of a command.
type Result struct {
	// Err is one of the errors that Code knows. If it is set, the command has changed nothing.
	Err error
	// Index is the index of the command that took effect, which is an earlier one for a repeated request.
	Index uint64
	// Created is true of a PutConnector that made a new connector.
	Created bool
	// Connector is the connector after a PutConnector, or nil for a repeated request.
	Connector *cluster.Connector
	// What a restart has selected.
	RestartedConnector bool
	RestartedTasks     []cluster.TaskID
}

// Kind of an event.
type Kind uint8

// The kinds of events.
const (
	// ConnectorChanged: created, configured, targeted, restarted, deleted.
	ConnectorChanged Kind = iota + 1
	// TasksChanged: the tasks or the topics of a connector, or the node that has a task.
	TasksChanged
	// MemberChanged: registered, marked, drained, removed.
	MemberChanged
	// StatusChanged: of a connector or task.
	StatusChanged
)

// Event describes a change made by a command, for waking waiting goroutines.
type Event struct {
	Kind Kind
	// Node is the member that has changed, for MemberChanged.
	Node string
}

// applier is one Apply.
type applier struct {
	*State
	index  uint64
	events []Event
}

func (a *applier) emit(e Event) { a.events = append(a.events, e) }

// ApplyBytes decodes one entry of the log and applies it.
func (s *State) ApplyBytes(index uint64, data []byte) (Result, []Event, error) {
	cmd := new(raftv1.Command)
	if err := proto.Unmarshal(data, cmd); err != nil {
		return Result{}, nil, fmt.Errorf("decode command at raft index %d: %w", index, err)
	}
	return s.Apply(index, cmd)
}

// Apply applies a command. An error means that this node cannot know what the command does: nothing was changed, and
// the node must not continue (D10). Everything else, including errors for the proposer, is in the result.
func (s *State) Apply(index uint64, cmd *raftv1.Command) (Result, []Event, error) {
	if cmd.GetMinVersion() > CommandVersion {
		return Result{}, nil, fmt.Errorf("command at raft index %d needs command version %d, this binary supports up to %d: %w",
			index, cmd.GetMinVersion(), CommandVersion, cluster.ErrTooNew)
	}
	if cmd.GetBody() == nil || len(cmd.ProtoReflect().GetUnknown()) > 0 {
		return Result{}, nil, fmt.Errorf("command at raft index %d is of a kind that this binary does not know: %w",
			index, cluster.ErrTooNew)
	}
	if v := cmd.GetRatchetVersion().GetVersion(); v > CommandVersion {
		return Result{}, nil, fmt.Errorf("the cluster moves to command version %d at raft index %d, this binary supports up to %d: %w",
			v, index, CommandVersion, cluster.ErrTooNew)
	}

	s.index = index
	if id := cmd.GetRequestId(); id != "" {
		if o, ok := s.requests[id]; ok {
			return o.result(), nil, nil
		}
	}

	a := &applier{State: s, index: index}
	res := a.dispatch(cmd)
	res.Index = index
	if id := cmd.GetRequestId(); id != "" {
		s.remember(id, res)
	}
	return res, a.events, nil
}

func (a *applier) dispatch(cmd *raftv1.Command) Result {
	switch b := cmd.GetBody().(type) {
	case *raftv1.Command_InitCluster:
		if a.clusterID == "" {
			a.clusterID, a.first = b.InitCluster.GetClusterId(), b.InitCluster.GetFirstVersion()
			a.feature = max(a.feature, 1)
			a.emit(Event{Kind: MemberChanged})
		}
		return Result{}
	case *raftv1.Command_RatchetVersion:
		a.feature = max(a.feature, b.RatchetVersion.GetVersion())
		return Result{}
	case *raftv1.Command_PutConnector:
		return a.putConnector(b.PutConnector)
	case *raftv1.Command_DeleteConnector:
		return a.deleteConnector(b.DeleteConnector)
	case *raftv1.Command_SetTarget:
		return a.setTarget(b.SetTarget)
	case *raftv1.Command_Restart:
		return a.restart(b.Restart)
	case *raftv1.Command_RestartTask:
		return a.restartTask(b.RestartTask)
	case *raftv1.Command_RegisterMember:
		return a.registerMember(b.RegisterMember)
	case *raftv1.Command_MarkMember:
		return a.markMember(b.MarkMember)
	case *raftv1.Command_DrainMember:
		return a.drainMember(b.DrainMember)
	case *raftv1.Command_RemoveMember:
		return a.removeMember(b.RemoveMember)
	case *raftv1.Command_SetTasks:
		return a.setTasks(b.SetTasks)
	case *raftv1.Command_SetConnectorStatus:
		return a.setConnectorStatus(b.SetConnectorStatus)
	case *raftv1.Command_Place:
		return a.place(b.Place)
	case *raftv1.Command_Release:
		return a.release(b.Release)
	case *raftv1.Command_ReportTasks:
		return a.reportTasks(b.ReportTasks)
	case *raftv1.Command_AddActiveTopics:
		return a.addActiveTopics(b.AddActiveTopics)
	case *raftv1.Command_ResetActiveTopics:
		return a.resetActiveTopics(b.ResetActiveTopics)
	case *raftv1.Command_SplitTopic:
		return a.splitTopic(b.SplitTopic)
	case *raftv1.Command_PutDashboard:
		return a.putDashboard(b.PutDashboard)
	case *raftv1.Command_DeleteDashboard:
		return a.deleteDashboard(b.DeleteDashboard)
	default:
		// Apply has refused commands without a body, so a missing case is a bug in this switch.
		// TestEveryCommandIsHandled finds it.
		return Result{Err: fmt.Errorf("command %T: %w", b, cluster.ErrTooNew)}
	}
}

func (s *State) remember(id string, r Result) {
	o := Outcome{Index: r.Index, Code: Code(r.Err), Created: r.Created}
	if r.Err != nil {
		o.Message = r.Err.Error()
	}

	s.requests[id] = o
	s.order = append(s.order, id)
	if len(s.order) > requestsKept {
		delete(s.requests, s.order[0])
		s.order = s.order[1:]
	}
}

func (o Outcome) result() Result {
	return Result{Err: FromCode(o.Code, o.Message), Index: o.Index, Created: o.Created}
}
