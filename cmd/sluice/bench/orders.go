package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/demo/ordertable"
)

// ordersFigure measures a backlog of the ordinary table in one of its forms, or in all.
func ordersFigure(ctx context.Context, o Options) error {
	forms := ordertable.Forms()
	if o.Format != "all" {
		form, err := ordertable.Named(o.Format)
		if err != nil {
			return err
		}
		forms = []ordertable.Form{form}
	}

	for _, form := range forms {
		size, err := averageSize(form)
		if err != nil {
			return err
		}

		fmt.Fprintf(o.Out, "orders as %s: %d columns, about %d bytes in a record\n", form.Name, len(form.Columns()), size)
		if err := figure(ctx, o, "orders", form.Name); err != nil {
			return err
		}
	}

	return nil
}

func averageSize(form ordertable.Form) (int, error) {
	const samples = 1000
	next, total := orderRecords(form, 1), 0
	for range samples {
		r, err := next()
		if err != nil {
			return 0, err
		}
		total += len(r.Key) + len(r.Value)
	}

	return total / samples, nil
}

// orderRecords returns a function that generates the records of a form.
func orderRecords(form ordertable.Form, partitions int32) func() (*kgo.Record, error) {
	generator := ordertable.New(form)
	encoder := newEncoder(cmp.Or(form.Encoding, formatJSON), eventColumnsOf(form))
	return func() (*kgo.Record, error) {
		r := generator.Next()
		return encoder.encode(&kgo.Record{Topic: ordersTopic, Partition: int32(r.ID % int64(partitions)), Key: r.Key, Value: r.Value})
	}
}

var connectTypes = map[ordertable.Type]column{
	ordertable.Integer: {kind: "int64"},
	ordertable.Text:    {kind: "string"},
	ordertable.Decimal: {kind: "string"},
	ordertable.Double:  {kind: "double"},
	ordertable.Time:    {kind: "int64", meaning: "io.debezium.time.MicroTimestamp"},
	ordertable.Date:    {kind: "int32", meaning: "io.debezium.time.Date"},
	ordertable.Object:  {kind: "string", meaning: "io.debezium.data.Json"},
}

// eventColumnsOf returns eventColumns with the images of a form.
func eventColumnsOf(form ordertable.Form) []column {
	var row []column
	for _, c := range form.Columns() {
		t := connectTypes[c.Type]
		row = append(row, column{name: c.Name, kind: t.kind, meaning: t.meaning, optional: c.Optional})
	}

	event := slices.Clone(eventColumns)
	event[0].columns, event[1].columns = row, row
	return event
}
