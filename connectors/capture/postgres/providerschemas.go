package postgres

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

// providerSchemas has the schemas in which managed services keep their own data, such as the password hashes of an application's users.
var providerSchemas = map[capture.Provider][]string{
	capture.Supabase: {"_analytics", "_realtime", "_supavisor", "auth", "cron", "extensions", "graphql", "graphql_public", "net", "pgbouncer",
		"pgsodium", "pgsodium_masks", "realtime", "storage", "supabase_functions", "supabase_migrations", "vault"},
	capture.Neon: {"neon", "neon_auth", "neon_migration"},
}

// leavesToProvider reports whether a table is left out because it is in one of the provider's own schemas. It is not if an include list
// names that schema, or if the source already captures the table.
func (c *conn) leavesToProvider(ctx context.Context, o *capture.Options, id capture.TableID, oid uint32) (bool, error) {
	var owner capture.Provider
	for provider, schemas := range providerSchemas {
		if slices.Contains(schemas, id.Schema) {
			owner = provider
		}
	}

	if owner == "" || o.IsCaptured == nil || o.IsCaptured(id, fmt.Sprint(oid)) {
		return false, nil
	}
	if namesSchema(o.Schemas.Include, id.Schema) || namesSchema(o.Tables.Include, id.String()) {
		return false, nil
	}

	if c.provider == nil {
		found, err := query[struct{ Provider capture.Provider }](ctx, c, "SELECT %s AS provider", providerSQL)
		if err != nil {
			return false, err
		}
		c.provider = &found[0].Provider
	}
	return *c.provider == owner, nil
}

// namesSchema reports whether a pattern matches a name that begins with a schema, and would not match it in just any schema.
func namesSchema(patterns []*regexp.Regexp, name string) bool {
	return slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(name) && !p.MatchString("x"+name) })
}
