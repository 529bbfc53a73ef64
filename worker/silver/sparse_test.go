package silver_test

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/flat"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/smt"
)

// decodeWith replaces the decoder, and keeps the masks of the present settings.
func (x *watched) decodeWith(decoder connectors.Decoder) {
	chain, err := x.conf.Chain()
	x.must(err)
	x.w.dec = smt.Wrap(decoder, chain)
}

func TestHiddenColumnsInRowsThatMayOmitColumns(t *testing.T) {
	t.Parallel()
	for format, template := range map[string]string{
		"dms":        `{"data":{"id":%d,%s},"metadata":{"record-type":"data","operation":"insert","schema-name":"s","table-name":"t"}}`,
		"goldengate": `{"table":"s.t","op_type":"I","after":{"id":%d,%s}}`,
		flat.Name:    `{"id":%d,%s,"__op":"c","__table":"users"}`,
	} {
		for _, setting := range []string{"silver.columns.mask=", "silver.columns.exclude="} {
			t.Run(format+" "+setting, func(t *testing.T) {
				settings := []string{"silver.keys=id", "silver.columns.mask.salt=s"}
				x := newWatched(t, append(settings, setting+"mail")...)
				decoder, err := formats.Default().New(format, cdc.OptionsOf(x.conf))
				x.must(err)
				id := 0
				row := func(columns string) []connectors.Change {
					id++
					x.decodeWith(decoder)
					return x.w.record("", fmt.Sprintf(template, id, columns))
				}

				x.merge(row(`"mail":"hidden","a":"plain"`)...)
				x.merge(row(`"mail":"hidden","added":"plain"`)...)
				x.merge(append(row(`"rare":"plain"`), row(`"mail":"hidden"`)...)...)
				x.merge(row(`"a":"plain"`)...)
				if held := x.heldAfter(row(`"email":"hidden"`)); held != "email" {
					t.Fatalf("the table holds %q", held)
				}

				x.open("silver/t")
				x.merge(row(`"email":"hidden","later":"plain"`)...)
				if rows := x.rows(); strings.Contains(rows, "hidden") || strings.Count(rows, `"id"`) != id {
					t.Errorf("the rows are %s", rows)
				}
			})
		}
	}
}

func TestAMaskThatRecordsWithoutMetadataLoseIsReported(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.keys=id", "silver.columns.mask=mail", "silver.columns.mask.salt=s")
	decoder, err := flat.New(cdc.OptionsOf(x.conf))
	x.must(err)
	x.decodeWith(decoder)
	x.merge(x.w.record("", `{"id":1,"mail":"a"}`)...)
	x.merge(x.w.record("", `{"id":2,"email":"b"}`)...)
	x.rest()
	if x.reporter.Keys("mask-lost") == nil || x.reporter.Keys("column-renamed") != nil {
		t.Error(x.reporter.All())
	}
}
