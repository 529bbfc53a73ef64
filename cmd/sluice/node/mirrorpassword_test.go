package node

import (
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
)

func TestOnlyItsSourceReadsAMirrorsPassword(t *testing.T) {
	source := func(name, host, variable string) map[string]string {
		return map[string]string{
			"name":              name,
			"connector.class":   "PostgresSource",
			"topic.prefix":      name,
			"database.hostname": host,
			"database.dbname":   "shop",
			"database.user":     "app",
			"database.password": "${env:" + variable + "}",
		}
	}

	const variable = "SLUICE_MIRROR_PASSWORD"
	shop := source("shop", "db", variable)
	inUser := maps.Clone(shop)
	inUser["database.user"] = "${env:" + variable + "}"
	open := &settings.Settings{Mirror: settings.Mirror{Sources: []map[string]string{shop}, PasswordVariables: []string{"PGPASSWORD"}}}
	closed := &settings.Settings{Mirror: open.Mirror}
	closed.Access.Users = "users"

	ofCluster := &settings.Settings{}
	for _, c := range []struct {
		name          string
		settings      *settings.Settings
		stored, props map[string]string
		want          string
	}{
		{"the mirror's source", closed, nil, shop, ""},
		{"another source", open, nil, source("crm", "db", variable), "reserved"},
		{"another property", open, nil, inUser, "reserved"},
		{"the variable of psql", open, nil, source("crm", "db", "PGPASSWORD"), "reserved"},
		{"a URL", ofCluster, nil, source("crm", "db", "SLUICE_MIRROR_URL"), "reserved"},
		{"an unrelated variable", closed, nil, source("crm", "db", "CRM_PASSWORD"), ""},
		{"another host, with access control", closed, shop, source("shop", "other", variable), "restart the mirror"},
		{"another host, without access control", open, shop, source("shop", "other", variable), ""},
		{"a source that an earlier release accepted", closed, source("crm", "db", variable), source("crm", "db", variable), ""},
		{"adoption", ofCluster, nil, shop, ""},
		{"a failover after adoption", ofCluster, shop, source("shop", "other", variable), ""},
		{"another source after adoption", ofCluster, shop, source("crm", "db", variable), "reserved"},
	} {
		var stored []cluster.Connector
		if c.stored != nil {
			stored = append(stored, cluster.Connector{Name: c.stored["name"], Config: c.stored})
		}

		d := config.Defaults{Secrets: config.Secrets{
			Lookup: func(string) (string, bool) { return "hush", true },
			Reserved: func(props map[string]string, key, variable string) error {
				return checkMirrorPassword(c.settings, stored, props, key, variable)
			},
		}}

		_, err := config.ParseSource(c.props, d)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: want %q, got %v", c.name, c.want, err)
		}
		if _, err := config.ParseSource(c.props, d.ForTasks()); err != nil {
			t.Errorf("%s: a stored connector stops: %v", c.name, err)
		}
	}
}
