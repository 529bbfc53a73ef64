package database

import (
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	onMariaDB   = "connector.class=io.debezium.connector.mariadb.MariaDbConnector "
	onSQLServer = "connector.class=io.debezium.connector.sqlserver.SqlServerConnector "
	ofConnect   = "transforms=t transforms.t.type=org.apache.kafka.connect.transforms."
	ofDebezium  = "transforms=t transforms.t.type=io.debezium.transforms."
	extractsKey = ofConnect + "ExtractField$Key "
	selectedBy  = "transforms.t.predicate=p predicates=p predicates.p.type=org.apache.kafka.connect.transforms.predicates."
	notCompared = "Rows will not be compared"
)

func debeziumWith(words string) properties {
	props := properties{}
	for word := range strings.FieldsSeq(`connector.class=io.debezium.connector.postgresql.PostgresConnector topic.prefix=shop
		plugin.name=pgoutput database.hostname=127.0.0.1 database.dbname=shop database.user=app database.password=hush
		value.converter=org.apache.kafka.connect.json.JsonConverter ` + words) {
		key, value, _ := strings.Cut(word, "=")
		props[key] = value
	}
	return props
}

// expectPrinted checks that a report has some texts in their order, and none of those that begin with "!". "^" stands for the beginning
// of a line that the user pastes.
func expectPrinted(t *testing.T, r Report, texts ...string) {
	t.Helper()
	var out strings.Builder
	r.Print(&out)

	rest := out.String()
	for _, text := range texts {
		text = strings.ReplaceAll(text, "^", "    ")
		if unwanted, isUnwanted := strings.CutPrefix(text, "!"); isUnwanted {
			expect.Equal(t, strings.Contains(out.String(), unwanted), false, text, out.String())
			continue
		}

		expect.Contains(t, rest, text)
		_, rest, _ = strings.Cut(rest, text)
	}
}

// pasted returns the properties that the steps for a place have when they are read as a file.
func pasted(r Report, place string) properties {
	props := properties{}
	for _, s := range r.Steps {
		if s.Place == place {
			maps.Copy(props, expect.Must(config.FileDocuments("x.properties", s.Repair))[0].Config)
		}
	}
	return props
}

// adviceCases has the properties of a connector, followed by what its advice must say.
var adviceCases = map[string][]string{
	"defaults": {"", "Step 1, in Kafka", "<BROKERS>", "--topic shop-notifications", "--topic __debezium-heartbeat.shop", "--topic shop-signal",
		"^skipped.operations=none", "^heartbeat.interval.ms=10000", "^# signal.consumer.sasl.jaas.config=<", "^debezium.database.user=sluice_",
		"^debezium.skipped.operations=none", "^# publication.autocreate.mode=filtered", "!debezium.publi", "!predicate", "!" + notCompared},
	"signals in use": {"signal.enabled.channels=kafka signal.kafka.topic=s notification.enabled.channels=log heartbeat.interval.ms=5",
		"group kafka-signal", "--topic s\n", "channels=log,sink", "!groupId", "!^heartbeat"},
	"no schema topic": {onMariaDB + "include.schema.changes=false", "--topic shop\n", "^enable.time.adjuster=false",
		"^include.schema.changes=true", "^snapshot.locking.mode=none", "^# bigint.unsigned", "!debezium.bigint"},
	"SASL": {`producer.override.security.protocol=SASL_SSL producer.override.sasl.jaas.config=hush producer.override.acks=1
		producer.override.ssl.key.password=${env:KEY}`, "^signal.consumer.sasl.jaas.config=<SASL_JAAS_CONFIG>",
		"^signal.consumer.security.protocol=SASL_SSL", "^signal.consumer.ssl.key.password=${env:KEY}", "!.acks"},

	"default of a reference": {"producer.override.security.protocol=SSL producer.override.ssl.key.password=${env:KEY:-hush}",
		"^signal.consumer.ssl.key.password=<SSL_KEY_PASSWORD>", "!hush"},

	"extracted key": {extractsKey, "^predicates=sluice_t\n", "pattern=shop-notifications|__debezium-heartbeat[.]shop\n",
		"^transforms.t.negate=true", "^heartbeat.interval.ms", notCompared, "!database.user"},
	"broken by heartbeats": {extractsKey + "heartbeat.interval.ms=5", "pattern=shop-notifications|__debezium-heartbeat[.]shop\n"},
	"negated predicate": {extractsKey + selectedBy + "TopicNameMatches predicates.p.pattern=__deb.* transforms.t.negate=true",
		"^predicates=p,sluice_t\n", "pattern=shop-notifications|__deb.*\n"},
	"wide predicate": {extractsKey + selectedBy + "TopicNameMatches predicates.p.pattern=shop.*",
		"pattern=(?!(?:shop-notifications)$)(?:shop.*)\n", "!negate"},
	"narrow predicate": {extractsKey + selectedBy + "TopicNameMatches predicates.p.pattern=shop.public.*", "^heartbeat", "!sluice_t"},
	"only tombstones":  {ofConnect + "Filter " + selectedBy + "RecordIsTombstone", "^heartbeat", "!sluice_t"},
	"other predicate":  {extractsKey + selectedBy + "RecordIsTombstone transforms.t.negate=true", "cannot exclude topics", "!^heartbeat"},
	"router of all": {ofConnect + "RegexRouter transforms.t.regex=(.*) transforms.t.replacement=$1_raw heartbeat.interval.ms=5",
		"--topic shop-notifications\n", "--topic __debezium-heartbeat.shop_raw\n", "pattern=shop-notifications\n",
		"add __debezium-heartbeat.shop_raw to", "share a topic", "database.user"},
	"router of tables": {ofConnect + "RegexRouter transforms.t.regex=shop.public.(.*) transforms.t.replacement=$1", "!sluice_t"},
	"outbox":           {ofDebezium + "outbox.EventRouter", notCompared, "^# skipped.operations=none", "!schema.follow", "!^heartbeat"},
	"flattened": {onMariaDB + ofDebezium + "ExtractNewRecordState transforms.t.add.headers=db,file,ts_ms transforms.t.add.fields=op",
		"^transforms.t.replace.null.with.default=false", "!^skipped", "!sluice_t", "!" + notCompared,
		"^transforms.t.add.headers=db,file,ts_ms,op,source.ts_ms,source.snapshot,source.pos,source.row,source.gtid,source.server_id\n"},
	"flattened with a key": {extractsKey + "transforms=u,t transforms.u.type=io.debezium.transforms.ExtractNewRecordState",
		"^predicates=sluice_t\n", notCompared, "only on command"},
	"flattened Oracle": {ofDebezium + "ExtractNewRecordState connector.class=io.debezium.connector.oracle.OracleConnector",
		"^transforms.t.add.headers=op,ts_ms,source.ts_ms,source.snapshot,source.commit_scn,source.scn\n", "3.2 or later", "^# ", "txSeq"},
	"dropped deletes": {ofDebezium + "ExtractNewRecordState transforms.t.delete.tombstone.handling.mode=drop",
		"^# transforms.t.delete.tombstone.handling.mode=tombstone"},
	"other prefix": {ofDebezium + "ExtractNewRecordState transforms.t.add.headers.prefix=", "format.flat.prefix"},

	"unknown types": {"", "only from a snapshot", "^include.unknown.datatypes=true"},
	"no converter":  {"value.converter=", "repeat the worker's converter", "!JsonConverter", "!^value.converter", "!^include.unknown"},
	"numeric keys":  {extractsKey + "key.converter=org.apache.kafka.connect.converters.LongConverter", "LongConverter", "!^heartbeat"},
	"fixed schemas": {"value.converter.auto.register.schemas=false", "does not register", "!^heartbeat"},
	"compacted":     {"topic.creation.default.cleanup.policy=compact", "^# skipped.operations=none"},
	"deliberate choices": {"snapshot.mode=no_data decimal.handling.mode=double errors.tolerance=all", "^debezium.decimal.handling.mode=double",
		"^debezium.snapshot.mode=no_data", "^# decimal", "^# snapshot.mode", "^# errors.tolerance"},
	"secrets": {`column.mask.hash.MD5.with.salt.hush=a.b.c column.mask.hash.MD5.with.salt.hush2=a.b.d database.sslpassword=hush
		database.hostname=${secrets:db:host} database.port=${env:PORT} database.sslrootcert=/ca.pem`, "salt.omitted=a.b.c,a.b.d\n",
		"hostname=<DATABASE_HOSTNAME>", "port=<DATABASE_PORT>", "sslrootcert=<", "!" + notCompared},
	"URL as a host":     {"database.hostname=postgres://app:hush@127.0.0.1", "hostname=<DATABASE_HOSTNAME>"},
	"unknown prefix":    {"topic.prefix=${env:PREFIX}", "Add topic.prefix=VALUE", "!^heartbeat"},
	"before 2.0":        {"topic.prefix=", "Upgrade Debezium", "!^heartbeat"},
	"decoderbufs":       {"plugin.name=", notCompared, "pgoutput", "!autocreate"},
	"custom converters": {"converters=c", notCompared, "!database.user"},
	"pattern of Java":   {"table.include.list=(?!x).*", notCompared, "value of table.include.list", "!database.user"},

	"SQL Server": {onSQLServer + extractsKey, "--topic shop.transaction", "pattern=shop[.]transaction", "^provide.transaction.metadata=true",
		"^value.converter.replace.null.with.default=false", notCompared, "!signal.", "!skipped"},
	"Oracle": {"connector.class=io.debezium.connector.oracle.OracleConnector", "^skipped.operations=none", notCompared, "lob.enabled=true"},
	"MongoDB": {"connector.class=io.debezium.connector.mongodb.MongoDbConnector capture.mode=change_streams_with_pre_image",
		"^capture.mode=change_streams_update_full_with_pre_image"},
}

func TestAdviceForARunningDebezium(t *testing.T) {
	for name, c := range adviceCases {
		t.Run(name, func(t *testing.T) {
			props := debeziumWith(c[0])
			first := advise(props).Report
			expectPrinted(t, first, c[1:]...)
			expectPrinted(t, first, "!hush", "!remove the", "!would refuse this", "!Other consumers .")

			maps.Copy(props, pasted(first, inDebezium))
			second := advise(props).Report
			expect.Equal(t, pasted(second, inDebezium), properties{}, "steps that remain after the advice was followed")
			expect.Equal(t, pasted(second, inSink), pasted(first, inSink))
		})
	}
}

func TestPrintedValuesAreReadBackWhole(t *testing.T) {
	for value, want := range map[string]string{
		"public.a,\n  public.b\n": "public.a,public.b",
		"a:id;\r\nb:id":           "a:id;b:id",
		"a\nb":                    "a\nb",
		`public\..*`:              `public\..*`,
		`"quoted"`:                `"quoted"`,
	} {
		documents := expect.Must(config.FileDocuments("x.properties", propertyLines(properties{"list": value, "next": "1"})))
		expect.Equal(t, documents[0].Config, properties{"list": want, "next": "1"})
	}
}

func TestFindingsInTheDatabaseNeedNoSourceOfSluice(t *testing.T) {
	for props, want := range map[string][]string{
		"publication.name=p": {`["shop.items"]`, "already running", "topic exists first", "ALTER PUBLICATION p ADD TABLE"},
		"plugin.name=":       {"already running", "!ALTER PUBLICATION"},
	} {
		a := advise(debeziumWith(props))
		a.addDatabaseFindings([]capture.Finding{
			{Table: capture.TableID{Schema: "shop", Name: "items"}, Text: "unwanted", Repair: "unwanted", Cascades: "1"},
			{Text: "unwanted", SlotInUse: true, Warning: true},
			{Text: "unwanted", SparesDebezium: true},
			{Text: "a table is missing", Repair: "ALTER PUBLICATION x ADD TABLE y;"},
		})
		expectPrinted(t, a.Report, append(want, "!unwanted")...)
	}
}

func TestADatabaseIsNotCheckedForOtherTablesThanDebeziums(t *testing.T) {
	for words, isSkipped := range map[string]bool{
		"schema.include.list=(?!x).*":               true,
		"table.whitelist=public.a":                  true,
		onMariaDB + "database.exclude.list=(?!x).*": true,
		"database.include.list=shop":                false,
	} {
		props := debeziumWith(words + " database.password=${env:SLUICE_TEST_UNSET}") // Nothing can connect with it.
		expect.Equal(t, CheckDebezium(t.Context(), props).SkipsDatabase, isSkipped, words)
	}
}

func TestAServerThatIsTooOldToCheckIsNotCalledReady(t *testing.T) {
	a := advise(debeziumWith(onMariaDB))
	a.addDatabaseFindings([]capture.Finding{{ServerTooOld: true, Text: "upgrade it, or read it with Debezium"}})
	expectPrinted(t, a.Report, "database was not checked", "!upgrade it")
	expect.Equal(t, a.SkipsDatabase, true)
}
