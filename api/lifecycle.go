package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/sys/delay"
)

// statusBody is Connect's ConnectorStateInfo. connector holds strings only: clients decode it as a map of them.
type statusBody struct {
	Name      string         `json:"name"`
	Connector connectorState `json:"connector"`
	Tasks     []taskState    `json:"tasks"`
	Type      string         `json:"type"`
}

type connectorState struct {
	State    string `json:"state"`
	WorkerID string `json:"worker_id"`
	Trace    string `json:"trace,omitempty"`
	Version  string `json:"version,omitempty"`
}

type taskState struct {
	ID       int    `json:"id"`
	State    string `json:"state"`
	WorkerID string `json:"worker_id"`
	Trace    string `json:"trace,omitempty"`
	Version  string `json:"version,omitempty"`
}

// status returns the status of a connector, which exists as soon as the connector does; at first it is UNASSIGNED.
func (s *Server) status(ctx context.Context, c cluster.Connector) statusBody {
	st, err := s.statusFor(ctx, c)
	if err != nil {
		st = cluster.ConnectorStatus{Name: c.Name, State: cluster.Unassigned}
	}
	return s.statusOf(c, st)
}

func (s *Server) statusOf(c cluster.Connector, st cluster.ConnectorStatus) statusBody {
	workers := s.workers()
	version := ""
	if p := s.plugin(c); p != nil {
		version = p.Version
	}

	out := statusBody{
		Name:      c.Name,
		Connector: connectorState{State: string(st.State), WorkerID: workers(st.Node), Trace: st.Trace, Version: version},
		Tasks:     []taskState{},
		Type:      s.kind(c),
	}

	for i, t := range st.Tasks {
		out.Tasks = append(out.Tasks, taskState{ID: i, State: string(t.State), WorkerID: workers(t.Node), Trace: t.Trace, Version: version})
	}
	return out
}

// workers returns a function for the advertised address of a node, or its name if it is no longer a member. For what
// runs on no node it returns the leader, which decides about it: clients expect a worker_id in every state.
func (s *Server) workers() func(node string) string {
	members := s.Cluster.Members()
	return func(node string) string {
		for _, m := range members {
			if node == "" && m.Leader {
				node = m.ID
			}
		}

		node = cmp.Or(node, s.Node)
		for _, m := range members {
			if m.ID == node && m.RESTAddress != "" {
				return m.RESTAddress
			}
		}
		return node
	}
}

func (s *Server) getStatus(r request) (answer, error) {
	c, err := s.found(r, "No status found for connector %s")
	if err != nil {
		return answer{}, err
	}
	return ok(s.status(r.Context(), c))
}

func (s *Server) getTaskStatus(r request) (answer, error) {
	n, err := r.task()
	if err != nil {
		return answer{}, err
	}
	c, err := s.found(r, fmt.Sprintf("No status found for task %%s-%d", n))
	if err != nil {
		return answer{}, err
	}

	tasks := s.status(r.Context(), c).Tasks
	if n >= len(tasks) { // this node may not yet know how many tasks the connector has
		if err := s.Cluster.Sync(r.Context()); err != nil {
			return answer{}, err
		}
		tasks = s.status(r.Context(), c).Tasks
	}

	if n < 0 || n >= len(tasks) {
		return answer{}, fail(http.StatusNotFound, "No status found for task %s-%d", r.connector(), n)
	}
	return ok(tasks[n])
}

func (s *Server) pause(r request) (answer, error) {
	return s.target(r, cluster.TargetPaused, http.StatusAccepted)
}

func (s *Server) resume(r request) (answer, error) {
	return s.target(r, cluster.TargetRunning, http.StatusAccepted)
}

// stopWait is how long a stop waits for the tasks to finish their batches, so that the status right after it has none.
const stopWait = 5 * time.Second

func (s *Server) stop(r request) (answer, error) {
	out, err := s.target(r, cluster.TargetStopped, http.StatusNoContent)
	if err == nil {
		ctx, cancel := context.WithTimeout(r.Context(), stopWait)
		defer cancel()
		s.idle(ctx, r.connector())
	}
	return out, err
}

// idle waits until no node holds a task of a connector any more. It reports whether that was before ctx ended.
func (s *Server) idle(ctx context.Context, name string) bool {
	doing(ctx, "waiting for the tasks of connector %s to finish their batches", name)
	for !s.Cluster.Idle(name) {
		if !delay.Sleep(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return true
}

func (s *Server) target(r request, to cluster.TargetState, status int) (answer, error) {
	if _, err := s.found(r, "Unknown connector %s"); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "waiting for the cluster to agree that connector %s is to be %s", r.connector(), to)
	err := s.Cluster.SetTarget(r.Context(), r.connector(), to)
	if errors.Is(err, cluster.ErrNotFound) {
		return answer{}, fail(http.StatusNotFound, "Unknown connector %s", r.connector())
	}
	if err != nil {
		return answer{}, err
	}
	return empty(status)
}

// restart answers 204 without flags, and 202 with the plan if there is a flag.
func (s *Server) restart(r request) (answer, error) {
	o := cluster.RestartOptions{IncludeTasks: r.flag("includeTasks", false), OnlyFailed: r.flag("onlyFailed", false)}
	c, err := s.found(r, "Unknown connector: %s")
	if err != nil {
		return answer{}, err
	}

	doing(r.Context(), "waiting for the cluster to agree on the restart of connector %s", c.Name)
	st, err := s.Cluster.Restart(r.Context(), c.Name, o)
	if errors.Is(err, cluster.ErrNotFound) {
		return answer{}, fail(http.StatusNotFound, "Unknown connector: %s", c.Name)
	}
	if err != nil {
		return answer{}, err
	}

	text := "The connector was restarted"
	if o.OnlyFailed {
		text = "A restart of what had failed was requested"
	}
	s.note(r, c.Name, activity.Restarted, text)

	if o == (cluster.RestartOptions{}) {
		return empty(http.StatusNoContent)
	}
	return answer{status: http.StatusAccepted, body: s.statusOf(c, st)}, nil
}

func (s *Server) restartTask(r request) (answer, error) {
	n, err := r.task()
	if err != nil {
		return answer{}, err
	}

	c, err := s.found(r, "Unknown connector: %s")
	if err != nil {
		return answer{}, err
	}
	unknown := fail(http.StatusNotFound, "Unknown task: %s-%d", c.Name, n)
	tasks := s.tasksOf(c)
	if n < 0 || n >= len(tasks) {
		return answer{}, unknown
	}

	doing(r.Context(), "waiting for the cluster to agree on the restart of task %s-%d", c.Name, n)
	err = s.Cluster.RestartTask(r.Context(), c.Name, n)
	if errors.Is(err, cluster.ErrNotFound) {
		return answer{}, unknown
	}
	if err != nil {
		return answer{}, err
	}

	if s.Activity != nil {
		e := activity.Event{Kind: activity.Restarted, Text: "A restart of a task was requested for {tables}"}
		e.Tasks = []cluster.TaskID{tasks[n].ID}
		s.Activity.Record(r.Context(), c.Name, e)
	}
	return empty(http.StatusNoContent)
}

func (s *Server) getTopics(r request) (answer, error) {
	if err := s.current(r.Context()); err != nil {
		return answer{}, err
	}

	topics := s.Cluster.ActiveTopics(r.connector()) // none for an unknown connector
	if topics == nil {
		topics = []string{}
	}
	return ok(map[string]any{r.connector(): map[string]any{"topics": topics}})
}

func (s *Server) resetTopics(r request) (answer, error) {
	doing(r.Context(), "waiting for the cluster to reset the active topics of connector %s", r.connector())
	if err := s.Cluster.ResetActiveTopics(r.Context(), r.connector()); err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return answer{}, err
	}
	return empty(http.StatusAccepted)
}

type rootBody struct {
	Version   string `json:"version"`
	Commit    string `json:"commit"`
	ClusterID string `json:"kafka_cluster_id"`
}

func (s *Server) healthy(ctx context.Context) error {
	if s.Health == nil {
		return nil
	}
	doing(ctx, "waiting for the control loop")
	return s.Health(ctx)
}

func (s *Server) getHealth(r request) (answer, error) {
	err := s.healthy(r.Context())
	detail := ""
	if err != nil {
		detail = " " + stageOf(r.Context()).text()
		if !errors.Is(err, context.DeadlineExceeded) {
			detail = " " + err.Error()
		}
	}

	switch {
	case err == nil:
		return ok(apitypes.NodeHealth{Status: "healthy", Message: "Worker has completed startup and is ready to handle requests."})
	case errors.Is(err, ErrStarting):
		return answer{
			status: http.StatusServiceUnavailable,
			body:   apitypes.NodeHealth{Status: "starting", Message: "Worker is still starting up." + detail},
		}, nil
	default:
		return answer{
			status: http.StatusInternalServerError,
			body: apitypes.NodeHealth{
				Status:  "unhealthy",
				Message: "Worker was unable to handle this request and may be unable to handle other requests." + detail,
			},
		}, nil
	}
}
