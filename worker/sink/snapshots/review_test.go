package snapshots

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhyTheSinkDoesNotRequestASnapshot(t *testing.T) {
	const flattened = "debezium.transforms=u debezium.transforms.u.type=io.debezium.transforms.ExtractNewRecordState "
	for _, c := range []struct {
		properties string
		facts      facts
		want       review
	}{
		{"", facts{rows: 10, version: "3.3.0"}, review{}},
		{"", facts{rows: 11, isMissing: true}, review{obstacle: "no such table", risk: "about 11 rows"}},
		{"", facts{isUnpublished: true, lacksKey: true}, review{obstacle: "Publish it", risk: "no key"}},
		{"", facts{version: "3.2.0", hasErasedRows: true}, review{obstacle: "Upgrade", exposure: "erased rows"}},
		{"columns.new=review", facts{hasErasedColumns: true}, review{exposure: "erased column"}},
		{"columns.new=review bronze.columns.exclude=pin", facts{}, review{exposure: "bronze would store"}},
		{"columns.new=review silver.columns.exclude=pin", facts{}, review{}},
		{"silver.columns.exclude=pin", facts{}, review{exposure: "hidden column"}},
		{"silver.columns.exclude=pin", facts{isReviewed: true, mayHaveHiddenColumns: true}, review{}},
		{"silver.columns.exclude=pin", facts{hidesNothing: true}, review{}},
		{"silver.columns.exclude=pin", facts{hidesNothing: true, mayHaveHiddenColumns: true}, review{exposure: "hidden column"}},
		{"bronze.columns.exclude=pin", facts{isReviewed: true}, review{exposure: "bronze would store"}},
		{"debezium.snapshot.select.statement.overrides=p.b,p.aa", facts{}, review{}},
		{`debezium.snapshot.select.statement.overrides=p.b,"p"."A"`, facts{}, review{exposure: "overrides"}},
		{"debezium.snapshot.mode=NEVER", facts{}, review{exposure: "old rows"}},
		{"debezium.connector.class=io.debezium.connector.mysql.MySqlConnector", facts{}, review{risk: "ALTER TABLE"}},
		{flattened + "debezium.transforms.u.add.headers=op,source.ts_ms", facts{}, review{obstacle: "could not be counted"}},
		{flattened + "debezium.transforms.u.add.headers=op debezium.transforms.u.add.fields=ts_ms", facts{}, review{}},
	} {
		props := map[string]string{}
		for word := range strings.FieldsSeq(`name=s connector.class=LakehouseSink topics=t lake.url=file:///unused schema.follow.max.rows=10
			debezium.connector.class=io.debezium.connector.postgresql.PostgresConnector debezium.topic.prefix=s
			debezium.signal.kafka.topic=signals debezium.notification.sink.topic.name=notifications ` + c.properties) {
			key, value, _ := strings.Cut(word, "=")
			props[key] = value
		}

		cfg := expect.Must(config.Parse(props, config.Defaults{}))
		check := func(got, want string) {
			expect.Equal(t, strings.Contains(got, want) && (got == "") == (want == ""), true, got, c)
		}
		check(obstacle(cfg.Debezium, c.facts), c.want.obstacle)
		check(exposure(cfg, "p.a", c.facts), c.want.exposure)
		check(risk(cfg.Debezium, c.facts), c.want.risk)
	}
}
