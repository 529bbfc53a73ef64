package admin

import (
	"errors"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// goldenTransformConfigs is a value of PropTransformConfigs as release 0.7 writes it. It must never change.
const goldenTransformConfigs = `{"version":1,"eras":[{"decoding":"e3b0c44298fc","renames":"a:b","types":"b:long","computed":"{'c': 1}",` +
	`"filter":"true","partitions":["day(at)"],"masks":["m"],"excluded":["x"],"included":["i"],"lifted":["u.id"],"structs":true,` +
	`"unsure":true,"until":{"t:0":5},"late":2},{"decoding":"e3b0c44298fc"}],"imported":{"filter":"true"},"earlier":[{"masks":["e"]}]}`

func TestTransformConfigsOfRelease07(t *testing.T) {
	first := smt.TransformConfig{
		Decoding:   "e3b0c44298fc",
		Renames:    "a:b",
		Types:      "b:long",
		Computed:   "{'c': 1}",
		Filter:     "true",
		Partitions: []string{"day(at)"},
		Masks:      []string{"m"},
		Excluded:   []string{"x"},
		Included:   []string{"i"},
		Lifted:     []string{"u.id"},
		Structs:    true,
		Unsure:     true,
	}

	want := NewTransformConfigs(first)
	want.Eras = []Era{{TransformConfig: first, Until: map[string]int64{"t:0": 5}, Late: 2}, {TransformConfig: smt.TransformConfigOf(nil)}}
	want.Earlier = []smt.TransformConfig{{Masks: []string{"e"}}}

	table, err := delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}},
		Configuration: map[string]string{PropTransformConfigs: goldenTransformConfigs},
	})
	if err != nil {
		t.Fatal(err)
	}

	got, err := TransformConfigsOf(table.Cached(), smt.TransformConfig{})
	if err != nil || !reflect.DeepEqual(got, want) || want.String() != goldenTransformConfigs {
		t.Errorf("read %+v (%v), and wrote %s", got, err, want)
	}
}

func TestTransformConfigsInAnUnknownFormatAreRefused(t *testing.T) {
	t.Parallel()

	for _, text := range []string{`{"version":2,"eras":[{}]}`, `{"version":1}`, `{"version":1,"eras":[{}],"earlier":7}`} {
		_, err := NextTransformConfigs(tableOf(t, map[string]string{PropTransformConfigs: text}).Cached(), smt.TransformConfig{})
		expect.Error(t, err, "upgrade the node", text)
	}
}

func TestATableOfRelease06IsAssumedToHaveThePresentTransformConfig(t *testing.T) {
	t.Parallel()

	old := tableOf(t, map[string]string{"owner": "ann"})
	expect.NoError(t, RecordTransformConfigs(t.Context(), old, masking("a")))

	want := NewTransformConfigs(smt.TransformConfig{Masks: []string{"a"}, Unsure: true})
	expect.Equal(t, expect.Must(TransformConfigsOf(old.Cached(), masking("b"))), want)
	expect.Equal(t, expect.Must(NextTransformConfigs(old.Cached(), masking("a"))), want.String())
}

func TestOnlyTheNewestEarlierTransformConfigsAreKept(t *testing.T) {
	t.Parallel()

	var r TransformConfigs
	for i := range 2 * (maxTransformConfigs + 1) {
		r.remember(masking(fmt.Sprint(i / 2)))
	}
	expect.Equal(t, len(r.Earlier), maxTransformConfigs)
	expect.Equal(t, r.Earlier[0], masking("1"))
}

func TestNeitherAnAppendNorARefusalMakesAChangeOfPropertiesStartOver(t *testing.T) {
	t.Parallel()

	for _, refusal := range []string{"", "access denied"} {
		synctest.Test(t, func(t *testing.T) {
			shared, edits := tableOf(t, map[string]string{"owner": "ann"}), 0
			err := editProperties(t.Context(), shared, func(s *delta.Snapshot, properties map[string]string) error {
				edits++
				properties["owner"] = "bob"
				if refusal != "" {
					shared.Bucket().(*storetest.Bucket).Fail(storetest.Write, "s/", errors.New(refusal))
					return nil
				}

				b := columnar.NewBuilder(s.Schema())
				b.AppendInt(0, 1)
				batches := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }

				c := shared.NewCommit(s)
				c.Append(expect.Must(rows.WriteFile(t.Context(), s, fmt.Sprint(edits), s.Schema(), batches, rows.WriteOptions{})))
				return c.Do(t.Context()).Err
			})

			expect.Error(t, err, refusal)
			expect.Equal(t, edits, 1, refusal)
			expect.Equal(t, lastCommit(t, shared).Operation == "SET TBLPROPERTIES", refusal == "")
		})
	}
}
