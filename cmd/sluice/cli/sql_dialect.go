package cli

import (
	"context"
	"fmt"

	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/sql"
)

// dialect returns the dialect of --dialect. Without the flag it is the node's, unless --lake is given or no node answers.
func (a *app) dialect(ctx context.Context, flag string) (sql.Dialect, error) {
	d, err := sql.ParseDialect(flag)
	if err != nil {
		return "", usagef("--dialect: %v", err)
	}
	if d != "" || (a.givenLake() != "" && a.url == "") {
		return d, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	var node query.Dialects
	_ = a.get(ctx, "/sluice/v1/sql/dialects", &node) // queries also run without a node
	if node.Default == sql.Sluice {
		return "", nil
	}
	return node.Default, nil
}

// printHint tells a person why PostgreSQL may give another answer, unless the hint is empty.
func (a *app) printHint(hint string) {
	if hint != "" && a.output == "text" {
		fmt.Fprintf(a.Err, "hint: %s\n", hint)
	}
}
