package sink

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachPropertyNamesItsColumnsForRecordsAndForTables(t *testing.T) {
	t.Parallel()

	const changes = "cdc.format=debezium "
	for _, c := range []struct{ others, setting, inRecords, inTables string }{
		{"", "silver.keys=a,b", "a b", "a b"},
		{changes, "silver.sequence.by=a,b", "a b", "a b"},
		{changes, "silver.columns.keep.on.null=a,b", "a b", "a b"},
		{changes + "silver.scd.type=2 ", "silver.history.columns=a,b", "a b", "a b"},
		{oneDay, "silver.retention.column=a", "a", "a"},
		{"", "silver.partition.by=a,day(b)", "a b", "a b"},
		{changes, "silver.partition.by=a,day(b)", "", "a b"},
		{"", "silver.sort.by=a,_event_id,user.id,b", "a b", "a b"},
		{"", "format.append.split=items", "items", ""},
		{"", "format.append.split=lines", "", ""},
		{salted, "silver.columns.mask=a,user.id", "a user.id", "a user.id"},
		{"", "silver.columns.exclude=a,b", "a b", "a b"},
		{"", "silver.columns.include=a,b", "a b", ""},
		{"", "bronze.columns.exclude=a,b", "a b", "a b"},
		{"silver.columns.computed={'m':1} ", "bronze.columns.exclude=a,b", "a b", ""},
		{routed, "silver.columns.types=a:long,type(integer):long,*_at:date,t/b:long", "", "a b"},
	} {
		t.Run(c.setting, func(t *testing.T) {
			cfg := appendingSink(t, c.others+c.setting)
			property, _, _ := strings.Cut(c.setting, "=")
			expect.Equal(t, strings.Join(ColumnSettings(cfg)[property], " "), c.inRecords)

			var want []columnRef
			for column := range strings.FieldsSeq(c.inTables) {
				want = append(want, columnRef{property, column})
			}
			expect.Equal(t, columnRefs(cfg), want)
		})
	}
}

func TestALongerNameMayHaveMoreTypingErrors(t *testing.T) {
	t.Parallel()

	columns := []string{"zip", "mail", "country", "customer", "shipping_address"}
	for name, want := range map[string]string{"zap": "", "meil": "mail", "kountri": "", "kustomar": "customer", "shippng_addrs": ""} {
		expect.Equal(t, SimilarColumn(name, columns), want, name)
	}
}
