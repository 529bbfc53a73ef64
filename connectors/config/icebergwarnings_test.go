package config

import (
	"cmp"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func icebergWarnings(t *testing.T, more string) []string {
	props := pointersTo(icebergSink(strings.Fields(more)...))
	report := Check(t.Context(), nodeWithLake.registry().Connector(icebergClass), props, nodeWithLake, nil)
	if report.ErrorCount > 0 {
		t.Fatalf("%s: %v", more, report.Errors())
	}
	return report.Warnings
}

func TestWarningsAboutRowsComeFirst(t *testing.T) {
	t.Parallel()
	for _, mistyped := range []string{
		"tables.id-columns", "tables.default-id-column", "table.db.event.id-columns", "tables.db.events.id-columns",
	} {
		got := icebergWarnings(t, "control.topic=c /colour=red tables.upsert-mode-enabled=true "+mistyped+"=id")
		for place, want := range map[int]string{0: icebergPrefix + mistyped, 1: "the key of each record", len(got) - 1: "iceberg.control.topic"} {
			if !strings.HasPrefix(got[place], want) {
				t.Errorf("warning %d does not begin with %s: %q", place, want, got)
			}
		}
	}
}

func TestTablesWithoutANamespaceCauseAWarning(t *testing.T) {
	t.Parallel()
	const dynamic = "tables= tables.dynamic-enabled=true tables.route-field=kind"
	for given, want := range map[string]string{
		"tables=db.a,db.b": "",
		"tables=db.a,b":    "catalog.tables=",
		dynamic:            "catalog.tables=silver/a/*:NAMESPACE.*",
		dynamic + " /catalog.tables=silver/a/*:landing.*": "",
	} {
		_, advice, warns := strings.Cut(strings.Join(icebergWarnings(t, given), "\n"), "in the namespace default")
		if warns != (want != "") || !strings.Contains(advice, want) {
			t.Errorf("%s: the advice is %q, want %q", given, advice, want)
		}
	}
}

// quietlyTranslated translates some settings of a sink that has no warnings without them.
func quietlyTranslated(settings string) *translation {
	const quiet = "/silver.continue=true /silver.json.nested=text tables.auto-create-enabled=true "
	return translateIceberg(pointersTo(icebergSink(strings.Fields(quiet+settings)...)), false)
}

func TestEachWarningOfTheIcebergSinkAppearsAlone(t *testing.T) {
	t.Parallel()

	const (
		dynamic  = "tables= tables.dynamic-enabled=true tables.route-field=r /catalog.tables=silver/a/*:n.* "
		glue     = "catalog.type=glue catalog.uri= "
		keys     = "catalog.glue.access-key-id=a catalog.glue.secret-access-key=b "
		provider = "catalog.client.credentials-provider="
		unchosen = "/silver.json.nested= /value.converter="
	)

	for _, c := range []struct {
		settings, want string // $ marks the end of the warning
		rank           warningRank
	}{
		{"tables.owner= catalog.client.factory=", "", 0},
		{"catalog=org.apache.iceberg.aws.glue.GlueCatalog", "only a label", rankHarmless},
		{"/silver.continue=false", "does not take over an existing one", rankOther},
		{"tables=events", "in the namespace default", rankOther},
		{unchosen + JSONConverter, "set silver.json.nested=struct", rankRows},
		{unchosen + "AvroConverter", "", 0},

		{"tables.owner=a", "the Iceberg sink has no such property$", rankRows},
		{"table.route-regex=a", "the Iceberg sink has no such property$", rankRows},
		{"other.db.events.route-regex=a", "the Iceberg sink has no such property$", rankRows},
		{"tables.events.route-regex=a", "did you mean iceberg.table.events.route-regex?", rankMistake},
		{"catalog.colour=a", "no such property of a catalog$", rankOther},
		{"catalog.warehose=a", "did you mean iceberg.catalog.warehouse?", rankOther},
		{"impl=a", "did you mean iceberg.catalog.catalog-impl?", rankRows},

		{dynamic + "table.DB.A.partition-by=a", "to lower case", rankMistake},
		{"table.db.events.route-regex=a", "it needs both", rankMistake},
		{"tables=db.a,db.b tables.route-field=r table.db.a.route-regex=a", "the table db.b gets no rows", rankRows},
		{"tables.default-id-columns=id", "keep one row for each key", rankRows},
		{"tables.default-id-columns=id tables.upsert-mode-enabled=false", "the ID columns are ignored", rankRows},
		{"tables.cdc-field=op /silver.keys=id", "", 0},
		{"tables.default-partition-by=a /silver.partition.by=b", "silver.partition.by is set", rankOther},

		{"catalog.s3.sse.type=S3", "default encryption", rankHarmless},
		{"catalog.client.sessionToken=a", "sessionToken is ignored: requests to this catalog are not signed", rankHarmless},
		{glue + keys + "catalog.client.session-token=a", "gets the keys of iceberg.catalog.glue.secret-access-key", rankHarmless},
		{glue + keys + provider + "com.example.Static", "", 0},
		{provider + defaultCredentialsProvider, "", 0},
		{provider + "com.amazonaws.auth.InstanceProfileCredentialsProvider", "in the same place", rankHarmless},
		{provider + "com.example.Own", ownIdentity, rankHarmless},
		{"catalog.client.pool.size=1", "tunes the Java client", rankHarmless},
		{glue + "catalog.client.assume-role.arn=a", "unless iceberg.catalog.client.factory is set", rankHarmless},
	} {
		got := quietlyTranslated(c.settings)
		warning := strings.Join(got.warnings, "\n")

		expect.Equal(t, got.problems, nil, c.settings)
		expect.Equal(t, len(got.warnings), min(len(c.want), 1), c.settings, warning)
		expect.Contains(t, warning+"$", cmp.Or(c.want, "$"), c.settings)
		expect.Equal(t, got.ranks[warning], c.rank, c.settings)
	}

	assumed := quietlyTranslated(glue + "catalog.client.assume-role.arn=a catalog.client.factory=f")
	expect.Equal(t, len(assumed.problems), 2, "a role would decide which account gets the tables")
}

func TestATranslatedPropertyNamesItsOrigin(t *testing.T) {
	t.Parallel()

	const rest = "iceberg+https://catalog/api"
	for _, c := range []struct{ settings, key, want, origin string }{
		{"", "catalog.url", rest, uriKey},
		{"catalog.prefix=p catalog.audience=a catalog.resource=r", "catalog.url", rest + "?audience=a&prefix=p&resource=r", uriKey},
		{"catalog.rest.auth.type=sigv4 catalog.client.region=r", "catalog.url", rest + "?region=r&sigv4=execute-api", uriKey},
		{"catalog.header.A=1", "catalog.headers", "A: 1", "iceberg.catalog.header.A"},
		{"catalog.header.A=1 catalog.header.B=2", "catalog.headers", "A: 1\nB: 2", "iceberg.catalog.header.*"},
		{"tables=db.a,db.b table.a.id-columns=a table.b.id-columns=b", "silver.keys", "", ""},
	} {
		got := quietlyTranslated(c.settings)
		expect.Equal(t, []string{got.props[c.key], got.origins[c.key]}, []string{c.want, c.origin}, c.settings)
	}

	expect.Equal(t, quietlyTranslated("catalog.type= catalog=label").problems[0].Key, "iceberg.catalog.type")
}

func TestLakehouseSinkNamesTheClassThatAppliesIcebergProperties(t *testing.T) {
	t.Parallel()

	expect.Equal(t, checkSink(t, "iceberg.tables=db.a", Defaults{}).Warnings,
		[]string{"iceberg.tables is ignored by LakehouseSink; to apply it, set connector.class=" + icebergClass})
}
