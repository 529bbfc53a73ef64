package api

import (
	"cmp"
	"net/http"
)

// reportMissing serves POST /sluice/v1/tables/{table}/missing. Any reader may call it, since the node checks the report.
func (s *Server) reportMissing(r request) (answer, error) {
	lake, file := r.URL.Query().Get("lake"), r.URL.Query().Get("file")
	if file == "" {
		return answer{}, fail(http.StatusBadRequest, "the parameter file is missing: add ?file=PATH, with the data file's path as it appears "+
			"in the table's log")
	}

	doing(r.Context(), "checking a file of the table %s", r.vars["table"])
	if err := s.Lake.ReportMissing(r.Context(), cmp.Or(s.secretLakes(r.Context())[lake], lake), r.vars["table"], file); err != nil {
		return answer{}, err
	}
	return empty(http.StatusNoContent)
}
