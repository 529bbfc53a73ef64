package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
)

// stateStores returns the sinks whose states may list the tables that the query has opened. The node knows which of its connectors write
// states. Only a lake that was named without a node is searched for them.
func (q *queryTables) stateStores(ctx context.Context) ([]consistent.Store, error) {
	var found []consistent.Store
	for _, url := range q.searched {
		lake, err := q.bucket(ctx, url)
		if err != nil {
			return nil, err
		}

		inLake, err := consistent.Find(ctx, lake)
		if errors.Is(err, objstore.ErrPermission) { // Users may be allowed to read only some tables, also in a lake that has no states.
			fmt.Fprintf(q.a.Err, "warning: you may not list _sluice/states/ in %s, so the query reads the newest versions, as with --latest\n",
				lake.URL())
			continue
		}

		if err != nil {
			return nil, fmt.Errorf("%w. With --latest the query does not need them", err)
		}
		found = append(found, inLake...)
	}

	var asked []string
	for _, t := range q.read {
		if t.Connector == "" || t.Abandoned || t.Kind != "silver" || slices.Contains(asked, t.Connector) {
			continue
		}

		asked = append(asked, t.Connector)
		lake, err := q.lakeOfStates(ctx, t)
		if err != nil {
			return nil, fmt.Errorf("find the states of connector %s: %w. With --latest the query does not need them", t.Connector, err)
		}
		if lake != nil {
			found = append(found, consistent.Store{Lake: lake, Connector: t.Connector})
		}
	}

	return found, nil
}

// search adds a lake to those that are searched for states, unless it is "".
func (q *queryTables) search(lake string) {
	if lake != "" && !slices.Contains(q.searched, lake) {
		q.searched = append(q.searched, lake)
	}
}

// lakeAround returns the lake of a table that was given by its path or URL, or "" if the table is not in a directory named silver.
func lakeAround(target string) string {
	bucket, path := location(target)
	end := strings.LastIndex("/"+path, "/silver/")
	if end < 0 {
		return ""
	}
	return inside(bucket, path[:end])
}

// lakeOfStates returns the lake of a table that the node has listed, or nil if the table's connector writes no states.
func (q *queryTables) lakeOfStates(ctx context.Context, t lakeTable) (objstore.Bucket, error) {
	var props map[string]string
	err := q.a.get(ctx, connectorPath(t.Connector, "/config"), &props)
	if refusal, ok := errors.AsType[*restError](err); ok && refusal.Status == http.StatusNotFound { // The connector was deleted.
		return nil, nil
	}
	if err != nil || props[config.TransactionsSourceKey] == "" {
		return nil, err
	}

	url, err := q.lakeOf(ctx, t)
	if err != nil {
		return nil, err
	}
	return q.bucket(ctx, url)
}

// bucket opens a lake until close is called.
func (q *queryTables) bucket(ctx context.Context, url string) (objstore.Bucket, error) {
	b, err := stores.Open(ctx, url)
	if err == nil {
		q.buckets = append(q.buckets, b)
	}
	return b, err
}

func (q *queryTables) close() {
	for _, b := range q.buckets {
		b.Close()
	}
}

// printStateWarning tells the user that the result shows an old state, unless the warning is empty.
func (a *app) printStateWarning(warning string) {
	if warning != "" {
		fmt.Fprintf(a.Err, "warning: %s. With --latest, a query always reads the newest versions\n", oneLine(warning))
	}
}
