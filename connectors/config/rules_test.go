package config

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachRuleOfASinkAppliesAlone(t *testing.T) {
	t.Parallel()

	const appends = "cdc.format=append "
	const routes = appends + "silver.path=s/${table} format.append.table.field=kind "
	const former = FormerKeysKey + "="

	for settings, want := range map[string]string{
		appends + "format.append.split=a..b":              "the name of a field",
		routes:                                            "",
		routes + "bronze.columns.exclude=a,kind":          "before it can choose a table",
		routes + SaltKey + "=s " + MaskKey + "=a,KIND":    "would show the values",
		"bronze.enabled=true columns.new=review":          "",
		former + "a:number+b:text,c:other":                "",
		former + "a,b+":                                   "joined by +",
		former + "a,b+c:date":                             "joined by +",
		"bronze.retention.ms=0":                           "at least 1",
		"bronze.retention.ms=-2":                          "at least 1",
		"bronze.retention.ms=-1":                          "",
		appends + "silver.continue=s3://old/t":            "",
		appends + "silver.continue=old/t":                 "URL of a Delta table",
		"topics=a@":                                       "cannot be the name",
		"topics=a^":                                       "cannot be the name",
		"bronze.retention.ms=1":                           "",
		former + "a+b":                                    "",
		appends + "format.append.split=":                  "write none, array, lines",
		appends + "format.append.split=lines":             "",
		appends + "format.append.split=Line":              "write lines, or $.Line",
		routes + "silver.path=s":                          "${table} below a directory",
		routes + "silver.path=${table}":                   "${table} below a directory",
		"format.append.split=lines":                       "only to events that are appended",
		smt.TableFieldKey + "=kind":                       "only to events that are appended",
		RetentionKey + "=1":                               "only to events that are appended",
		"silver.keys=a " + ExcludeKey + "=a":              "a column of silver.keys (a)",
		"silver.sequence.by=a " + BronzeExcludeKey + "=a": "a column of silver.sequence.by (a)",
		"topics=azAZ09._-":                                "",
		"topics=a,b~":                                     "cannot be the name",
	} {
		_, err := Parse(sinkWith(settings), Defaults{})
		expect.Error(t, err, want, settings)
	}
}

func TestAContinuedTableMustBeWhereALakeIsAllowed(t *testing.T) {
	t.Parallel()

	node := Defaults{LakeAllowed: func(url string) (refused, doubtful string) {
		return map[string]string{"s3://other/t": "not there"}[url], ""
	}}

	for url, want := range map[string]string{"s3://other/t": "not there", "s3://lake/t": ""} {
		_, err := Parse(sinkWith("cdc.format=append silver.continue="+url), node)
		expect.Error(t, err, want, url)
		expect.Equal(t, node.ForTasks().RefusesToRead(url), want, url)
		expect.Equal(t, Defaults{}.RefusesToRead(url), "", url)
	}
}

func TestEachRuleOfTheIcebergSinkAppliesAlone(t *testing.T) {
	t.Parallel()

	const basic = "catalog.rest.auth.type=basic catalog.rest.auth.basic."
	const signs = "catalog.rest.auth.type=sigv4 catalog.rest.signing-region=eu-west-1 "

	for settings, want := range map[string]string{
		"/silver.path=s":                                              "properties decide that",
		"/" + smt.TableFieldKey + "=kind":                             "properties decide that",
		"catalog.rest.auth.type=google":                               "basic, oauth2 or sigv4",
		"tables.cdc-field=op /bronze.enabled=false":                   "records that replace rows are merged",
		"/bronze.enabled=false":                                       "",
		"tables=db.a,db.b /silver.continue=true":                      "",
		"tables.cdc-field=__op /bronze.columns.exclude=__op":          "",
		"tables.cdc-field=_cdc.op /bronze.columns.exclude=_cdc":       "",
		basic + "username=u":                                          "basic needs",
		basic + "password=p":                                          "basic needs",
		signs + "catalog.rest.access-key-id=a":                        "set both",
		signs + "catalog.client.credentials-provider=com.example.Own": "credentials-provider",
		"tables= tables.dynamic-enabled=true tables.route-field=r /silver.continue=true": "not known in advance",
	} {
		report := checkIcebergSink(t, icebergSink(strings.Fields(settings)...), nodeWithLake)
		expect.Contains(t, strings.Join(report.Errors(), "\n"), want, settings)
	}
}

func TestACatalogGetsAllHeadersAndTheFirstKeys(t *testing.T) {
	t.Parallel()

	translated := func(settings ...string) map[string]string {
		return translateIceberg(pointersTo(icebergSink(settings...)), false).props
	}

	got := translated("catalog.header.A=1", "catalog.header.B=", "catalog.header.C=3", "catalog.rest.auth.type=basic",
		"catalog.rest.auth.basic.username=u", "catalog.rest.auth.basic.password=p")
	expect.Equal(t, got[sinkcatalog.HeadersKey], "A: 1\nC: 3\nAuthorization: Basic u:p")

	got = translated("catalog.rest.auth.type=sigv4", "catalog.rest.access-key-id=a", "catalog.rest.secret-access-key=b",
		"catalog.client.access-key-id=c", "catalog.client.secret-access-key=d")
	expect.Equal(t, got[sinkcatalog.AWSKeysKey], "a:b")
	expect.Equal(t, escapeAround("a${env:b}c${env:d}e", strings.ToUpper), "A${env:b}C${env:d}E")
}

func TestAHiddenNameIsListedForAllTopicsOnlyIfThatIsValid(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		key, settings string
		want          bool
	}{
		{MaskKey, "", true},
		{MaskKey, SaltKey + "=s", true},
		{MaskKey, OverrideKey("t", SaltKey) + "=s", false},
		{ExcludeKey, "", true},
		{ExcludeKey, OverrideKey("u", IncludeKey) + "=a", false},
		{ExcludeKey, OverrideKey("t", ExcludeKey) + "=a", false},
		{IncludeKey, "", false},
	} {
		expect.Equal(t, expect.Must(parseSettings(c.settings)).ForTopics("t").mayListForAll(c.key), c.want, c)
	}
}

func TestInheritedPartitionsReachEachTopicOfTheTable(t *testing.T) {
	t.Parallel()

	cfg := expect.Must(parseSettings("cdc.format=append silver.path=s topic.override.u.commit.interval.ms=5000"))
	heir := cfg.ForTopics("t", "u").Inheriting("s", lakeformat.Inherited{Partitions: []string{"kind", "day(at)"}})

	for _, own := range []*Sink{heir, heir.For("t"), heir.For("u"), heir.For("u").For("t")} {
		expect.Prints(t, own.SilverPartitionBy, "[kind at_day]")
		expect.Equal(t, own.SilverRetentionColumn, "")
	}

	expect.Equal(t, cfg.Raw["silver.partition.by"], "")
}

func TestRoutedTablesInheritTheirOwnPartitions(t *testing.T) {
	t.Parallel()

	cfg := expect.Must(Parse(icebergSink("tables=db.a,db.b,db.c,db.d", "table.db.c.partition-by=own"), nodeWithLake))
	dir := directoryOf(cfg.Name)
	inherited := func(column string) lakeformat.Inherited { return lakeformat.Inherited{Partitions: []string{column}} }
	heir := cfg.Inheriting(dir+"db.a", inherited("a")).Inheriting(dir+"db.b", inherited("b")).Inheriting(dir+"db.c", inherited("c"))

	for table, want := range map[string]string{"db.a": "[a]", "db.b": "[b]", "db.c": "[own]", "db.d": "[]"} {
		expect.Prints(t, heir.At(dir+table).SilverPartitionBy, want, table)
	}

	expect.Equal(t, heir.stages[destination.Key], heir.destinations.String())
	expect.Prints(t, cfg.At(dir+"db.a").SilverPartitionBy, "[]")
	expect.Prints(t, cfg.At(dir+"db.a").Inheriting(dir+"db.a", inherited("a")).SilverPartitionBy, "[a]")
}

func TestAPatternClaimsOnlyTheBronzeTablesThatItWrites(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]string{
		"":                                       "[t u]",
		"bronze.enabled=false":                   "[]",
		"topic.override.t.bronze.enabled=false":  "[u]",
		"topic.override.u.bronze.path=elsewhere": "[t]",
	} {
		cfg := expect.Must(parseSettings("topics= topics.regex=[tu] cdc.format=append bronze.path=b/${topic} " + settings))
		claimed := slices.DeleteFunc([]string{"t", "u", "v"}, func(topic string) bool {
			covers := func(c lineage.Claim) bool { return c.Covers != nil && c.Covers("b/"+topic, lineage.BronzeClaim) }
			return !slices.ContainsFunc(cfg.Claims(nil), covers)
		})
		expect.Prints(t, claimed, want, settings)
	}
}

func TestARoutedTableHasTheSettingsOfTheTopicThatFeedsIt(t *testing.T) {
	t.Parallel()

	cfg := expect.Must(parseSettings("silver.path=s/${table} topic.override.t.silver.keys=a topic.override.u.silver.keys=b"))
	for topic, want := range map[string]string{"t": "[a]", "u": "[b]", "v": "[]"} {
		expect.Prints(t, cfg.ForTable("s/x", cfg.BronzeTable(topic)).SilverKeys, want, topic)
	}
}

func TestTheNodesCatalogConcernsOnlyTheirOwnLake(t *testing.T) {
	t.Parallel()

	node := Defaults{LakeURL: "s3://other", Published: true, PublishesBronze: true}
	cfg := expect.Must(Parse(sinkWith("commit.cost.limit=100"), node))
	expect.Equal(t, cfg.PublicationCostLimit, 0)
	expect.Equal(t, len(checkSink(t, MaskKey+"=a "+SaltKey+"=s", node).Warnings), 1)

	for _, c := range []struct {
		settings    string
		isPublished bool
		want        int64
	}{{"", true, 25}, {"", false, 0}, {"catalog.url=iceberg+https://catalog", false, 25}} {
		node.Published = c.isPublished
		cfg := expect.Must(Parse(sinkWith("commit.cost.limit=100 lake.url=s3://other "+c.settings), node))
		expect.Equal(t, []int64{cfg.PublicationCostLimit, cfg.CommitCostLimit}, []int64{c.want, 100 - c.want}, c)
	}
}

func TestIgnoringNewColumnsIsPartOfTheTransformConfig(t *testing.T) {
	t.Parallel()

	expect.Equal(t, expect.Must(parseSettings("schema.evolution.add=ignore")).tableStages()["schema.evolution.add"], "ignore")
}

func TestAdviceForTheS3SinkKeepsTransformsAndOverrides(t *testing.T) {
	t.Parallel()

	props := pairs("connector.class=S3SinkConnector transforms.a.type=b predicates.a.type=b consumer.override.a=b a.b=1 c.d=2")
	expect.Contains(t, NewRegistry("").S3SinkAdvice(pointersTo(props)), "no replacement: a.b, c.d.\n")

	advice := func(settings string) string { return NewRegistry("").S3SinkAdvice(pointersTo(pairs(settings))) }
	expect.Contains(t, advice("connector.class=S3_SINK s3.bucket.name=b"), "s3://BUCKET\nThe other properties keep their meaning.")
	expect.Equal(t, advice("connector.class=JdbcSinkConnector"), "")
	expect.Equal(t, advice("name=a"), "")
}

func TestBracketsDecideWhetherARangeHasItsEnds(t *testing.T) {
	t.Parallel()

	for versions, want := range map[string]bool{"[2,2]": true, "(1,3)": true, "(2,3]": false, "[1,2)": false, "[0,1]": false} {
		got, _ := inRange(versions, "2")
		expect.Equal(t, got, want, versions)
	}
}

func TestAFormShowsEachPropertyOfATransformInItsGroup(t *testing.T) {
	t.Parallel()

	isRequired := map[string]bool{}
	for _, entry := range checkSink(t, "transforms=a transforms.a.type="+transformsPackage+"RegexRouter", Defaults{}).Entries {
		d := entry.Definition
		if name, ok := strings.CutPrefix(d.Name, "transforms.a."); ok {
			isRequired[name] = d.Required
			expect.Equal(t, d.Group == "Transforms: a" && d.DisplayName != "" && d.Doc != "", true, d)
		}
	}

	expect.Prints(t, isRequired, "map[negate:false plugin.version:false predicate:false regex:true replacement:true type:true]")
}
