package mysql

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// providerOf recognizes a managed service by the host name and by the server's variables, as far as they are known.
func providerOf(host string, variables map[string]string) capture.Provider {
	host = strings.ToLower(host)
	atAmazon := strings.Contains(host, ".rds.amazonaws.com")
	switch {
	case variables["aurora_version"] != "", atAmazon && strings.Contains(host, ".cluster-"):
		return capture.Aurora
	case atAmazon, strings.HasPrefix(variables["basedir"], "/rdsdbbin/"):
		return capture.RDS
	case strings.Contains(variables["version"], "-google"):
		return capture.CloudSQL
	case strings.Contains(variables["version"], "-azure"), strings.HasSuffix(host, ".mysql.database.azure.com"):
		return capture.Azure
	}

	return ""
}

// enableLog returns how to turn the binary log on.
func (c *checker) enableLog() string {
	switch c.provider {
	case "":
		return inFile("log_bin=binlog", "binlog_format=ROW", "binlog_row_image=FULL", "binlog_row_metadata=FULL")
	case capture.RDS:
		return "# Amazon RDS writes a binary log only if automated backups are enabled. Enabling them restarts the instance.\n" +
			"aws rds modify-db-instance --db-instance-identifier INSTANCE --backup-retention-period 7 --apply-immediately"
	case capture.Aurora:
		return c.setting("binlog_format", "ROW")
	case capture.CloudSQL:
		return "# Cloud SQL: enable point-in-time recovery, which needs automated backups and restarts the instance.\n" +
			"gcloud sql instances patch INSTANCE --enable-bin-log"
	}

	return c.setting("log_bin", "ON")
}

// rdsRetention is the setting "binlog retention hours" of Amazon RDS and Aurora, which they use instead of binlog_expire_logs_seconds.
type rdsRetention struct {
	known bool
	kept  time.Duration
}

// readRDSRetention reads the setting from a table that only Amazon's servers have.
func readRDSRetention(ctx context.Context, c *conn) (rdsRetention, error) {
	rows, err := c.texts(ctx, "SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours'")
	if isError(err, errNoTable, errNoDatabase, errTableDenied, errDatabaseDenied) {
		return rdsRetention{}, nil
	}
	if len(rows) == 0 {
		return rdsRetention{}, err
	}
	hours, _ := strconv.Atoi(rows[0][0]) // the default is NULL
	return rdsRetention{known: true, kept: time.Duration(hours) * time.Hour}, err
}

// retention finds a log that is deleted too soon.
func (c *checker) retention(rds rdsRetention) {
	const keepForAWeek = "CALL mysql.rds_set_configuration('binlog retention hours', 168);"
	seconds, _ := strconv.Atoi(c.variables["binlog_expire_logs_seconds"])
	kept := time.Duration(seconds) * time.Second
	f := capture.Finding{Warning: true, Repair: c.setting("binlog_expire_logs_seconds", "604800")}
	atAmazon := c.provider == capture.RDS || c.provider == capture.Aurora
	if atAmazon {
		kept = rds.kept
		f.Repair = keepForAWeek
	}

	switch {
	case atAmazon && !rds.known:
		f.Urgent = true
		f.Text = fmt.Sprintf("%s keeps no binary log by default, and user %s may not read the setting 'binlog retention hours': grant access "+
			"to it, and if it is not set, run %s", c.provider, c.account, strings.TrimSuffix(keepForAWeek, ";"))
		f.Repair = "GRANT SELECT ON mysql.rds_configuration TO " + c.account + ";"
	case kept == 0 && (atAmazon || c.provider == capture.Azure): // elsewhere 0 means forever
		f.Urgent = true
		f.Text = fmt.Sprintf("no binlog retention is set, so %s deletes the binary log as soon as it can: after even a short outage all "+
			"tables must be copied again", c.provider)
	case kept > 0 && kept < minRetention:
		f.Text = fmt.Sprintf("the server keeps its binary log for only %s: after a longer outage all tables must be copied again", kept)
	default:
		return
	}

	c.findings = append(c.findings, f)
}

func pooler(o *capture.Options, name string) *capture.Finding {
	return &capture.Finding{Text: fmt.Sprintf("%s is a connection pooler (%s), and the binary log needs a direct connection: use the host "+
		"and the port of the server itself", address(o), name)}
}

// behindProxySQL sends the query that ProxySQL answers itself, which must have exactly this text.
func behindProxySQL(ctx context.Context, c *conn) (bool, error) {
	rows, err := c.texts(ctx, "select @@version_comment limit 1")
	return len(rows) > 0 && strings.Contains(rows[0][0], "ProxySQL"), err
}

var _ capture.Replica = (*database)(nil)

// ReadOnly implements capture.Replica.
func (d *database) ReadOnly(ctx context.Context) (bool, error) {
	row, err := d.conn.one(ctx, "SELECT @@global.read_only, @@global.innodb_read_only") // Aurora's readers set the second
	if err != nil {
		return false, err
	}
	isOn := func(value string) bool { return value != "0" && value != "OFF" }
	return isOn(row[0]) || isOn(row[1]), nil
}
