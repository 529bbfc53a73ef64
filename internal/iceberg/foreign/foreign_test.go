package foreign

import (
	"fmt"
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
