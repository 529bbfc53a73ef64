package mongo

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/mongoserver"
	"sluice.io/sluice/internal/testkit/recording"
)

// This file tests servers that are not recorded: sharded, standalone, old and faulty ones. Their answers are written by hand.

// fake connects to a server whose time is Timestamp(100, 9). It gives the answers to each command in turn, and repeats the last one.
func fake(t *testing.T, role string, answers map[string][]string) *fixture {
	defaults := map[string]string{
		"ping":          `"operationTime": {"$timestamp": {"t": 100, "i": 9}}`,
		"listDatabases": `"databases": []`,
		"aggregate": `"cursor": {"id": {"$numberLong": "1"}, "ns": "d.c", "firstBatch": [], "postBatchResumeToken": {"_data": "` +
			token(1) + `"}}`,
	}

	address := mongoserver.Fake(t, role, func(command bson.Raw) bson.Raw {
		name := command.Index(0).Key()
		members := defaults[name]
		if left := answers[name]; len(left) > 0 {
			members = left[0]
			answers[name] = left[min(1, len(left)-1):]
		}
		if !strings.HasPrefix(members, `"ok"`) {
			members = strings.TrimSuffix(`"ok": 1,`+members, ",")
		}
		return mongoserver.Document("{" + members + "}")
	})

	f := &fixture{T: t, options: &capture.Options{URL: "mongodb://" + address + "/?directConnection=true"}}
	f.connect()
	return f
}

// token returns the data of a resume token at Timestamp(100, increment).
func token(increment int) string { return fmt.Sprintf("82%08X%08X2B0429296E1404", 100, increment) }

// batch returns an answer to getMore. The server has closed a cursor with the id 0.
func batch(cursor int, token string, changes ...string) string {
	return fmt.Sprintf(`"cursor": {"id": {"$numberLong": "%d"}, "ns": "d.c", "nextBatch": [%s], "postBatchResumeToken": {"_data": %q}}`,
		cursor, strings.Join(changes, ","), token)
}

// An empty batch of a replica set completes its cluster time. In a sharded cluster another shard may still have a change at that time.
func TestEmptyBatches(t *testing.T) {
	for role, want := range map[string]string{mongoserver.Primary: "Timestamp(100, 6)", mongoserver.Router: "Timestamp(100, 5)"} {
		f := fake(t, role, map[string][]string{"getMore": {batch(1, token(5))}})
		f.open(position(100<<32 | 2))
		var kinds []capture.Kind
		for range 4 {
			e, err := f.log.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if e.Kind != capture.Idle {
				kinds = append(kinds, e.Kind)
			}
		}

		f.equal([]any{kinds, f.log.Position().Text}, []any{[]capture.Kind{capture.Boundary}, want})
	}
}

// One name in the list may match databases that differ in case. The stream must then cover all of them.
func TestDatabasesThatDifferInCase(t *testing.T) {
	for databases, watched := range map[string]string{``: "shop", `{"name": "Shop"}`: "Shop", `{"name": "Shop"}, {"name": "SHOP"}`: ""} {
		f := fake(t, mongoserver.Primary, map[string][]string{"listDatabases": {`"databases": [` + databases + `]`}})
		f.options.Schemas = only("shop")
		f.open(f.now())
		f.equal(f.log.(*log).scope, watched)
	}
}

func TestPositionAfterTheOplog(t *testing.T) {
	f := fake(t, mongoserver.Primary, nil)
	f.equal(f.now(), capture.Position{Commit: 100<<32 | 10, Text: "Timestamp(100, 10)"})
	f.open(f.now())
	_, err := f.db.Open(t.Context(), position(100<<32|11), nil)
	wantError[*capture.GapError](t, err, "resume at Timestamp(100, 11)", "ends at Timestamp(100, 10)")
}

func TestAReplicaSetWithoutATimeIsAskedAgain(t *testing.T) {
	for _, role := range []string{mongoserver.Primary, mongoserver.Router} {
		f := fake(t, role, map[string][]string{"ping": {"", "", `"operationTime": {"$timestamp": {"t": 100, "i": 9}}`}})
		f.equal(f.now().Text, "Timestamp(100, 10)")
	}

	f := fake(t, mongoserver.Primary, map[string][]string{"ping": {""}})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := f.db.Attach(ctx)
	wantError[error](t, err, "for its time")
}

func TestUnusualChanges(t *testing.T) {
	change := func(members string) string {
		return `{"_id": {"_data": "` + token(5) + `"}, "operationType": "insert", "ns": {"db": "d", "coll": "c"}, ` + members + `}`
	}
	const at = `"clusterTime": {"$timestamp": {"t": 100, "i": 5}}`
	for want, answer := range map[string]string{
		"without a cluster time":   batch(1, token(5), change(`"documentKey": {"_id": 1}`)),
		"without _id":              batch(1, token(5), change(at)),
		"closed the change stream": batch(0, token(5)),
		"within a change":          batch(0, token(5), change(at+`, "splitEvent": {"fragment": 1, "of": 2}`)),
		`token "82", which has no`: batch(1, "82"),
	} {
		f := fake(t, mongoserver.Primary, map[string][]string{"getMore": {answer}})
		f.open(position(100<<32 | 2))
		wantError[error](t, f.nextError(), want)
	}

	// Without a wall time, a change has the seconds of its cluster time.
	f := fake(t, mongoserver.Primary, map[string][]string{
		"getMore": {batch(1, token(5), change(at+`, "documentKey": {"_id": 1}, "fullDocument": {"_id": 1}`)), batch(1, token(9))}})
	f.open(position(100<<32 | 2))
	f.equal(f.changes(func(e *capture.Event) string { return fmt.Sprint(e.Origin.Micros, " ", string(e.Origin.Members)) }),
		[]string{`100000000 "collection":"c","ord":5,"lsid":null,"txnNumber":null,"wallTime":100000`})
}

func TestCheckOfOtherServers(t *testing.T) {
	version := func(numbers string) map[string][]string {
		return map[string][]string{"buildInfo": {`"version": "x", "versionArray": [` + numbers + `]`}}
	}

	for _, test := range []struct {
		role    string
		answers map[string][]string
		want    string
		warning bool
	}{
		{mongoserver.Standalone, nil, "not a member of a replica set", false},
		{mongoserver.Primary, version("6, 0, 8, 0"), "requires 6.0.9 or later", false},
		{mongoserver.Primary, version("6, 0, 9, 0"), "has no collection", true},
		{mongoserver.Router, version("7, 0, 0, 0"), "has no collection", true},
		{mongoserver.Primary, map[string][]string{"listDatabases": {`"ok": 0, "code": 13, "errmsg": "no"`}}, "requires authentication", false},
	} {
		f := fake(t, test.role, test.answers)
		findings := must(f.db.Check(t.Context()))
		f.equal([]any{len(findings), findings[0].Warning}, []any{1, test.warning})
		wantError[*capture.Finding](t, &findings[0], test.want)
	}

	_, err := fake(t, mongoserver.Standalone, map[string][]string{"ping": {""}}).db.Attach(t.Context())
	wantError[*capture.Finding](t, err, "rs.initiate()")
}

// A failure to connect names the fix, and never the password.
func TestOpenFailures(t *testing.T) {
	refusing := mongoserver.Fake(t, mongoserver.Primary, nil)
	// No handshake succeeds here, so a driver never looks for credentials.
	hangingUp := recording.Listen(t, func(int, net.Conn) {}).String()
	quick := hangingUp + "/?serverSelectionTimeoutMS=50"
	for url, want := range map[string]string{
		"app:hunter2@" + refusing + "/shop?directConnection=true": `"app", or the user does not exist in database "shop"`,
		"app:hunter2@" + quick:                                "the primary of MongoDB at " + hangingUp,
		"app:hunter2%@" + quick:                               "cannot be used. Write it",
		quick + "&tlsCertificateKeyFilePassword=hunter2&w=-1": "cannot be used. Write it",
		quick + "&connectTimeoutMS=soon":                      "cannot be used: ",
		quick + "&authMechanism=mongodb-aws":                  "own identity",
		quick + "&authMechanism=MONGODB-OIDC&authMechanismProperties=ENVIRONMENT:test": "own identity",
	} {
		_, err := Open(t.Context(), &capture.Options{URL: "mongodb://" + url})
		wantError[*capture.Finding](t, err, want)
		if strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("the error contains the password: %v", err)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Open(ctx, &capture.Options{URL: "mongodb://" + quick}); !errors.Is(err, context.Canceled) {
		t.Errorf("with a canceled context the error is %v", err)
	}
}

func TestOpenReportsOnlyTheLastError(t *testing.T) {
	d := &database{config: options.Client(), server: "MongoDB"}
	found := d.explainConnect(errors.New("current topology: { Servers: [{ Addr: a, Type: Unknown, Last error: refused }, ] }"))
	wantError[*capture.Finding](t, found, "MongoDB (refused)")
}

func TestFromDebezium(t *testing.T) {
	f := fake(t, mongoserver.Primary, nil)
	encoded := base64.StdEncoding.EncodeToString(mongoserver.Document(`{"_data": "` + token(7) + `"}`))
	for offset, want := range map[string]string{
		`{"sec": 100, "ord": 3}`:                                         "Timestamp(100, 3)",
		`{"sec": 4294967295, "ord": 0, "initsync": false}`:               "Timestamp(4294967295, 0)",
		`{"sec": 1, "ord": 1, "resume_token": "` + token(26) + `"}`:      "Timestamp(100, 26)",
		`{"resume_token": "` + token(4)[:18] + `"}`:                      "Timestamp(100, 4)",
		`{"resume_token": "` + encoded + `"}`:                            "Timestamp(100, 7)",
		`{"sec": 1, "ord": 2, "resume_token": "83` + token(1)[2:] + `"}`: "Timestamp(1, 2)",
		`{"sec": 1, "ord": 3, "resume_token": "82zzzzzzzzzzzzzzzzzzz"}`:  "Timestamp(1, 3)",
		`{"sec": 100, "ord": 3, "initsync": true}`:                       "during a Debezium snapshot",
		`{"sec": 100, "ord": 3, "initsync": "true"}`:                     "during a Debezium snapshot",
		`{"sec": 0, "ord": 3}`:                                           "has neither",
		`{"sec": 100}`:                                                   "has neither",
		`{"sec": 4294967296, "ord": 1}`:                                  "has neither",
	} {
		decoder := json.NewDecoder(strings.NewReader(offset))
		decoder.UseNumber()
		var members map[string]any
		must(0, decoder.Decode(&members))
		at, err := f.db.FromDebezium(t.Context(), members)

		if !strings.HasPrefix(want, "Timestamp") {
			wantError[*capture.Finding](t, err, want)
		} else if err != nil || at.Text != want {
			t.Errorf("%s: got %s, %v, want %s", offset, at.Text, err, want)
		}
	}
}
