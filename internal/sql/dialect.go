package sql

import (
	"fmt"
	"strings"
)

// Dialect selects whose answers a query gives where databases differ. The empty one is Sluice.
type Dialect string

// The dialects.
const (
	// Sluice is the default dialect.
	Sluice Dialect = "sluice"
	// Postgres is the dialect in which a query gives the answer of PostgreSQL, or is refused.
	Postgres Dialect = "postgres"
)

// ParseDialect returns the dialect with a name. For an empty name it returns the empty Dialect.
func ParseDialect(name string) (Dialect, error) {
	switch d := Dialect(strings.ToLower(name)); d {
	case "", Sluice, Postgres:
		return d, nil
	case "postgresql":
		return Postgres, nil
	}
	return "", fmt.Errorf("there is no dialect %q: use %s or %s", name, Sluice, Postgres)
}
