package api

import (
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// validated returns the answer to the validation of a sink with further members of JSON.
func (w *world) validated(query, members string) string {
	body := `{"name":"shop","connector.class":"LakehouseSink","topics":"t,u",` + members + "}"
	return w.send("PUT", "/connector-plugins/LakehouseSink/config/validate?"+query, body, "").Body.String()
}

func TestDoingWithoutBronzeIsSuggestedIfItWorksAndIsUndecided(t *testing.T) {
	t.Parallel()

	const appends = `"cdc.format":"append","value.converter":"org.apache.kafka.connect.json.JsonConverter"`

	w := newWorld(t, nil)
	for members, want := range map[string]bool{
		appends:                              true,
		appends + `,"bronze.enabled":"true"`: false,
		appends + `,"topic.override.t.bronze.enabled":"true"`: false,
		`"cdc.format":"debezium"`:                             false,
	} {
		answer := w.validated("warnings=true", members)
		expect.Equal(t, strings.Contains(answer, `"error_count":0`), true, members)
		expect.Equal(t, strings.Contains(answer, `"suggestions":["with bronze.enabled=false`), want, members)
	}
}

func TestEachExclusionFromBronzeWarnsOfTheStoredValues(t *testing.T) {
	t.Parallel()

	const warning = "bronze.columns.exclude applies only to new records"

	w := newWorld(t, nil)
	for members, want := range map[string]int{
		`"bronze.columns.exclude":"a","topic.override.t.bronze.columns.exclude":"b"`: 2,
		`"bronze.columns.exclude":"","topic.override.t.bronze.columns.exclude":"b"`:  1,
		`"bronze.columns.exclude":null,"silver.columns.exclude":"a"`:                 0,
	} {
		answer := w.validated("warnings=true&reach=false", members)
		expect.Equal(t, strings.Count(answer, warning), want, members)
		expect.Equal(t, strings.Count(answer, "Values that were stored earlier"), want, members)
	}

	const protobuf = `"bronze.columns.exclude":"a","value.converter":"ProtobufConverter","value.converter.schema.file":"a.proto"`
	expect.Contains(t, w.validated("warnings=true&reach=false", protobuf), "the fields that a.proto does not declare")
}

func TestASourceGetsNoSuggestion(t *testing.T) {
	t.Parallel()

	props := map[string]*string{"name": new("c"), "connector.class": new("org.apache.kafka.connect.tools.MockSourceConnector")}
	s := newWorld(t, nil).server
	expect.Equal(t, s.suggestions(t.Context(), props, expect.Must(s.check(t.Context(), props, false))), nil)
}

func TestTheS3SinkIsRefusedWithItsReplacement(t *testing.T) {
	t.Parallel()

	const sink = `{"connector.class":"io.confluent.connect.s3.S3SinkConnector","topics":"t"}`

	answer := newWorld(t, nil).send("PUT", "/connectors/files/config", sink, "")
	expect.Equal(t, answer.Code, http.StatusBadRequest)
	expect.Contains(t, answer.Body.String(), "cdc.format=append, and replace these properties")
}
