package deferral

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

func patchOf(settings string) apitypes.ConfigPatch {
	patch := apitypes.ConfigPatch{}
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		patch[name] = &value
	}
	return patch
}

func sinkWith(t *testing.T, settings string) Sink {
	const always = "name=c connector.class=LakehouseSink topics=t lake.url=mem://lake cdc.format=append bronze.enabled=false " +
		"format.append.table.field=kind silver.path=silver/${table} "
	props := apitypes.Patched(map[string]string{}, patchOf(always+settings))
	cfg, err := config.Parse(props, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	return Sink{Config: cfg, Props: props}
}

func TestWhichChangesAreDeferred(t *testing.T) {
	table, err := delta.Create(t.Context(), mem.New("lake"), "silver/a", bronze.OffsetsTableOptions("t"))
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		before, request, later string
		isDeferred             bool
	}{
		{request: "silver.columns.types=n:long", isDeferred: true},
		{request: "topic.override.t.silver.partition.by=n", later: "silver.columns.exclude=pin", isDeferred: true},
		{request: "silver.columns.types=n:long", later: "silver.columns.types=n:int"},
		{request: "silver.filter=after.n>1", isDeferred: true},
		{before: "silver.filter=after.n>5", request: "silver.filter=after.n>1"},
		{request: "silver.columns.exclude=pin"},
		{request: "silver.columns.computed={'pin':size(after.pin)}"},
		{request: "silver.columns.renames=code:pin silver.columns.exclude=pin"},
		{request: "lake.url=mem://other"},
	} {
		changes := rebuildlog.Changes{}
		changes.Add(sinkWith(t, c.before).Props, patchOf(c.request))

		former := sinkWith(t, c.before+" "+c.request+" "+c.later).Without(changes, table.Cached(), []string{"t"})
		if (former != nil) != c.isDeferred {
			t.Errorf("%+v: got the opposite", c)
		}
		if former != nil && former.Digest("t") != sinkWith(t, c.before+" "+c.later).Config.Digest("t") {
			t.Errorf("%+v: the former configuration is %v", c, former.Raw)
		}
	}
}

func newDecoder(cfg *config.Sink) (connectors.Decoder, error) {
	chain, err := cfg.Chain()
	if err != nil {
		return nil, err
	}
	inner, err := formats.Default().New(cfg.Format, cdc.OptionsOf(cfg))
	return smt.Wrap(inner, chain), err
}

func TestEachTableGetsTheRowsOfItsConfiguration(t *testing.T) {
	const split = "format.append.split=array "
	former := sinkWith(t, split+"silver.columns.computed={'m':12/(int(after.n)-1)}")
	present := sinkWith(t, split+"silver.columns.computed={'m':12/(int(after.n)-2)} silver.filter=after.n!=4")
	decoder, err := Tables{"silver/a": {Config: former.Config}}.Decoder(present.Config, "t", newDecoder)
	if err != nil {
		t.Fatal(err)
	}

	// An event such as a3 has the kind a, and 3 as n. A row such as a6 is for the table a, and has 6 as m.
	const dead = "a dead letter"
	for events, want := range map[string]string{
		"a3":       "a6",
		"b3":       "b12",
		"a3 b3 a5": "b12 a6 a3",
		"a4":       "a4",
		"b4":       "",
		"b4 a4":    "a4",
		"a1":       dead,
		"b1":       "b-12",
		"a2":       "a12",
		"b2":       dead,
		"a3 b2":    dead,
	} {
		var objects, got []string
		for event := range strings.FieldsSeq(events) {
			objects = append(objects, fmt.Sprintf(`{"kind":"%c","n":%c}`, event[0], event[1]))
		}

		changes, err := decoder.Decode(nil, &connectors.Record{Topic: "t", Value: []byte("[" + strings.Join(objects, ",") + "]")})
		if _, isPoison := connectors.IsPoison(err); isPoison {
			got = append(got, dead)
		}
		for _, c := range changes {
			if c.Kind == connectors.RowChange {
				got = append(got, fmt.Sprint(c.Source.Table, c.After.Get("m").Int))
			}
		}

		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q (%v), want %q", events, got, err, want)
		}
	}
}

func TestOnlyPropertiesThatShapeATableCanWait(t *testing.T) {
	for name, want := range map[string]bool{
		"silver.partition.by":                 true,
		"iceberg.tables.default-partition-by": true,
		"silver.columns.mask":                 false,
		"silver.path":                         false,
		"commit.interval.ms":                  false,
	} {
		expect.Equal(t, CanWait(name), want, name)
	}
}

// failingDecoder fails for a reason that is not the record's fault.
type failingDecoder struct{}

func (failingDecoder) Decode(dst []connectors.Change, _ *connectors.Record) ([]connectors.Change, error) {
	return dst, errors.New("the registry is away")
}

func TestAFailureOfEitherDecoderIsNotHiddenByTheOther(t *testing.T) {
	cfg := sinkWith(t, "").Config
	working := expect.Must(newDecoder(cfg))

	for path, d := range map[string]splitDecoder{
		"silver/a": {own: working, others: failingDecoder{}},
		"silver/b": {own: failingDecoder{}, others: working},
	} {
		d.topic = layout.Of(cfg, "t")
		d.isOwn = func(other string) bool { return other == path }
		_, err := d.Decode(nil, &connectors.Record{Topic: "t", Value: []byte(`{"kind":"a"}`)})
		expect.Error(t, err, "the registry is away", path)
		expect.Equal(t, d.Recycle(), false, path)
	}
}
