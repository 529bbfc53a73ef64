package postgres

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// providerSQL recognizes a managed service by the roles that it creates. Its host name would not do, because of proxies and tunnels.
var providerSQL = fmt.Sprintf(`CASE WHEN to_regproc('aurora_version') IS NOT NULL THEN '%s'
	WHEN coalesce(to_regrole('rds_replication'), to_regrole('rds_superuser')) IS NOT NULL THEN '%s'
	WHEN to_regrole('cloudsqlsuperuser') IS NOT NULL THEN '%s' WHEN to_regrole('azure_pg_admin') IS NOT NULL THEN '%s'
	WHEN to_regrole('neon_superuser') IS NOT NULL THEN '%s' WHEN to_regrole('supabase_admin') IS NOT NULL THEN '%s' ELSE '' END`,
	capture.Aurora, capture.RDS, capture.CloudSQL, capture.Azure, capture.Neon, capture.Supabase)

func (s *server) atAmazon() bool { return s.Provider == capture.RDS || s.Provider == capture.Aurora }

// setting returns how to change a setting that needs a restart.
func (s *server) setting(name string, value any) string {
	if s.Provider == "" {
		return fmt.Sprintf("ALTER SYSTEM SET %s = %v; -- then restart PostgreSQL", name, value)
	}
	return s.Provider.Setting("postgres", name, fmt.Sprint(value))
}

// enableLogical returns how to get wal_level=logical.
func (s *server) enableLogical() string {
	switch {
	case s.atAmazon():
		return s.setting("rds.logical_replication", 1)
	case s.Provider == capture.CloudSQL:
		return s.setting("cloudsql.logical_decoding", "on")
	case s.Provider == capture.Neon:
		return "# Neon: in the Neon Console, open the project's Settings, then Logical Replication, and select Enable.\n" +
			"# This restarts the project's computes, and cannot be undone."
	}

	return s.setting("wal_level", "logical")
}

// limitSlots returns how to limit the WAL that a slot keeps.
func (s *server) limitSlots() string {
	switch s.Provider {
	case "":
		return "ALTER SYSTEM SET max_slot_wal_keep_size = '50GB'; -- less than the free space of the disk\nSELECT pg_reload_conf();"
	case capture.Azure:
		return "# Azure does not let you change this parameter. Create an alert on the server's storage, and drop the slot if you stop\n" +
			"# the source for long."
	case capture.Supabase:
		return s.setting("max_slot_wal_keep_size", "4GB") + " # less than the free space of the disk"
	}

	return s.setting("max_slot_wal_keep_size", 51200) + " # in MB, and less than the free space of the disk"
}

// copySlots returns how to make a standby copy failover slots. It is not SQL, because the script of fixes runs on the primary.
func (s *server) copySlots() string {
	if s.Provider != "" {
		return s.setting("sync_replication_slots", "on") + "\n" + s.setting("hot_standby_feedback", "on")
	}
	return "# In postgresql.conf of the standby, which also needs a primary_slot_name, and a dbname in primary_conninfo. Then reload it.\n" +
		"sync_replication_slots = on\nhot_standby_feedback = on"
}

// allowReplication returns the statement that lets a user read the log.
func (s *server) allowReplication(user string) string {
	if s.atAmazon() {
		return "GRANT rds_replication TO " + ident(user) + ";"
	}
	return "ALTER ROLE " + ident(user) + " REPLICATION;"
}

// allowHandOver returns the statements without which only a superuser can make the source's user the owner of a publication.
func allowHandOver(o *capture.Options) string {
	return fmt.Sprintf("GRANT CREATE ON DATABASE %s TO %s;\nGRANT %[2]s TO CURRENT_USER;\n", ident(o.Database), ident(o.User))
}

// owners has, for the oid of each relation, the roles that own what its fixes change: the relation, its schema and the publication.
type owners map[uint32][]string

// loadOwners returns nothing unless the database is managed, since a superuser can change everything.
func (d *database) loadOwners(ctx context.Context, s *server, cat *catalogue) (owners, error) {
	if s.Provider == "" {
		return nil, nil
	}
	type owner struct {
		OID  uint32
		Role string
	}

	found, err := query[owner](ctx, d.conn, `SELECT c.oid::int8, rolname AS role
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_roles r ON r.oid IN (relowner,
			CASE WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN nspowner END, (SELECT pubowner FROM pg_publication WHERE oid = %d))
		WHERE relkind IN ('r', 'p') AND NOT rolsuper AND rolname !~ '^pg_'`, cat.publication.OID)
	byOID := owners{}
	for _, o := range found {
		byOID[o.OID] = append(byOID[o.OID], o.Role)
	}
	return byOID, err
}

// needsOwner matches the statements that only the owner of their object may run.
var needsOwner = regexp.MustCompile(`(?m)^(ALTER (TABLE|PUBLICATION)|CREATE PUBLICATION|GRANT (SELECT|USAGE)) `)

// allow returns a fix for some tables that begins by making the administrator a member of the roles that own them.
func (o owners) allow(repair string, tables ...*table) string {
	if !needsOwner.MatchString(repair) {
		return repair
	}

	var grants []string
	for _, t := range tables {
		for _, r := range append([]*relation{t.relation}, t.partitions...) {
			for _, role := range o[r.OID] {
				grants = append(grants, joinRole(role))
			}
		}
	}

	slices.Sort(grants)
	return strings.Join(slices.Compact(grants), "") + repair
}

// joinRole returns a statement that gives the administrator a role's privileges. A plain GRANT would fail if the role is their own.
func joinRole(role string) string {
	quote := "$$"
	for strings.Contains(role, quote) {
		quote = "$q" + quote[1:]
	}
	return fmt.Sprintf("DO %sBEGIN IF NOT pg_has_role(%s, 'USAGE') THEN GRANT %s TO CURRENT_USER; END IF; END %[1]s;\n",
		quote, literal(role), ident(role))
}

// createPublication returns the statements with which an administrator creates an empty publication for the source.
func (s *server) createPublication(p *publication) string {
	statements := fmt.Sprintf("%s\nALTER PUBLICATION %s OWNER TO %s;\n", p.create(nil), ident(p.name), ident(p.options.User))
	if s.Provider == "" {
		return statements
	}
	return allowHandOver(p.options) + statements
}

var neonPooler = regexp.MustCompile(`^(ep-[^.]+)-pooler(\..+\.neon\.tech)$`)

// knownPooler returns a finding if the address is that of a provider's connection pooler.
func knownPooler(o *capture.Options) *capture.Finding {
	host := strings.ToLower(o.Host)
	switch {
	case neonPooler.MatchString(host):
		return pooler(o, "use the host "+neonPooler.ReplaceAllString(host, "$1$2"))
	case strings.HasSuffix(host, ".pooler.supabase.com"), strings.HasSuffix(host, ".supabase.co") && o.Port == 6543:
		return pooler(o, "use Supabase's direct connection string, which has the host db.PROJECT.supabase.co and the port 5432")
	case capture.AtRDSProxy(host):
		return pooler(o, "use the endpoint of the instance, or the writer endpoint of the cluster")
	}

	return nil
}

const usePostgresItself = "use the host and the port of PostgreSQL itself"

func pooler(o *capture.Options, fix string) *capture.Finding {
	return &capture.Finding{Text: fmt.Sprintf("%s is a connection pooler, and logical replication needs a direct connection: %s",
		address(o), fix)}
}

var _ capture.Replica = (*database)(nil)

// ReadOnly implements capture.Replica.
func (d *database) ReadOnly(context.Context) (bool, error) {
	return d.conn.pg.ParameterStatus("in_hot_standby") == "on", nil
}
