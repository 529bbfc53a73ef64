package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestSourceWithoutItsDatabase: what REST says about a source whose server does not answer, and to whom.
func TestSourceWithoutItsDatabase(t *testing.T) {
	t.Parallel()
	n, ask := guardedNode(t, broker.Start(t).Servers(), "")
	has := func(who, method, path, body string, want ...string) {
		t.Helper()
		proc.Eventually(t, time.Minute, fmt.Sprintf("%s %s has %q", method, path, want), func() (bool, string) {
			got := ask(who, method, path, body)
			for _, w := range want {
				if w, not := strings.CutPrefix(w, "!"); strings.Contains(got, w) == not {
					return false, got
				}
			}
			return true, ""
		})
	}

	props := map[string]string{
		"name":              "shop",
		"connector.class":   "PostgresSource",
		"topic.prefix":      "shop",
		"database.hostname": "127.0.0.1",
		"database.port":     fmt.Sprint(ports.Free(t)),
		"database.user":     "app",
		"database.password": "hush",
		"database.dbname":   "shop",
	}

	body := func(name string) string {
		kv := []string{}
		for k, v := range props {
			kv = append(kv, k, v)
		}
		return object(append(kv, "name", name)...)
	}

	has("ops", "PUT", "/connectors/shop/config", body("shop"), "cannot connect to PostgreSQL", "!hush")
	has("ops", "PUT", "/connector-plugins/PostgresSource/config/validate?reach=false", body("shop"), `"error_count":0`)
	has("ops", "PUT", "/connectors/x/config", object("connector.class", "io.debezium.connector.oracle.OracleConnector"), "keep this connector")

	if _, err := n.coord.Create(t.Context(), "shop", props, cluster.TargetRunning); err != nil {
		t.Fatal(err)
	}

	const own = "/sluice/v1/connectors/shop"
	has("ops", "PUT", "/connectors/other/config", body("other"), "connector shop uses the same value", "give topic.prefix another value")
	has("ops", "GET", "/connectors/shop/status", "", `"type":"source"`, "cannot connect to PostgreSQL")
	has("ops", "GET", own+"/health", "", `!"health":"ok"`)
	has("ops", "GET", own+"/source", "", `"phase":"starting"`, "cannot connect")
	has("ops", "POST", own+"/source/check", "", "cannot connect", `"warning":false`)
	has("ops", "POST", own+"/source/verify", "", "has not started reading")
	has("ops", "GET", own+"/source/verify/nothing", "", `"error_code":404`)
	has("analyst", "GET", own+"/source", "", `"phase":"starting"`, "!cannot connect")
	has("analyst", "GET", "/connectors/shop", "", "[hidden]", "!hush")
	has("analyst", "GET", "/metrics", "", `sluice_source_lag_seconds{connector="shop"}`)

	for _, tail := range []string{"check", "snapshot?table=public.a", "verify"} {
		has("analyst", "POST", own+"/source/"+tail, "", `"error_code":403`)
	}

	const offsets = "/connectors/shop/offsets"
	const offset = `{"offsets":[{"partition":{"server":"shop"},"offset":{"commit":"9007199254740993","log":"7","resume":"r","text":"t"}}]}`
	has("ops", "GET", offsets, "", `{"offsets":[]}`)
	has("ops", "PATCH", offsets, offset, "STOPPED")
	ask("ops", "PUT", "/connectors/shop/stop", "")
	has("ops", "GET", own+"/source", "", "sluice connector resume shop")
	has("ops", "PATCH", offsets, strings.Replace(offset, "shop", "other", 1), "topic.prefix")
	has("ops", "PATCH", offsets, offset, "altered")
	has("ops", "GET", offsets, "", `{"server":"shop"}`, `"commit":"9007199254740993"`)
	has("ops", "DELETE", offsets, "", "reset")
	has("ops", "GET", offsets, "", `{"offsets":[]}`)
}
