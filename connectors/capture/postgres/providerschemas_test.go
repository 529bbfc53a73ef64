package postgres

import (
	"maps"
	"slices"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/pgserver"
)

func TestANewSourceLeavesOutTheSchemasOfItsProvider(t *testing.T) {
	f := newFixture(t, pgserver.Start(t), nil)
	f.sql(`CREATE SCHEMA auth; CREATE TABLE auth.users (id int PRIMARY KEY); CREATE TABLE auth.sessions (id int PRIMARY KEY);
		CREATE TABLE orders (id int PRIMARY KEY)`)
	selected := func() []string { return slices.Sorted(maps.Keys(f.entries())) }
	f.options.IsCaptured = func(capture.TableID, string) bool { return false }
	f.connect()
	f.equal(selected(), "[orders sessions users]") // On any other server, the schema is the application's.

	f.options.PublicationMode = allTables
	f.start("CREATE ROLE supabase_admin")
	f.equal(selected(), "[orders]")

	f.sql("INSERT INTO auth.users VALUES (1); INSERT INTO orders VALUES (1)")
	var changed []string
	f.readTo(f.end(), func(e *capture.Event) {
		if e.Kind == capture.Insert {
			changed = append(changed, e.Table.ID.Name)
		}
	})
	f.equal(changed, "[orders]")

	f.options.Schemas.Include = patterns(".*")
	f.equal(selected(), "[orders]")
	f.options.Tables.Include = patterns(`auth\.users`, `.*\.sessions`)
	f.equal(selected(), "[users]")
	f.options.Tables.Include = nil
	f.options.Schemas.Include = patterns("auth")
	f.equal(selected(), "[sessions users]")

	f.options.Schemas.Include = nil
	f.options.IsCaptured = func(table capture.TableID, _ string) bool { return table.Name == "users" }
	f.equal(selected(), "[orders users]")
}
