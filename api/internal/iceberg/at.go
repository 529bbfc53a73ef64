package iceberg

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/notice"
)

// This file has what is special about the catalogs at /at/CONNECTOR/NUMBER. Their errors have the status 400 where 404 might be
// expected, because engines replace the message of a 404 with their own "table not found", which hides the cause and the fix.

// stateOf returns the state that a request addresses. A caller does not learn of a state in which it may read no table.
func (h *Handler) stateOf(r *http.Request) (*consistent.Object, error) {
	connector := r.PathValue("connector")
	number, err := strconv.ParseInt(r.PathValue("number"), 10, 64)
	if err != nil || number < 1 {
		return nil, newFailure(http.StatusBadRequest, fmt.Sprintf("%q is not the number of a state. %s", r.PathValue("number"),
			useNewestState(connector)))
	}

	none := newFailure(http.StatusBadRequest, fmt.Sprintf("connector %s has no state %d with tables that you are allowed to read. Only "+
		"sinks with transactions.source have states, and a state expires an hour after the next one. %s",
		connector, number, useNewestState(connector)))
	sinks, err := h.sinks.current(r.Context())
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(sinks, func(s sink) bool { return s.Connector == connector })
	if i < 0 {
		return nil, none
	}

	state, err := sinks[i].state(r.Context(), number)
	if errors.Is(err, consistent.ErrNone) {
		return nil, none
	}
	if err != nil {
		return nil, err
	}

	var refusal error
	for path := range state.Tables {
		refusal = h.may(r, path)
		if refusal == nil {
			return state, nil
		}
	}

	if refusal != nil && h.Refused != nil {
		h.Refused(r, refusal)
	}
	return nil, none
}

func useNewestState(connector string) string {
	return "Put the number of the newest state in the catalog's address: " + notice.Command("sluice", "connector", "state", connector)
}

// contains reports whether the catalog serves the table at a path.
func (c *catalog) contains(path string) bool { return c.at == nil || c.at.Has([]string{path}) }

// notInState returns the error for a table that the caller may read, and that the state does not have.
func (c *catalog) notInState(r *http.Request, path string) error {
	message := fmt.Sprintf("table %s is not in state %d of connector %s", path, c.at.Number, c.at.Connector)
	if reason := c.at.Missing[path]; reason != "" {
		message += ", because " + reason
	}

	message += fmt.Sprintf(". Read it through the catalog %s. If it is one of the connector's silver tables, you can also wait for a state "+
		"that contains it: %s", Prefix, notice.Command("sluice", "connector", "state", c.at.Connector))
	if r.Method == http.MethodHead { // The client asks whether the table exists.
		return newFailure(http.StatusNotFound, message)
	}
	return newFailure(http.StatusBadRequest, message)
}

// loadAtState exports the version that the catalog's state names. Unlike the ordinary catalog, it never falls back to another one.
func (c *catalog) loadAtState(ctx context.Context, t *delta.Table, root string) (export.Result, error) {
	named := c.at.Tables[t.Path()]
	result, err := export.LoadPinned(ctx, t, root, named)
	if errors.Is(err, export.ErrGone) {
		err = newFailure(http.StatusBadRequest, fmt.Sprintf("state %d of connector %s refers to version %d of table %s, but %v. %s", c.at.Number,
			c.at.Connector, named.Version, t.Path(), err, useNewestState(c.at.Connector)))
	}
	return result, err
}
