package cli

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// watchFiles returns the context for a query on this machine, and a function to call after the query. That tells the node about a missing
// file in one of the tables that it has listed.
func (q *queryTables) watchFiles(ctx context.Context) (watched context.Context, report func()) {
	var missing sync.Map // a data file, by the URL of its table
	watched = rows.OnMissing(ctx, func(t *delta.Table, file string) { missing.Store(t.URL(), file) })
	return watched, func() {
		for _, t := range q.read {
			file, ok := missing.Load(strings.TrimSuffix(t.Lake, "/") + "/" + t.Path)
			if ok && t.Connector != "" {
				q.a.reportMissing(ctx, t, file.(string))
			}
		}
	}
}

// reportMissing ignores errors: the query has failed already, and the table's task finds the file by itself, only later.
func (a *app) reportMissing(ctx context.Context, t lakeTable, file string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if r, err := a.client(); err == nil {
		query := url.Values{"lake": {t.Lake}, "file": {file}}
		_, _ = r.do(ctx, http.MethodPost, "/sluice/v1/tables/"+url.PathEscape(t.Path)+"/missing?"+query.Encode(), nil, nil)
	}
}
