package api

import (
	"fmt"
	"net/http"
	"strings"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
)

// health is the answer to GET /sluice/v1/connectors/{connector}/health, and a part of an overview.
type health struct {
	Health string `json:"health"`
	// Why is the reason unless Health is "ok".
	Why string `json:"health_reason,omitempty"`
	// Notices is the number of notices that need attention, and Information that of the other open ones.
	Notices     int `json:"notices"`
	Information int `json:"information,omitempty"`
	// MirrorSink is set for the source of a mirror. It names the connector that writes its tables.
	MirrorSink string `json:"mirror_sink,omitempty"`
	// Tables is set on request. It has the worst health of the tables of each topic that the connector writes.
	Tables map[string]string `json:"tables,omitempty"`
	// Waits has the tables for which records are waiting. An overview leaves it out.
	Waits []cluster.Wait `json:"waits,omitempty"`
}

func (s *Server) healthOf(g *lineage.Graph, st cluster.ConnectorStatus) health {
	h, why := g.Health(st)
	why, _, _ = strings.Cut(why, "\n") // The line stays whole, since a part of a notice's advice may be harmful.
	out := health{Health: h.String(), Why: why, MirrorSink: s.mirrorSink(st.Name)}
	for _, n := range st.Notices {
		if n.NeedsAttention() {
			out.Notices++
		} else if !n.Dismissed {
			out.Information++
		}
	}

	return out
}

// mirrorSink returns the sink that a mirror has created for a source, or "" if there is none.
func (s *Server) mirrorSink(source string) string {
	sink, ok := s.MirrorSinks[source]
	if !ok {
		return ""
	}
	if _, err := s.Cluster.Status(sink); err != nil {
		return ""
	}
	return sink
}

// mirrorSource is the inverse of mirrorSink.
func (s *Server) mirrorSource(sink string) string {
	for source, name := range s.MirrorSinks {
		if name == sink {
			return source
		}
	}
	return ""
}

// tableHealths returns health.Tables for a source.
func (s *Server) tableHealths(g *lineage.Graph, source string) map[string]string {
	worst := map[string]string{}
	for _, c := range s.Cluster.Connectors() {
		for _, flow := range g.Flows(c.Name) {
			h := g.Condition(flow.Output).Health
			for _, topic := range flow.Topics() {
				if w := g.Writer(lineage.Topic(topic)); w == nil || w.Connector != source {
					continue
				}
				if worst[topic] == "" || h > cluster.ParseHealth(worst[topic]) {
					worst[topic] = h.String()
				}
			}
		}
	}

	return worst
}

func showNotice(n notice.Notice) apitypes.Notice {
	return apitypes.Notice{
		Kind:        n.Kind,
		Title:       notice.Title(n.Kind),
		Table:       n.Table,
		Subject:     n.Subject,
		Text:        n.Text,
		Repair:      n.Repair,
		Count:       n.Count,
		FirstMs:     n.FirstMs,
		LastMs:      n.LastMs,
		Dismissed:   n.Dismissed,
		Information: n.Effect() == notice.Information,
	}
}

func (s *Server) agreedStatus(r request) (cluster.ConnectorStatus, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return cluster.ConnectorStatus{}, err
	}
	return s.statusFor(r.Context(), c)
}

func (s *Server) connectorHealth(r request) (answer, error) {
	st, err := s.agreedStatus(r)
	if err != nil {
		return answer{}, err
	}

	g := s.graph()
	out := s.healthOf(g, st)
	out.Waits = st.Waits()
	if r.flag("tables", false) {
		out.Tables = s.tableHealths(g, st.Name)
	}
	return ok(out)
}

// notices lists the open notices of a connector, and with ?all=true also those that were dismissed.
func (s *Server) notices(r request) (answer, error) {
	st, err := s.agreedStatus(r)
	if err != nil {
		return answer{}, err
	}

	out := []apitypes.Notice{}
	for _, n := range st.Notices {
		if !n.Dismissed || r.flag("all", false) {
			out = append(out, showNotice(n))
		}
	}

	tasks, err := s.Cluster.Tasks(st.Name)
	if err != nil {
		return answer{}, err
	}
	markAwaitedSnapshots(out, tasks)
	s.adviseOnLetters(r.Context(), st.Name, out)
	return ok(out)
}

// dismiss dismisses the open notices of a kind, or only those with ?table= and ?subject=, and answers with them.
func (s *Server) dismiss(r request) (answer, error) {
	if s.Dismiss == nil {
		return answer{}, statusError(http.StatusNotFound)
	}
	st, err := s.agreedStatus(r)
	if err != nil {
		return answer{}, err
	}

	q, kind := r.URL.Query(), r.vars["kind"]
	var keys []notice.Key
	var out []apitypes.Notice
	for _, n := range st.Notices {
		if n.Kind == kind && (!q.Has("table") || n.Table == strings.Trim(q.Get("table"), "/")) &&
			(!q.Has("subject") || n.Subject == q.Get("subject")) {
			n.Dismissed = true
			keys, out = append(keys, n.Key), append(out, showNotice(n))
		}
	}

	if len(keys) == 0 {
		return answer{}, fail(http.StatusNotFound, "Connector %s has no matching notice of the kind %q. `%s` lists its notices.",
			st.Name, kind, notice.Command("sluice", "connector", "notices", st.Name))
	}
	if err := s.Dismiss(r.Context(), st.Name, keys); err != nil {
		return answer{}, err
	}

	var tables []string
	for _, key := range keys {
		tables = append(tables, key.Table)
	}
	s.note(r, st.Name, activity.Notice, fmt.Sprintf("The notice %q (%s) was dismissed for {tables}", notice.Title(kind), kind), tables...)
	return ok(out)
}
