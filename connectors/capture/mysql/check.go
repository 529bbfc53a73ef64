package mysql

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// minRetention is the age of the log below which Check warns.
const minRetention = 24 * time.Hour

// checker collects the findings of Check.
type checker struct {
	*database
	*keyReader
	variables map[string]string
	provider  capture.Provider
	findings  []capture.Finding
}

// Check implements capture.Database.
func (d *database) Check(ctx context.Context) ([]capture.Finding, error) {
	pooled, err := behindProxySQL(ctx, d.conn)
	if err != nil {
		return nil, fmt.Errorf("identify the server: %w", err)
	}
	if pooled {
		return []capture.Finding{*pooler(d.o, "ProxySQL")}, nil
	}

	rows, err := d.conn.texts(ctx, "SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 'binlog%' OR Variable_name IN ('version', 'log_bin', "+
		"'log_slave_updates', 'log_replica_updates', 'innodb_native_foreign_keys', 'server_id', 'basedir', 'aurora_version')")
	if err != nil {
		return nil, fmt.Errorf("read the server's settings: %w", err)
	}

	c := &checker{database: d, variables: map[string]string{}, keyReader: d.newKeyReader(d.conn)}
	for _, row := range rows {
		c.variables[row[0]] = row[1]
	}

	if _, ok := c.variables["binlog_row_metadata"]; !ok {
		c.add(fmt.Sprintf("the server has version %s, whose binary log does not contain column names: upgrade it to MySQL 8.0 or MariaDB 10.5, "+
			"or read it with Debezium", c.variables["version"]), "")
		c.findings[0].ServerTooOld = true
		return c.findings, nil
	}

	if engine := c.variables["binlog_storage_engine"]; engine != "" {
		c.add("binlog_storage_engine is "+engine+", so the binary log has a format that the source cannot read: remove that setting from "+
			"the server's configuration file, and restart the server", "")
		return c.findings, nil
	}

	rds, err := readRDSRetention(ctx, d.conn)
	if err != nil {
		return nil, fmt.Errorf("read the server's settings: %w", err)
	}
	c.provider = providerOf(d.o.Host, c.variables)
	if rds.known && c.provider == "" {
		c.provider = capture.RDS
	}

	c.settings()
	c.retention(rds)
	for _, step := range []func(context.Context) error{c.privileges, c.replica, c.delay, c.tables} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}

	if !reflect.DeepEqual(c.keys, d.foreignKeys.Load()) { // otherwise the log can keep its shapes
		d.foreignKeys.Store(c.keys)
	}
	return c.findings, nil
}

func (c *checker) add(text, repair string) {
	c.findings = append(c.findings, capture.Finding{Text: text, Repair: repair})
}

// setting returns the statement that gives a variable a value from now on.
func (d *database) setting(name, value string) string {
	return d.settingAt(providerOf(d.o.Host, map[string]string{"version": d.conn.version}), name, value)
}

// setting is like that of the database, but the check knows more about the provider.
func (c *checker) setting(name, value string) string { return c.settingAt(c.provider, name, value) }

func (d *database) settingAt(provider capture.Provider, name, value string) string {
	if provider != "" {
		return provider.Setting("mysql", name, strings.Trim(value, "'"))
	}
	if d.mariaDB {
		return fmt.Sprintf("SET GLOBAL %s = %s; -- and %[1]s=%[2]s under [mysqld] in the server's configuration file", name, value)
	}
	return fmt.Sprintf("SET PERSIST %s = %s;", name, value)
}

func inFile(lines ...string) string {
	return "# in the server's configuration file; then restart the server\n[mysqld]\n" + strings.Join(lines, "\n")
}

func (c *checker) settings() {
	if c.variables["log_bin"] != "ON" {
		c.add("log_bin is OFF, so the server does not write a binary log", c.enableLog())
	}

	for _, s := range [][3]string{
		{"binlog_format", "ROW", "the binary log contains statements instead of the changed rows (open sessions keep their format until they " +
			"reconnect)"},
		{"binlog_row_image", "FULL", "the binary log omits some columns (open sessions keep their setting until they reconnect)"},
		{"binlog_row_metadata", "FULL", "the binary log does not contain column names"},
		{"binlog_row_value_options", "''", "the binary log contains only the changed parts of JSON values"},
	} {
		if is, ok := c.variables[s[0]]; ok && is != strings.Trim(s[1], "'") {
			c.findings = append(c.findings, capture.Finding{
				Text:           fmt.Sprintf("%s is %s, so %s", s[0], is, s[2]),
				Repair:         c.setting(s[0], s[1]),
				SparesDebezium: s[0] == "binlog_row_metadata",
			})
		}
	}

	if is, ok := c.variables[fragmentThreshold]; ok && is != maxFragmentThreshold {
		c.findings = append(c.findings, capture.Finding{
			Warning: true,
			Urgent:  true,
			Text:    fmt.Sprintf("%s is %s, so the server splits larger rows into fragments, at which the source stops", fragmentThreshold, is),
			Repair:  c.setting(fragmentThreshold, maxFragmentThreshold),
		})
	}

	if id := strconv.FormatUint(uint64(c.o.ServerID), 10); c.o.ServerID != 0 && id == c.variables["server_id"] {
		c.add("database.server.id is "+id+", which is the server's own id: choose another one", "")
	}
}

// privileges tries what the source will do, since grants may come from roles and patterns.
func (c *checker) privileges(ctx context.Context) error {
	var missing []string
	end, err := readEnd(ctx, c.conn)
	if isError(err, errNeedsRight) {
		missing = append(missing, "REPLICATION CLIENT")
	} else if err != nil && !isUnavailable(err) {
		return err
	}

	s, err := c.openStream(ctx, request{from: place{end.File, firstOffset}})
	switch {
	case err == nil:
		s.close()
	case isError(err, errNeedsRight, errAccessDenied):
		missing = append(missing, "REPLICATION SLAVE")
	case !isError(err, errReadingBinlog):
		return err
	}

	if len(missing) > 0 {
		c.add(fmt.Sprintf("user %s is not allowed to read the binary log: it needs %s", c.account, strings.Join(missing, " and ")),
			fmt.Sprintf("GRANT %s ON *.* TO %s;", strings.Join(missing, ", "), c.account))
	}
	return nil
}

// replica finds a server that receives changes and does not log them.
func (c *checker) replica(ctx context.Context) error {
	name, ask := "log_replica_updates", "SHOW REPLICA STATUS"
	if _, ok := c.variables[name]; !ok {
		name, ask = "log_slave_updates", "SHOW SLAVE STATUS"
	}
	if c.variables[name] != "OFF" {
		return nil
	}
	if c.mariaDB { // the status needs one more right
		ask = "SELECT 1 FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'SLAVES_RUNNING' AND VARIABLE_VALUE > 0"
	}

	rows, err := c.conn.texts(ctx, ask)
	if len(rows) > 0 {
		repair := inFile(name + "=ON")
		if c.provider != "" {
			repair = c.setting(name, "ON")
		}
		c.add("the server is a replica, and "+name+" is OFF, so its binary log does not contain the replicated changes", repair)
	}

	if isError(err, errNeedsRight) {
		return nil
	}
	return err
}

func (d *database) lacksLock(schema string) capture.Finding {
	return capture.Finding{
		Warning:        d.o.SnapshotMode == capture.NoData,
		SparesDebezium: true,
		Text: fmt.Sprintf("user %s is not allowed to lock the tables of database %s, but a snapshot must lock each table briefly",
			d.account, schema),
		Repair: fmt.Sprintf("GRANT SELECT, LOCK TABLES ON %s.* TO %s;", quoteName(schema), d.account),
	}
}

func (c *checker) tables(ctx context.Context) error {
	entries, err := c.Tables(ctx)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		return c.nothingSelected(ctx)
	}

	var schemas []string
	for _, e := range entries {
		schemas = append(schemas, e.ID.Schema)
		if e.Problem != nil {
			c.findings = append(c.findings, *e.Problem)
		}
	}

	for _, schema := range slices.Compact(schemas) {
		// The right is checked before the name, so nothing is locked.
		err := c.conn.exec(ctx, "LOCK TABLES "+quoteName(schema)+".`sluice checks its rights` READ", "UNLOCK TABLES")
		if isError(err, errDatabaseDenied) {
			c.findings = append(c.findings, c.lacksLock(schema))
		} else if err != nil && !isError(err, errNoTable, errTableDenied) {
			return err
		}
		if err := c.cascades(ctx, schema); err != nil {
			return err
		}
	}

	return nil
}

func (c *checker) nothingSelected(ctx context.Context) error {
	schemas, err := c.schemas(ctx)
	if slices.ContainsFunc(schemas, c.o.Schemas.Matches) {
		c.findings = append(c.findings, capture.Finding{
			Warning: true,
			Text: fmt.Sprintf("the include and exclude lists select no table that "+
				"user %s may read: table.include.list must match whole names of the form DATABASE.TABLE", c.account),
		})
	} else {
		c.add(fmt.Sprintf("database.include.list selects none of the databases that user %s may read, which are %q: specify one of them, or "+
			"grant SELECT and LOCK TABLES on the one that is missing", c.account, schemas), "")
	}

	return err
}
