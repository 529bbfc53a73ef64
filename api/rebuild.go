package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/notice"
)

// rebuildTable serves POST /sluice/v1/tables/{table}/rebuild.
func (s *Server) rebuildTable(r request) (answer, error) {
	req, err := s.rebuildRequest(r, "lake", "reveal")
	if err != nil {
		return answer{}, err
	}
	if err := readRebuildOptions(r, &req); err != nil {
		return answer{}, err
	}
	if req.DryRun {
		req.Config = configurer{s, consent{isGiven: true}}
	}

	doing(r.Context(), "checking and requesting the rebuild of %s", req.Table)
	out, err := s.Lake.RebuildTable(r.Context(), req)
	if err != nil {
		return answer{}, err
	}
	if req.DryRun {
		return ok(out)
	}

	text := "A rebuild of {tables} was requested"
	if req.Undo {
		text = "An undo of the last change of {tables} was requested"
	}
	s.note(r, out.Connector, activity.Rebuild, text, req.Table)

	out.Config = nil
	return answer{status: http.StatusAccepted, body: out}, nil
}

// planPreview serves POST /sluice/v1/tables/{table}/preview. It changes nothing, and returns what a caller needs to build a copy of the
// table with other settings.
func (s *Server) planPreview(r request) (answer, error) {
	req, err := s.rebuildRequest(r, "lake")
	if err != nil {
		return answer{}, err
	}
	if err := readRebuildOptions(r, &req); err != nil {
		return answer{}, err
	}

	req.Preview = true
	if !s.operates(r.Context()) {
		if config.Refers(req.Settings) {
			return answer{}, forbid(r.Context(), "only operators may use references such as ${env:…} in settings: enter the values themselves")
		}
		req.Config = readOnly{}
	}

	out, err := s.Lake.RebuildTable(r.Context(), req)
	if err != nil {
		return answer{}, err
	}
	out.Config = s.readable(r, out.Config)
	return ok(out)
}

// readRebuildOptions adds the body of a request, which is optional, to what its URL has said.
func readRebuildOptions(r request, req *apitypes.RebuildRequest) error {
	if r.ContentLength == 0 {
		return nil
	}
	text, err := readBody(r.Request)
	if err != nil {
		return err
	}

	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields() // a misspelt dry_run must not rebuild the table
	if err := dec.Decode(req); err != nil || dec.More() {
		return fail(http.StatusBadRequest, "the body must be one object with the optional fields settings, table_id, connector, drop_rows, "+
			"rebuild, undo and dry_run, as in {\"settings\": {\"silver.keys\": \"tenant,id\"}, \"dry_run\": true}; "+
			"the values of settings are strings")
	}
	return nil
}

// cancelRebuild serves DELETE /sluice/v1/tables/{table}/rebuild.
func (s *Server) cancelRebuild(r request) (answer, error) {
	req, err := s.rebuildRequest(r, "lake", "table_id", "connector", "reveal")
	if err != nil {
		return answer{}, err
	}

	doing(r.Context(), "cancelling the rebuild of %s", req.Table)
	out, err := s.Lake.CancelRebuild(r.Context(), req)
	if err != nil {
		return answer{}, err
	}
	if !out.FoundNone {
		s.note(r, out.Connector, activity.Rebuild, "The rebuild of {tables} was cancelled", req.Table)
	}
	return ok(out)
}

// rebuildRequest reads the URL of a request, which may have some parameters. Others are refused, since ?dry_run=true must not be ignored.
func (s *Server) rebuildRequest(r request, parameters ...string) (apitypes.RebuildRequest, error) {
	q := r.URL.Query()
	for name := range q {
		if !slices.Contains(parameters, name) {
			return apitypes.RebuildRequest{}, fail(http.StatusBadRequest,
				"there is no parameter %q; put the options of a rebuild in the request body",
				name)
		}
	}

	req := apitypes.RebuildRequest{
		Table:     r.vars["table"],
		Lake:      q.Get("lake"),
		TableID:   q.Get("table_id"),
		Connector: q.Get("connector"),
		Config:    configurer{s, consentOf(r)},
	}
	return req, s.current(r.Context())
}

// configurer changes a configuration as PATCH /connectors/{connector}/config does.
type configurer struct {
	s       *Server
	consent consent
}

// Validate implements apitypes.Configurer.
func (c configurer) Validate(ctx context.Context, connector string, patch apitypes.ConfigPatch) error {
	old, err := c.s.Cluster.Connector(connector)
	if err != nil {
		return err
	}
	return c.s.checkPatch(ctx, old, patch, c.consent)
}

// CheckConsent implements apitypes.Configurer.
func (c configurer) CheckConsent(ctx context.Context, connector string, patch apitypes.ConfigPatch, inRows []string) error {
	old, err := c.s.Cluster.Connector(connector)
	if err != nil {
		return err
	}

	return c.s.refuseUnconfirmed(ctx, c.consent, func() []string {
		found := c.s.Reveals(ctx, apitypes.Patched(old.Config, patch), nil)
		if len(inRows) > 0 {
			found = append(found, "the stored rows hide "+strings.Join(inRows, ", ")+", but the restored ones will not")
		}
		return found
	})
}

// Store implements apitypes.Configurer.
func (c configurer) Store(ctx context.Context, connector string, patch apitypes.ConfigPatch) error {
	doing(ctx, "waiting for the cluster to agree on connector %s", connector)
	_, err := c.s.Cluster.Patch(ctx, connector, patch)
	return err
}

// readOnly is the apitypes.Configurer of a caller who may not change connectors. It does not validate, since that contacts other systems.
type readOnly struct{}

// Validate implements apitypes.Configurer.
func (readOnly) Validate(context.Context, string, apitypes.ConfigPatch) error { return nil }

// CheckConsent implements apitypes.Configurer.
func (readOnly) CheckConsent(context.Context, string, apitypes.ConfigPatch, []string) error {
	return nil
}

// Store implements apitypes.Configurer.
func (readOnly) Store(ctx context.Context, connector string, _ apitypes.ConfigPatch) error {
	return forbid(ctx, "only operators may change the connector %s", connector)
}

// rebuildBlocker returns what keeps a table's rebuild from going on, as the caller may see it, or "".
func (s *Server) rebuildBlocker(ctx context.Context, page TablePage) string {
	c, err := s.Cluster.Connector(page.Connector)
	if err != nil {
		return "no connector writes the table"
	}

	st, err := s.statusFor(ctx, c)
	if err != nil {
		return ""
	}
	if st.State == cluster.Stopped || st.State == cluster.Paused {
		return fmt.Sprintf("%s is %s, and continues the rebuild when it is resumed", c.Name, st.State)
	}

	why := fmt.Sprintf("%s has no task for the table: %s", c.Name, cmp.Or(st.Trace, "it does not read its topic"))
	for _, t := range st.Tasks {
		switch {
		case t.ID.Kind != cluster.TableTask || !config.PathMatches(t.ID.Table, page.Path):
		case t.State == cluster.Failed:
			return fmt.Sprintf("a task of %s has FAILED: %s", c.Name, t.Trace)
		case t.Health() == cluster.HealthStalled:
			return fmt.Sprintf("a task of %s is %s", c.Name, t.Trace)
		case strings.Contains(t.Trace, apitypes.WaitingForRebuild+page.Path+" "):
			_, cause, _ := strings.Cut(t.Trace, apitypes.WaitingForRebuild)
			return fmt.Sprintf("%s. `%s` has the reason and a fix", cause, notice.Command("sluice", "connector", "notices", c.Name))
		case t.Trace != "" && t.Health() == cluster.HealthOK: // it has never had any input
			why = fmt.Sprintf("%s has nothing to build it from: %s", c.Name, t.Trace)
		default:
			why = ""
		}
	}

	return why
}
