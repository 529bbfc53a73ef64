package sink

import (
	"regexp"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/bronze"
)

func TestNoGapOfAnAppendedTableAsksForASnapshot(t *testing.T) {
	cfg, err := config.Parse(map[string]string{
		"connector.class":                     "LakehouseSink",
		"name":                                "c",
		"lake.url":                            "s3://lake",
		"topics":                              "clicks,views",
		"cdc.format":                          "append",
		"topic.override.views.bronze.enabled": "false",
	}, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}

	unfit := regexp.MustCompile(`snapshot|all rows|sent again|bronze/views`)
	for _, topic := range cfg.Topics {
		for _, gap := range []bronze.Gap{{End: 7}, {End: 7, Table: "silver/" + topic}} {
			gap.Topic = topic
			if n := gapNotice(cfg, []bronze.Gap{gap}, nil); n.Text == "" || unfit.MatchString(n.Text+n.Repair) {
				t.Errorf("%s says: %s\n%s", n.Kind, n.Text, n.Repair)
			}
		}
	}
}

func TestEachKindOfGapHasItsOwnNotice(t *testing.T) {
	t.Parallel()

	const accept, changes = "# To accept the loss * --dismiss * --table *", "cdc.format=debezium"
	for _, c := range []struct{ settings, table, want string }{
		{"", "", "bronze-gap t standing reopens: bronze/t is missing events ** | sluice connector stop c **\n" + accept},
		{"", "s", "bronze-expired s t standing reopens: s is missing the events ** | " + accept},
		{"", "_sluice/column/zip", "column-emptied t zip standing reopens: The column zip ** never updated** | " + accept},
		{"", "another/table", ""},
		{changes, "", "bronze-gap t standing reopens: bronze/t is missing records ** | # This notice is cleared **\n" + accept},
		{changes, "_sluice/column/zip", "column-emptied t zip standing reopens: The column zip ** | ** snapshot **\n" + accept},
	} {
		s := newEmptyScene(t, c.settings)
		records := s.progressOf("t")
		for _, step := range (bronze.Gap{Topic: "t", Table: c.table, End: 7}).Steps(records.Cached(), time.Now()) {
			s.addTxn(records, step.App, step.To)
		}

		ReportGaps(&s.reporter, s.sink.Sink, records.Cached(), "t", s.Connectors)
		wantText(t, describeNotices(&s.reporter), c.want, c)
	}
}
