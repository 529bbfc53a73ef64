package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/text/spelling"
)

// Explorer looks at what a connector could read, before it exists. Errors that wrap cluster.ErrInvalid or cluster.ErrNotFound
// are the caller's.
type Explorer struct {
	// May returns why the sender of a request may not read a table. It is used if there is no guard.
	May func(r *http.Request, table string) error
	// Topics lists the topics of the broker, sorted. overrides are properties of the Kafka client.
	Topics func(ctx context.Context, overrides map[string]string) ([]Topic, error)
	// IsDenied reports whether the broker's ACLs deny access to a topic, which need not exist. It may be nil.
	IsDenied func(ctx context.Context, overrides map[string]string, topic string) bool
	// Sample returns a record of a topic and the table that a sink would make of it, as a value that becomes JSON.
	Sample func(ctx context.Context, sink *config.Sink, topic string) (any, error)
	// Forecast returns what a sink would do with the newest records of its topics. It may be nil.
	Forecast func(ctx context.Context, sink *config.Sink) (*apitypes.Forecast, error)
	// Tables lists the tables that a source would read.
	Tables func(ctx context.Context, c cluster.Connector) ([]capture.Entry, error)
	// FromURL returns the configuration of a source for the URL of a database, and remarks on the parts of the URL that are ignored.
	FromURL func(url string) (props map[string]string, remarks []string, err error)
	// LakeURL returns the URL of the node's lake as its bucket reports it, or "" if the node has none.
	LakeURL func(ctx context.Context) (string, error)
}

// Topic is one topic of GET /sluice/v1/topics.
type Topic struct {
	Name       string `json:"name"`
	Partitions int32  `json:"partitions"`
}

// Explore adds the routes that help to set up a connector, and lets validation warn of topics that do not exist. It must be called
// before the first request, after Protect.
func (s *Server) Explore(x Explorer) {
	s.explorer = x
	on := func(path string, m method) { s.resources.Handle(path, endpoint{server: s, methods: []method{m}}) }
	on("/sluice/v1/topics", get(access.Operate, s.brokerTopics))
	on("/sluice/v1/topics/{topic}/sample", reads(http.MethodPost, access.Operate, s.sample))
	on("/sluice/v1/database/tables", reads(http.MethodPost, access.Operate, s.databaseTables))
	on("/sluice/v1/database/check", reads(http.MethodPost, access.Operate, s.checkDraft))
	on("/sluice/v1/database/config", reads(http.MethodPost, access.Operate, s.databaseConfig))
	on("/sluice/v1/database/sink", reads(http.MethodPost, access.Operate, s.databaseSink))
	on("/sluice/v1/connectors/{connector}/source/tables", get(access.Operate, s.sourceTables))
	on("/sluice/v1/disk", get(access.Read, s.disk))
}

// disk answers with the disk use of the node's lake, or with nothing unless that is a local directory.
func (s *Server) disk(r request) (answer, error) {
	lake, err := s.explorer.LakeURL(r.Context())
	if err != nil {
		return answer{}, err
	}

	dir, local := strings.CutPrefix(lake, "file://")
	if !local {
		return empty(http.StatusOK)
	}
	doing(r.Context(), "measuring the size of the lake")
	return ok(s.flow.disk.Read(r.Context(), filepath.FromSlash(dir), time.Now()))
}

// exploreTimeout limits a look at a broker or a database, and warnTimeout one that only yields warnings.
const exploreTimeout, warnTimeout = 20 * time.Second, 3 * time.Second

func (s *Server) brokerTopics(r request) (answer, error) {
	doing(r.Context(), "listing the topics of the broker")
	ctx, cancel := context.WithTimeout(r.Context(), exploreTimeout)
	defer cancel()
	topics, err := s.explorer.Topics(ctx, nil)
	if err != nil {
		return answer{}, err
	}
	return ok(append([]Topic{}, topics...))
}

// draft reads the configuration of a connector that may have no name yet.
func draft(r request) (map[string]string, error) {
	in, err := readObject(r.Request)
	if err != nil {
		return nil, err
	}
	props, err := configMap(in)
	return withName(props), err
}

// withName returns a configuration without its null values, and with some name.
func withName(props map[string]*string) map[string]string {
	out := map[string]string{"name": "new"}
	for k, v := range props {
		if v != nil {
			out[k] = *v
		}
	}
	return out
}

func (s *Server) sample(r request) (answer, error) {
	props, err := draft(r)
	if err != nil {
		return answer{}, err
	}

	topic := r.vars["topic"]
	// The right is that to the topic's usual table, since the caller chooses bronze.path.
	if err := s.mayRead(s.explorer.May)(r.Request, "bronze/"+topic); err != nil {
		return answer{}, fail(http.StatusForbidden, "%s", err)
	}
	if props["topics"] == "" && props["topics.regex"] == "" {
		props["topics"] = topic
	}

	sink, err := config.Parse(props, s.Defaults)
	if err != nil {
		return answer{}, fail(http.StatusBadRequest, "%v", err)
	}
	doing(r.Context(), "reading records of the topic %s", topic)
	ctx, cancel := context.WithTimeout(r.Context(), exploreTimeout)
	defer cancel()

	out, err := s.explorer.Sample(ctx, sink, topic)
	if err != nil {
		return answer{}, err
	}
	return ok(out)
}

// forecastTimeout limits the sample of a validation.
const forecastTimeout = 10 * time.Second

// forecast returns what a valid sink would do with the newest records of its topics, or nil for a connector of another class.
func (s *Server) forecast(ctx context.Context, props map[string]*string) *apitypes.Forecast {
	if s.explorer.Forecast == nil {
		return nil
	}
	sink, err := config.Parse(withName(props), s.Defaults)
	if err != nil {
		return nil
	}

	doing(ctx, "sampling the topics of connector %s", sink.Name)
	ctx, cancel := context.WithTimeout(ctx, forecastTimeout)
	defer cancel()

	result, err := s.explorer.Forecast(ctx, sink)
	if err != nil {
		return &apitypes.Forecast{Topics: []string{}, Problems: []string{"the topics could not be sampled: " + err.Error()}}
	}
	return result
}

// databaseTable is one table of POST /sluice/v1/database/tables.
type databaseTable struct {
	Name    string   `json:"name"`
	Key     []string `json:"key"`
	Rows    int64    `json:"estimated_rows"`
	Problem *finding `json:"problem,omitempty"`
	// Selected reports whether an existing source reads the table.
	Selected     bool     `json:"selected,omitempty"`
	InheritsFrom []string `json:"inherits_from,omitempty"`
}

// draftSource reads the configuration of a source that does not have to exist.
func (s *Server) draftSource(r request) (cluster.Connector, error) {
	props, err := draft(r)
	if err != nil {
		return cluster.Connector{}, err
	}
	if _, err := config.ParseSource(props, s.Defaults); err != nil {
		return cluster.Connector{}, fail(http.StatusBadRequest, "%v", err)
	}
	return cluster.Connector{Name: props["name"], Config: props}, nil
}

func (s *Server) checkDraft(r request) (answer, error) {
	if s.sources == nil {
		return answer{}, statusError(http.StatusNotFound)
	}
	c, err := s.draftSource(r)
	if err != nil {
		return answer{}, err
	}
	return s.findings(r, c)
}

func (s *Server) databaseTables(r request) (answer, error) {
	c, err := s.draftSource(r)
	if err != nil {
		return answer{}, err
	}
	out, err := s.listTables(r.Context(), c)
	if err != nil {
		return answer{}, err
	}
	return ok(out)
}

// sourceTables answers with the tables that an existing source could read, including those that its lists of tables leave out.
func (s *Server) sourceTables(r request) (answer, error) {
	c, err := s.source(r)
	if err != nil {
		return answer{}, err
	}

	read, err := s.listTables(r.Context(), c)
	if err != nil {
		return answer{}, err
	}
	selected := map[string]bool{}
	for _, t := range read {
		selected[t.Name] = true
	}

	c.Config = maps.Clone(c.Config)
	for _, key := range []string{"table.include.list", "table.exclude.list", "collection.include.list", "collection.exclude.list"} {
		delete(c.Config, key)
	}

	all, err := s.listTables(r.Context(), c)
	if err != nil {
		return answer{}, err
	}
	for i := range all {
		all[i].Selected = selected[all[i].Name]
	}
	return ok(all)
}

// databaseConfig answers with the configuration of a source for the URL of a database. It does not contact the database.
func (s *Server) databaseConfig(r request) (answer, error) {
	in, err := readObject(r.Request)
	if err != nil {
		return answer{}, err
	}
	var url string
	if err := member(in["url"], "url", &url); err != nil {
		return answer{}, err
	}

	props, remarks, err := s.explorer.FromURL(url)
	if err != nil {
		return answer{}, fail(http.StatusBadRequest, "%v", err)
	}
	return ok(map[string]any{"config": props, "remarks": list(remarks)})
}

// databaseSink answers with the configuration of the sink for a source, which does not have to exist.
func (s *Server) databaseSink(r request) (answer, error) {
	c, err := s.draftSource(r)
	if err != nil {
		return answer{}, err
	}
	return ok(apitypes.SourceSinkConfig(c.Name, cmp.Or(c.Config["topic.prefix"], c.Name)))
}

// listTables returns the tables that a source would read, sorted.
func (s *Server) listTables(ctx context.Context, c cluster.Connector) ([]databaseTable, error) {
	doing(ctx, "listing the tables of the database")
	ctx, cancel := context.WithTimeout(ctx, exploreTimeout)
	defer cancel()

	entries, err := s.explorer.Tables(ctx, c)
	if err != nil {
		return nil, err
	}

	slices.SortFunc(entries, func(a, b capture.Entry) int { return a.ID.Compare(b.ID) })
	out := []databaseTable{}
	for _, e := range entries {
		t := databaseTable{Name: e.ID.String(), Key: list(e.Key), Rows: e.Rows}
		for _, parent := range e.InheritsFrom {
			t.InheritsFrom = append(t.InheritsFrom, parent.String())
		}
		if p := e.Problem; p != nil {
			t.Problem = &finding{p.Text, p.Repair, p.Warning}
		}
		out = append(out, t)
	}

	return out, nil
}

// absentTopics returns warnings about the topics of a valid sink that the broker does not list. They are no errors, since a
// connector waits for its topics.
func (s *Server) absentTopics(ctx context.Context, props map[string]*string) (warnings []string) {
	sink, err := config.Parse(withName(props), s.Defaults)
	if err != nil || s.explorer.Topics == nil {
		return nil // it is of another class
	}
	ctx, cancel := context.WithTimeout(ctx, warnTimeout)
	defer cancel()

	topics, err := s.explorer.Topics(ctx, sink.ConsumerOverride)
	if err != nil {
		return []string{"topics were not looked up: " + err.Error()}
	}

	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	if sink.TopicsRegex != "" && !slices.ContainsFunc(names, sink.Reads) {
		return []string{"topics.regex matches no topic of the broker, so the connector waits for one. It must match the whole name, " +
			"and Kafka's ACLs must allow Describe and Read on the topic."}
	}

	for _, name := range sink.Topics {
		if slices.Contains(names, name) {
			continue
		}
		if s.explorer.IsDenied != nil && s.explorer.IsDenied(ctx, sink.ConsumerOverride, name) {
			warnings = append(warnings, "topics lists "+name+", but the broker's ACLs deny this user access to it. "+
				"If the name is right, allow Describe and Read on the topic.")
			continue
		}

		text := fmt.Sprintf("topics lists %s, but the broker has no such topic, or its ACLs hide it from this user. "+
			"Create the topic, or allow Describe and Read on it.", name)
		if meant := spelling.Nearest(name, names, 1+len(name)/5); meant != "" {
			text += " Did you mean " + meant + "?"
		}
		warnings = append(warnings, text)
	}

	return warnings
}
