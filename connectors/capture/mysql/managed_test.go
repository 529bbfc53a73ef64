package mysql

import (
	"strings"
	"testing"
)

func TestCheckOfManagedServers(t *testing.T) {
	const rds, setting = "basedir|/rdsdbbin/mysql-8.0.40.R1/", "rds_configuration"
	for name, test := range map[string]struct {
		variables []string
		answers   map[string]any
		// want is a part of the only finding, which blocks the source or makes the database not ready as the flags say.
		want          string
		blocks, ready bool
	}{
		"RDS by default":    {answers: map[string]any{setting: table("")}, want: "CALL mysql.rds_set_configuration('binlog retention hours'"},
		"RDS for an hour":   {answers: map[string]any{setting: table("1")}, want: "only 1h0m0s", ready: true},
		"RDS for a week":    {answers: map[string]any{setting: table("168")}},
		"RDS is not asked":  {variables: []string{rds}, answers: map[string]any{setting: 1142}, want: "GRANT SELECT ON mysql.rds_configuration"},
		"not RDS":           {answers: map[string]any{setting: 1142}},
		"RDS without a log": {variables: []string{"log_bin|OFF"}, answers: map[string]any{setting: table("168")}, want: "--backup", blocks: true},
		"Aurora": {
			variables: []string{"aurora_version|3.08.0", "binlog_format|MIXED"},
			answers:   map[string]any{setting: table("168")},
			want:      "modify-db-cluster-parameter-group",
			blocks:    true,
		},
		"Cloud SQL": {
			variables: []string{"version|8.0.40-google", "binlog_row_metadata|MINIMAL"},
			want:      "--database-flags=binlog_row_metadata=full",
			blocks:    true,
		},
		"Azure":    {variables: []string{"version|8.0.40-azure", "binlog_expire_logs_seconds|0"}, want: "az mysql flexible-server"},
		"ProxySQL": {answers: map[string]any{"@@version_comment": table("(ProxySQL)")}, want: "connection pooler", blocks: true},
	} {
		t.Run(name, func(t *testing.T) {
			server := &fakeServer{answers: test.answers, events: newBinlog(false).events}
			server.answer("SHOW GLOBAL VARIABLES", table(append([]string{"log_bin|ON", "binlog_row_metadata|FULL"}, test.variables...)...))
			f := server.connect(t)
			findings := must(f.db.Check(f.ctx))(f)
			if len(findings) != min(len(test.want), 1) {
				t.Fatalf("got %v, want %q", findings, test.want)
			}

			for _, got := range findings {
				if !strings.Contains(got.Error(), test.want) || got.Warning == test.blocks || got.Ready() != test.ready {
					t.Errorf("got %+v, want %+v", got, test)
				}
			}
		})
	}
}
