package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sql"
)

// Files is the directory from which a cluster takes connectors, the setting connectors.dir.
type Files interface {
	// Status returns what the leader has last done with the directory.
	Status() cluster.FilesStatus
	// Confirm lets the leader apply a version that removes masks or exclusions. The error wraps cluster.ErrInvalid if that version does
	// not wait for a confirmation.
	Confirm(ctx context.Context, version string) error
}

// Look is the type of config.Plugin.Look.
type Look = func(ctx context.Context, props map[string]string) []config.Problem

func (s *Server) fileRoutes(on func(path string, methods ...method)) {
	on("/sluice/v1/connector-files", get(access.Read, s.getFiles))
	on("/sluice/v1/connector-files/confirm", does(http.MethodPost, access.Operate, s.confirmFiles))
}

func (s *Server) noFiles() error {
	return fail(http.StatusNotFound, "Node %s does not read connectors from a directory: set connectors.dir on all nodes", s.Node)
}

func (s *Server) getFiles(request) (answer, error) {
	if s.Files == nil {
		return answer{}, s.noFiles()
	}
	files := map[string]string{}
	for _, c := range s.Cluster.Connectors() {
		if c.Origin.File != "" {
			files[c.Name] = c.Origin.File
		}
	}

	return ok(apitypes.Files{FilesStatus: s.Files.Status(), Connectors: files})
}

func (s *Server) confirmFiles(r request) (answer, error) {
	if s.Files == nil {
		return answer{}, s.noFiles()
	}
	doing(r.Context(), "passing the confirmation to the leader")
	if err := s.Files.Confirm(r.Context(), r.URL.Query().Get("version")); err != nil {
		return answer{}, err
	}
	return empty(http.StatusAccepted)
}

// refuseIfFromFile returns an error if a connector comes from a file, and next differs from its configuration. next is nil for a deletion.
// The status is not 409, which Kafka Connect's clients take for a rebalance and retry.
func (s *Server) refuseIfFromFile(c cluster.Connector, next map[string]*string) error {
	same := maps.EqualFunc(c.Config, next, func(have string, want *string) bool { return want != nil && *want == have })
	if s.Files == nil || c.Origin.File == "" || same {
		return nil
	}
	return fail(http.StatusBadRequest, "Connector %s is defined by the file %s in connectors.dir: change or remove it there", c.Name,
		c.Origin.File)
}

// ownRequest returns a request of the node itself, for checks that depend on the caller.
func (s *Server) ownRequest(ctx context.Context) *http.Request {
	r := &http.Request{Host: "localhost", RemoteAddr: "127.0.0.1:0", URL: &url.URL{}, Header: http.Header{}}
	return s.admitSelf(r.WithContext(context.WithValue(ctx, inProcessKey{}, true)), access.Operate)
}

// CompleteFile returns the configuration to store for one from a file. It only differs in gold.query, where short names of tables are
// replaced by whole ones. current is the stored configuration, or nil. A name that was resolved for it stays resolved in the same way.
func (s *Server) CompleteFile(ctx context.Context, props, current map[string]string) (map[string]string, error) {
	text, lake := props["gold.query"], props["lake.url"]
	if text == "" || s.queries == nil || (lake != "" && lake != s.Defaults.LakeURL) {
		return props, nil
	}

	names := s.queries.Names(s.ownRequest(ctx))
	written, _ := sql.Reads(text)                 // validation reports a wrong query
	stored, _ := sql.Reads(current["gold.query"]) // a new connector has none
	names.Preferred = slices.DeleteFunc(stored, func(path string) bool { return slices.Contains(written, path) })
	list := names.Tables
	names.Tables = func(ctx context.Context) ([]string, error) {
		paths, _ := list(ctx) // while the lake is down, the stored names must not change
		return slices.Compact(slices.Sorted(slices.Values(slices.Concat(paths, names.Preferred)))), nil
	}

	qualified, err := names.Qualify(ctx, text)
	if err != nil {
		return nil, fmt.Errorf("gold.query: %w", err)
	}
	out := maps.Clone(props)
	out["gold.query"] = qualified
	return out, nil
}

// CheckFile validates a connector from a file as PUT /connectors/NAME/config does. look compares it with the connectors that will exist
// once all files are applied.
func (s *Server) CheckFile(ctx context.Context, c cluster.Connector, look Look) error {
	props := make(map[string]*string, len(c.Config))
	for k, v := range c.Config {
		props[k] = &v
	}
	props, err := named(props, c.Name)
	if err != nil {
		return err
	}

	old, missing := s.Cluster.Connector(c.Name)
	report, err := s.checkWith(s.ownRequest(ctx).Context(), props, missing != nil || pointsElsewhere(old.Config, props), look)
	if err != nil {
		return err
	}
	if report.ErrorCount > 0 {
		return errors.New(strings.Join(report.Errors(), "; "))
	}
	if s.Logger != nil {
		for _, w := range report.Warnings {
			s.Logger.WarnContext(ctx, w, "connector", c.Name, "file", c.Origin.File)
		}
	}
	return nil
}
