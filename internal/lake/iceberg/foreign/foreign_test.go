package foreign

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// metadata returns a table with a further column, which is partitioned by a transform of at.
func metadata(name, typ, transform string) []byte {
	return fmt.Appendf(nil, `{"format-version":2,
		"schemas":[{"fields":[{"id":1,"name":"at","type":"timestamptz"},{"id":2,"name":%q,"type":%s}]}],
		"partition-specs":[{"fields":[{"source-id":1,"transform":%q}]}]}`, name, typ, transform)
}

func recordOf(pairs ...any) (r record) {
	for i := 0; i < len(pairs); i += 2 {
		r.names = append(r.names, pairs[i].(string))
		r.values = append(r.values, pairs[i+1])
	}
	return r
}

func TestTablesThatDeltaCannotDescribe(t *testing.T) {
	for want, text := range map[string][]byte{
		"no type geometry":     metadata("id", `{"type":"list","element-id":3,"element":"geometry"}`, "day"),
		"has a column at_day":  metadata("at_day", `"date"`, "day"),
		"has format version 1": []byte(`{"format-version":1}`),
	} {
		if _, err := Parse(text, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

func TestFilesGetDeltasPartitionsAndStatistics(t *testing.T) {
	for _, c := range []struct {
		transform string
		value     int64
		want      string
	}{{"year", 47, "2017"}, {"month", -1, "1969-12"}, {"day", 17486, "2017-11-16"}, {"hour", 419686, "2017-11-16-22"}} {
		table, err := Parse(metadata("id", `"long"`, c.transform), false)
		if err != nil {
			t.Fatal(err)
		}

		metric := func(value any) []any { return []any{recordOf("key", int64(2), "value", value)} }
		f, err := table.fileOf(recordOf("file_format", "PARQUET", "record_count", int64(3), "partition", recordOf("p", c.value),
			"null_value_counts", metric(int64(1)), "lower_bounds", metric("\xff\xff\xff\xff"), "upper_bounds", metric("\x07\x00\x00\x00")),
			table.spec(0))
		const stats = `{"numRecords":3,"minValues":{"id":-1},"maxValues":{"id":7},"nullCount":{"id":1},"tightBounds":true}`
		if got, _, _ := f.Partition.Get("at_" + c.transform); err != nil || got != c.want || f.Stats != stats {
			t.Errorf("%+v: the partition is %s, and the statistics are %s (%v)", c, f.Partition, f.Stats, err)
		}
	}
}

func TestFilesThatCannotBeCopied(t *testing.T) {
	table, err := Parse(metadata("user-id", `"long"`, "day"), false)
	if err != nil {
		t.Fatal(err)
	}

	for want, file := range map[string]record{
		"delete files":        recordOf("content", int64(1)),
		"format ORC":          recordOf("file_format", "ORC"),
		"no longer describes": recordOf("file_format", "PARQUET", "partition", recordOf("p", "")),
	} {
		if _, err := table.fileOf(file, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

func FuzzControlEvent(f *testing.F) {
	for _, avro := range []string{`{"type":"record","name":"R","fields":[{"name":"next","type":"R"}]}`,
		`{"type":"array","items":"null"}`, `[]`} {
		f.Add(append([]byte{0xc2, 1, 0, byte(len(avro))}, avro+"\xfe\xff\xff\xff\x0f"...))
	}
	f.Fuzz(func(t *testing.T, event []byte) {
		if written, err := ParseControlEvent(event); err != nil && written != (Written{}) {
			t.Errorf("a damaged event is read as %+v", written)
		}
	})
}

func TestAnEmptyPartitionValueDoesNotBecomeNull(t *testing.T) {
	table, err := Parse([]byte(`{"format-version":2,
		"schemas":[{"fields":[{"id":1,"name":"region","type":"string"},{"id":2,"name":"id","type":"long"}]}],
		"partition-specs":[{"fields":[{"source-id":1,"transform":"identity"}]}]}`), false)
	if err != nil {
		t.Fatal(err)
	}

	for value, want := range map[any]string{"eu": "<nil>", nil: "<nil>", "": "rows with an empty region"} {
		_, err := table.fileOf(recordOf("file_format", "PARQUET", "partition", recordOf("p", value)), table.spec(0))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%#v: the error is %v, want %s", value, err, want)
		}
	}
}

// partitionedBy returns a table with the fields of its default spec and of an earlier one, each of which is NAME:SOURCE:TRANSFORM.
func partitionedBy(t *testing.T, present, earlier string) *Table {
	t.Helper()
	spec := func(text string) string {
		return regexp.MustCompile(`([^,:]+):(\d+):([^,]+)`).ReplaceAllString(text, `{"name":"$1","source-id":$2,"transform":"$3"}`)
	}

	table, err := Parse(fmt.Appendf(nil, `{"format-version":2,"last-column-id":9,"schemas":[{"fields":[
		{"id":1,"name":"region","type":"string"},{"id":2,"name":"tod","type":"time"},{"id":3,"name":"key","type":"uuid"},
		{"id":4,"name":"key_","type":"date"},{"id":5,"name":"a","type":{"type":"struct","fields":[{"id":6,"name":"b","type":"string"}]}}]}],
		"partition-specs":[{"fields":[%s]},{"spec-id":1,"fields":[%s]}]}`, spec(present), spec(earlier)), true)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestManifestShowsAnEmptyPartitionValueBeforeTheRewrite(t *testing.T) {
	for name, c := range map[string]struct {
		spec, empty       string
		value, lowerBound any
		column, nulls     int64
	}{
		"in the partition":          {spec: "region:1:identity", value: "", empty: "region"},
		"in a truncated partition":  {spec: "r:1:truncate[2]", value: "", empty: "region"},
		"in the bounds":             {spec: "k:4:day", column: 1, lowerBound: "", empty: "region"},
		"in the bounds of a member": {spec: "k:4:day", column: 6, lowerBound: "", empty: "a.b"},
		"other values":              {spec: "region:1:identity", value: "eu", column: 1, lowerBound: "eu"},
		"NULL":                      {spec: "region:1:identity"},
		"bounds without values":     {spec: "k:4:day", column: 1, lowerBound: "", nulls: 3},
		"in a dropped column":       {spec: "gone:9:identity", value: "", column: 9, lowerBound: ""},
	} {
		table := partitionedBy(t, "tod:2:identity,region:1:identity,a.b:6:identity", c.spec)
		metric := func(value any) []any { return []any{recordOf("key", c.column, "value", value)} }
		_, err := table.fileOf(recordOf("file_format", "PARQUET", "record_count", int64(3), "partition", recordOf("p", c.value),
			"null_value_counts", metric(c.nulls), "lower_bounds", metric(c.lowerBound)), table.spec(1))

		want := "<nil>"
		if c.empty != "" {
			want = "rows with an empty " + c.empty
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: the error is %v, want %s", name, err, want)
		}
	}
}

func TestColumnsWithAnotherNameInTheCatalog(t *testing.T) {
	newName := regexp.MustCompile(`(\S+) in the catalog`)
	for _, c := range []struct{ present, earlier, want string }{
		{"region:1:identity,key__day:4:day,key_bucket:3:bucket[4]", "", ""},
		{"tod:2:identity,key:3:identity", "", "tod_ key__"},
		{"", "tod:2:identity", "tod_"},
		{"clock:2:identity", "", ""},
		{"", "region:9:identity", "region_"},
		{"region:1:identity,a.b:6:identity", "", "a.b_"},
		{"key:3:identity,key_:4:identity", "", "key__"},
	} {
		var names []string
		for _, sentence := range partitionedBy(t, c.present, c.earlier).Differences {
			if found := newName.FindStringSubmatch(sentence); found != nil {
				names = append(names, found[1])
			}
		}

		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%+v: the new names are %q", c, got)
		}
	}
}
