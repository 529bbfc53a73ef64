package cli

import (
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/cli/verify"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhatMayLeaveARecordWithoutARow(t *testing.T) {
	t.Parallel()

	erased := &delta.Snapshot{Metadata: &delta.Metadata{Configuration: map[string]string{delta.PropHistoryDropped: "1"}}}
	expect.Equal(t, omissionOf(erased, nil, nil), "the connector's configuration")

	for settings, want := range map[string]string{
		"": "an erasure",
		"topic.override.t.silver.retention.ms=86400000": config.RetentionKey,
		"format.append.split=array":                     "records without events",
		"transforms=a,b transforms.a.type=Flatten$Value transforms.b.type=org.apache.kafka.connect.transforms.Filter": "the transforms",
	} {
		props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "cdc.format": "append"}
		for setting := range strings.FieldsSeq(settings) {
			key, value, _ := strings.Cut(setting, "=")
			props[key] = value
		}

		cfg := expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
		expect.Equal(t, omissionOf(erased, cfg, &verify.Partition{Topic: "t"}), want)
	}
}
