package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/objstore/blob"
)

type taskInfo struct {
	ID     taskID            `json:"id"`
	Config map[string]string `json:"config"`
}

// taskConfig returns the configuration of a task: that of the connector as submitted, what Connect's framework adds,
// and the part of the connector that the task handles.
func taskConfig(c cluster.Connector, p *config.Plugin, t cluster.Task) map[string]string {
	out := maps.Clone(c.Config)
	if p != nil && p.TaskClass != "" {
		out["task.class"] = p.TaskClass
	}

	switch {
	case p.ReadsDatabase():
		out["sluice.task.kind"] = "source"
	case t.ID.IsDebeziumTask():
		out["sluice.task.kind"] = "debezium"
	case t.ID.Kind == cluster.PartitionTask:
		parts := make([]string, 0, len(t.Partitions))
		for _, n := range t.Partitions {
			parts = append(parts, strconv.Itoa(int(n)))
		}
		out["sluice.task.kind"] = "partitions"
		out["sluice.task.topic"] = t.ID.Topic
		out["sluice.task.partitions"] = strings.Join(parts, ",")
	case t.ID.Kind == cluster.TableTask:
		out["sluice.task.kind"] = "table"
		out["sluice.task.table"] = t.ID.Table
		out["sluice.task.topics"] = strings.Join(t.Topics, ",")
	}

	return out
}

func (s *Server) getTasks(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}

	c.Config = s.readable(r, c.Config)
	out := []taskInfo{}
	for i, t := range s.tasksOf(c) {
		out = append(out, taskInfo{ID: taskID{c.Name, i}, Config: taskConfig(c, s.plugin(c), t)})
	}
	return ok(out)
}

// getTasksConfig is the form that getTasks had in Connect up to 3.9.
func (s *Server) getTasksConfig(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}

	c.Config = s.readable(r, c.Config)
	out := map[string]map[string]string{}
	for i, t := range s.tasksOf(c) {
		out[c.Name+"-"+strconv.Itoa(i)] = taskConfig(c, s.plugin(c), t)
	}
	return ok(out)
}

// internal answers the two endpoints by which Connect's workers speak with each other. Ours have a channel of their own,
// so no signature is right.
func (s *Server) internal(r request) (answer, error) {
	signature := r.Header.Get("X-Connect-Authorization")
	algorithm := r.Header.Get("X-Connect-Request-Signature-Algorithm")
	switch {
	case signature == "" || algorithm == "":
		return answer{}, fail(http.StatusBadRequest, "Internal request missing required signature")
	case algorithm != "HmacSHA256" && algorithm != "HmacSHA1" && algorithm != "HmacSHA512":
		return answer{}, fail(http.StatusBadRequest, "Algorithm %s not available", algorithm)
	}
	return answer{}, &restError{status: http.StatusForbidden, message: "Internal request contained invalid signature."}
}

func (s *Server) ownRoutes(on func(path string, methods ...method)) {
	on("/sluice/v1", get(access.Read, s.ownVersion))
	on("/sluice/v1/cluster", get(access.Read, s.ownCluster))
	on("/sluice/v1/cluster/members", get(access.Read, s.ownMembers))
	on("/sluice/v1/cluster/members/{member}/drain", does(http.MethodPut, access.Administer, s.drain(true)),
		does(http.MethodDelete, access.Administer, s.drain(false)))
	s.adminRoutes(on)
	s.letterRoutes(on)
	s.profileRoutes(on)
	on("/sluice/v1/connectors", get(access.Read, s.ownConnectors))
	on("/sluice/v1/connectors/{connector}/tasks", get(access.Read, s.ownTasks))
	on("/sluice/v1/connectors/{connector}/health", get(access.Read, s.connectorHealth))
	on("/sluice/v1/connectors/{connector}/activity", get(access.Read, s.listActivity))
	on("/sluice/v1/connectors/{connector}/notices", get(access.Read, s.notices))
	on("/sluice/v1/connectors/{connector}/notices/{kind}/dismiss", does(http.MethodPost, access.Operate, s.dismiss))
	on("/sluice/v1/connectors/{connector}/epoch", does(http.MethodPost, access.Operate, s.raiseEpoch))
	on("/sluice/v1/tables", get(access.Read, s.ownTables))
	s.consoleRoutes(on)
	on("/sluice/v1/stats", get(access.Read, s.ownStats))

	// Probes have no credentials. They learn that the node is there, and whether it is ready.
	probe := func(h handler) method {
		return method{name: http.MethodGet, right: access.Public, handle: h, any: true}
	}
	on("/healthz", probe(func(request) (answer, error) { return plainText(http.StatusOK, "ok\n") }))
	on("/readyz", probe(func(r request) (answer, error) {
		err := s.healthy(r.Context())
		switch {
		case err == nil:
			return plainText(http.StatusOK, "ok\n")
		case s.access != nil:
			return plainText(http.StatusServiceUnavailable, "not ready\n")
		}
		return plainText(http.StatusServiceUnavailable, err.Error()+"\n")
	}))

	if s.Metrics != nil {
		s.router.Handle("/metrics", s.guarded(access.Read, s.Metrics))
	}
}

func plainText(status int, text string) (answer, error) {
	return answer{status: status, raw: []byte(text), contentType: "text/plain; charset=utf-8"}, nil
}

func (s *Server) ownVersion(request) (answer, error) {
	about := map[string]string{
		"version":         s.Version,
		"commit":          s.Commit,
		"connect_version": config.ConnectVersion,
		"node":            s.Node,
		"cluster":         s.Cluster.ClusterID(),
	}
	if host := blob.SilentHost(); host != "" {
		about["silent_storage"] = host
	}
	return ok(about)
}

func (s *Server) members() []apitypes.Member {
	tasks := map[string]int{}
	for _, c := range s.Cluster.Connectors() {
		st, err := s.Cluster.Status(c.Name)
		if err != nil {
			continue // it was deleted meanwhile
		}
		for _, t := range st.Tasks {
			tasks[t.Node]++
		}
	}

	out := []apitypes.Member{}
	for _, m := range s.Cluster.Members() {
		out = append(out, apitypes.Member{
			ID:          m.ID,
			PeerAddress: m.PeerAddress,
			RESTAddress: m.RESTAddress,
			Voter:       m.Voter,
			Alive:       m.Alive,
			Draining:    m.Draining,
			Leader:      m.Leader,
			Version:     m.Version,
			Tasks:       tasks[m.ID],
		})
	}

	return out
}

func (s *Server) ownMembers(request) (answer, error) { return ok(s.members()) }

// ownCluster describes the cluster: what it has agreed on, as known to this node, and what each node reports about
// itself.
func (s *Server) ownCluster(r request) (answer, error) {
	leader := ""
	members := s.members()
	for _, m := range members {
		if m.Leader {
			leader = m.ID
		}
	}

	conditions := []cluster.Condition{}
	if s.Conditions != nil {
		doing(r.Context(), "collecting the status of all nodes")
		conditions = append(conditions, s.Conditions(r.Context())...)
	}

	out := map[string]any{
		"cluster_id": s.Cluster.ClusterID(),
		"node":       s.Node,
		"leader":     leader,
		"members":    members,
		"connectors": len(s.Cluster.Connectors()),
		"conditions": conditions,
	}
	if problems := slices.Concat(s.problems(r.Context()), oddClocks(conditions)); len(problems) > 0 {
		out["problems"] = problems
	}

	if s.remark != "" {
		out["remark"] = s.remark
	}
	return ok(out)
}

func (s *Server) drain(on bool) handler {
	return func(r request) (answer, error) {
		if s.Drain == nil {
			return answer{}, statusError(http.StatusNotFound)
		}

		doing(r.Context(), "waiting for the cluster to agree on node %s", r.vars["member"])
		do := func(ctx context.Context, member string) error { return s.Drain(ctx, member, on) }
		switch until := r.URL.Query().Get("until"); {
		case until == "restart" && on && s.Leave != nil:
			do = s.Leave
		case until != "":
			return answer{}, fail(http.StatusBadRequest, "until is %q; the only valid value is restart, with PUT", until)
		}

		if err := do(r.Context(), r.vars["member"]); err != nil {
			what := "drain"
			if !on {
				what = "undrain"
			}
			return answer{}, fmt.Errorf("%s %s: %w", what, r.vars["member"], err)
		}
		return empty(http.StatusAccepted)
	}
}

// raiseEpoch makes all changes that are merged from now on newer than existing rows. It is for a source whose positions
// have started again without notice. The parameters table and source restrict it.
func (s *Server) raiseEpoch(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	if s.RaiseEpoch == nil {
		return answer{}, statusError(http.StatusNotFound)
	}

	doing(r.Context(), "starting a new epoch in the tables of %s", c.Name)
	q := r.URL.Query()
	out, err := s.RaiseEpoch(r.Context(), c, q.Get("table"), q.Get("source"))
	if err != nil {
		return answer{}, err
	}
	s.note(r, c.Name, activity.Offsets, "A new epoch was started for {tables}", q.Get("table"))
	return ok(out)
}

func (s *Server) ownTables(r request) (answer, error) {
	if s.Lake == nil {
		return answer{}, statusError(http.StatusNotFound)
	}

	if err := s.current(r.Context()); err != nil { // A node that knows no connectors yet would list no tables.
		return answer{}, err
	}

	query := r.URL.Query()
	filter := apitypes.TableFilter{Connector: query.Get("connector"), Suffix: query.Get("suffix"), Abandoned: r.flag("abandoned", false)}

	doing(r.Context(), "listing the tables of the lake")
	tables, err := s.Lake.SelectTables(r.Context(), filter)
	if err != nil {
		return answer{}, fmt.Errorf("list tables: %w", err)
	}
	if tables == nil {
		tables = []Table{}
	}
	return ok(tables)
}

func (s *Server) ownStats(r request) (answer, error) {
	if s.Stats == nil {
		return answer{}, statusError(http.StatusNotFound)
	}
	return s.statsFor(r.Context())
}

func (s *Server) getRoot(request) (answer, error) {
	body := rootBody{Version: config.ConnectVersion, Commit: s.Commit}
	if s.KafkaClusterID != nil {
		body.ClusterID = s.KafkaClusterID()
	}
	return ok(body)
}
