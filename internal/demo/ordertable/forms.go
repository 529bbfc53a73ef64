// Package ordertable generates the Kafka records of an ordinary table for tests and benchmarks. An order has 30 columns, of which 12 are
// often NULL, with decimals, times, some JSON, and text that needs escapes. The records of a form are the same each time.
package ordertable

import (
	"fmt"
	"slices"
	"strings"
)

// Envelope is what surrounds a row in its record.
type Envelope string

// The envelopes. All but Plain have inserts, updates and deletes.
const (
	Postgres Envelope = "postgres" // Debezium's event for PostgreSQL, with decimal.handling.mode=string
	Flat     Envelope = "flat"     // the same after ExtractNewRecordState
	MongoDB  Envelope = "mongodb"  // Debezium's event with a document in extended JSON
	Plain    Envelope = "plain"    // an application's event, which is appended
)

// Form is a way in which orders reach a sink.
type Form struct {
	Name     string
	Envelope Envelope
	// Encoding is empty, json-schema or avro. A Generator always returns JSON without a schema, which its caller converts.
	Encoding string
	// Extra is the number of further optional columns.
	Extra int
	// OmitsNulls leaves out the fields without a value, and WholeNumbers writes 12.0 as 12.
	OmitsNulls, WholeNumbers bool
	// Excluded is the column in bronze.columns.exclude, if any.
	Excluded      string
	WithoutBronze bool
}

// Forms returns the forms that are measured.
func Forms() []Form {
	return []Form{
		{Name: "json", Envelope: Postgres},
		{Name: "wide", Envelope: Postgres, Extra: 120},
		{Name: "json-schema", Envelope: Postgres, Encoding: "json-schema"},
		{Name: "avro", Envelope: Postgres, Encoding: "avro"},
		{Name: "flat", Envelope: Flat},
		{Name: "exclude", Envelope: Postgres, Excluded: "email"},
		{Name: "mongodb", Envelope: MongoDB, OmitsNulls: true},
		{Name: "append", Envelope: Plain},
		{Name: "append-sparse", Envelope: Plain, OmitsNulls: true},
		{Name: "append-40", Envelope: Plain, Extra: 28},
		{Name: "append-40-sparse", Envelope: Plain, Extra: 28, OmitsNulls: true},
		{Name: "no-bronze", Envelope: Plain, WithoutBronze: true},
		{Name: "no-bronze-whole", Envelope: Plain, WithoutBronze: true, WholeNumbers: true},
		{Name: "no-bronze-sparse", Envelope: Plain, WithoutBronze: true, OmitsNulls: true},
	}
}

// Named returns the form with a name.
func Named(name string) (Form, error) {
	var names []string
	for _, f := range Forms() {
		if f.Name == name {
			return f, nil
		}
		names = append(names, f.Name)
	}
	return Form{}, fmt.Errorf("unknown format %q; use one of %s", name, strings.Join(names, ", "))
}

// Properties returns what a sink needs for the form, apart from its converter.
func (f Form) Properties() map[string]string {
	properties := map[string]string{}
	if f.Envelope == Plain {
		properties["cdc.format"] = "append"
	}
	if f.WithoutBronze {
		properties["bronze.enabled"] = "false"
	}
	if f.Excluded != "" {
		properties["bronze.columns.exclude"] = f.Excluded
	}
	return properties
}

// Type is the type of a column in the database.
type Type string

// The types.
const (
	Integer Type = "integer"
	Text    Type = "text"
	Decimal Type = "decimal"
	Double  Type = "double"
	Time    Type = "time"
	Date    Type = "date"
	Object  Type = "object"
)

// Column is a column of the table. An optional one is set in about a third of the rows.
type Column struct {
	Name     string
	Type     Type
	Optional bool
	// below limits an integer. A text is one of the patterns, which expand describes.
	below    int64
	patterns []string
}

func integer(name string, below int64) Column { return Column{Name: name, Type: Integer, below: below} }

func text(name string, patterns ...string) Column {
	return Column{Name: name, Type: Text, patterns: patterns}
}

func optional(c Column) Column {
	c.Optional = true
	return c
}

var columns = []Column{
	{Name: "id", Type: Integer},
	text("reference", "%%%%%%%%-%%%%-4%%%-a%%%-%%%%%%%%%%%%"),
	integer("customer_id", 200_000),
	text("email", "customer######@example.com", "%%%%%%.##@mail.example.org"),
	text("name", "^ ^"),
	optional(text("phone", "+49 ### #######")),
	text("status", "placed", "paid", "packed", "shipped", "delivered"),
	text("channel", "web", "app", "store"),
	optional(text("coupon", "SPRING##", "WELCOME")),
	optional(integer("campaign_id", 300)),
	text("currency", "EUR", "USD", "BRL"),
	{Name: "subtotal", Type: Decimal},
	{Name: "discount", Type: Decimal, Optional: true},
	{Name: "tax", Type: Decimal},
	{Name: "total", Type: Decimal},
	integer("items", 12),
	{Name: "weight", Type: Double},
	text("country", "DE", "US", "BR", "FR", "JP"),
	text("postcode", "#####"),
	optional(integer("warehouse_id", 40)),
	optional(text("carrier", "post", "courier", "freight")),
	optional(text("tracking", "TR############")),
	{Name: "placed_at", Type: Time},
	{Name: "paid_at", Type: Time, Optional: true},
	{Name: "shipped_at", Type: Time, Optional: true},
	{Name: "due_on", Type: Date, Optional: true},
	optional(text("note", "* *", "* * * * * * *", "* * * * * * * * * * * * * *")),
	optional(integer("rating", 6)),
	{Name: "attributes", Type: Object, patterns: []string{`{"gift":false,"source":"ad-##","visits":#}`, `{"gift":true,"visits":1#}`}},
	{Name: "updated_at", Type: Time},
}

// Columns returns the columns of the form. The first one is the key.
func (f Form) Columns() []Column {
	all := slices.Clone(columns)
	for i := range f.Extra {
		extra := integer(fmt.Sprint("count_", i), 10_000)
		if i%2 == 0 {
			extra = text(fmt.Sprint("label_", i), "*", "code-###")
		}
		all = append(all, optional(extra))
	}
	return all
}
