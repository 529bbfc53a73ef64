package query

import (
	"cmp"
	"encoding/json"
	"net/http"

	"sluice.io/sluice/internal/sql"
)

// The headers of an answer to SQL that concern its dialect.
const (
	DialectHeader = "Sluice-Dialect" // the dialect in which the query ran
	HintHeader    = "Sluice-Hint"    // a line that says why PostgreSQL may give another answer
)

// Dialects is what a client needs to choose a dialect.
type Dialects struct {
	// Default is the dialect of queries that name none.
	Default sql.Dialect `json:"default"`
	// MirrorsPostgres reports whether a connector reads a PostgreSQL database.
	MirrorsPostgres bool `json:"mirrors_postgres"`
}

// ServeDialects answers with the node's Dialects.
func (h *Handler) ServeDialects(w http.ResponseWriter, _ *http.Request) {
	d := Dialects{Default: cmp.Or(h.Dialect, sql.Sluice), MirrorsPostgres: h.MirrorsPostgres != nil && h.MirrorsPostgres()}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(d) // the client is gone
}

// dialectOf returns the dialect of a request: that of its body, else that of its URL, else the node's.
func (h *Handler) dialectOf(r *http.Request, q question) (sql.Dialect, error) {
	d, err := sql.ParseDialect(cmp.Or(string(q.Dialect), r.URL.Query().Get("dialect")))
	if err != nil {
		return "", refuse(http.StatusBadRequest, "%w", err)
	}
	return cmp.Or(d, h.Dialect, sql.Sluice), nil
}
