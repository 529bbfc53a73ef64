package graphql

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"sluice.io/sluice/api/internal/consistency"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
)

// tables opens the tables of a request with some fields of the root. The versions of the tables that these fields read are chosen together,
// so that the whole answer shows one state. Tables that are opened only for introspection take no part in that.
func (h *Handler) tables(r *http.Request, roots []string) (map[string]*table, sql.Choice, error) {
	latest, err := consistency.Latest(r)
	if err != nil {
		return nil, sql.Choice{}, &refusal{http.StatusBadRequest, err}
	}

	states := h.States
	if latest {
		states = nil
	}
	tables, err := h.newestTables(r, roots)
	if err != nil {
		return nil, sql.Choice{}, err
	}

	read := slices.DeleteFunc(slices.Sorted(maps.Keys(tables)), func(name string) bool { return !reads(roots, name) })
	var newest []*delta.Snapshot
	for _, name := range read {
		newest = append(newest, tables[name].snap)
	}

	choice, err := states.Choose(r.Context(), newest)
	if err != nil {
		return nil, sql.Choice{}, err
	}
	for i, name := range read {
		tables[name] = newTable(name, tables[name].path, choice.Tables[i])
	}
	return tables, choice, nil
}

// reads reports whether one of some fields of the root reads the table with a name.
func reads(roots []string, name string) bool {
	return slices.Contains(roots, name) || slices.Contains(roots, name+"_by_pk") || slices.Contains(roots, name+"_aggregate")
}

// newestTables opens the newest versions of the tables that some fields read. For introspection these are all that the caller may read.
func (h *Handler) newestTables(r *http.Request, roots []string) (map[string]*table, error) {
	var paths []string
	if h.Tables != nil {
		var err error
		paths, err = h.Tables(r.Context())
		if err != nil {
			return nil, err
		}
	}

	all := roots == nil || slices.Contains(roots, "__schema") || slices.Contains(roots, "__type")
	out := map[string]*table{}
	waiter := apitypes.OwnWritesFrom(r.Context())
	for name, path := range names(waiter.Complete(paths)) {
		if !all && !reads(roots, name) {
			continue
		}
		if err := h.May(r, strings.Join(path, "/")); err != nil {
			if !all {
				return nil, &refusal{http.StatusForbidden, err}
			}
			continue
		}

		if reads(roots, name) {
			waiter.Reads(strings.Join(path, "/"))
		}
		if _, err := waiter.Await(r.Context()); err != nil {
			return nil, &refusal{http.StatusServiceUnavailable, err}
		}

		snap, err := h.newest(r.Context(), path)
		if err != nil && (!all || r.Context().Err() != nil) {
			return nil, err
		}
		if err == nil { // when all tables are listed, those that were deleted or cannot be read are omitted
			out[name] = newTable(name, path, snap)
		}
	}

	return out, nil
}

func (h *Handler) newest(ctx context.Context, path []string) (*delta.Snapshot, error) {
	t, err := h.Catalog.Table(ctx, path)
	if err != nil {
		return nil, err
	}
	return t.Snapshot(ctx)
}
