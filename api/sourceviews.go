package api

import (
	"sluice.io/sluice/connectors/capture"
)

// sourceViews answers with the configurations of gold tables. The caller creates them like other connectors, with the same checks.
func (s *Server) sourceViews(r request) (answer, error) {
	c, err := s.source(r)
	if err != nil {
		return answer{}, err
	}

	doing(r.Context(), "reading the views in the database of connector %s", c.Name)
	plans, err := s.sources.SourceViews(r.Context(), c, r.URL.Query().Get("prefix"))
	if err != nil {
		return answer{}, err
	}
	return ok(append([]capture.ViewPlan{}, plans...))
}
