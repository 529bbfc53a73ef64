package storedrows

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

var storedColumns = schema.Schema{Fields: []schema.Field{
	{Name: "zip", Type: schema.Of(schema.String), Nullable: true},
	{Name: "n", Type: schema.Of(schema.Long), Nullable: true},
	{Name: "at", Type: schema.Of(schema.Timestamp), Nullable: true},
	{Name: lakeformat.ColTimestamp, Type: schema.Of(schema.Timestamp), Nullable: true},
}}

// sinkWith returns a configuration with some words of the form key=value, whose keys lack the prefix "silver.".
func sinkWith(t *testing.T, settings string) *config.Sink {
	t.Helper()
	properties := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "lake.url": "mem://lake"}
	properties["cdc.format"] = config.AppendFormat

	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		if !strings.HasPrefix(key, "format.") {
			key = "silver." + key
		}

		properties[key] = value
		if key == "silver.columns.mask" {
			properties["silver.columns.mask.salt"] = "pepper"
		}
	}

	cfg, err := config.Parse(properties, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func emptyTable(t *testing.T) *delta.Snapshot {
	t.Helper()
	table, err := delta.Create(t.Context(), mem.New("lake"), "silver/t", delta.CreateOptions{Schema: storedColumns})
	if err != nil {
		t.Fatal(err)
	}
	return table.Cached()
}

func TestWhichRowsAreCopiedWithWhichTransformConfig(t *testing.T) {
	t.Parallel()
	const notCopied, imported = -1, 3
	s := &Source{
		Topics:     []string{"t"},
		InBronze:   func(e admin.Event) bool { return e.Offset >= 100 },
		partitions: map[admin.Event]string{},
		configs: admin.TransformConfigs{Eras: []admin.Era{
			{Until: map[string]int64{"t:0": 10}},
			{Until: map[string]int64{"t:0": 20, "t:1": 5, "a-b:0": 7}},
			{},
		}},
	}

	for id, want := range map[string]int{
		"t-0-9":    0,
		"t-0-10":   1,
		"t-0-19":   1,
		"t-0-20":   2,
		"t-0-100":  notCopied,
		"t-1-0":    1,
		"t-1-5":    2,
		"t-2-0":    2,
		"a-b-0-6":  1,
		"":         imported,
		"order 17": imported,
	} {
		_, group, isCopied := s.locate(id, 0)
		if !isCopied {
			group = notCopied
		}
		if group != want {
			t.Errorf("the row %q is in group %d, want %d", id, group, want)
		}
	}
}

func TestWhatAChangeOfPropertiesMeansForStoredRows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		had, now string
		// lacks is a part of the missing inputs, and final a part of the changes that cannot be reversed. Empty means that there are none.
		lacks, final string
		isStale      bool
	}{
		{},
		{now: "partition.by=day(at)"},
		{now: "filter=after.n>1", final: "silver.filter drops", isStale: true},
		{had: "filter=after.n>1", lacks: "earlier silver.filter"},
		{now: "columns.types=zip:long", final: "zip converted from string to long", isStale: true},
		{now: "columns.types=ZIP:boolean", final: "become true", isStale: true},
		{now: "columns.types=n:float", final: "rounded", isStale: true},
		{now: "columns.types=at:date", final: "from timestamp to date", isStale: true},
		{now: "columns.types=user.id:long", final: "user.id converted to long", isStale: true},
		{now: "columns.types=n:string,at:timestamp,absent:long", isStale: true},
		{now: "columns.types=n:integer", isStale: true},
		{had: "columns.types=user.id:long", now: "columns.types=user.id:long"},
		{now: "columns.mask=zip", final: "only hashes of zip", isStale: true},
		{had: "columns.mask=zip columns.types=zip:long", now: "columns.mask=zip columns.types=zip:long"},
		{had: "columns.mask=zip", lacks: "only hashes of zip"},
		{had: "columns.mask=zip", now: "columns.mask=zip filter=after.zip=='1'", lacks: "filter needs", final: "filter drops", isStale: true},
		{now: "columns.exclude=zip", final: "excluded column zip", isStale: true},
		{now: "columns.computed={'n':after.n*2}", final: "only computed values of n", isStale: true},
		{now: "columns.computed={'m':after.n*2}", isStale: true},
		{had: "columns.computed={'m':after.n*2}", now: "columns.computed={'m':after.n*2}"},
		{had: "columns.computed={'m':after.n*2}"},
		{had: "filter=after.n>1", now: "filter=after.n>1"},
		{had: "filter=after.n>1", now: "filter=after.n>0", lacks: "earlier silver.filter", final: "filter drops"},
		{had: "filter=after.n>1", now: "filter=after.n>1 columns.mask=n", final: "only hashes of n", isStale: true},
		{now: "columns.types=n:string,zip:long", final: "007", isStale: true},
		{now: "columns.types=n:string,at:long", final: "original form", isStale: true},
		{now: "columns.types=zip:long columns.mask=zip", final: "zip converted", isStale: true},
		{had: "columns.types=zip:long", now: "columns.types=zip:long", final: "zip converted"},
		{now: "columns.mask=n,zip", final: "only hashes of n; have only hashes of zip", isStale: true},
		{now: "columns.include=n", final: "include", isStale: true},
		{had: "format.append.metadata=key", now: "format.append.metadata=key"},
	} {
		s := &Source{Table: emptyTable(t), Config: sinkWith(t, c.now), configs: admin.NewTransformConfigs(sinkWith(t, c.had).TransformConfig())}
		check := func(what, want string, got []string) {
			if text := strings.Join(got, "; "); !strings.Contains(text, want) || (want == "" && text != "") {
				t.Errorf("from %q to %q, the %s are %q, want %q", c.had, c.now, what, text, want)
			}
		}

		var lacks []string
		for _, missing := range s.missingInputsOf(0, s.Config) {
			lacks = append(lacks, missing.Text)
		}
		check("missing inputs", c.lacks, lacks)
		check("final changes", c.final, finalChanges(storedColumns, "", s.transformConfigsOfRows(), s.Config.TransformConfig()))
		if s.IsStale() != c.isStale {
			t.Errorf("from %q to %q, IsStale is %t", c.had, c.now, !c.isStale)
		}
	}
}

func TestWhichStoredRowsHaveExpired(t *testing.T) {
	t.Parallel()
	now, null := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC), connectors.NullValue()
	month := (30 * 24 * time.Hour).Milliseconds()
	daysAgo := func(n int) connectors.Value {
		return connectors.Int(schema.Timestamp, now.AddDate(0, 0, -n).UnixMicro())
	}

	for name, c := range map[string]struct {
		ms     int64
		column string
		value  connectors.Value
		want   bool
	}{
		"no retention":             {0, "", daysAgo(400), false},
		"an old record":            {month, "", daysAgo(31), true},
		"a record at the limit":    {month, "", daysAgo(30), false},
		"a record without a time":  {month, "", connectors.Int(schema.Timestamp, -1000), false},
		"a column in another case": {month, "AT", daysAgo(31), true},
		"a time as text":           {month, "zip", connectors.Text("2019-03-01"), true},
		"a text that is no time":   {month, "zip", connectors.Text("soon"), false},
		"NULL":                     {month, "at", null, false},
		"an unknown column":        {month, "signup", daysAgo(31), false},
	} {
		row := func(column int) connectors.Value {
			if column < 0 {
				return null
			}
			return c.value
		}
		if got := newExpiry(emptyTable(t), rebuildlog.Retention{Ms: c.ms, Column: c.column}, now).expiresRow(row); got != c.want {
			t.Errorf("%s: the row has expired: %t", name, got)
		}
	}
}

func TestRescuedValuesReturnToTheirColumns(t *testing.T) {
	t.Parallel()
	for rescued, want := range map[string]struct {
		column, text   string
		isStillRescued bool
	}{
		`{"n":"r-8"}`:                         {"n", "r-8", false},
		`{"n":{"a":1}}`:                       {"n", `{"a":1}`, false},
		`{"more":"x"}`:                        {"more", "x", false},
		`{"n":12345678901234567890123456789}`: {"n", "", true},
	} {
		row := newLayout(storedColumns, nil, smt.TransformConfig{}).row(slices.Repeat([]connectors.Value{connectors.NullValue()}, 3), rescued)
		got := row.Values[row.Shape.Index(want.column)]
		if got.State != connectors.Present || got.Str != want.text || (len(row.Rescued()) > 0) != want.isStillRescued {
			t.Errorf("%s becomes %+v, beside the rescued values %v", rescued, got, row.Rescued())
		}
	}
}

// Of ten old rows, the copy has taken five, has left three to bronze, and has missed two.
func TestWhichRowsFromBronzeCountAsOldOnes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		found oldRows
		want  apitypes.RebuildAccount
	}{
		"only new rows":           {oldRows{4, 0}, apitypes.RebuildAccount{After: 6, OnlyInBronze: 3, MissingFiles: 2, Added: 1}},
		"the file stays lost":     {oldRows{8, 0}, apitypes.RebuildAccount{After: 8, FromBronze: 3, MissingFiles: 2}},
		"new rows hide no loss":   {oldRows{8, 0}, apitypes.RebuildAccount{After: 12, FromBronze: 3, MissingFiles: 2, Added: 4}},
		"nor do further events":   {oldRows{10, 0}, apitypes.RebuildAccount{After: 10, FromBronze: 3, MissingFiles: 2, Added: 2}},
		"bronze has a part of it": {oldRows{8, 1}, apitypes.RebuildAccount{After: 9, FromBronze: 4, MissingFiles: 1}},
		"bronze has all of it":    {oldRows{8, 3}, apitypes.RebuildAccount{After: 11, FromBronze: 5, Added: 1}},
		"a filter drops records":  {oldRows{6, 0}, apitypes.RebuildAccount{After: 6, FromBronze: 1, OnlyInBronze: 2, MissingFiles: 2}},
	} {
		c.want.Before, c.want.Copied = 10, 5
		got := c.found.settle(apitypes.RebuildAccount{Before: 10, After: c.want.After, Copied: 5, OnlyInBronze: 3, MissingFiles: 2})
		if got != c.want || !got.AddsUp() {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
