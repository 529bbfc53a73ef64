package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestPoolersAreRecognized(t *testing.T) {
	for host, want := range map[string]string{
		"ep-a-1-pooler.eu-central-1.aws.neon.tech":      "use the host ep-a-1.eu-central-1.aws.neon.tech",
		"aws-0-eu-central-1.pooler.supabase.com":        "direct connection string",
		"shop.proxy-abc.eu-central-1.rds.amazonaws.com": "writer endpoint",
		"ep-a-1.eu-central-1.aws.neon.tech":             "<nil>",
		"db.abc.supabase.co":                            "<nil>",
	} {
		if got := fmt.Sprint(knownPooler(&capture.Options{Host: host, Port: 5432})); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}

	refusal := &pgconn.PgError{Code: "08P01", Message: "unsupported startup parameter: search_path"}
	f, ok := errors.AsType[*capture.Finding](explainConnect(optionsFor(1, "shop"), false, refusal))
	if !ok || !strings.Contains(f.Text, "connection pooler") {
		t.Errorf("got %v for the refusal of PgBouncer", f)
	}
}

// TestProviders gives a real server the roles of each provider, and an administrator who is not a superuser.
func TestProviders(t *testing.T) {
	server := pgserver.Start(t, "wal_level=replica")
	f := newFixture(t, server, nil)
	f.sql(`CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'; CREATE ROLE admin CREATEROLE; ALTER DATABASE postgres OWNER TO admin;
		CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t OWNER TO admin; GRANT SELECT ON t TO app`)
	if pgserver.Version(t) >= 16 { // the creator of a role has this option
		f.sql("GRANT app TO admin WITH ADMIN TRUE, INHERIT FALSE, SET FALSE")
	}

	f.options.User = "app"
	f.options.Password = "x"
	f.connect()

	for role, want := range map[string]string{
		"rds_superuser":     "rds.logical_replication=1",
		"cloudsqlsuperuser": "cloudsql.logical_decoding=on",
		"neon_superuser":    "Neon Console",
		"azure_pg_admin":    "az postgres flexible-server",
		"supabase_admin":    "postgres-config update",
	} {
		f.sql("CREATE ROLE " + role)
		got := fmt.Sprint(must(f.db.Check(t.Context())))
		if !strings.Contains(got, want) || strings.Contains(got, "ALTER SYSTEM") {
			t.Errorf("%s: got %s, want %s", role, got, want)
		}
		if strings.Contains(got, "--name max_slot_wal_keep_size") {
			t.Errorf("the fix sets a parameter that is read-only on Azure: %s", got)
		}
		f.sql("DROP ROLE " + role)
	}

	f.sql("CREATE ROLE cloudsqlsuperuser", "SET SESSION AUTHORIZATION admin")
	for _, found := range must(f.db.Check(t.Context())) {
		if strings.Contains(found.Text, "publication") {
			f.sql(strings.Split(found.Repair, "\n")...)
		}
	}
	f.equal(f.sql("SELECT pubowner::regrole FROM pg_publication"), "app")
}

func TestRequiredAuthenticationIsEnforced(t *testing.T) {
	o := optionsFor(pgserver.Start(t).Port, "postgres") // it trusts this user, and has no TLS
	for want, tls := range map[string]capture.TLS{
		"database.channelBinding": {ChannelBinding: "require"},
		"database.requireAuth":    {RequireAuth: "scram-sha-256"},
	} {
		o.TLS = tls
		if _, err := Open(t.Context(), o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got the error %v, want %s", err, want)
		}
	}
}

// The source could create an empty publication itself, but the administrator's statements run before it starts.
func TestFixesCreateThePublicationThatTheyExtend(t *testing.T) {
	f := newFixture(t, pgserver.Start(t), nil)
	f.sql(`CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'; GRANT CREATE ON DATABASE postgres TO app;
		CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int)`)
	f.options.User = "app"
	f.options.Password = "x"
	f.connect()
	f.applyFixes()
	f.equal(f.applyFixes(), "")
}

// The administrator of a managed database is no superuser, and the tables belong to the roles of applications.
func TestFixesWorkForAnAdministratorWhoOwnsNoTable(t *testing.T) {
	f := newFixture(t, pgserver.Start(t), nil)
	f.sql(`CREATE ROLE cloudsqlsuperuser; CREATE ROLE admin CREATEROLE; ALTER DATABASE postgres OWNER TO admin;
		SET ROLE admin; CREATE ROLE app LOGIN PASSWORD 'x'; CREATE ROLE shop; CREATE ROLE "o'$$dd"; CREATE ROLE late; RESET ROLE;
		ALTER ROLE app REPLICATION; CREATE SCHEMA other AUTHORIZATION "o'$$dd"`)
	f.options.User = "app"
	f.options.Password = "x"
	f.connect()

	for _, tables := range []string{
		`CREATE TABLE a (id int PRIMARY KEY); ALTER TABLE a OWNER TO shop; GRANT SELECT ON a TO app;
		CREATE TABLE other.b (id int); ALTER TABLE other.b OWNER TO shop; CREATE TABLE own (id int); ALTER TABLE own OWNER TO admin`,
		"CREATE TABLE c (id int); ALTER TABLE c OWNER TO late",
	} {
		f.sql("RESET SESSION AUTHORIZATION", tables, "SET SESSION AUTHORIZATION admin")
		f.applyFixes()
		f.equal(f.applyFixes(), "")
	}

	f.equal(f.sql("SELECT count(*) FROM pg_publication_rel"), 4)

	// The source could not add these tables again, so those that it holds back stay, unless that makes their updates fail.
	f.sql("RESET SESSION AUTHORIZATION", "ALTER TABLE c REPLICA IDENTITY DEFAULT")
	f.ok(f.db.Publish(f.Context(), nil))
	f.equal(f.published(), "a other.b own")
	f.equal(f.entries()["a"].Problem == nil, true)
}

func TestCheckFindsAStandbyThatDoesNotCopyTheSlot(t *testing.T) {
	if version := pgserver.Version(t); version < 17 {
		t.Skipf("PostgreSQL %d has no failover slots", version)
	}

	f := newFixture(t, pgserver.Start(t), nil)
	standby := f.server.Standby(t, "standby", "hot_standby_feedback=on")
	f.sql("CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'")
	f.options.User = "app"
	f.options.Password = "x"
	f.options.SlotFailover = true
	f.connect()
	expectProblem := func(want bool) {
		t.Helper()
		proc.Eventually(t, time.Minute, "the check to follow the standby", func() (bool, string) {
			connected := f.sql("SELECT count(*) FROM pg_stat_replication") == "1"
			found := must(f.db.Check(t.Context()))
			got := slices.ContainsFunc(found, func(f capture.Finding) bool { return !f.Ready() && strings.Contains(f.Text, "sync_replication") })
			return connected && got == want, fmt.Sprint(found)
		})
	}

	expectProblem(true)
	for _, setting := range []string{
		"sync_replication_slots = on",
		"primary_conninfo = " + literal(standby.Exec(t, "postgres", "SHOW primary_conninfo")+" application_name=second"),
	} {
		standby.Exec(t, "postgres", "ALTER SYSTEM SET "+setting)
		standby.Restart(t)
		expectProblem(false)
	}
}

func TestCheckNamesGeneratedColumns(t *testing.T) {
	columns := []attribute{{Name: "id"}, {Name: "gross", Generated: "s"}, {Name: "tax", Generated: "v"}, {Name: "search", Generated: "s"}}
	cat := &catalogue{
		options: &capture.Options{Columns: capture.List{Exclude: patterns("public.lines.search")}},
		tables:  []*table{{relation: &relation{Schema: "public", Name: "lines", Columns: columns}}},
	}

	for publishesStored, want := range map[bool]string{false: "public.lines (gross, tax)", true: "public.lines (tax)"} {
		cat.publication = &publication{Generated: publishesStored}
		if got := cat.checkGenerated(); len(got) != 1 || !got[0].Ready() || !strings.Contains(got[0].Text, want) {
			t.Errorf("got %v, want a warning about %s", got, want)
		}
	}
}
