package mongo

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/mongoserver"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/recording"
)

var record = flag.Bool("record", false, "run TestRecorded against a real server, and store its answers in testdata")

// scenarios run against a real server and against a recording, each in a database of its name. So each must send the same commands in
// the same order whenever it gets the same answers.
var scenarios = []struct {
	name string
	run  func(*fixture)
}{
	{"changes", testChanges},
	{"keys", testKeys},
	{"descriptions", testDescriptions},
	{"origins", testOrigins},
	{"images", testImages},
	{"late", testLateLookUp},
	{"transaction", testTransaction},
	{"resume", testResume},
	{"filters", testFilters},
	{"exclusion", testExclusionInTheServer},
	{"fields", testExcludedFields},
	{"restore", testRestore},
	{"ranges", testRanges},
	{"cursors", testCursors},
	{"failures", testFailures},
	{"idle", testIdle},
	{"renames", testRenames},
	{"catalog", testCatalog},
	{"rights", testPrivileges},
	{"large", testLarge},
	{"gap", testGap},
}

func startServer(t *testing.T) *mongoserver.Server {
	return mongoserver.Start(t, "--oplogSize", "1", "--syncdelay", "1", "--setParameter", "minSnapshotHistoryWindowInSeconds=60",
		"--setParameter", "enableTestCommands=1")
}

// TestServer runs the scenarios against the MongoDB in SLUICE_MONGODB.
func TestServer(t *testing.T) {
	server := startServer(t)
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) { s.run(newFixture(t, s.name, server.Address, server)) })
	}
}

// TestRecorded runs the scenarios against what a real server has answered. After a change to a scenario, or to the commands that the
// reader sends, record again:
//
//	SLUICE_MONGODB=$(.ci/stack/conda mongodb=8.0) go test ./connectors/capture/mongo -run TestRecorded -record
func TestRecorded(t *testing.T) {
	const path = "testdata/mongodb.gob.zst"
	if *record {
		recordScenarios(t, path)
		return
	}
	recorded := must(recording.Load[mongoserver.Recordings](path))
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) { s.run(newFixture(t, s.name, mongoserver.Replay(t, recorded[s.name]), nil)) })
	}
}

// recordScenarios replaces the recordings of the scenarios that run and pass, and keeps the others.
func recordScenarios(t *testing.T, path string) {
	server := startServer(t)
	earlier, err := recording.Load[mongoserver.Recordings](path)
	if err != nil {
		t.Logf("starting without earlier recordings: %v", err)
	}

	recorded := mongoserver.Recordings{}
	for _, s := range scenarios {
		var exchanges func() []mongoserver.Exchange
		passed := t.Run(s.name, func(t *testing.T) {
			var address string
			address, exchanges = server.Record(t)
			s.run(newFixture(t, s.name, address, server))
		})

		recorded[s.name] = earlier[s.name]
		if passed && exchanges != nil {
			recorded[s.name] = exchanges()
		}
	}

	must(0, recording.Save(path, recorded))
}

type fixture struct {
	*testing.T
	// app is the application's client. It goes through the recorder, unlike real, which is nil in a replay.
	app, real *mongoserver.Server
	name      string
	options   *capture.Options
	db        capture.Database
	log       capture.Log
}

func newFixture(t *testing.T, name, address string, real *mongoserver.Server) *fixture {
	f := &fixture{T: t, name: name, real: real, app: &mongoserver.Server{Address: address}}
	url := f.url("root:root", "admin")
	f.app.Client = mongoserver.Connect(t, url)
	f.options = &capture.Options{Name: name, URL: url, RangeRows: 2, Schemas: only(name)}
	return f
}

// url returns the connection string for a user, with its password, of a database.
func (f *fixture) url(user, database string) string {
	url := "mongodb://" + user + "@" + f.app.Address + "/?directConnection=true&authSource=" + database
	if f.real == nil {
		url += "&authMechanism=PLAIN"
	}
	return url
}

func only(patterns ...string) (list capture.List) {
	for _, p := range patterns {
		list.Include = append(list.Include, must(capture.Pattern(p)))
	}
	return list
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (f *fixture) equal(got, want any) {
	f.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		f.Fatalf("got  %.2000s\nwant %.2000s", g, w)
	}
}

func (f *fixture) run(commands ...string) {
	f.Helper()
	for _, command := range commands {
		f.app.Run(f, f.name, command)
	}
}

func (f *fixture) connect() {
	f.db = must(Open(f.Context(), f.options))
	f.Cleanup(f.db.Close)
}

func (f *fixture) open(from capture.Position) {
	f.log = must(f.db.Open(f.Context(), from, nil))
	f.Cleanup(f.log.Close)
}

func (f *fixture) now() capture.Position { return must(f.db.Attach(f.Context())) }

func (f *fixture) start(commands ...string) {
	f.run(commands...)
	f.connect()
	f.open(f.now())
}

func (f *fixture) read(each func(*capture.Event)) {
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()
	for end := f.now().Commit; f.log.Position().Commit < end; {
		if e := must(f.log.Next(ctx)); e.Kind != capture.Idle {
			each(e)
		}
	}
}

func text(value []byte) (s string) {
	must(0, json.Unmarshal(value, &s))
	return s
}

func (f *fixture) expect(want ...string) {
	f.Helper()
	var got []string
	f.read(func(e *capture.Event) {
		switch {
		case e.Reason != "":
			got = append(got, e.ID.Name+": "+e.Reason)
		case e.Kind == capture.Delete:
			got = append(got, "delete "+text(e.Before.Value(0)))
		case e.After != nil:
			got = append(got, []string{"insert ", "update "}[e.Kind-capture.Insert]+text(e.After.Value(1)))
		}
	})
	f.equal(strings.Join(got, "\n"), strings.Join(want, "\n"))
}

const withImages = `{"create": "c", "changeStreamPreAndPostImages": {"enabled": true}}`

func set(collection, fields string) string {
	return `{"update": "` + collection + `", "updates": [{"q": {"_id": 1}, "u": {"$set": ` + fields + `}}]}`
}

func testChanges(f *fixture) {
	f.start(withImages)
	f.run(`{"insert": "c", "documents": [{"_id": 1, "a": [1, 2.0, {"b": null}], "l": {"$numberLong": "5"}, "n": {"$numberDouble": "NaN"},
		"d": {"$date": "1970-01-01T00:00:01Z"}, "o": {"$oid": "65f2c0de5e1b2c0001a7d3f4"}, "m": {"$numberDecimal": "1.50"},
		"x": {"$binary": {"base64": "AQ==", "subType": "80"}}, "s": "\"é"}]}`,
		`{"update": "c", "updates": [{"q": {"_id": 1}, "u": {"a": [1, 2], "z": 1}}]}`)

	f.expect(`insert {"_id": 1,"a": [1,2.0,{"b": null}],"l": {"$numberLong": "5"},"n": {"$numberDouble": "NaN"},"d": {"$date": 1000},`+
		`"o": {"$oid": "65f2c0de5e1b2c0001a7d3f4"},"m": {"$numberDecimal": "1.50"},"x": {"$binary": "AQ==","$type": "80"},"s": "\"é"}`,
		`update {"_id": 1,"a": [1,2],"z": 1}`)
	f.run(`{"update": "c", "updates": [{"q": {"_id": 1}, "u": {"$unset": {"z": 1}, "$set": {"y": 2}}}]}`)
	var descriptions []string
	f.read(func(e *capture.Event) {
		if e.Kind == capture.Update {
			descriptions = append(descriptions, string(e.Description))
			f.equal(json.Valid(must(capture.NewEncoder(f.options, f.db.Dialect(), 1).Change("t", e))[0].Value), true)
		}
	})

	f.equal(descriptions, []string{`{"removedFields":["z"],"updatedFields":"{\"y\": 2}","truncatedArrays":null}`})
	f.run(`{"delete": "c", "deletes": [{"q": {}, "limit": 0}]}`)
	f.expect("delete 1")
}

// Each update has its own version of the document, with post-images and without.
func testImages(f *fixture) {
	f.start(withImages, `{"create": "plain"}`)
	for _, c := range []string{"c", "plain"} {
		f.run(`{"insert": "`+c+`", "documents": [{"_id": 1}]}`, set(c, `{"v": 1}`), set(c, `{"v": 2}`),
			`{"delete": "`+c+`", "deletes": [{"q": {}, "limit": 0}]}`)
		f.expect(`insert {"_id": 1}`, `update {"_id": 1,"v": 1}`, `update {"_id": 1,"v": 2}`, "delete 1")
	}
	f.equal(must(f.db.Check(f.Context()))[0].Repair,
		`db.getSiblingDB("images").runCommand({collMod: "plain", changeStreamPreAndPostImages: {enabled: true}})`)
}

// The transaction is larger than the first batch of a stream. No position lies within it.
func testTransaction(f *fixture) {
	f.start(withImages)
	session := must(f.app.Client.StartSession())
	defer session.EndSession(f.Context())

	const n = 300
	var documents []bson.M
	for id := range n {
		documents = append(documents, bson.M{"_id": id})
	}
	must(session.WithTransaction(f.Context(), func(ctx context.Context) (any, error) {
		return f.app.Client.Database(f.name).RunCommand(ctx, bson.D{{Key: "insert", Value: "c"}, {Key: "documents", Value: documents}}).Raw()
	}))

	for range 2 {
		var within capture.Position
		seen := 0
		f.read(func(e *capture.Event) {
			if e.Kind == capture.Boundary {
				f.equal(seen%n, 0)
				return
			}
			seen, within = seen+1, f.log.Position()
			f.equal([]any{e.Ordinal, len(e.Transaction) > 0}, []any{seen, true})
		})

		f.equal(seen, n)
		f.open(within)
	}
}

// Each cut reads one range, and has none of the changes after it.
func testRanges(f *fixture) {
	f.start(`{"create": "mixed"}`, `{"create": "collated", "collation": {"locale": "en", "strength": 2}}`,
		`{"create": "clustered", "clusteredIndex": {"key": {"_id": 1}, "unique": true}}`)

	for _, name := range []string{"mixed", "collated", "clustered"} {
		f.run(`{"insert": "` + name + `", "documents": [{"_id": "a"}, {"_id": "B"}, {"_id": "c"}, {"_id": "D"}, {"_id": 1}, {"_id": 2.5},
			{"_id": null}, {"_id": {"k": 1}}, {"_id": true}]}`)
		var keys []string
		for cursor := ""; ; {
			c := must(f.db.Cut(f.Context(), nil, 1, time.Minute))
			f.run(`{"update": "` + name + `", "updates": [{"q": {}, "u": {"$set": {"later": 1}}, "multi": true}]}`)
			s := must(c.Scan(f.Context(), 0, capture.TableID{Schema: f.name, Name: name}, cursor))
			r := must(s.Next(f.Context(), 0))
			if r == nil {
				c.Close()
				break
			}

			must(0, s.Read(f.Context(), 0, r, func(row *capture.Row) error {
				keys = append(keys, text(row.Value(0)))
				f.equal(strings.Contains(text(row.Value(1)), "later"), false)
				return nil
			}))
			c.Close()
			cursor = s.Cursor()
			f.run(`{"update": "` + name + `", "updates": [{"q": {}, "u": {"$unset": {"later": 1}}, "multi": true}]}`)
		}

		f.equal(slices.Sorted(slices.Values(keys)), `["B" "D" "a" "c" 1 2.5 null true {"k": 1}]`)
	}
}

func testIdle(f *fixture) {
	f.start(withImages)
	from := f.log.Position()
	f.app.Run(f, "elsewhere", `{"insert": "c", "documents": [{"_id": 1}]}`)
	f.expect()
	f.equal(f.log.Position().Commit > from.Commit, true)

	at := timestamp(f.now().Commit)
	f.run(`{"insert": "c", "documents": [{"_id": 1}]}`)
	f.open(must(f.db.FromDebezium(f.Context(), map[string]any{"sec": json.Number(fmt.Sprint(at.T)), "ord": json.Number(fmt.Sprint(at.I))})))
	f.expect(`insert {"_id": 1}`)
	token := f.log.(*log).stream.ResumeToken()
	for _, form := range []string{token.Lookup("_data").StringValue(), text(must(json.Marshal([]byte(token))))} {
		f.equal(must(f.db.FromDebezium(f.Context(), map[string]any{"resume_token": form})).Commit, f.log.Position().Commit-1)
	}
}

func testRenames(f *fixture) {
	f.start(withImages, `{"create": "new"}`, `{"create": "series", "timeseries": {"timeField": "t"}}`, `{"create": "v", "viewOn": "c"}`)
	entries := must(f.db.Tables(f.Context()))
	f.equal([]any{len(entries), entries[2].Problem != nil}, []any{3, true})
	f.app.Run(f, "admin", `{"renameCollection": "renames.new", "to": "renames.c", "dropTarget": true}`)
	f.equal(must(f.db.Tables(f.Context()))[0].Stamp, entries[1].Stamp)
	f.run(`{"dropDatabase": 1}`, `{"insert": "c", "documents": [{"_id": 1}]}`)
	f.expect("c: a collection was renamed to it", `insert {"_id": 1}`)
}

func testPrivileges(f *fixture) {
	f.run(withImages, `{"createUser": "app", "pwd": "right", "roles": []}`)
	if f.real != nil { // Authentication is not recorded.
		_, err := Open(f.Context(), &capture.Options{URL: f.url("app:hunter2", "rights")})
		wantError[*capture.Finding](f.T, err, "rejected the password")
	}

	f.options.URL = f.url("app:right", "rights")
	f.connect()
	f.equal(must(f.db.Check(f.Context()))[0].Repair, `db.getSiblingDB("rights").grantRolesToUser("app", [{role: "read", db: "rights"}])`)
	f.run(`{"grantRolesToUser": "app", "roles": [{"role": "read", "db": "rights"}]}`)
	f.equal(must(f.db.Check(f.Context())), "[]")
	f.options.Schemas = capture.List{}
	f.equal(strings.Contains(must(f.db.Check(f.Context()))[0].Repair, "readAnyDatabase"), true)
}

// The change has the value twice, which is more than a document can hold.
func testLarge(f *fixture) {
	f.options.Tables = only(`large\.c`) // It must also pass the stages that filter the stream.
	f.start(withImages, `{"insert": "c", "documents": [{"_id": 1}]}`)
	large := strings.Repeat("x", 9<<20)
	f.run(set("c", `{"v": "`+large+`"}`))
	f.expect(`update {"_id": 1,"v": "` + large + `"}`)
}

func testGap(f *fixture) {
	f.connect()
	from := f.now()
	_, err := f.db.Open(f.Context(), position(from.Commit+1<<50), nil)
	f.equal(errors.As(err, new(*capture.GapError)), true)

	if f.real != nil {
		proc.Eventually(f, 2*time.Minute, "the oplog passes the position", func() (bool, string) {
			f.real.Run(f, f.name, `{"insert": "c", "documents": [{"v": "`+strings.Repeat("x", 1<<20)+`"}]}`)
			f.real.Run(f, f.name, `{"drop": "c"}`)
			f.real.Run(f, "admin", `{"fsync": 1}`)
			first, err := f.real.Client.Database("local").Collection("oplog.rs").FindOne(f.Context(), bson.D{}).Raw()
			return err == nil && commitOf(first.Lookup("ts").Timestamp()) > from.Commit, fmt.Sprint(err)
		})
	}

	_, err = f.db.Open(f.Context(), from, nil)
	wantError[*capture.GapError](f.T, err, from.Text, "starts at Timestamp(", "replSetResizeOplog")

	quiet := f.now() // The last change has left the oplog, but the position has not.
	quiet.Resume = anchor{commit: from.Commit, id: capture.TableID{Schema: f.name, Name: "c"}}.String()
	f.open(quiet)

	f.run(`{"createUser": "app", "pwd": "right", "roles": ["read"]}`) // This user may not read the oplog itself.
	f.options.URL = f.url("app:right", f.name)
	f.connect()
	_, err = f.db.Open(f.Context(), from, nil)
	wantError[*capture.GapError](f.T, err, from.Text, "starts later")
}

// wantError checks that err is an E whose text contains all the parts.
func wantError[E error](t *testing.T, err error, parts ...string) {
	t.Helper()
	e, ok := errors.AsType[E](err)
	if !ok || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(err.Error(), p) }) {
		t.Errorf("got %T %v, want %T with %q", err, err, e, parts)
	}
}
