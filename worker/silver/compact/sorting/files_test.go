package sorting

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
)

// tableWith returns a table with some columns of times and periods, and the configuration for some words of the form key=value.
func tableWith(t *testing.T, settings string, files ...*delta.Add) (*delta.Snapshot, *config.Sink) {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "cdc.format": "append"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	moment, text := schema.Of(schema.Timestamp), schema.Of(schema.String)
	order := sortorder.Order{{Path: []string{"at"}}}
	options := delta.CreateOptions{Files: files, Configuration: map[string]string{sortorder.Property: order.Encode()}}
	options.Schema.Fields = []schema.Field{
		{Name: "at", Type: moment}, {Name: "_cdc_timestamp", Type: moment},
		{Name: "at_month", Type: text}, {Name: "at_hour", Type: text}, {Name: "code", Type: text},
	}
	created := expect.Must(delta.Create(t.Context(), mem.New("lake"), "s", options))
	return created.Cached(), expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
}

// fileOf returns a file that was written at midnight. A column has values between two hours, which count from then.
func fileOf(column string, from, to int) *delta.Add {
	stats := fmt.Sprintf(`{"numRecords":5,"minValues":{%q:%q},"maxValues":{%[1]q:%[3]q}}`,
		column, atHour(from).Format(time.RFC3339), atHour(to).Format(time.RFC3339))
	return &delta.Add{Path: fmt.Sprint(column, from), Size: windowRunBytes / 2, ModificationTime: midnight.UnixMilli(), Stats: stats}
}

func TestAFileBelongsToItsShortestPeriodOrToTheWindowOfItsNewestRow(t *testing.T) {
	t.Parallel()

	const byAt = "silver.retention.ms=86400000 silver.retention.column=at"
	partition := delta.NewPartition([]delta.PartitionValue{
		{Name: "at_month", Value: "2026-03"}, {Name: "at_hour", Value: "2026-03-15-07"}, {Name: "code", Value: "2020"},
	}...)

	for name, c := range map[string]struct {
		settings         string
		add              *delta.Add
		endHour          int
		isPeriod, isWide bool
	}{
		"the hour is last":    {"silver.partition.by=code,month(at),hour(at)", fileOf("at", 0, 0), 8, true, false},
		"the hour is first":   {"silver.partition.by=hour(at),month(at),day(later)", fileOf("at", 0, 0), 8, true, false},
		"no such time column": {byAt + "_later", fileOf("_cdc_timestamp", -8, -7), -6, false, false},
		"a day":               {"", fileOf("_cdc_timestamp", -40, -30), -24, false, false},
		"two windows":         {byAt, fileOf("at", -9, -4), -3, false, false},
		"three windows":       {byAt, fileOf("at", -10, -4), -3, false, true},
		"no time in the rows": {byAt, fileOf("_cdc_timestamp", -8, -7), -6, false, false},
		"no statistics":       {byAt, fileOf("code", -8, -7), 3, false, false},
		"a wrong clock":       {byAt, fileOf("at", -1, 500), 3, false, false},
	} {
		c.add.PartitionValues = partition
		want := slot{partition.Key(), atHour(c.endHour), c.isPeriod, c.isWide}
		expect.Equal(t, *expect.Must(newDescriber(tableWith(t, c.settings))).describe(c.add), file{c.add, want, 5, 5}, name)
	}

	expect.Equal(t, windowOf(time.Minute), time.Minute)
	expect.Equal(t, windowOf(1000*time.Hour), 12*time.Hour)
}

func TestAPlannerWaitsForTwoCommitsAndShrinksItsRunsForASmallDisk(t *testing.T) {
	t.Parallel()

	older, newer := fileOf("_cdc_timestamp", -31, -30), fileOf("_cdc_timestamp", -32, -30)
	older.Size--
	s, cfg := tableWith(t, "", older, newer)
	var p Planner
	for interval, wait := range map[time.Duration]time.Duration{time.Second: minQuiet, time.Minute: 2 * time.Minute} {
		cfg.CommitInterval = interval
		expect.Equal(t, expect.Must(p.Plan(s, cfg, midnight)).NextAt.Sub(midnight), wait)
	}

	for _, want := range []int{2, 1} {
		expect.Equal(t, len(expect.Must(p.Plan(s, cfg, midnight.Add(time.Hour))).Runs[0]), want)
		p.Shrink()
	}
}

func atHour(hour int) time.Time { return midnight.Add(time.Duration(hour) * time.Hour) }

func TestAFileWithOnlyOneBoundCountsFromWhenItWasWritten(t *testing.T) {
	t.Parallel()

	for _, missing := range []string{"minValues", "maxValues"} {
		add := fileOf("_cdc_timestamp", -40, -30)
		add.Stats = strings.Replace(add.Stats, missing, "unknown", 1)
		oldest, newest := expect.Must(newDescriber(tableWith(t, ""))).timesOf(&file{Add: add})
		expect.Equal(t, oldest.Equal(midnight) && newest.Equal(midnight), true, missing)
	}
}

func TestEachFullDiskHalvesTheRunsUpToSixTimes(t *testing.T) {
	t.Parallel()

	var p Planner
	for _, want := range "1234566" {
		p.Shrink()
		expect.Prints(t, p.halvings, string(want))
	}
}
