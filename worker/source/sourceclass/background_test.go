package sourceclass

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
)

func TestASourceFollowsMigrationsUnlessItsPropertiesSayOtherwise(t *testing.T) {
	expect(t, "the default", shop(t).Options.Follow, true)
	for _, property := range []string{"schema.follow=false", "snapshot.mode=no_data", "snapshot.on.schema.change=false"} {
		expect(t, property, shop(t, property).Options.Follow, false)

		report := config.Validate(props("shop", config.PostgresSourceClass, property))
		expect(t, "a warning with "+property, strings.Contains(strings.Join(report.Warnings, " "), "schema.follow"), false)
	}
}

func TestTheSettingsOfBackgroundVerification(t *testing.T) {
	plain := props("shop", config.PostgresSourceClass)
	expect(t, "the defaults", config.VerificationOf(plain),
		config.Verification{Interval: 7 * 24 * time.Hour, IsDefault: true, Percent: 5, Timeout: 30 * time.Minute})
	expect(t, "the interval if it is off", config.VerificationOf(shop(t, "verify.interval.ms=0").props).Interval, time.Duration(0))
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
