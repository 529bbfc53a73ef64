package config

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	debeziumPostgres = "io.debezium.connector.postgresql.PostgresConnector"
	debeziumMySQL    = "io.debezium.connector.mysql.MySqlConnector"
)

// sourceProps returns a valid configuration of a class with pairs of key=value over it.
func sourceProps(class string, pairs ...string) map[string]string {
	props := map[string]string{"name": "My-Shop", "connector.class": class, "topic.prefix": "shop"}
	switch NewRegistry("").Connector(class).source.kind {
	case MongoDB:
		props["mongodb.connection.string"] = "mongodb://a:1,b:2/?replicaSet=rs"
	case Postgres:
		props["database.dbname"] = "shop"
		fallthrough
	default:
		maps.Copy(props, map[string]string{"database.hostname": "db", "database.user": "app", "database.password": "hunter2"})
	}

	for _, pair := range pairs {
		k, v, _ := strings.Cut(pair, "=")
		props[k] = v
	}
	return props
}

func mustSource(t *testing.T, class string, pairs ...string) *Source {
	t.Helper()
	s, err := ParseSource(sourceProps(class, pairs...), Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSourceDefaultsFollowTheClass(t *testing.T) {
	ours, theirs := mustSource(t, PostgresSourceClass).Options, mustSource(t, debeziumPostgres).Options
	if o := ours; o.Slot != "sluice_my_shop" || o.Publication != o.Slot || o.PublicationMode != "filtered" || !o.ViaPartitionRoot ||
		o.Skipped != "" || o.SnapshotMode != capture.WhenNeeded || !o.CopyOnSchemaChange || o.Port != 5432 || !o.ValueSchemas {
		t.Errorf("ours: %+v", o)
	}
	if o := theirs; o.Slot != "debezium" || o.Publication != "dbz_publication" || o.PublicationMode != "all_tables" || o.ViaPartitionRoot ||
		o.Skipped != "t" || o.SnapshotMode != capture.Initial || o.CopyOnSchemaChange {
		t.Errorf("Debezium's: %+v", o)
	}

	for class, want := range map[string]string{MySQLSourceClass: "precise", debeziumMySQL: "long"} {
		if o := mustSource(t, class).Options; o.Modes.UnsignedBigint != want || o.Port != 3306 || o.Slot != "" || o.TLS.Mode != "" {
			t.Errorf("%s: %+v", class, o)
		}
	}

	for _, class := range []string{PostgresSourceClass, MySQLSourceClass, MongoSourceClass} {
		if r := Validate(sourceProps(class)); len(r.Warnings) > 0 {
			t.Errorf("%s warns about its defaults: %q", class, r.Warnings)
		}
	}
}

func TestSourceKeysHaveTheirEffect(t *testing.T) {
	s := mustSource(t, debeziumMySQL, "database.include.list=shop", `table.exclude.list=shop\.log_\d{1\,2}, shop.tmp`,
		"message.key.columns=shop.a:x,y;shop.b:z", "value.converter.schemas.enable=false", "snapshot.mode=schema_only",
		"database.ssl.mode=VERIFY_IDENTITY", "topic.creation.default.partitions=3", "topic.creation.default.cleanup.policy=compact",
		"producer.override.client.id=me", "skipped.operations=d,t", "database.server.id=4294967295")

	o := s.Options
	for table, want := range map[capture.TableID]bool{
		{Schema: "SHOP", Name: "a"}:       true,
		{Schema: "shop", Name: "log_12"}:  false,
		{Schema: "shop", Name: "log_123"}: true,
		{Schema: "shop", Name: "tmp"}:     false,
		{Schema: "shop2", Name: "a"}:      false,
	} {
		if o.Wants(table) != want {
			t.Errorf("%s is selected: %v", table, !want)
		}
	}

	if key, err := o.KeyOf(capture.TableID{Schema: "shop", Name: "a"}, []string{"id", "y", "x"}, nil); !slices.Equal(key, []string{"x", "y"}) {
		t.Errorf("the key is %q, %v", key, err)
	}
	if o.ValueSchemas || !o.KeySchemas || o.SnapshotMode != capture.NoData || o.TLS.Mode != "verify-full" || o.Skipped != "dt" ||
		o.ServerID != 4294967295 {
		t.Errorf("%+v", o)
	}
	if s.Partitions != 3 || s.Replicas != -1 || !maps.Equal(s.TopicSettings, map[string]string{"cleanup.policy": "compact"}) ||
		s.Kafka["client.id"] != "me" {
		t.Errorf("%+v", s)
	}

	got := mustSource(t, MongoSourceClass, "mongodb.user=app", "mongodb.password=p@ss/", "mongodb.authsource=shop").Options.URL
	if want := "mongodb://app:p%40ss%2F@a:1,b:2/?replicaSet=rs&authSource=shop"; got != want {
		t.Errorf("the URL is %s, want %s", got, want)
	}
}

func TestDebeziumKeysAreNotedOrRefused(t *testing.T) {
	for _, pair := range []string{"schema.history.internal.kafka.topic=h", "max.batch.size=9", "heartbeat.interval.ms=1000", "tasks.max=2",
		"database.server.name=shop", "signal.data.collection=public.s", "errors.tolerance=all", "producer.override.acks=1",
		"admin.override.client.id=a", "consumer.override.client.id=a"} {
		key, _, _ := strings.Cut(pair, "=")
		r := Validate(sourceProps(debeziumPostgres, pair))
		if r.ErrorCount > 0 || !slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.HasPrefix(w, key+" is ignored: ") }) {
			t.Errorf("%s: errors %q, warnings %q", pair, r.Errors(), r.Warnings)
		}
	}

	mustSource(t, debeziumPostgres, "plugin.name=pgoutput", "schema.name.adjustment.mode=none", "transforms=", "owner=team",
		"value.converter="+JSONConverter, "value.converter.replace.null.with.default=false", "exactly.once.support=requested")

	for pair, wayOut := range map[string]string{
		"transforms=unwrap":                            "silver.filter",
		"value.converter=" + AvroConverter:             "writes JSON",
		"value.converter.decimal.format=NUMERIC":       "BASE64",
		"key.converter.schemas.enable=no":              "true or false",
		"column.mask.with.12.chars=public.a.b":         "silver.columns.mask",
		"snapshot.select.statement.overrides=public.a": "silver.filter",
		"snapshot.mode=custom":                         "when_needed",
		"plugin.name=decoderbufs":                      "pgoutput",
		"exactly.once.support=required":                "set this property to requested",
		"table.whitelist=public.a":                     "include.list",
		"table.include.lst=public.a":                   "did you mean table.include.list?",
		"table.include.list=(?!a).*":                   "look-around",
		"datatype.propagate.source.type=.*":            "keep this connector in Debezium",
		"topic.delimiter=_":                            "PREFIX.SCHEMA.TABLE",
		"message.key.columns=public.a":                 "SCHEMA.TABLE:COLUMN",
		"topics=a":                                     "sink property",
		"name=my shop":                                 "letters",
	} {
		key, _, _ := strings.Cut(pair, "=")
		_, err := ParseSource(sourceProps(debeziumPostgres, pair), Defaults{})
		if err == nil || !strings.Contains(err.Error(), key) || !strings.Contains(err.Error(), wayOut) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", pair, err)
		}
	}

	for class, want := range map[string]string{"sqlserver.SqlServerConnector": "SQL Server", "oracle.OracleConnector": "Oracle"} {
		_, err := ParseSource(map[string]string{"connector.class": debeziumPackage + class}, Defaults{})
		if err == nil || !strings.Contains(err.Error(), want+" itself: keep this connector in Debezium") {
			t.Errorf("%s: %v", class, err)
		}
	}
}

func TestSourceSecrets(t *testing.T) {
	d := Defaults{Secrets: Secrets{
		Closed: []string{"/etc/sluice"},
		Lookup: func(name string) (string, bool) { return "value-of-" + name, true },
	}}
	s, err := ParseSource(sourceProps(PostgresSourceClass, "database.password=${env:P}", "database.hostname=${env:H}"), d)
	if err != nil || s.Options.Password != "value-of-P" || s.Scrub("no host value-of-H") != "no host ${env:H}" {
		t.Fatalf("%+v, %v", s, err)
	}

	for class, pair := range map[string]string{
		PostgresSourceClass: "database.sslkey=/etc/sluice/key.pem",
		MongoSourceClass:    "mongodb.connection.string=mongodb://u:hunter2@db/?tlsCertificateKeyFile=%2Fetc%2Fsluice%2Fkey.pem",
	} {
		_, err := ParseSource(sourceProps(class, pair), d)
		if err == nil || !strings.Contains(err.Error(), "belongs to the node") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", pair, err)
		}
	}
}

func TestDriftsEndWithTheirRepairs(t *testing.T) {
	for class, want := range map[string][]string{
		debeziumPostgres: {"skipped.operations", "publish.via.partition.root", "replace.null.with.default", "include.unknown.datatypes"},
		debeziumMySQL:    {"skipped.operations", "bigint.unsigned.handling.mode", "replace.null.with.default"},
	} {
		var repairs []string
		for _, f := range Drifts(sourceProps(class), true) {
			repairs = append(repairs, strings.Split(f.Repair, "\n")...)
		}
		for _, key := range want {
			if !strings.Contains(strings.Join(repairs, " "), key) {
				t.Errorf("%s: %s is not among %q", class, key, repairs)
			}
		}

		if left := Drifts(sourceProps(class, repairs...), true); len(left) > 0 {
			t.Errorf("%s: after the repairs: %v", class, left)
		}
		mustSource(t, class, repairs...)
	}
}

func TestOnlyTheUserChoosesTheTLSMode(t *testing.T) {
	for text, want := range map[string]string{
		"connector.class=PostgresSource database.dbname=d":                         "",
		"connector.class=PostgresSource database.dbname=d database.sslmode=prefer": "prefer",
		"connector.class=MySQLSource":                                              "",
		"connector.class=MySQLSource database.ssl.mode=preferred":                  "prefer",
	} {
		props := pairs("name=s topic.prefix=s database.hostname=db database.user=u " + text)
		expect.Equal(t, expect.Must(ParseSource(props, Defaults{})).Options.TLS.Mode, want, text)
	}
}
