package sink

import (
	"regexp"
	"testing"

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
