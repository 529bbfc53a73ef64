package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
)

// info is Connect's ConnectorInfo.
type info struct {
	Name   string            `json:"name"`
	Config map[string]string `json:"config"`
	Tasks  []taskID          `json:"tasks"`
	Type   string            `json:"type"`
}

type taskID struct {
	Connector string `json:"connector"`
	Task      int    `json:"task"`
}

func (s *Server) info(c cluster.Connector) info {
	out := info{Name: c.Name, Config: c.Config, Tasks: []taskID{}, Type: s.kind(c)}
	for i := range s.tasksOf(c) {
		out.Tasks = append(out.Tasks, taskID{c.Name, i})
	}
	return out
}

// tasksOf returns a connector's tasks in the order of their numbers. A stopped connector has none.
func (s *Server) tasksOf(c cluster.Connector) []cluster.Task {
	if c.Target == cluster.TargetStopped {
		return nil
	}
	tasks, err := s.Cluster.Tasks(c.Name)
	if err != nil {
		return nil // it was deleted meanwhile
	}
	return tasks
}

func (s *Server) plugin(c cluster.Connector) *config.Plugin {
	return s.Registry.Connector(c.Config["connector.class"])
}

func (s *Server) kind(c cluster.Connector) string {
	if p := s.plugin(c); p != nil {
		return string(p.Kind)
	}
	return "unknown"
}

// current ensures that this node knows what the cluster has agreed on, before it answers from its own copy. A node that
// has joined is up to date except for changes in flight, and once it has lost the leader, its copy is the best answer
// there is. A node that is still starting may know nothing, or an old state, so it asks the leader.
func (s *Server) current(ctx context.Context) error {
	if s.Health == nil || !errors.Is(s.Health(ctx), ErrStarting) {
		return nil
	}
	doing(ctx, "waiting for the cluster to admit this node")
	return s.Cluster.Sync(ctx)
}

// found returns the connector named in the path, or a 404 with the endpoint's text.
func (s *Server) found(r request, text string) (cluster.Connector, error) {
	if err := s.current(r.Context()); err != nil {
		return cluster.Connector{}, err
	}

	c, err := s.Cluster.Connector(r.connector())
	if errors.Is(err, cluster.ErrNotFound) {
		// This node may lag behind, so it catches up with the leader before it answers 404, which clients take for
		// "deleted".
		if err := s.Cluster.Sync(r.Context()); err != nil {
			return c, err
		}
		c, err = s.Cluster.Connector(r.connector())
	}

	if errors.Is(err, cluster.ErrNotFound) {
		return c, fail(http.StatusNotFound, text, r.connector())
	}
	return c, err
}

const notFound = "Connector %s not found"

func (s *Server) listConnectors(r request) (answer, error) {
	if err := s.current(r.Context()); err != nil {
		return answer{}, err
	}

	connectors := s.Cluster.Connectors()
	expand, asked := r.URL.Query()["expand"]
	if !asked {
		names := make([]string, 0, len(connectors))
		for _, c := range connectors {
			names = append(names, c.Name)
		}
		return ok(names)
	}

	out := make(map[string]map[string]any, len(connectors))
	for _, c := range connectors {
		members := map[string]any{}
		for _, what := range expand {
			switch what {
			case "status":
				members[what] = s.status(r.Context(), c)
			case "info":
				c.Config = s.readable(r, c.Config)
				members[what] = s.info(c)
			}
		}

		out[c.Name] = members
	}

	return ok(out)
}

func (s *Server) createConnector(r request) (answer, error) {
	req, err := readCreate(r.Request)
	if err != nil {
		return answer{}, err
	}
	if rec, ok := r.Context().Value(recorderKey{}).(*recorder); ok {
		rec.creates.Store(&req.name)
	}

	props, err := named(req.config, req.name)
	if err != nil {
		return answer{}, err
	}
	if err := s.restoreURLs(props, ""); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "validating the configuration of connector %s", req.name)
	if err := s.qualifyGold(r, props, nil); err != nil {
		return answer{}, err
	}
	accepted, err := s.acceptable(r.Context(), props, true)
	if err != nil {
		return answer{}, err
	}

	if _, missing := s.Cluster.Connector(req.name); missing != nil { // Otherwise it is a conflict.
		if err := s.refuseToReveal(r.Context(), connectConsent(r, req.initial), accepted); err != nil {
			return answer{}, err
		}
	}

	doing(r.Context(), "waiting for the cluster to agree on connector %s", req.name)
	c, err := s.Cluster.Create(r.Context(), req.name, accepted, req.initial)
	if errors.Is(err, cluster.ErrExists) {
		return answer{}, fail(http.StatusConflict, "Connector %s already exists", req.name)
	}
	if err != nil {
		return answer{}, err
	}
	return answer{status: http.StatusCreated, body: s.info(c), location: location(r, c.Name)}, nil
}

// named adds the connector's name to its configuration. A name that is there must be the same.
func named(props map[string]*string, name string) (map[string]*string, error) {
	out := maps.Clone(props)
	if out == nil {
		out = map[string]*string{}
	}
	if own, there := out["name"]; there && own != nil && *own != name {
		return nil, fail(http.StatusBadRequest, "Connector name configuration (%s) doesn't match connector name in the URL (%s)", *own, name)
	} else if !there {
		out["name"] = &name
	}

	return out, nil
}

// location returns the absolute URL of a connector, with the host name that the client has used.
func location(r request, name string) string {
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	return scheme + "://" + r.Host + "/connectors/" + escapeSegment(name)
}

// escapeSegment percent-encodes a path segment as RFC 3986 has it, and the semicolon besides.
func escapeSegment(s string) string {
	const plain = "-._~!$&'()*+,=:@"
	var b strings.Builder
	for i := range len(s) {
		c := s[i]
		isLetter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
		isDigit := c >= '0' && c <= '9'
		if isLetter || isDigit || strings.IndexByte(plain, c) >= 0 {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}

	return b.String()
}

func (s *Server) getConnector(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	c.Config = s.readable(r, c.Config)
	return ok(s.info(c))
}

// getConfig returns the configuration as it was submitted: operators compare it with what they want, so nothing is
// added, resolved or masked.
func (s *Server) getConfig(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	return ok(s.readable(r, c.Config))
}

func (s *Server) putConfig(r request) (answer, error) {
	in, err := readObject(r.Request)
	if err != nil {
		return answer{}, err
	}
	props, err := configMap(in)
	if err != nil {
		return answer{}, err
	}

	props, err = named(props, r.connector())
	if err != nil {
		return answer{}, err
	}
	if err := s.restoreURLs(props, r.connector()); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "validating the configuration of connector %s", r.connector())
	old, missing := s.Cluster.Connector(r.connector())
	if err := s.qualifyGold(r, props, old.Config); err != nil {
		return answer{}, err
	}
	if err := s.refuseIfFromFile(old, props); err != nil {
		return answer{}, err
	}

	accepted, err := s.acceptable(r.Context(), props, missing != nil || pointsElsewhere(old.Config, props))
	if err != nil {
		return answer{}, err
	}
	if err := s.refuseToReveal(r.Context(), connectConsent(r, ""), accepted); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "waiting for the cluster to agree on connector %s", r.connector())
	c, created, err := s.Cluster.Put(r.Context(), r.connector(), accepted)
	if err != nil {
		return answer{}, err
	}
	if created {
		return answer{status: http.StatusCreated, body: s.info(c), location: location(r, c.Name)}, nil
	}
	return ok(s.info(c))
}

// pointsElsewhere reports whether a change of configuration affects what a Reach would check. Otherwise a broker that
// is down must not prevent other changes.
func pointsElsewhere(old map[string]string, to map[string]*string) bool {
	watched := func(k string) bool {
		return config.NamesLake(k) || config.NamesDatabase(k) || strings.Contains(config.PlainKey(k), ".override.")
	}
	for k, v := range to {
		if o, there := old[k]; watched(k) && (v == nil || !there || o != *v) {
			return true
		}
	}

	for k := range old {
		if _, there := to[k]; watched(k) && !there {
			return true
		}
	}
	return false
}

// patchConfig merges changes into the configuration. The result is validated here, for the messages. The leader merges
// and validates again, so that concurrent patches are both kept.
func (s *Server) patchConfig(r request) (answer, error) {
	in, err := readObject(r.Request)
	if err != nil {
		return answer{}, err
	}
	patch, err := configMap(in)
	if err != nil {
		return answer{}, err
	}

	old, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	if err := s.qualifyGold(r, patch, old.Config); err != nil {
		return answer{}, err
	}
	if err := s.checkPatch(r.Context(), old, patch, connectConsent(r, "")); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "waiting for the cluster to agree on connector %s", old.Name)
	c, err := s.Cluster.Patch(r.Context(), old.Name, patch)
	if errors.Is(err, cluster.ErrNotFound) {
		return answer{}, fail(http.StatusNotFound, notFound, old.Name)
	}
	if err != nil {
		return answer{}, err
	}
	return ok(s.info(c))
}

// checkPatch validates a configuration with a patch, and prepares the patch for the cluster.
func (s *Server) checkPatch(ctx context.Context, old cluster.Connector, patch map[string]*string, c consent) error {
	if err := s.restoreURLs(patch, old.Name); err != nil {
		return err
	}
	props := map[string]*string{}
	for k, v := range old.Config {
		props[k] = &v
	}

	for k, v := range patch {
		if v == nil {
			delete(props, k)
		} else {
			props[k] = v
		}
	}

	if _, kept := props["name"]; !kept {
		delete(patch, "name") // the name cannot be taken away
	}

	props, err := named(props, old.Name)
	if err != nil {
		return err
	}
	if err := s.refuseIfFromFile(old, props); err != nil {
		return err
	}

	doing(ctx, "validating the configuration of connector %s", old.Name)
	accepted, err := s.acceptable(ctx, props, pointsElsewhere(old.Config, props))
	if err != nil {
		return err
	}
	return s.refuseToReveal(ctx, c, accepted)
}

func (s *Server) deleteConnector(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	if err := s.refuseIfFromFile(c, nil); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "waiting for the cluster to agree that connector %s is deleted", r.connector())
	err = s.Cluster.Delete(r.Context(), r.connector())
	if errors.Is(err, cluster.ErrNotFound) {
		return answer{}, fail(http.StatusNotFound, notFound, r.connector())
	}
	if err != nil {
		return answer{}, err
	}
	return empty(http.StatusNoContent)
}

// acceptable validates a configuration before it is written. reach selects whether lake and broker are contacted.
func (s *Server) acceptable(ctx context.Context, props map[string]*string, reach bool) (map[string]string, error) {
	report, err := s.check(ctx, props, reach)
	if err != nil {
		return nil, err
	}
	if report.ErrorCount > 0 {
		return nil, fail(http.StatusBadRequest, "Connector configuration is invalid and contains the following %d error(s):\n%s\n"+
			"You can also find the above list of errors at the endpoint `/connector-plugins/{connectorType}/config/validate`",
			report.ErrorCount, strings.Join(report.Errors(), "\n"))
	}

	for _, w := range report.Warnings {
		if s.Logger != nil {
			s.Logger.WarnContext(ctx, w, "connector", *props["name"])
		}
	}

	out := make(map[string]string, len(props))
	for k, v := range props {
		out[k] = *v
	}
	return out, nil
}
