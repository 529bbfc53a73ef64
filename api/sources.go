package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
)

// Sources answers for connectors that read databases. Errors that wrap those of package cluster are the caller's.
type Sources interface {
	// CheckSource returns what is missing in the database and in Kafka.
	CheckSource(ctx context.Context, c cluster.Connector) ([]capture.Finding, error)
	// SourceOffset returns the progress; offset is nil if there is none. SetSourceOffset replaces it; a nil offset clears it.
	SourceOffset(ctx context.Context, c cluster.Connector) (partition, offset map[string]any, err error)
	SetSourceOffset(ctx context.Context, c cluster.Connector, partition, offset map[string]any) error
	// AskSource returns the answer of the running task to "status", "snapshot", "verify" or "verified".
	AskSource(ctx context.Context, c cluster.Connector, op string, tables []string, id string) (json.RawMessage, error)
	// SourceViews returns the plan of a gold table for each view of the database, in the order in which the tables can be created.
	// prefix comes before their names.
	SourceViews(ctx context.Context, c cluster.Connector, prefix string) ([]capture.ViewPlan, error)
}

// ServeSources adds the routes of connectors that read databases. It must be called before the first request.
func (s *Server) ServeSources(sources Sources) {
	s.sources = sources
	on := func(path string, m method) {
		s.resources.Handle("/sluice/v1/connectors/{connector}/source"+path, endpoint{server: s, methods: []method{m}})
	}
	on("", get(access.Read, s.sourceStatus))
	on("/check", does(http.MethodPost, access.Operate, s.checkSource))
	on("/snapshot", does(http.MethodPost, access.Operate, s.askSource("snapshot", http.StatusAccepted)))

	// A comparison loads the database, and its result has keys of rows.
	on("/verify", does(http.MethodPost, access.Operate, s.askSource("verify", http.StatusAccepted)))
	on("/verify/{id}", get(access.Operate, s.askSource("verified", http.StatusOK)))
	// The definitions of views can contain values.
	on("/views", get(access.Operate, s.sourceViews))
}

func (s *Server) isSource(c cluster.Connector) bool {
	return s.sources != nil && s.plugin(c).ReadsDatabase()
}

// source returns the connector named in the path, which must read a database.
func (s *Server) source(r request) (cluster.Connector, error) {
	c, err := s.found(r, notFound)
	if err == nil && !s.isSource(c) {
		err = fail(http.StatusBadRequest, "Connector %s does not read a database; specify a connector whose class is PostgresSource, "+
			"MySQLSource or MongoSource", c.Name)
	}
	return c, err
}

// sourceOrSink is like source, but also accepts a sink that knows the Debezium connector in front of it.
func (s *Server) sourceOrSink(r request) (cluster.Connector, error) {
	c, err := s.found(r, notFound)
	if err == nil && !s.isSource(c) && c.Config[debeziumprops.Prefix+"connector.class"] == "" {
		err = fail(http.StatusBadRequest, "Connector %s does not read a database; specify a source, or give a sink behind Debezium the "+
			"properties debezium.* that `sluice source check FILE` prints for Debezium's configuration", c.Name)
	}
	return c, err
}

func (s *Server) askSource(op string, status int) handler {
	return func(r request) (answer, error) {
		c, err := s.sourceOrSink(r)
		if err != nil {
			return answer{}, err
		}

		doing(r.Context(), "waiting for a response from the task of connector %s", c.Name)
		out, err := s.sources.AskSource(r.Context(), c, op, r.URL.Query()["table"], r.vars["id"])
		if err == nil && op == "snapshot" {
			s.note(r, c.Name, activity.Snapshot, "A snapshot of {tables} was requested", r.URL.Query()["table"]...)
		}
		return answer{status: status, body: out}, err
	}
}

func (s *Server) sourceStatus(r request) (answer, error) {
	c, err := s.source(r)
	if err != nil {
		return answer{}, err
	}
	doing(r.Context(), "waiting for a response from the task of connector %s", c.Name)
	text, err := s.sources.AskSource(r.Context(), c, "status", nil, "")
	if err != nil {
		return answer{}, err
	}

	var st capture.Status
	if err := json.Unmarshal(text, &st); err != nil {
		return answer{}, fmt.Errorf("read the status of connector %s: %w", c.Name, err)
	}
	if !s.seesRows(r.Context(), c) {
		st.Waiting = withoutRows(st.Waiting)
	}
	return ok(st)
}

// finding is a capture.Finding in JSON.
type finding struct {
	Text    string `json:"text"`
	Repair  string `json:"repair,omitempty"`
	Warning bool   `json:"warning"`
}

func (s *Server) checkSource(r request) (answer, error) {
	r.needsNoLine()
	c, err := s.source(r)
	if err != nil {
		return answer{}, err
	}
	return s.findings(r, c)
}

// findings answers with what a source lacks in its database and in Kafka.
func (s *Server) findings(r request, c cluster.Connector) (answer, error) {
	doing(r.Context(), "checking the database of connector %s", c.Name)
	found, err := s.sources.CheckSource(r.Context(), c)
	if err != nil {
		return answer{}, err
	}

	out := []finding{}
	for _, f := range found {
		out = append(out, finding{f.Text, f.Repair, f.Ready()})
	}
	return ok(out)
}

func (s *Server) getSourceOffsets(r request, c cluster.Connector) (answer, error) {
	doing(r.Context(), "reading the progress of connector %s from Kafka", c.Name)
	partition, offset, err := s.sources.SourceOffset(r.Context(), c)
	if err != nil {
		return answer{}, fmt.Errorf("read the offsets of connector %s: %w", c.Name, err)
	}

	out := offsetsBody{Offsets: []offsetEntry{}}
	if offset != nil {
		out.Offsets = append(out.Offsets, offsetEntry{partition, offset})
	}
	return ok(out)
}

// patchSourceOffsets takes what GET has returned, here or in Kafka Connect for a Debezium connector.
func (s *Server) patchSourceOffsets(r request) (answer, error) {
	text, err := readBody(r.Request)
	if err != nil {
		return answer{}, err
	}

	var body struct {
		Offsets []struct{ Partition, Offset map[string]any }
	}
	if err := decode(text, &body); err != nil {
		return answer{}, err
	}

	exact := json.NewDecoder(bytes.NewReader(text)) // positions have 64 bits
	exact.UseNumber()
	if err := exact.Decode(&body); err != nil {
		return answer{}, err
	}
	if len(body.Offsets) != 1 {
		return answer{}, fail(http.StatusBadRequest, "A source has one partition, but the request has %d: send one entry from the response of "+
			"GET /connectors/NAME/offsets", len(body.Offsets))
	}

	c, err := s.stopped(r)
	if err != nil {
		return answer{}, err
	}
	return s.moveSource(r, c, body.Offsets[0].Partition, body.Offsets[0].Offset, "altered")
}

func (s *Server) moveSource(r request, c cluster.Connector, partition, offset map[string]any, done string) (answer, error) {
	doing(r.Context(), "changing the offsets of connector %s", c.Name)
	if err := s.sources.SetSourceOffset(r.Context(), c, partition, offset); err != nil {
		return answer{}, err
	}
	s.note(r, c.Name, activity.Offsets, "The offsets were "+done)
	return ok(apitypes.Result{Message: "The offsets for this connector have been " + done + " successfully"})
}
