package audit

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// checkWith returns the audit of a merge with one row, into a table with the columns a, b and c and some findings. The settings are words
// of the form key=value.
func checkWith(t *testing.T, settings string, findings mergestate.Findings) *check {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", config.SaltKey: "s"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	text := schema.Of(schema.String)
	columns := []schema.Field{{Name: "a", Type: text}, {Name: "b", Type: text}, {Name: "c", Type: text}}
	options := delta.CreateOptions{Schema: schema.Schema{Fields: columns}}
	m := &known.Table{Connector: "c", Path: "s", Columns: evolve.New(options.Schema, evolve.Policy{})}
	m.Config = expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
	if m.Config.SkipsBronze() {
		options.Configuration = map[string]string{
			table.PropBronze:           "false",
			admin.PropTransformConfigs: admin.NewTransformConfigs(m.Config.TransformConfig()).String(),
		}
	}

	m.Snap = expect.Must(delta.Create(t.Context(), mem.New("lake"), "s", options)).Cached()
	m.State = mergestate.New()
	m.State.Findings = findings

	w := &decide.Work{Table: m, State: m.State}
	w.Events = []gather.Event{{Op: connectors.Insert, Change: &connectors.Change{Record: &connectors.Record{Topic: "t"}}}}
	return &check{Auditor: New(m, nil, time.Now), w: w}
}

// afterMerges returns the last of some merges with different settings.
func afterMerges(t *testing.T, settings ...string) (last *check) {
	var findings mergestate.Findings
	for _, s := range settings {
		last = checkWith(t, s, findings)
		last.trackHidden()
		findings = last.w.State.Findings
	}
	return last
}

const (
	noBronze = "cdc.format=append bronze.enabled=false "
	replaces = "transforms=m transforms.m.type=org.apache.kafka.connect.transforms.MaskField$Value transforms.m.fields="
)

func TestCoversThatOlderRowsKeepAreReported(t *testing.T) {
	t.Parallel()

	for history, want := range map[string]string{
		"|silver.columns.mask=a":                           "",
		"silver.columns.mask=a,b.m,other.m|":               "of a, b.m was removed",
		"silver.columns.exclude=b,c|silver.columns.mask=c": "of b, c was removed",
		"silver.columns.include=a,b.m|":                    "of c was removed",
		replaces + "b|":                                    "A rebuild restores their values",
		"silver.columns.mask=a|silver.columns.exclude=a":   "",
		"silver.columns.mask=a||silver.columns.mask=a":     "",
		"silver.columns.mask=a|" + noBronze:                "only a new table can get their values",
	} {
		text, repair := describeHidden(afterMerges(t, strings.Split(history, "|")...).table)
		expect.Contains(t, text+repair, want, history)
	}

	last := afterMerges(t, "silver.columns.mask=a", replaces+"b")
	expect.Prints(t, []bool{last.mayBeCovered("a"), last.mayBeCovered("b"), last.mayBeCovered("c")}, "[true true false]")
}

func TestFormerCoversOfAnOnlyCopyAreReportedWithTheUndo(t *testing.T) {
	t.Parallel()

	_, repair := describeHidden(afterMerges(t, "silver.columns.mask=a", noBronze).table)
	expect.Contains(t, repair, "`sluice table rebuild s --undo` checks")
}

func TestOnlyBothEndsOfASnapshotReplaceCoveredRows(t *testing.T) {
	t.Parallel()

	const first, middle, end = connectors.SnapshotFirst, connectors.SnapshotTrue, connectors.SnapshotLast
	for markers, stays := range map[[2]connectors.SnapshotKind]bool{
		{first, end}:    false,
		{end, first}:    false,
		{first, middle}: true,
		{middle, end}:   true,
	} {
		last := afterMerges(t, "silver.columns.mask=a", "")
		for _, marker := range markers {
			last.w.Marks = append(last.w.Marks, gather.Mark{Change: &connectors.Change{Snapshot: marker}})
		}
		last.w.StateChanged = false
		last.trackHidden()
		expect.Equal(t, len(last.w.State.Findings) > 0, stays, markers)
		expect.Equal(t, last.w.StateChanged, true, markers)
	}
}

func TestWhatTheNewestRowsHideIsKnownWithOrWithoutAMerge(t *testing.T) {
	t.Parallel()

	source := []string{"a", "b", "c", "d", "e", "f"}
	for settings, want := range map[string]string{
		"": "[]",
		"silver.columns.mask=other,other.m,b.m,a silver.columns.exclude=z": "[a b.m z]",
		"silver.columns.include=a,e.m":                                     "[d f]",
	} {
		expect.Prints(t, LastHidden(afterMerges(t, settings).table, source), want, settings)
		expect.Prints(t, LastHidden(checkWith(t, noBronze+settings, nil).table, source), want, noBronze, settings)
	}
}
