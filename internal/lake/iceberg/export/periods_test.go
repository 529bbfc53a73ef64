package export

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestPeriodsAreCountedFrom1970(t *testing.T) {
	for _, c := range []struct {
		transform, text string
		kind            schema.Kind
		want            int64
	}{
		{"year", "2017", schema.Integer, 47},
		{"month", "2017-11", schema.String, 574},
		{"month", "1969-12", schema.String, -1},
		{"day", "2017-11-16", schema.Date, 17486},
		{"hour", "2017-11-16-22", schema.String, 419686},
		{"hour", "1969-12-31-23", schema.String, -1},
	} {
		f := partitionField{Transform: c.transform, column: new(column("p", schema.Of(c.kind)))}
		file := &delta.Add{PartitionValues: delta.NewPartition(delta.PartitionValue{Name: "p", Value: c.text})}
		if v, err := f.valueIn(file, columnar.MapNone); err != nil || v.Int != c.want {
			t.Errorf("the %s %s is %d, want %d (%v)", c.transform, c.text, v.Int, c.want, err)
		}
	}
}

func TestAnEntryHasTransformsInPlaceOfDerivedColumns(t *testing.T) {
	t.Parallel()

	text, date := schema.Of(schema.String), schema.Of(schema.Date)
	o := delta.CreateOptions{PartitionColumns: []string{"at_month", "id_day", "at_day", "born_year", "price", "ratio"}}
	o.Schema.Fields = []schema.Field{
		column("born", date), column("at_month", text), column("id_day", date), column("at_day", date),
		column("born_year", schema.Of(schema.Integer)), column("price", schema.Type{Kind: schema.Decimal, Precision: 5, Scale: 1}),
		column("ratio", schema.Of(schema.Double)),
	}

	file := func(name string, texts ...string) delta.Add {
		var values []delta.PartitionValue
		for i, value := range texts {
			values = append(values, delta.PartitionValue{Name: o.PartitionColumns[i], Value: value, Null: value == ""})
		}
		return logged(name, values...)
	}

	publishing(t, o, func(p *published) {
		p.Periods = o.PartitionColumns[:4]
		files := []delta.Add{file("a", "1970-02", "", "1970-02-03", "1975", "0.7", ""), file("b", "", "1970-01-02", "", "", "0.9", "NaN")}
		p.commit(func(c *delta.Commit) {
			c.Append(files[0])
			c.Append(files[1])
		})

		entry := p.publish()
		expect.Prints(t, entry.Specs[entry.SpecID].fields()[:4],
			"[{at_month identity 5 1000 <nil>} {id_day identity 6 1001 <nil>} {at_day day 2 1002 <nil>} {born_year year 4 1003 <nil>}]")
		expect.Equal(t, strings.Contains(jsonText(entry.Schemas), "at_day"), false)
		expect.Equal(t, strings.Count(entry.Properties[nameMappingKey], "at_day"), 1)
		expect.Contains(t, entry.Properties[nameMappingKey], `{"field-id":2147000002,"names":["at_day"]}`)

		// Each summary has the flags for NULL and NaN, and then its bounds.
		const ofPrice, ofRatio = "\x00\x02\x00" + "\x02\x02\x07" + "\x02\x02\x09", "\x01\x02\x01" + "\x00\x00"
		expect.Contains(t, string(p.manifestsOf(entry.current())[0].record), ofPrice+ofRatio+"\x00")

		p.Periods = nil // The entry remembers them.
		p.wantSettled()
		p.commit(func(c *delta.Commit) { c.Append(file("c", "", "", "", "", "", "")) })
		expect.Equal(t, p.change("-a").history(), "|append a b, append a b c, delete b c")

		for i, f := range p.filesOf(&p.publish().Snapshots[1])[:2] {
			expect.Equal(t, f.Partition, files[i].PartitionValues, f.URL)
		}
	})
}

func TestAFormerSpecHidesNoColumn(t *testing.T) {
	t.Parallel()

	a := newFixture(t).attempt()
	a.base.Specs = []partitionSpec{specWith(0, "at_day", "day", 1), specWith(1, "at_hour", "hour", 1), specWith(2, "at", identity, 1)}
	for id, want := range []string{"[at_day]", "[at_hour]", "[]"} {
		a.base.SpecID = id
		expect.Prints(t, a.derivedColumns([]part{{id: 1, path: "at\x00"}}), want)
	}
}
