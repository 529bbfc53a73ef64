package state

import (
	"maps"
	"slices"

	"sluice.io/sluice/internal/cluster"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// ConfigToProto returns a configuration sorted by key, so that equal maps have equal bytes.
func ConfigToProto(config map[string]string) []*raftv1.KeyValue {
	out := make([]*raftv1.KeyValue, 0, len(config))
	for _, k := range slices.Sorted(maps.Keys(config)) {
		out = append(out, &raftv1.KeyValue{Key: k, Value: config[k]})
	}
	return out
}

// ConfigFromProto is the inverse of ConfigToProto.
func ConfigFromProto(kvs []*raftv1.KeyValue) map[string]string {
	out := make(map[string]string, len(kvs))
	for _, kv := range kvs {
		out[kv.GetKey()] = kv.GetValue()
	}
	return out
}

// TaskIDToProto converts a task's name.
func TaskIDToProto(id cluster.TaskID) *raftv1.TaskID {
	return &raftv1.TaskID{
		Connector: id.Connector,
		Kind:      raftv1.TaskKind(id.Kind),
		Topic:     id.Topic,
		Group:     id.Group,
		Table:     id.Table,
	}
}

// TaskIDFromProto is the inverse of TaskIDToProto.
func TaskIDFromProto(id *raftv1.TaskID) cluster.TaskID {
	return cluster.TaskID{
		Connector: id.GetConnector(),
		Kind:      cluster.Kind(id.GetKind()),
		Topic:     id.GetTopic(),
		Group:     id.GetGroup(),
		Table:     id.GetTable(),
	}
}

// TaskToProto converts a task.
func TaskToProto(t cluster.Task) *raftv1.Task {
	return &raftv1.Task{Id: TaskIDToProto(t.ID), Partitions: t.Partitions, Topics: t.Topics}
}

// TaskFromProto is the inverse of TaskToProto.
func TaskFromProto(t *raftv1.Task) cluster.Task {
	return cluster.Task{ID: TaskIDFromProto(t.GetId()), Partitions: t.GetPartitions(), Topics: t.GetTopics()}
}

// TopicToProto converts a topic.
func TopicToProto(t cluster.Topic) *raftv1.Topic {
	return &raftv1.Topic{Name: t.Name, Id: t.ID, Partitions: t.Partitions}
}

// TopicFromProto is the inverse of TopicToProto.
func TopicFromProto(t *raftv1.Topic) cluster.Topic {
	return cluster.Topic{Name: t.GetName(), ID: t.GetId(), Partitions: t.GetPartitions()}
}

// StatusToProto converts the status of a task, without its load.
func StatusToProto(s cluster.TaskStatus) *raftv1.TaskStatus {
	return &raftv1.TaskStatus{
		Id:        TaskIDToProto(s.ID),
		Node:      s.Node,
		Epoch:     s.Epoch,
		State:     StateToProto(s.State),
		Trace:     s.Trace,
		Deaths:    s.Deaths.Count,
		Suspicion: uint32(s.Deaths.Suspicion),
	}
}

// StatusFromProto is the inverse of StatusToProto.
func StatusFromProto(s *raftv1.TaskStatus) cluster.TaskStatus {
	return cluster.TaskStatus{
		ID:     TaskIDFromProto(s.GetId()),
		Node:   s.GetNode(),
		Epoch:  s.GetEpoch(),
		State:  StateFromProto(s.GetState()),
		Trace:  s.GetTrace(),
		Deaths: cluster.Deaths{Count: s.GetDeaths(), Suspicion: cluster.Suspicion(s.GetSuspicion())},
	}
}

var states = map[cluster.State]raftv1.State{
	cluster.Unassigned: raftv1.State_STATE_UNASSIGNED,
	cluster.Running:    raftv1.State_STATE_RUNNING,
	cluster.Paused:     raftv1.State_STATE_PAUSED,
	cluster.Stopped:    raftv1.State_STATE_STOPPED,
	cluster.Failed:     raftv1.State_STATE_FAILED,
	cluster.Restarting: raftv1.State_STATE_RESTARTING,
}

// StateToProto converts a state. Unknown states become unspecified.
func StateToProto(s cluster.State) raftv1.State { return states[s] }

// StateFromProto is the inverse of StateToProto. Unknown states become UNASSIGNED.
func StateFromProto(s raftv1.State) cluster.State {
	switch s {
	case raftv1.State_STATE_RUNNING:
		return cluster.Running
	case raftv1.State_STATE_PAUSED:
		return cluster.Paused
	case raftv1.State_STATE_STOPPED:
		return cluster.Stopped
	case raftv1.State_STATE_FAILED:
		return cluster.Failed
	case raftv1.State_STATE_RESTARTING:
		return cluster.Restarting
	default:
		return cluster.Unassigned
	}
}

// TargetToProto converts a target state.
func TargetToProto(t cluster.TargetState) raftv1.TargetState {
	switch t {
	case cluster.TargetRunning:
		return raftv1.TargetState_TARGET_STATE_RUNNING
	case cluster.TargetPaused:
		return raftv1.TargetState_TARGET_STATE_PAUSED
	case cluster.TargetStopped:
		return raftv1.TargetState_TARGET_STATE_STOPPED
	default:
		return raftv1.TargetState_TARGET_STATE_UNSPECIFIED
	}
}

// TargetFromProto is the inverse of TargetToProto. Unspecified becomes RUNNING.
func TargetFromProto(t raftv1.TargetState) cluster.TargetState {
	switch t {
	case raftv1.TargetState_TARGET_STATE_PAUSED:
		return cluster.TargetPaused
	case raftv1.TargetState_TARGET_STATE_STOPPED:
		return cluster.TargetStopped
	default:
		return cluster.TargetRunning
	}
}

// OriginToProto converts an origin. It returns nil for a connector that does not come from a file.
func OriginToProto(o cluster.Origin) *raftv1.Origin {
	if o.File == "" {
		return nil
	}
	return &raftv1.Origin{File: o.File, State: TargetToProto(o.State)}
}

func originFromProto(o *raftv1.Origin) cluster.Origin {
	out := cluster.Origin{File: o.GetFile()}
	if o.GetState() != raftv1.TargetState_TARGET_STATE_UNSPECIFIED {
		out.State = TargetFromProto(o.GetState())
	}
	return out
}
