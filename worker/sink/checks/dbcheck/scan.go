package dbcheck

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// debeziumScan is a scan whose rows are those that Debezium would send, where Sluice's own source sends others.
type debeziumScan struct {
	capture.Scan
	shape *capture.Table
	// epochs has the JSON that replaces NULL, by column. MySQL's zero dates are NULL in a scan, but Debezium sends the start of 1970 for a
	// column that cannot be NULL.
	epochs map[int]string
}

// asDebezium adapts a scan, and notes its columns.
func (p *pass) asDebezium(scan capture.Scan) capture.Scan {
	shape := *scan.Table()
	shape.Columns = slices.Clone(shape.Columns)
	adapted := debeziumScan{Scan: scan, shape: &shape, epochs: map[int]string{}}

	for i, column := range shape.Columns {
		if !column.Hidden {
			p.columns = append(p.columns, column.Name)
		}
		if adjusted := avroName(column.Name); !slices.Contains(p.names, column.Name) && slices.Contains(p.names, adjusted) {
			shape.Columns[i].Name = adjusted
		}
		if k := slices.Index(p.names, shape.Columns[i].Name); k >= 0 && column.Type.Name == capture.ZonedTimestamp.Name {
			p.times = append(p.times, k)
		}
		if epoch := epochOf(column.Type); epoch != "" && !column.Nullable && p.Sink.Debezium.IsMySQL {
			adapted.epochs[i] = epoch
		}
	}

	p.generated = shape.Generated
	p.useSilverKey(&shape)
	return adapted
}

// useSilverKey gives a table the key of its silver table, if it has these columns. Its rows can then be compared after a change of the key,
// and also if Debezium has chosen a unique index in place of a primary key.
func (p *pass) useSilverKey(shape *capture.Table) {
	if p.view == nil || len(p.table.silver.Config().SilverKeys) > 0 {
		return
	}

	var key []int
	for _, k := range p.key {
		i := slices.IndexFunc(shape.Columns, func(c capture.Column) bool { return c.Name == p.names[k] })
		if i < 0 || !shape.Needs(i) {
			p.lacksKeyColumn = true
			return
		}
		key = append(key, i)
	}

	p.hasOtherKey = len(shape.Key) > 0 && !slices.Equal(slices.Sorted(slices.Values(key)), slices.Sorted(slices.Values(shape.Key)))
	shape.Key = key
}

var notInAvro = regexp.MustCompile(`[^A-Za-z0-9_]`)

// avroName returns the name that a column has with field.name.adjustment.mode=avro.
func avroName(name string) string {
	if name != "" && name[0] >= '0' && name[0] <= '9' {
		name = "_" + name
	}
	return notInAvro.ReplaceAllString(name, "_")
}

// epochOf returns the start of 1970 as a value of a type, or "" unless that is a date or a timestamp.
func epochOf(t capture.Type) string {
	isDate := strings.HasSuffix(t.Name, "Date")
	switch {
	case !isDate && !strings.HasSuffix(t.Name, "Timestamp"):
		return ""
	case t.Base != "string":
		return "0"
	case isDate:
		return `"1970-01-01Z"`
	}

	return `"1970-01-01T00:00:00Z"`
}

// withoutTrailingZeros shortens the fraction of a time such as 10:00:00.120Z. Debezium pads it differently in snapshots and in changes, and
// silver stores that text if events have no schemas.
func withoutTrailingZeros(text string) string {
	if !strings.HasSuffix(text, "0Z") || !strings.Contains(text, ".") {
		return text
	}
	return strings.TrimSuffix(strings.TrimRight(text, "0Z"), ".") + "Z"
}

func (s debeziumScan) Table() *capture.Table { return s.shape }

func (s debeziumScan) Read(ctx context.Context, reader int, part capture.Range, each func(*capture.Row) error) error {
	if len(s.epochs) == 0 {
		return s.Scan.Read(ctx, reader, part, each)
	}

	var adapted capture.Row
	return s.Scan.Read(ctx, reader, part, func(row *capture.Row) error {
		adapted.Reset()
		for i := range row.Len() {
			value := row.Value(i)
			if string(value) == "null" && s.epochs[i] != "" {
				value = []byte(s.epochs[i])
			}
			adapted.Add(append(adapted.Buf(), value...))
		}
		return each(&adapted)
	})
}
