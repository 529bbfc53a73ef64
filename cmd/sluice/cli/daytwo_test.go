package cli

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice.io/sluice/internal/testkit/broker"
)

const peopleModel = `{person: {personal: [name], events: {Joined: {set: "{'name': data.name}"}, Moved: {set: "{'city': data.city}"}}}}`

func (o *operator) createStore(name string) {
	o.t.Helper()
	o.run(0, "connector create "+name+" connector.class=EventStore events.partitions=2 events.history=true events.model=@"+
		o.file("people.yaml", peopleModel)+" events.personal.secret="+strings.Repeat("k", 32))
}

// awaitRows waits until a table exists with some rows.
func (o *operator) awaitRows(path string, want int64) {
	o.t.Helper()
	for rows, deadline := int64(-1), time.Now().Add(time.Minute); rows != want; time.Sleep(20 * time.Millisecond) {
		if table, err := openTable(o.t.Context(), path); err == nil {
			rows, _ = table.Cached().NumRecords()
		}
		if time.Now().After(deadline) {
			o.t.Fatalf("%s has %d rows, want %d", path, rows, want)
		}
	}
}

// A store whose topic was made anew or has lost its start refuses commands and names the way out. Afterwards it knows its aggregates, their
// personal data and the keys of their commands, and its tables go on.
func TestRestoreEvents(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	admin := kadm.NewClient(br.Client())
	o.createStore("crm")
	o.run(0, "events append crm person P1 Joined name=Ana --key first", "1 +Joined")
	o.run(0, "events append crm person P2 Joined name=Bo")
	versions := func(want int64) { o.awaitRows(filepath.Join(o.dir, "lake/history/crm.person"), want) }
	versions(2)
	o.run(0, "events restore crm", "nothing to restore")

	if _, err := admin.DeleteTopic(t.Context(), "events.crm"); err != nil {
		t.Fatal(err)
	}

	o.run(0, "connector restart crm") // the store creates the topic again
	o.run(1, "events append crm person P1 Joined name=Twin --new", "deleted and created again.*`sluice events restore crm`")
	o.run(0, "events restore crm", "is restored", `must go back.*: crm-0@-?\d+, crm-1@`)
	o.run(1, "events append crm person P1 Joined name=Twin --new", "already exists at version 1")
	o.run(0, "events append crm person P1 Joined name=Ana --key first -o json", `"repeated": true`)
	o.run(0, "events append crm person P1 Moved city=Porto", "2 +Moved")
	versions(3)

	o.run(0, "connector stop crm")
	o.until("connector status crm", "no tasks")
	var cut kadm.Offsets
	for p := range int32(2) {
		cut.AddOffset("events.crm", p, 2, -1)
	}
	if _, err := admin.DeleteRecords(t.Context(), cut); err != nil {
		t.Fatal(err)
	}

	o.run(0, "connector resume crm")
	o.run(1, "events append crm person P1 Moved city=Faro", "Kafka has deleted.*`sluice events restore crm`")
	o.run(2, "events restore crm", "has lost the records", "sluice events restore crm --yes")
	o.run(0, "events restore crm --yes", "is restored")
	o.run(0, "events append crm person P1 Moved city=Faro", "3 +Moved")
	o.run(0, "events show crm person P1", `"city":"Faro","name":"Ana"`, "1 .*Joined")
	versions(4)
	o.until("connector list", `crm +RUNNING +6 of 6 running, 0 failed +\S+ +0 +ok`)
}

// An import keeps ids, versions and times, encrypts and erases personal data, and can be repeated.
func TestImportEvents(t *testing.T) {
	t.Parallel()
	o, _ := newOperator(t)
	o.createStore("crm")
	event := func(id, person string, version, day int, kind, data string) string {
		return fmt.Sprintf(`{"event_id":%q,"aggregate_type":"person","aggregate_id":%q,"event_version":%d,"created_at":"2001-01-%02dT00:00:00Z",`+
			`"event_type":%q,"event_data":%s}`+"\n", id, person, version, day, kind, data)
	}

	history := event("a", "P1", 1, 1, "Joined", `{"name":"Ana"}`) + event("b", "P2", 1, 2, "Joined", `{"name":"Bo"}`) +
		event("c", "P1", 2, 1, "Moved", `{"city":"Porto"}`) + event("d", "P2", 2, 3, "PersonalDataErased", `{}`)
	o.run(0, "events import crm "+o.file("a.jsonl", history), "4 events imported; crm had 0")
	history += strings.Replace(event("e", "P1", 3, 9, "Moved", `{"city":"Faro"}`), "T00:00:00Z", " 00:00", 1)
	o.run(0, "events import crm "+o.file("a.jsonl", history), "1 events imported; crm had 4")
	o.run(0, "events show crm person P1 --at 2001-01-05", `version 2: {"city":"Porto","name":"Ana"}`)
	o.run(0, "events show crm person P2", `"name":null`, "!Bo")

	for text, want := range map[string]string{
		event("x", "P1", 1, 1, "Joined", `{"name":"Al"}`):  "has the event a as version 1",
		event("x", "P1", 9, 9, "Moved", `{"city":"Oslo"}`): "has only 3 of its events",
		event("x", "P1", 4, 8, "Moved", `{"city":"Oslo"}`): "older than the one before it",
		event("x", "P1", 4, 32, "Left", `{}`):              `created_at "2001-01-32T00:00:00Z" is not a time`,
		`{"created_at":"2001-01-01","event_`:               "line 1 of .* not an event",
		`{"created_at":`:                                   "line 1 of .* not an event",
		event("x", "P1", 4, 9, "Left", `{}`):               `has no event "Left"`,
		"\n" + `{"event_id":"x"}`:                          "line 2 of .* event_type is missing",
	} {
		o.run(1, "events import crm "+o.file("bad.jsonl", text), want)
	}

	// From one store to the next: as events, and as a table.
	all := o.run(0, "events follow crm --until-now -o json", `"event_id":"e"`)
	o.run(0, "connector create plain connector.class=EventStore events.partitions=1")
	o.run(0, "connector create copy connector.class=EventStore events.partitions=3")
	o.run(0, "events import plain "+o.file("all.jsonl", all), "5 events imported")
	table := filepath.Join(o.dir, "lake/events/plain")
	o.awaitRows(table, 5)
	o.run(0, "events import copy "+table, "5 events imported")
	o.run(0, "events follow copy --until-now -o json", `"event_id":"c".*"event_version":2,"created_at":"2001-01-01T00:00:00Z"`)
}

func TestLettersCommand(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("a", 1)
	br.Put(broker.Rec("a", 0, `{"id":1}`, `{"id":1}`), broker.Rec("a", 0, `{"id":2}`, "no JSON"),
		broker.Rec("a", 0, `{"id":3}`, `{"op":"c","after":{"id":3},"source":{"table":"a"}}`))
	o.run(0, "connector create a topics=a cdc.format=debezium")
	o.until("connector letters a", "2 open, 0 resolved")

	// A table task that has not passed the letters yet would apply the first one with the new format, before the retry.
	o.awaitRows(filepath.Join(o.dir, "lake/silver/a"), 1)
	o.run(0, "connector letters a --topic a", "records: a/0@0", "sluice connector letters a --topic a --retry")
	o.run(0, "connector put a --patch cdc.format=auto")
	o.run(3, "connector letters a --retry", "silver/a: 1 resolved", "1 refused again")
	o.run(2, "connector letters a --retry --dismiss", "either")
	o.run(1, "connector letters a --record a/0@7 --dismiss", "is not a dead letter")
	o.run(0, "connector letters a --dismiss", "a: 1 dismissed")
	o.run(0, "connector letters a --state all", "0 open, 1 resolved, 1 dismissed", "1 dismissed in a", "!--retry")
	o.run(0, "connector letters a --retry", "no matching dead letters")
	o.until("connector list", `a +RUNNING .* 0 +ok\n`)
}

func TestAPatchWarnsOfItsIgnoredProperties(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("a", 1)
	o.run(0, "connector create a topics=a")
	o.run(0, "connector put a --patch delta.parquet.compression.codec=zstd", "delta.parquet.compression.codec .*is ignored")
	o.run(0, "connector put a --patch commit.interval.ms=500", "!is ignored")
	o.run(1, "connector put a --patch table.properties=compression=zstd", "use delta.parquet.compression.codec")
}

// What a running node uses is no problem, but a port that another program has is.
func TestDoctorOfARunningNode(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	o.run(0, "doctor --url "+o.url, "running at "+o.url, "ok +data.dir +"+o.dir, "ok +cluster", "!BAD")
	data := filepath.Join(o.dir, "data")
	o.env = append(o.env, "SLUICE_DATA_DIR="+data)
	o.run(0, "doctor", "running at "+o.url, "!BAD")
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()

	given := "doctor --kafka-bootstrap-servers " + br.Servers() + " --rest-listen 127.0.0.1:0 --peer-listen "
	o.run(0, given+"127.0.0.1:0", "ok +data.dir .*in use by the running node", "!BAD")
	o.run(3, given+taken.Addr().String(), "BAD +peer.listen")
	o.run(2, given+"127.0.0.1:0 --url "+o.url, "either")
}
