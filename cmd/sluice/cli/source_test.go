package cli

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/ports"
)

func TestSourceCheckOfDebezium(t *testing.T) {
	t.Parallel()
	o := &operator{t: t, dir: t.TempDir()}
	file := o.file("shop.json", fmt.Sprintf(`{"name": "shop", "config": {"topic.prefix": "shop", "database.dbname": "shop",
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "database.hostname": "127.0.0.1", "database.port": "%d",
		"database.user": "app", "database.password": "hush", "transforms": "unwrap", "plugin.name": "pgoutput",
		"column.mask.hash.MD5.with.salt.hush": "public.users.mail",
		"transforms.unwrap.type": "io.debezium.transforms.ExtractNewRecordState"}}`, ports.Free(t)))

	o.run(exitFailure, "source check "+file, "skipped.operations=none", "publish.via.partition.root=true", "replace.null.with.default=false",
		"!Only Debezium", "cannot connect to PostgreSQL", "ALTER PUBLICATION dbz_publication", "!hush")
	o.run(exitFailure, "source check "+file+" skipped.operations=none", "!Truncates")
	o.run(exitFailure, "source check --replace "+file, "Only Debezium can run this.*transforms", "cannot connect", "!signal", "!hush")
	o.run(exitFailure, "source check "+file+" predicates=p predicates.p.pattern=(?!x).* "+
		"predicates.p.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches", "cannot connect")
	o.run(0, "source check "+file+" table.whitelist=public.a", "not checked.*table.whitelist", "!is ready")

	sqlServer := file + " connector.class=io.debezium.connector.sqlserver.SqlServerConnector"
	o.run(0, "source check "+sqlServer, "provide.transaction.metadata=true", "database was not checked", "!is ready")
	o.run(0, "source check --sql "+sqlServer, "-- Step 1, in Kafka", `!(?m)^[^-\n]`)
	o.run(exitFailure, "source check --replace "+sqlServer, "SQL Server itself")
	o.run(exitUsage, "source check --replace shop", "specify its file")
}

func TestPairsOfMirror(t *testing.T) {
	t.Parallel()
	url := "postgres://app:hush@" + ports.Address(t) + "/shop"
	source, sink, err := new(app).sourceOfURL(url, []string{"name=two", "silver.scd.type=2", "table.exclude.list=public.a",
		"unavailable.value.placeholder=?", "topic.override.two.public.b.silver.keys=id"})
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]string{"silver.scd.type": "2", "unavailable.value.placeholder": "?", "topic.override.two.public.b.silver.keys": "id"}
	if c := source.Config; !maps.Equal(sink, want) || c["topic.prefix"] != "two" || c["table.exclude.list"] != "public.a" ||
		c["unavailable.value.placeholder"] != "?" {
		t.Errorf("source %v, sink %v", c, sink)
	}

	o := &operator{t: t}
	o.run(exitUsage, "mirror "+url+" colour=red", "colour is not a property of the source or the sink", "!hush")
	o.run(exitUsage, "mirror "+url+" table.include.lst=a", `did you mean table.include.list\?`)
	o.run(exitFailure, "mirror "+url+" producer.override.batch.size=1 producer.override.acks=1", "batch.size: It has no effect",
		"acks is ignored")
	o.run(exitFailure, "mirror "+url, "cannot connect", "nothing was changed", "!hush")
}

func TestMissingPasswordHint(t *testing.T) {
	t.Parallel()
	rejected := []capture.Finding{{Text: `the server rejected the password of user "app"`}}
	unreachable := []capture.Finding{{Text: "cannot connect"}}
	for _, c := range []struct {
		url   string
		found []capture.Finding
		want  string
	}{
		{"postgres://app@localhost/shop", rejected, "PGPASSWORD"},
		{"mysql://app@localhost/shop", rejected, "MYSQL_PWD"},
		{"mongodb://app@localhost/shop", rejected, "add it to the URL"},
		{"postgres://app:wrong@localhost/shop", rejected, ""},
		{"postgres://app@localhost/shop", unreachable, ""},
	} {
		s, err := database.FromRemoteURL(c.url)
		if err != nil {
			t.Fatal(err)
		}
		got := missingPasswordHint(s, c.found)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got the hint %q, want %q", c.url, got, c.want)
		}
	}
}
