package erase

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/internal/privacy/scrub"
)

func TestAnyExpressionOrTransformMayMakeAColumn(t *testing.T) {
	t.Parallel()
	cfg, err := config.Parse(map[string]string{
		"name":                      "c",
		"connector.class":           config.LakehouseClass,
		"topics":                    "t",
		"silver.columns.computed":   "{'one': 1, 'copy': string(after.mail)}",
		"transforms":                "a,b",
		"transforms.a.type":         "org.apache.kafka.connect.transforms.InsertField$Value",
		"transforms.a.topic.field":  "origin",
		"transforms.b.type":         "org.apache.kafka.connect.transforms.InsertField$Value",
		"transforms.b.static.field": "region!",
		"transforms.b.static.value": "north",
	}, config.Defaults{LakeURL: "mem://lake"})
	if err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]bool{"one": true, "copy": true, "origin": true, "region": true, "mail": false, "north": false} {
		if got := makesColumn(cfg, &scrub.Column{Names: []string{"former", name, "later"}}); got != want {
			t.Errorf("the connector makes %s: %t", name, got)
		}
	}
}
