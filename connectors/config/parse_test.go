package config

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/testkit/expect"
)

// parsedField is a setting, and the field of the parsed configuration that it sets, whose path may have dots. want is how fmt prints
// the field, or empty if that is the value in the setting.
type parsedField struct{ setting, path, want string }

func settingsFor(fields []parsedField) (settings []string) {
	for _, f := range fields {
		settings = append(settings, f.setting)
	}
	return settings
}

func expectFields(t *testing.T, parsed any, fields []parsedField) {
	t.Helper()

	for _, f := range fields {
		got := reflect.ValueOf(parsed)
		for name := range strings.SplitSeq(f.path, ".") {
			got = reflect.Indirect(got).FieldByName(name)
		}

		_, written, _ := strings.Cut(f.setting, "=")
		expect.Prints(t, got, cmp.Or(f.want, written), f.setting)
	}
}

func TestEachPropertyOfASinkReachesItsField(t *testing.T) {
	t.Parallel()

	fields := []parsedField{
		{"tasks.max=3", "TasksMax", ""},
		{"lake.url=mem://own", "LakeURL", ""},
		{"cdc.format=debezium", "Format", ""},
		{"cdc.absent=unchanged", "CDCAbsent", ""},
		{"commit.cost.limit=70", "CommitCostLimit", ""},
		{"commit.interval.ms=2000", "CommitInterval", "2s"},
		{"transactions.source=shop", "TransactionsSource", ""},
		{"transactions.wait.ms=7000", "TransactionsWait", "7s"},
		{"silver.scd.type=2", "SilverSCDType", ""},
		{"silver.sequence.by=at,n", "SilverSequenceBy", "[at n]"},
		{"silver.delete.mode=ignore", "SilverDeleteMode", ""},
		{"silver.truncate.mode=dead-letter", "SilverTruncateMode", ""},
		{"silver.columns.max=50", "SilverColumnsMax", ""},
		{"silver.vacuum.interval.ms=7200000", "SilverVacuumInterval", "2h0m0s"},
		{"bronze.vacuum.interval.ms=10800000", "BronzeVacuumInterval", "3h0m0s"},
		{"silver.filter=after.n>1", "SilverFilter", ""},
		{"silver.columns.computed={'c':1}", "SilverColumnsComputed", ""},
		{"silver.columns.keep.on.null=note", "SilverColumnsKeepOnNull", "[note]"},
		{"silver.shards=silver/t", "SilverShards", "[silver/t]"},
		{"silver.snapshot.sweep.max.percent=30", "SilverSweepSpares", "70"},
		{"schema.evolution.widen=ignore", "EvolveWiden", ""},
		{"schema.evolution.type=reject", "EvolveType", ""},
		{"producer.override.client.id=p", "ProducerOverride", "map[client.id:p]"},
		{"admin.override.client.id=a", "AdminOverride", "map[client.id:a]"},
		{"columns.new=review", "Decisions.Mode", ""},
		{"columns.approved=t.a", "Decisions.approved", "[t.a]"},
		{"columns.erasure.extended=t.b", "Decisions.extended", "[t.b]"},
		{"columns.erasure.lifted=e1", "Decisions.lifted", "[e1]"},
	}
	expectFields(t, expect.Must(parseSettings(strings.Join(settingsFor(fields), " "))), fields)

	// Each switch is set alone, since it would otherwise have the same value as the others.
	for _, f := range []parsedField{
		{"silver.snapshot.sweep=true", "SilverSnapshotSweep", ""},
		{"silver.ignore.null.updates=true", "SilverIgnoreNullUpdates", ""},
		{"silver.change.data.feed=true", "SilverCDF", ""},
		{"silver.load.time=true", "SilverLoadTime", ""},
		{"silver.mongo.flatten=true", "SilverMongoFlatten", ""},
		{"errors.log.enable=true", "ErrorsLog", ""},
		{"errors.log.include.messages=true", "ErrorsLogDetails", ""},
	} {
		expectFields(t, expect.Must(parseSettings(f.setting)), []parsedField{f})
	}
}

func TestEachPropertyOfASourceReachesItsField(t *testing.T) {
	t.Parallel()

	dir := t.TempDir()
	for _, name := range []string{"ca", "cert", "key"} {
		expect.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}

	fields := []parsedField{
		{"name=reader", "Name", ""},
		{"database.hostname=host", "Host", ""},
		{"database.user=ann", "User", ""},
		{"database.dbname=sales", "Database", ""},
		{"database.sslrootcert=" + filepath.Join(dir, "ca"), "TLS.RootCert", ""},
		{"database.sslcert=" + filepath.Join(dir, "cert"), "TLS.Cert", ""},
		{"database.sslkey=" + filepath.Join(dir, "key"), "TLS.Key", ""},
		{"database.sslpassword=hush", "TLS.KeyPassword", ""},
		{"database.channelBinding=require", "TLS.ChannelBinding", ""},
		{"database.requireAuth=scram-sha-256", "TLS.RequireAuth", ""},
		{"slot.failover=true", "SlotFailover", ""},
		{"topic.prefix=pg", "TopicPrefix", ""},
		{"tombstones.on.delete=true", "Tombstones", ""},
		{"decimal.handling.mode=double", "Modes.Decimal", ""},
		{"binary.handling.mode=hex", "Modes.Binary", ""},
		{"time.precision.mode=connect", "Modes.Time", ""},
		{"interval.handling.mode=string", "Modes.Interval", ""},
		{"hstore.handling.mode=map", "Modes.Hstore", ""},
		{"snapshot.max.threads=3", "Readers", ""},
		{"incremental.snapshot.chunk.size=5000", "RangeRows", ""},
		{"snapshot.hold.ms=9000", "Hold", "9s"},
		{"key.converter.schemas.enable=false", "KeySchemas", ""},
		{"value.converter.schemas.enable=true", "ValueSchemas", ""},
	}

	props := sourceProps(PostgresSourceClass, append(settingsFor(fields), "column.exclude.list=public.t.a")...)
	source := expect.Must(ParseSource(props, Defaults{Secrets: Secrets{Paths: []string{dir}}}))
	expectFields(t, source.Options, fields)
	expect.Equal(t, source.Kind, Postgres)
	expect.Equal(t, len(source.Options.Columns.Exclude), 1)

	for replicas, want := range map[string]string{"-1": "", "0": "between 1 and", "1": "", "32767": ""} {
		_, err := ParseSource(sourceProps(PostgresSourceClass, topicCreation+"replication.factor="+replicas), Defaults{})
		expect.Error(t, err, want, replicas)
	}
}

// describeClaims returns the lake, the kind and the path of each claim, and the property that decides it.
func describeClaims(claims []lineage.Claim) (all []string) {
	for _, c := range claims {
		all = append(all, strings.Join([]string{c.Lake, c.Kind, c.Path, c.Key}, " "))
	}
	return all
}

func TestEachPropertyOfAGoldTableReachesItsField(t *testing.T) {
	t.Parallel()

	fields := []parsedField{
		{"name=sums", "Name", ""},
		{"lake.url=mem://lake", "LakeURL", ""},
		{"gold.vacuum.interval.ms=7200000", "Vacuum", "2h0m0s"},
		{"gold.change.data.feed=true", "ChangeDataFeed", ""},
		{"gold.dialect=postgres", "Dialect", ""},
		{"versions.max=5000", "Versions.Max", ""},
	}

	props := pairs("connector.class=" + GoldClass + " " + strings.Join(settingsFor(fields), " "))
	props["gold.query"] = "SELECT count(*) AS n FROM silver.t"

	gold := expect.Must(ParseGold(props, Defaults{Dialect: "postgres"}))
	expectFields(t, gold, fields)
	expect.Equal(t, gold.Query, props["gold.query"])
	expect.Prints(t, gold.NodeDialect, "postgres")
	expect.Equal(t, describeClaims(gold.Claims()), []string{"mem://lake gold gold/sums gold.path"})
	expect.Equal(t, gold.Claims()[0].Patch, "gold.path=${connector}/gold/sums")
}

func TestEachPropertyOfAnEventStoreReachesItsField(t *testing.T) {
	t.Parallel()

	fields := []parsedField{
		{"name=bank", "Name", ""},
		{"lake.url=mem://lake", "LakeURL", ""},
		{"events.topic=${connector}.log", "Topic", "bank.log"},
		{"events.partitions=5", "Partitions", ""},
		{"events.path=all/${connector}", "Path", "all/bank"},
		{"events.history=true", "History", ""},
		{"events.outbox.topics=outbox", "Outbox", ""},
		{"consumer.override.client.id=c", "Kafka", "map[client.id:c]"},
	}
	props := pairs("connector.class=" + EventStoreClass + " " + strings.Join(settingsFor(fields), " "))

	events := expect.Must(ParseEventStore(props, Defaults{}))
	expectFields(t, events, fields)

	claims := events.Claims(props, Defaults{})
	expect.Equal(t, claims[0].Held, "event store bank already writes to topic bank.log")
	expect.Equal(t, describeClaims(claims)[0], " topic bank.log events.topic")
	expect.Equal(t, describeClaims(claims)[len(claims)-1], "mem://lake events all/bank events.path")
}

func TestWhichMemberASplitNames(t *testing.T) {
	t.Parallel()

	for split, want := range map[string][]string{"": nil, " lines ": nil, "$.lines": {"lines"}, "data.events": {"data", "events"}} {
		expect.Equal(t, SplitMember(split), want, split)
	}
}

func TestAnEscapedNameKeepsLettersDigitsAndThreeSigns(t *testing.T) {
	t.Parallel()

	expect.Equal(t, escapePath("Zürich-7_a.b"), "Zürich-7_a.b")
}

func TestWhatALookAtTheTablesGetsAndReports(t *testing.T) {
	t.Parallel()

	props := icebergSink()
	plugin := *NewRegistry("").Connector(icebergClass)
	plugin.Look = func(_ context.Context, got map[string]string) []Problem {
		expect.Equal(t, got, props, "only what was submitted")
		return []Problem{{Note: true, Reason: "it comes first"}}
	}

	report := Check(t.Context(), &plugin, pointersTo(props), nodeWithLake, func(context.Context, *Sink) []Problem { return nil })
	expect.Equal(t, report.Warnings[0], "it comes first")
}
