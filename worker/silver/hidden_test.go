package silver_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/flat"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/internal/testkit/migrations"
	"sluice.io/sluice/internal/testkit/streams"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// conflictOf merges changes, and returns the conflict at which the table waits instead, or nil.
func (x *watched) conflictOf(changes []connectors.Change) *gather.Conflict {
	x.t.Helper()
	_, err := x.m.Merge(context.Background(), []silver.Batch{{ProgressKey: "bronze/t", Version: x.version, Changes: changes}})
	conflict, waits := errors.AsType[*gather.Conflict](err)
	if !waits {
		x.must(err)
		x.version++
	}
	return conflict
}

// heldAfter merges changes, and returns the paths that the table holds then, with commas between them.
func (x *watched) heldAfter(changes []connectors.Change) string {
	x.t.Helper()
	if conflict := x.conflictOf(changes); conflict != nil {
		x.t.Fatalf("the table waits: %v", conflict)
	}

	var paths []string
	for _, hold := range x.m.Held.Holds() {
		paths = append(paths, cmp.Or(strings.Join(hold.Paths, ","), hold.Column))
	}
	return strings.Join(paths, ",")
}

// guessedAfter is like heldAfter, without the columns that only await a review.
func guessedAfter(x *watched, changes []connectors.Change) string {
	x.t.Helper()
	x.heldAfter(changes)

	var paths []string
	for _, hold := range x.m.Held.Holds() {
		paths = append(paths, hold.Paths...)
	}
	return strings.Join(paths, ",")
}

// rowOf returns an insert with the text columns of a list. The column that is marked with * has the value "hidden".
func rowOf(id int, columns string) pgEvent {
	var values, fields []string
	for column := range strings.FieldsSeq(columns) {
		name, secret := strings.CutPrefix(column, "*")
		values = append(values, fmt.Sprintf("%q:%q", name, map[bool]string{true: "hidden", false: "plain"}[secret]))
		fields = append(fields, fmt.Sprintf(`{"field":%q,"type":"string","optional":true}`, name))
	}
	return pg("c", id, id, strings.Join(values, ","), fields...)
}

// rowWith returns an insert with some columns of package migrations.
func rowWith(id int, columns []migrations.Column) pgEvent {
	var names []string
	for _, c := range columns {
		if c.Number == migrations.Hidden.Number {
			c.Name = "*" + c.Name
		}
		names = append(names, c.Name)
	}

	e := rowOf(id, strings.Join(names, " "))
	for i, c := range columns {
		if c.Retyped {
			e.fields[i] = strings.Replace(e.fields[i], `"type":"string"`, `"type":"string","name":"io.debezium.data.Xml"`, 1)
		}
	}
	return e
}

func TestHiddenColumnsThroughTheMigrationsOfDebezium(t *testing.T) {
	t.Parallel()
	for _, m := range migrations.All {
		for way, settings := range map[string][]string{
			"mask":         {"silver.columns.mask=secret", "silver.columns.mask.salt=s"},
			"exclude":      {"silver.columns.exclude=secret"},
			"include":      {"silver.columns.include=id,a,b"},
			"MaskField":    {"transforms=t", "transforms.t.type=MaskField$Value", "transforms.t.fields=secret"},
			"ReplaceField": {"transforms=t", "transforms.t.type=ReplaceField$Value", "transforms.t.exclude=secret"},
		} {
			swaps := m.Suspect == "b"
			if swaps && way == "ReplaceField" { // the rows are the same as before
				continue
			}

			t.Run(m.Name+", "+way, func(t *testing.T) {
				x := newWatched(t, settings...)
				x.play(rowWith(1, migrations.Before))
				held := guessedAfter(x, x.decode(rowWith(2, m.After)))
				if holds := m.Suspect != "" && (way != "include" || swaps); (held != "") != holds {
					t.Fatalf("the table holds %q", held)
				}

				if rows := x.rows(); strings.Contains(rows, "hidden") || strings.Count(rows, `"id"`) != 2 {
					t.Errorf("the rows are %s", rows)
				}
			})
		}
	}
}

func TestHiddenColumnsThroughSeriesOfShapes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ migration, shapes, held string }{
		{"rename", "a *secret b, a *new b", "new"},
		{"the name is used again", "a *secret, a *old secret", "old"},
		{"rename to a dropped name", "a *secret b, a *secret, a *b", "b"},
		{"drop, and add later", "a *secret, a, a new", ""},
		{"a copy replaces another column", "a *secret, a *secret copy, *secret a", ""},
	} {
		for _, setting := range []string{"silver.columns.mask=", "silver.columns.exclude="} {
			for _, together := range []bool{false, true} {
				t.Run(fmt.Sprint(c.migration, " ", setting, together), func(t *testing.T) {
					const salt = "silver.columns.mask.salt=s"
					x := newWatched(t, setting+"secret", salt)
					var events []pgEvent
					for i, columns := range strings.Split(c.shapes, ",") {
						events = append(events, rowOf(i+1, columns))
					}

					rest := events
					if !together {
						x.play(events[:len(events)-1]...)
						rest = events[len(events)-1:]
					}

					if held := guessedAfter(x, x.decode(rest...)); held != c.held {
						t.Fatalf("the table holds %q, want %q", held, c.held)
					}
					if rows := x.rows(); strings.Contains(rows, "hidden") || strings.Count(rows, `"id"`) != len(events) {
						t.Errorf("the rows are %s", rows)
					}
				})
			}
		}
	}
}

func TestOnlyAColumnThatWasHiddenOnceCanBeShown(t *testing.T) {
	t.Parallel()
	events := []pgEvent{rowOf(1, "secret"), rowOf(2, "color")}
	x := newWatched(t, "silver.columns.exclude=secret,color")
	x.play(events...)
	x.set("silver.columns.exclude=secret")
	for range 2 {
		x.rebuild(x.decode(events...))
		x.want(`{"color":"plain","id":2}`, `{"color":null,"id":1}`)
	}

	x = newWatched(t)
	x.play(events...)
	x.set("silver.columns.exclude=secret")
	folder, err := admin.BeginRebuild(t.Context(), x.b, "silver/t", nil)
	x.must(err)
	x.open("silver/t/" + folder)
	if x.heldAfter(x.decode(events...)) != "color" {
		t.Error("the rebuild for a new exclusion shows the column under its later name")
	}
}

func TestLateRowsAreNoRenameOfAHiddenColumn(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.exclude=secret")
	x.play(rowOf(1, "a"), rowOf(3, "*secret"), rowOf(2, "a"), rowOf(4, "*secret"))
	x.want(`{"a":"plain","id":1}`, `{"a":"plain","id":2}`, `{"a":null,"id":3}`, `{"a":null,"id":4}`)
}

func TestEventsOfSeveralTypesAreNoRename(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.keys=id")
	var err error
	x.w.dec, err = flat.New(cdc.OptionsOf(x.conf))
	x.must(err)
	x.merge(x.w.record("", `{"id":1,"type":"viewed","page":"/"}`)...)
	x.merge(x.w.record("", `{"id":2,"type":"searched","query":"tea"}`)...)
	x.expect("another type", 2, "query was added")
	if x.reporter.Keys("column-renamed") != nil {
		t.Error(x.reporter.All())
	}
}

func TestOnlyAFieldOfTheSameRegisteredTypeIsARename(t *testing.T) {
	t.Parallel()
	// Each record has the id and one text, which is "x".
	for language, encode := range map[string]func(name, field string, id byte) (serde.Document, []byte){
		serde.Avro: func(name, field string, id byte) (serde.Document, []byte) {
			const schema = `{"type":"record","name":%q,"fields":[{"name":"id","type":"int"},{"name":%q,"type":"string"}]}`
			return serde.Document{Type: serde.Avro, Schema: fmt.Sprintf(schema, name, field)}, []byte{2 * id, 2, 'x'}
		},
		serde.Protobuf: func(name, field string, id byte) (serde.Document, []byte) {
			schema := fmt.Sprintf(`syntax = "proto3"; message %s { int32 id = 1; string %s = 2; }`, name, field)
			return serde.Document{Type: serde.Protobuf, Schema: schema, Message: name}, []byte{8, id, 18, 1, 'x'}
		},
	} {
		for events, renamed := range map[string]bool{
			"Viewed.page Viewed.path":                           true,
			"Viewed.page Searched.query":                        false,
			"Viewed.page Searched.query Viewed.page Bought.sku": false,
		} {
			t.Run(language+" "+events, func(t *testing.T) {
				x := newWatched(t, "silver.keys=id")
				all := formats.Default()
				x.must(schemaregistry.New().Register(all))
				options := cdc.OptionsOf(x.conf)
				options.ValueConverter = config.Converter{
					Class:   config.AvroConverter,
					Options: map[string]string{"schema.registry.url": streams.Registry(t, "pg-avro")},
				}

				decoder, err := all.New(flat.Name, options)
				x.must(err)

				for i, event := range strings.Fields(events) {
					name, field, _ := strings.Cut(event, ".")
					document, value := encode(name, field, byte(i+1))
					record := x.w.next("", string(value))
					record.Key = nil
					record.Schemas = &connectors.Schemas{Value: document.Text()}
					changes, err := decoder.Decode(nil, record)
					x.must(err)
					x.open("silver/t")
					x.merge(changes...)
				}

				x.rest()
				needsAdvice := renamed && language == serde.Avro // a Protobuf field is followed by its number
				if got := x.reporter.Keys("column-renamed") != nil; got != needsAdvice {
					t.Error(x.reporter.All())
				}
			})
		}
	}
}

func TestATableForEachMonthIsNoRename(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "topics=s.p.log_11,s.p.log_12", "silver.path=silver/${table}")
	for i, table := range []string{"log_11", "log_12"} {
		x.w.table, x.w.topic = table, "s.p."+table
		x.w.ts = time.Now().Add(time.Hour).UnixMilli()
		x.open("silver/" + table)
		x.merge(x.decode(rowOf(i+1, "note"))...)
	}

	x.rest()
	if all := x.reporter.All(); len(all) > 0 {
		t.Error(all)
	}
}

func TestExcludedColumnOfTheKeyIsReported(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.exclude=id", "silver.columns.mask.salt=s")
	x.play(rowOf(1, "a"))
	x.set(append(settingsIn(x.notice("values-readable").Repair), "silver.columns.exclude=id", "silver.columns.mask.salt=s")...)
	x.rebuild(x.decode(rowOf(1, "a")))
	x.expect("masked", 1, "A rebuild has hidden id")
	if x.has(`"id":1`) {
		t.Error(x.rows())
	}
}

func TestAReleasedNameDoesNotShowAnotherHiddenColumn(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.exclude=secret,ssn,color")
	x.play(rowOf(1, "secret *ssn"), rowOf(2, "*ssn color"), rowOf(3, "*ssn"))
	x.set("silver.columns.exclude=secret,ssn")
	x.open("silver/t")
	if x.heldAfter(x.decode(rowOf(4, "*color"))) != "color" {
		t.Errorf("the table holds nothing, and has the rows %s", x.rows())
	}
}
