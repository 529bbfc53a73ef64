package sourceclass

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
)

func TestTheSettingsOfBackgroundVerification(t *testing.T) {
	plain := props("shop", config.PostgresSourceClass)
	expect(t, "the defaults", config.VerificationOf(plain),
		config.Verification{Interval: 7 * 24 * time.Hour, IsDefault: true, Percent: 5, Timeout: 30 * time.Minute})
	expect(t, "the interval if it is off", config.VerificationOf(shop(t, "verify.interval.ms=0").props).Interval, 0)
	set := shop(t, "verify.interval.ms=60000", "verify.time.percent=50", "verify.timeout.ms=1000").props
	expect(t, "the settings", config.VerificationOf(set), config.Verification{Interval: time.Minute, Percent: 50, Timeout: time.Second})

	for _, wrong := range []string{"verify.interval.ms=-1", "verify.interval.ms=weekly", "verify.time.percent=0", "verify.time.percent=101"} {
		_, err := parse(cluster.Connector{Name: "shop", Config: props("shop", config.PostgresSourceClass, wrong)}, config.Defaults{})
		expect(t, wrong+" is refused", err != nil, true)
	}
}

func TestOnlySinksThatMayHideColumnsCountAsUnreadable(t *testing.T) {
	sink := func(name, setting, value string) cluster.Connector {
		return cluster.Connector{
			Name: name,
			Config: map[string]string{
				"connector.class": "LakehouseSink",
				"topics":          "t",
				"lake.url":        "file:///lake",
				setting:           value,
			},
		}
	}

	all := []cluster.Connector{sink("valid", "silver.columns.exclude", "a"), sink("shows all", "tasks.max", "many"),
		sink("hides", "topic.override.t.silver.columns.exclude", "a"), {
			Name: "shop",
			Config: props("shop", config.PostgresSourceClass,
				"transforms=t"),
		}}
	all[2].Config["tasks.max"] = "many"
	expect(t, "the sinks", shop(t).unreadableSinks(all), []string{"hides"})
}
