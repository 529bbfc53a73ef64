package class

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
)

func TestTheEstimateFollowsThePropertiesAndTheLake(t *testing.T) {
	t.Parallel()
	const amazon = "s3://lake?endpoint=https://s3.eu-west-1.amazonaws.com"
	for _, c := range []struct {
		settings           string
		topics             int
		isNew, isPublished bool
		want, unwanted     string
	}{
		{"", 300, true, false, "60 seconds, for about 13.39 dollars", "Amazon"},
		{"", 300, true, true, "catalog within about 60 seconds", "per-table"},
		{"", 300, true, true, "set commit.interval.ms", "set commit.cost.limit"},
		{"commit.interval.ms=60000", 300, true, true, "catalog within about 60 seconds", "grown"},
		{"commit.interval.ms=60000", 300, false, true, "catalog within about 120 seconds", "grown"},
		{"catalog.url=iceberg+http://localhost:8181 catalog.interval=5m", 300, true, false, "catalog within about 6 minutes", "per-table"},
		{"commit.cost.limit=250000", 25, true, true, "published about every 4 minutes", "grown"},
		{"commit.cost.limit=250000", 2, true, true, "catalog", "quarter"},
		{"", 5, true, false, "11 seconds", "grown"},
		{"", 1600, true, false, "stops growing at 500", "per-table"},
		{"", 300, false, false, "11 minutes, for about 1.24 dollars a day. With commit.cost.mode=per-table", "grown"},
		{"", 5, false, false, "11 seconds", "per-table"},
		{"", 15, false, true, "With commit.cost.mode=per-table", "grown"},
		{"commit.cost.mode=per-table", 300, false, false, "60 seconds", "minutes"},
		{"commit.cost.mode=fixed", 300, true, false, "11 minutes", "grown"},
		{"commit.cost.limit=200000", 300, true, false, "11 minutes", "per-table"},
		{"commit.cost.limit=200000 commit.cost.mode=per-table", 300, true, false, "11 minutes", "per-table"},
		{"commit.interval.ms=300000", 300, true, false, "5 minutes, for about 2.68 dollars", "per-table"},
		{"topic.override.t0.commit.interval.ms=1000", 6, true, false, "11 seconds, for about 3.92 dollars", "per-table"},
		{"lake.url=s3://lake?endpoint=http://localhost:9000", 1, true, false, "commit.cost.limit=0", "per-table"},
		{"lake.url=s3://lake?endpoint=http://localhost:9000 commit.cost.limit=0", 1, true, false, "Amazon's prices", "lift"},
		{"lake.url=file:///lake", 1, true, false, "", "dollars"},
	} {
		props := map[string]string{"connector.class": "LakehouseSink", "name": "c", "topics.regex": "t.*"}
		for setting := range strings.FieldsSeq(c.settings) {
			key, value, _ := strings.Cut(setting, "=")
			props[key] = value
		}

		var topics []string
		for i := range c.topics {
			topics = append(topics, fmt.Sprint("t", i))
		}

		node := config.Defaults{LakeURL: amazon, Published: c.isPublished, NewLake: func() bool { return c.isNew }}
		got := strings.Join(EstimatedPaceText(expect.Must(config.Parse(props, node)), node, topics), " ")
		if !strings.Contains(got, c.want) || strings.Contains(got, c.unwanted) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestTheEstimateFollowsTheIntervalOfTheNodesCatalog(t *testing.T) {
	t.Parallel()
	node := config.Defaults{LakeURL: "s3://lake", Published: true, CatalogInterval: 10 * time.Minute, NewLake: func() bool { return true }}
	for _, c := range [][3]string{
		{"tasks.max", "1", "10 minutes"},
		{"commit.interval.ms", "60000", "11 minutes"},
		{"catalog.url", "iceberg+http://localhost:8181", "60 seconds"},
	} {
		sink := expect.Must(config.Parse(map[string]string{"connector.class": "LakehouseSink", "name": "c", "topics": "a,b", c[0]: c[1]}, node))
		expect.Contains(t, EstimatedPaceText(sink, node, nil)[0], "catalog within about "+c[2])
	}
}

func TestTheAdviceNamesOneSettingThatHalvesTheInterval(t *testing.T) {
	t.Parallel()
	load := barrier.CommitLoad{Tables: 100, Writes: 500}
	node := config.Defaults{LakeURL: "s3://lake?endpoint=https://s3.amazonaws.com", Published: true, NewLake: func() bool { return true }}
	for _, limit := range []string{"", "400000"} {
		props := map[string]string{"connector.class": "LakehouseSink", "name": "c", "topics": "t"}
		if limit != "" {
			props["commit.cost.limit"] = limit
		}
		interval := func() time.Duration {
			sink := expect.Must(config.Parse(props, node))
			return plan{sink: sink, limit: barrier.LimitOf(sink), load: load}.interval()
		}

		before := interval()
		text := strings.Join(SinkPaceText(expect.Must(config.Parse(props, node)), load), " ")
		settings := regexp.MustCompile(`(commit[.\w]+)=(\d+)`).FindAllStringSubmatch(text, -1)
		expect.Equal(t, len(settings), 1, text)

		props[settings[0][1]] = settings[0][2]
		expect.Equal(t, interval().Round(time.Second), (before / 2).Round(time.Second), text)
	}
}
