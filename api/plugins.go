package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice/phrase"
)

// definitionBody is Connect's ConfigKeyInfo. Newer clients read order_in_group, older ones order: both are given.
type definitionBody struct {
	Name          string   `json:"name"`
	Type          string   `json:"type"`
	Required      bool     `json:"required"`
	Default       *string  `json:"default_value"`
	Importance    string   `json:"importance"`
	Documentation string   `json:"documentation"`
	Group         *string  `json:"group"`
	OrderInGroup  int      `json:"order_in_group"`
	Order         int      `json:"order"`
	Width         string   `json:"width"`
	DisplayName   string   `json:"display_name"`
	Dependents    []string `json:"dependents"`
}

func definition(d config.Definition) definitionBody {
	out := definitionBody{
		Name:          d.Name,
		Type:          string(d.Type),
		Required:      d.Required,
		Default:       d.Default,
		Importance:    string(d.Importance),
		Documentation: d.Doc,
		OrderInGroup:  -1,
		Order:         -1,
		Width:         string(d.Width),
		DisplayName:   d.DisplayName,
		Dependents:    []string{},
	}
	if d.Required {
		out.Default = nil
	}

	if d.Group != "" {
		out.Group, out.Order, out.OrderInGroup = &d.Group, d.Order, d.Order
	}
	return out
}

// reportBody is Connect's ConfigInfos.
type reportBody struct {
	Name       string       `json:"name"`
	ErrorCount int          `json:"error_count"`
	Groups     []string     `json:"groups"`
	Configs    []configBody `json:"configs"`
	// Warnings, Effects, Suggestions and Sample are set only on request, since Kafka Connect's clients do not know them.
	Warnings    []string           `json:"warnings,omitempty"`
	Effects     []apitypes.Effect  `json:"effects,omitzero"`
	Suggestions []string           `json:"suggestions,omitempty"`
	Sample      *apitypes.Forecast `json:"sample,omitempty"`
	// DefaultVersionsMax is sent with the warnings, for the forms of the console.
	DefaultVersionsMax int64 `json:"default_versions_max,omitempty"`
}

type configBody struct {
	Definition definitionBody `json:"definition"`
	Value      valueBody      `json:"value"`
}

type valueBody struct {
	Name        string   `json:"name"`
	Value       *string  `json:"value"`
	Recommended []string `json:"recommended_values"`
	Errors      []string `json:"errors"`
	Visible     bool     `json:"visible"`
}

func report(r config.Report) reportBody {
	out := reportBody{Name: r.Name, ErrorCount: r.ErrorCount, Groups: list(r.Groups), Configs: []configBody{}}
	for _, e := range r.Entries {
		out.Configs = append(out.Configs, configBody{
			Definition: definition(e.Definition),
			Value:      valueBody{Name: e.Definition.Name, Value: e.Value, Recommended: list(e.Recommended), Errors: list(e.Errors), Visible: true},
		})
	}
	return out
}

// list is never null in JSON.
func list(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}

func (s *Server) listPlugins(r request) (answer, error) {
	out := []apitypes.Plugin{}
	for _, p := range s.Registry.Plugins(r.flag("connectorsOnly", true)) {
		out = append(out, apitypes.Plugin{Class: p.Class, Type: string(p.Kind), Version: p.Version})
	}
	return ok(out)
}

func (s *Server) pluginConfig(r request) (answer, error) {
	p := s.Registry.Plugin(r.vars["plugin"])
	if p == nil {
		return answer{}, fail(http.StatusNotFound, "Unknown plugin %s.", r.vars["plugin"])
	}
	if v := r.URL.Query().Get("version"); v != "" {
		if why := s.Registry.CheckVersion(p, v); why != "" {
			return answer{}, fail(http.StatusBadRequest, "%s", why)
		}
	}

	out := []definitionBody{}
	for _, d := range s.Registry.Definitions(p, s.Defaults) {
		out = append(out, definition(d))
	}
	return ok(out)
}

// validate answers 200 with the errors in the body. A body that is no configuration at all is 400, as in create. It has
// parameters of its own: reach=false does not contact lake and broker, for clients that validate while the user types;
// warnings=true adds warnings, effects and suggestions; sample=true tries the newest records of a sink's topics, whatever reach is;
// connector names the connector that has the secrets for values of [hidden]; confirm=true refuses what a change would have to confirm,
// after the connectors that the parameters delete name are gone.
func (s *Server) validate(r request) (answer, error) {
	in, err := readObject(r.Request)
	if err != nil {
		return answer{}, err
	}

	props, err := configMap(in)
	if err != nil {
		return answer{}, err
	}
	if class := props["connector.class"]; class != nil && !s.samePlugin(*class, r.vars["plugin"]) {
		return answer{}, fail(http.StatusBadRequest, "Included connector type %s does not match request type %s", *class, r.vars["plugin"])
	}

	if of := r.URL.Query().Get("connector"); of != "" {
		s.unhide(props, of)
		if err := s.restoreURLs(props, of); err != nil {
			return answer{}, err
		}
	}

	doing(r.Context(), "validating a configuration")
	var old cluster.Connector
	if name := props["name"]; name != nil {
		old, _ = s.Cluster.Connector(*name) // it may be a new one
	}
	if err := s.qualifyGold(r, props, old.Config); err != nil {
		return answer{}, err
	}

	rep, err := s.check(r.Context(), props, r.flag("reach", true))
	if err != nil {
		return answer{}, err
	}

	if r.flag("confirm", false) && isValidAfterDeletions(rep) {
		next := apitypes.Patched(map[string]string{}, props)
		if err := s.refuseToReveal(r.Context(), consentOf(r), next, r.URL.Query()["delete"]...); err != nil {
			return answer{}, err
		}
	}

	body := report(rep)
	if rep.ErrorCount == 0 && r.flag("sample", false) {
		body.Sample = s.forecast(r.Context(), props)
	}

	if r.flag("warnings", false) {
		s.warnOfUncheckedNames(r.Context(), &rep, old, props)
		body.Effects = []apitypes.Effect{} // Clients get a list, and not null.
		for _, effect := range rep.Effects {
			body.Effects = append(body.Effects, apitypes.Effect{Kind: effect.Kind, Text: effect.Reason})
		}

		body.DefaultVersionsMax = s.defaultVersionsMax(props)
		body.Warnings = slices.Concat(body.Sample.Warnings(), rep.Warnings, exclusionWarnings(props))
		if rep.ErrorCount == 0 && r.flag("reach", true) {
			body.Warnings = append(body.Warnings, s.absentTopics(r.Context(), props)...)
			body.Suggestions = s.suggestions(r.Context(), props, rep)
		}
	}

	return ok(body)
}

// isValidAfterDeletions reports whether a configuration has no errors, except that other connectors write its tables. A client that is
// about to delete those must learn beforehand whether it would reveal what they hide.
func isValidAfterDeletions(rep config.Report) bool {
	for _, entry := range rep.Entries {
		if slices.ContainsFunc(entry.Errors, func(text string) bool { return !strings.Contains(text, phrase.OneWriter) }) {
			return false
		}
	}
	return true
}

// samePlugin is Connect's rule: the one is the end of the other, a trailing "Connector" apart; names of one plugin are
// the same too.
func (s *Server) samePlugin(included, requested string) bool {
	norm := func(n string) string {
		if t := strings.TrimSuffix(n, "Connector"); t != "" {
			return t
		}
		return n
	}
	if strings.HasSuffix(norm(included), norm(requested)) {
		return true
	}

	p := s.Registry.Connector(included)
	return p != nil && p == s.Registry.Connector(requested)
}

// check validates a configuration. The error is for one without a known connector class.
func (s *Server) check(ctx context.Context, props map[string]*string, reach bool) (config.Report, error) {
	return s.checkWith(ctx, props, reach, nil)
}

// checkWith is check with a replacement for the Look of the connector's class, unless look is nil.
func (s *Server) checkWith(ctx context.Context, props map[string]*string, reach bool, look Look) (config.Report, error) {
	class := props["connector.class"]
	if class == nil || strings.TrimSpace(*class) == "" {
		return config.Report{}, fail(http.StatusBadRequest, "Connector config %s contains no connector type", printConfig(props))
	}

	p := s.Registry.Connector(*class)
	if advice := config.MissingClass(*class); advice != "" {
		return config.Report{}, fail(http.StatusBadRequest, "connector.class is %s. %s", *class, advice)
	}
	if advice := s.Registry.S3SinkAdvice(props); advice != "" {
		return config.Report{}, fail(http.StatusBadRequest, "%s", advice)
	}

	if p == nil {
		var have []string
		for _, p := range s.Registry.Plugins(true) {
			have = append(have, p.Class+" ("+string(p.Kind)+", version "+p.Version+")")
		}
		return config.Report{}, fail(http.StatusBadRequest,
			"Failed to find any class that implements Connector and which name matches %s, available connectors are: %s",
			*class, strings.Join(have, ", "))
	}

	if err := s.readsOwn(ctx, props); err != nil {
		return config.Report{}, err
	}
	if reach {
		ctx = config.WithConnections(ctx)
	}
	if look != nil {
		p = new(*p)
		p.Look = look
	}

	defaults := s.Defaults
	if name := props["name"]; name != nil {
		current, _ := s.Cluster.Connector(*name) // a new connector has no configuration yet
		defaults.Current = current.Config
	}

	return config.Check(ctx, p, props, defaults, func(ctx context.Context, sink *config.Sink) []config.Problem {
		problems := unknownSecrets(props)
		if p.Look == nil { // a node's Look compares the tables of all classes
			problems = append(problems, s.taken(sink)...)
		}
		if reach && s.Reach != nil && len(problems) == 0 {
			doing(ctx, "trying to reach the lake and the broker of connector %s", sink.Name)
			problems = s.Reach(ctx, sink)
		}
		return problems
	}), nil
}

// taken finds the tables that another connector writes already: a table has one writing connector.
func (s *Server) taken(sink *config.Sink) []config.Problem {
	other, table, taken := s.writers.Taken(sink, s.Cluster.Connectors())
	if !taken {
		return nil
	}
	key := "topics"
	if sink.TopicsRegex != "" {
		key = "topics.regex"
	}

	return []config.Problem{{
		Key: key,
		Reason: "connector " + other + " already writes the table " + table +
			", and " + phrase.OneWriter + "; add the topics to that connector, or choose another topic, bronze.path or silver.path " +
			"(${connector} in a path keeps connectors apart)",
	}}
}
