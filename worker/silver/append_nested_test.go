package silver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
)

func TestAppendedEventsWithNestedMembers(t *testing.T) {
	t.Parallel()
	x := newSink(t, appendFormat, "format.append.metadata=index:i", "silver.keys=user.id", "silver.partition.by=day(user.at)",
		"silver.columns.types=user.n:long", "silver.columns.mask=user.mail", "silver.columns.mask.salt=s", "silver.columns.exclude=user.pin",
		"silver.filter=has(after.geo.country) && size(after.tags) == 1")
	const event = `{"user":{"id":%d,"n":"%d","mail":"secret","pin":"secret"%s},"geo":%s,"tags":["a"]}`
	const at, geo = `,"at":"2025-12-21T10:00:00Z"`, `{"country":"PT"}`
	x.merge(x.values(fmt.Sprintf(event, 1, 1, "", geo))...)
	x.restart()
	x.merge(x.values(fmt.Sprintf(event, 1, 2, at, geo), fmt.Sprintf(event, 2, 3, at, geo), fmt.Sprintf(event, 3, 4, at, "{}"))...)
	x.expect("a repeated and a filtered event", 2)

	rows := x.rows()
	for _, want := range []string{`"user.at_day":null,"user.id":1,"user.n":1`, `"user.at_day":"2025-12-21","user.id":2,"user.n":3`, "mail"} {
		if !strings.Contains(rows, want) || strings.Contains(rows, "secret") || strings.Contains(rows, "pin") {
			t.Errorf("got %s, want %s and nothing hidden", rows, want)
		}
	}
}

func TestRetentionCountsFromANestedMember(t *testing.T) {
	t.Parallel()
	for _, settings := range [][]string{
		{"silver.retention.column=user.at"},
		{"silver.retention.column=user.at", "silver.columns.include=n"},
		{"silver.retention.column=user.at", "silver.columns.types=user.at:timestamp"},
		{"silver.partition.by=day(user.at)"},
	} {
		x := newSink(t, append(settings, appendFormat, fmt.Sprint("silver.retention.ms=", (10*day).Milliseconds()))...)
		aged := func(age time.Duration) string {
			return fmt.Sprintf(`{"n":1,"user":{"at":%q}}`, x.now.Add(-age).Format(time.RFC3339))
		}
		x.merge(x.values(aged(11*day), aged(9*day), aged(0))...)
		x.expect(fmt.Sprint(settings), 2)
		x.pass(4 * day)
		x.expect(fmt.Sprint(settings, " later"), 1)
	}

	_, err := config.Parse(map[string]string{
		"name":                     "c",
		"connector.class":          config.LakehouseClass,
		"topics":                   "t",
		"lake.url":                 "mem://lake",
		"cdc.format":               "append",
		"silver.retention.ms":      "86400000",
		"silver.retention.column":  "user.at",
		"silver.columns.mask":      "user",
		"silver.columns.mask.salt": "s",
	}, config.Defaults{})
	if err == nil || !strings.Contains(err.Error(), "mask single fields") {
		t.Errorf("a time within a masked column: %v", err)
	}
}

func TestAppendedEventsWithTheSchemaInTheConverter(t *testing.T) {
	t.Parallel()
	const event = `{"type":"struct","fields":[{"field":"on","type":"int32","name":"org.apache.kafka.connect.data.Date"}]}`
	for _, c := range []struct{ split, schema, value string }{
		{"none", event, `{"on":20443}`},
		{"array", `{"type":"array","items":` + event + `}`, `[{"on":20443}]`},
		{"array", event, `[{"on":20443}]`},
		{"lines", event, `{"on":20443}`},
		{"lines", event, "{\"on\":20443}\n{\"on\":20443}\n"},
	} {
		x := newSink(t, appendFormat, "format.append.split="+c.split, "value.converter=org.apache.kafka.connect.json.JsonConverter",
			"value.converter.schema.content="+c.schema)
		x.merge(x.values(c.value)...)
		x.want(slices.Repeat([]string{`{"on":"2025-12-21"}`}, strings.Count(c.value, "on"))...)
	}
}

func TestAppendedProtobufEvents(t *testing.T) {
	t.Parallel()
	settings := []string{appendFormat, "format.append.metadata=index:i", "silver.partition.by=home.n"}
	x := newSink(t)
	x.writes("v.proto", fmt.Sprintf(personSchema, "Person", "mail", "zip"), settings...)
	x.merge(x.binary(personValue)...)
	x.writes("v.proto", fmt.Sprintf(personSchema, "Person", "email", "code"), settings...)
	x.merge(x.binary(personValue)...)
	const row = `{"email":"a","home":{"n":0,"zip":"b"},"home.n":0,"i":0,"id":1}`
	x.want(row, row)

	x = newSink(t)
	settings = []string{appendFormat, "silver.columns.exclude=home.zip"}
	x.writes("v.proto", fmt.Sprintf(personSchema, "Person", "mail", "zip"), settings...)
	x.merge(x.binary(personValue)...)
	x.writes("v.proto", fmt.Sprintf(personSchema, "Person", "mail", "code"), settings...)
	if x.conflictOf(x.binary(personValue)) == nil {
		t.Error("the table stores a hidden member under its new name")
	}

	x = newSink(t)
	x.writes("v.proto", `syntax = "proto3"; message Event { oneof what { Came came = 1; Left left = 2; } } message Left {} message Came {}`,
		appendFormat)
	x.merge(x.binary("1200")...)
	x.want(`{"what_0":{"came":null,"left":{"_present":true}}}`)
}

func TestArrayWithoutTheKeyAdvisesTheSplit(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"id", "user.id"} {
		x := newSink(t, appendFormat, "silver.keys="+key)
		x.merge(x.values(`{"id":1,"user":{"id":1}}`, `[{"id":2,"user":{"id":2}}]`)...)
		if len(x.letters) != 1 || !strings.HasSuffix(x.letters[0].Reason, "format.append.split=array") {
			t.Errorf("silver.keys=%s: the dead letters are %+v", key, x.letters)
		}
	}
}
