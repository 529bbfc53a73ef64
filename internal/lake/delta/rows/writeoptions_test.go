package rows

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheFilesOfASilverTableServeLookupsByKeyAndTime(t *testing.T) {
	t.Parallel()

	columnsNamed := func(names string) (s schema.Schema) {
		for name := range strings.FieldsSeq(names) {
			s.Fields = append(s.Fields, schema.Field{Name: name, Type: schema.Of(schema.Long)})
		}
		return s
	}

	const all = "_cdc_timestamp a other b p"
	silver := create(t, columnsNamed(all), []string{"p"}, map[string]string{propKeys: `["b","a"]`}).Cached()
	foreign := create(t, columnsNamed(all), nil, map[string]string{delta.PropParquetVersion: "1.0.0"}).Cached()

	for _, c := range []struct {
		name          string
		table         *delta.Snapshot
		columns, want string
	}{
		{"rows", silver, all, "[a b] [[a] [b] [_cdc_timestamp]] [p] false"},
		{"changes", silver, "_change_type a b", "[] [[a] [b]] [p] false"},
		{"another table", foreign, all, "[] [] [] true"},
	} {
		got := expect.Must(FileOptions(c.table, columnsNamed(c.columns)))
		expect.Equal(t, fmt.Sprint(got.Keys, got.StatsAlways, got.StatsNever, got.NoPacking), c.want, c.name)
	}
}
