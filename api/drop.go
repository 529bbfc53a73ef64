package api

import (
	"net/http"
	"slices"
	"strconv"

	"sluice.io/sluice/internal/cluster/activity"
)

// DropRequest names a table to drop.
type DropRequest struct {
	// Lake is empty for the lake of the node. If TableID is not empty, the table must have that id.
	Lake, Table, TableID string
	// DryRun makes the checks, and deletes nothing.
	DryRun bool
}

// Dropped is what a drop has deleted, or would delete.
type Dropped struct {
	Table string `json:"table"`
	// ID and Kind are empty if the table's log is damaged.
	ID      string `json:"id,omitempty"`
	Kind    string `json:"kind,omitempty"`
	Objects int    `json:"objects"`
	Bytes   int64  `json:"bytes"`
	// Kept has the other tables below the table's directory.
	Kept []string `json:"kept,omitempty"`
}

// dropTable serves DELETE /sluice/v1/tables/{table}.
func (s *Server) dropTable(r request) (answer, error) {
	q := r.URL.Query()
	for name := range q {
		if !slices.Contains([]string{"lake", "table_id", "dry_run"}, name) { // a misspelt dry_run must not drop the table
			return answer{}, fail(http.StatusBadRequest, "there is no parameter %q; use lake, table_id or dry_run", name)
		}
	}

	dryRun, err := strconv.ParseBool(q.Get("dry_run"))
	if q.Has("dry_run") && err != nil {
		return answer{}, fail(http.StatusBadRequest, "dry_run must be true or false")
	}
	if err := s.Cluster.Sync(r.Context()); err != nil { // this node may not know the newest connector yet
		return answer{}, err
	}

	req := DropRequest{Lake: q.Get("lake"), Table: r.vars["table"], TableID: q.Get("table_id"), DryRun: dryRun}
	doing(r.Context(), "dropping %s; repeat the request to continue", req.Table)
	out, err := s.Lake.DropTable(activity.WithRecorder(r.Context(), s.Activity), req) // Only the lake knows whose table it was.
	if err != nil {
		return answer{}, err
	}
	return ok(out)
}
