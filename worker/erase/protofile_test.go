package erase

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
)

const (
	lacksPin = `message User { string name = 1; }`
	hasPin   = `message User { string name = 1; string pin = 2; int32 age = 3; }`
)

// useProto replaces the sink with one whose schema.file has a message, and returns its settings.
func (w *world) useProto(message string, more ...string) []string {
	file := filepath.Join(w.t.TempDir(), "user.proto")
	w.must(os.WriteFile(file, []byte(`syntax = "proto3"; `+message), 0o600))
	settings := []string{"cdc.format=append", "value.converter=ProtobufConverter", "value.converter.schema.file=" + file}
	settings = append(settings, more...)

	w.remove("a")
	w.sink("a", settings...)
	return settings
}

// protoUser returns a record of a producer that has the schema hasPin.
func protoUser(name, pin string, age int32) connectors.Record {
	value := fmt.Appendf(nil, "\x0a%c%s\x12%c%s\x18%c", len(name), name, len(pin), pin, age)
	return connectors.Record{Topic: "db", Partition: age % partitions, TimestampMs: time.Now().UnixMilli(), Value: value}
}

func TestAFieldThatTheStoredSchemaLacksIsErased(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.useProto(lacksPin)
		w.send(protoUser("Ann", secret, 30), protoUser("Bob", secret, 31))
		w.wantSecretIn("bronze/db/")
		settings := w.useProto(hasPin)
		w.send(protoUser("Eve", secret, 32))

		w.eraseColumn("silver/db", "pin")
		w.wantNoSecret()
		w.wantRows(w.rebuilt(settings...), "name,age", "Ann,30", "Bob,31", "Eve,32")

		w.useProto(lacksPin)
		w.send(protoUser("Joe", secret, 33))
		w.wantNoSecret()
		w.wantRows("silver/db", "name", "Ann", "Bob", "Eve", "Joe")
	})
}

func TestANestedFieldIsErasedAlthoughTheFileHasChangedOtherwise(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.useProto(`message Visit { repeated User users = 1; bool gone = 2; }` + lacksPin)
		visit := protoUser("Ann", secret, 30)
		visit.Value = append([]byte{0x0a, byte(len(visit.Value))}, visit.Value...)
		w.send(visit)

		w.useProto(`message Visit { repeated User users = 1; }` + hasPin)
		w.eraseColumn("silver/db", "users.pin")
		w.wantNoSecret()
	})
}

func TestAnErasureDoesNotRevealWhatAnEarlierOneHasMissed(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.useProto(lacksPin)
		w.send(protoUser("Ann", secret, 30), protoUser("Bob", secret, 31))
		w.write("_sluice/erased/db/x.column.json", []byte(`{"version":2,"column":{"names":["pin"],"finished":true}}`))

		w.useProto(hasPin)
		w.eraseColumn("silver/db", "age")
		w.wantNoSecret()
	})
}

func TestAnErasureIsIncompleteIfRecordsWereStoredAsAnotherMessage(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.useProto(`message Address { string city = 1; string street = 2; }`)
		w.send(protoUser("Ann", secret, 30), protoUser("Bob", secret, 31))

		w.useProto(hasPin)
		w.wantProblem(w.requestColumn("silver/db", "pin"), Incomplete, "2 records that were stored with another Protobuf schema")
		w.send(protoUser("Eve", secret, 32))
		w.wantProblem(w.requestColumn("silver/db", "pin"), Incomplete, "same field number as street")
		w.eraseColumn("silver/db", "street")
		w.wantNoSecret()
		w.eraseColumn("silver/db", "pin")
	})
}

func TestAnErasureIsDoneIfTheOtherMessageLacksTheNumber(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.useProto(`message Ping { string host = 1; }`)
		w.send(protoUser("Ann", secret, 30), protoUser("Bob", secret, 31))

		w.useProto(hasPin)
		w.eraseColumn("silver/db", "pin")
		w.wantNoSecret()
		w.wantRows("silver/db", "host", "Ann", "Bob")
	})
}

func TestBronzeExcludesAFieldThatTheFileLacks(t *testing.T) {
	const file = `message User { string name = 1; int32 age = 3; repeated Card cards = 4; Card main = 5; } message Card { string code = 1; }`
	for excluded, keepsPin := range map[string]bool{
		"pin":             false,
		"main,pin":        false,
		"cards.pin":       false,
		"main,cards.code": true,
		"age":             false, // A record that loses a value is stored as JSON.
	} {
		t.Run(excluded, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.useProto(file, "bronze.columns.exclude="+excluded)
				w.send(protoUser("Ann", secret, 30), protoUser("Bob", secret, 31))
				w.wantRows("silver/db", "name", "Ann", "Bob")

				if keepsPin {
					w.wantSecretIn("bronze/db/")
				} else {
					w.wantNoSecret()
				}
			})
		})
	}
}

func TestEventsAreSelectedByAFieldThatTheirStoredSchemaLacks(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.useProto(lacksPin)
		w.send(protoUser("Ann", secret, 30), protoUser("Bob", secret, 31), protoUser("Eve", "1234", 32))

		w.useProto(hasPin)
		w.await(w.requestWhere("silver/db", "age", "30"), Done)
		w.await(w.requestWhere("silver/db", "age", "31"), Done)
		w.wantNoSecret()
		w.wantRows("silver/db", "name", "Eve")

		w.useProto(`message User { int32 age = 3; }`)
		w.wantProblem(w.requestWhere("silver/db", "age", "32"), Incomplete, "stored with another Protobuf schema")
	})
}

func TestAColumnOfLatin1IsErased(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "value.converter=StringConverter", "value.converter.converter.encoding=ISO-8859-1")
		event := connectors.Record{Topic: "db", TimestampMs: 1, Value: []byte("{\"city\":\"K\xf6ln\",\"pin\":\"" + secret + "\"}")}
		w.send(event)
		w.eraseColumn("silver/db", "pin")
		w.send(event)
		w.wantNoSecret()
		w.wantRows("silver/db", "city", "Köln", "Köln")
	})
}
