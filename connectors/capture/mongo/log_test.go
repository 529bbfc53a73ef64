package mongo

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/mongoserver"
)

func insert(collection string, documents ...string) string {
	return `{"insert": "` + collection + `", "documents": [` + strings.Join(documents, ", ") + `]}`
}

func deleteAll(collection string) string {
	return `{"delete": "` + collection + `", "deletes": [{"q": {}, "limit": 0}]}`
}

// write runs a command, and returns its cluster time.
func (f *fixture) write(command string) bson.Timestamp {
	f.Helper()
	seconds, increment := mongoserver.Document(f.app.Run(f, f.name, command)).Lookup("operationTime").Timestamp()
	return bson.Timestamp{T: seconds, I: increment}
}

// failNext makes the server answer the reader's next command of that name with an error.
func (f *fixture) failNext(command string, code int) {
	f.Helper()
	f.app.Run(f, "admin", fmt.Sprintf(`{"configureFailPoint": "failCommand", "mode": {"times": 1},
		"data": {"failCommands": [%q], "errorCode": %d, "appName": "sluice %s"}}`, command, code, f.name))
}

// nextError reads the log until it fails.
func (f *fixture) nextError() error {
	for range 100 {
		if _, err := f.log.Next(f.Context()); err != nil {
			return err
		}
	}
	return nil
}

// changes returns the events with rows up to the end of the log, as texts.
func (f *fixture) changes(describe func(*capture.Event) string) (all []string) {
	f.read(func(e *capture.Event) {
		if e.Table != nil {
			all = append(all, describe(e))
		}
	})
	return all
}

// testKeys checks that a document has the same key in each operation and in a cut.
func testKeys(f *fixture) {
	f.start(withImages)
	table := capture.Table{
		ID:       capture.TableID{Schema: f.name, Name: "c"},
		Document: true,
		Key:      []int{0},
		Columns: []capture.Column{
			{Name: "id", Type: capture.String}, {Name: "document", Type: capture.Named("string", "io.debezium.data.Json"), Nullable: true}},
	}

	shapes := map[*capture.Table]bool{}
	defer func() { f.equal(len(shapes), 1) }() // An encoder prepares its texts once for each pointer.

	for _, c := range [][2]string{
		{`"1"`, `"1"`},
		{`{"$numberLong": "9007199254740993"}`, `{"$numberLong": "9007199254740993"}`},
		{`{"$oid": "65f2c0de5e1b2c0001a7d3f4"}`, `{"$oid": "65f2c0de5e1b2c0001a7d3f4"}`},
		{`{"b": 1, "a": 2.0}`, `{"b": 1,"a": 2.0}`},
	} {
		id, key := c[0], c[1]
		f.run(insert("c", `{"_id": `+id+`}`), `{"update": "c", "updates": [{"q": {}, "u": {"$set": {"v": 1}}}]}`)
		cut := f.cut()
		f.run(deleteAll("c"))
		s := f.scan(cut, "c", "")
		f.equal(*s.Table(), table)
		f.equal(f.ranges(s), [][]string{{key}})
		f.equal(f.changes(func(e *capture.Event) string {
			f.equal(*e.Table, table)
			shapes[e.Table] = true
			if e.Kind == capture.Delete {
				f.equal(e.After == nil, true)
				return "delete " + text(e.Before.Value(0)) + " " + string(e.Before.Value(1))
			}
			f.equal([]any{e.Before == nil, e.After.Len()}, []any{true, 2})
			return text(e.After.Value(0))
		}), []string{key, key, "delete " + key + " null"})
	}
}

func testDescriptions(f *fixture) {
	long := `["` + strings.Repeat("x", 200) + `", 2, 3]` // The server logs a shortened array as such only if that is smaller.
	f.start(withImages, insert("c", `{"_id": 1, "a": `+long+`, "b": `+long+`, "x": 1, "y": 2}`))
	update := func(u string) string { return `{"update": "c", "updates": [{"q": {}, "u": ` + u + `}]}` }
	f.run(update(`{"$set": {"n.m": "é"}}`), update(`{"$unset": {"x": 1, "y": 1}}`),
		update(`[{"$set": {"a": {"$slice": ["$a", 2]}, "b": {"$slice": ["$b", 1]}}}]`), update(`{"replaced": true}`), deleteAll("c"))
	f.equal(f.changes(func(e *capture.Event) string { return "<" + string(e.Description) + ">" }), []string{
		`<{"removedFields":null,"updatedFields":"{\"n\": {\"m\": \"é\"}}","truncatedArrays":null}>`,
		`<{"removedFields":["x","y"],"updatedFields":"{}","truncatedArrays":null}>`,
		`<{"removedFields":null,"updatedFields":"{}","truncatedArrays":[{"field":"a","size":2},{"field":"b","size":1}]}>`, "<>", "<>"})
}

// source is the part of the member source that this package fills.
type source struct {
	Collection string
	Ord        uint32
	LSID       *string
	TxnNumber  *int64
	WallTime   *int64
}

func (f *fixture) source(o capture.Origin) (s source) {
	f.Helper()
	object := []byte("{" + string(o.Members) + "}")
	var members map[string]any
	must(0, json.Unmarshal(object, &members))

	for _, field := range f.db.Dialect().Fields {
		value, ok := members[field.Name]
		if !ok || (value == nil && !field.Optional) {
			f.Errorf("%s has no value for %s", object, field.Name)
		}
	}

	f.equal(len(members), len(f.db.Dialect().Fields))
	must(0, json.Unmarshal(object, &s))
	return s
}

func testOrigins(f *fixture) {
	f.start(withImages, `{"create": "d"}`)
	f.equal(f.db.Dialect().Connector, "mongodb")
	plain := func(id string) {
		at := f.write(insert("c", `{"_id": `+id+`}`))
		f.equal(f.changes(func(e *capture.Event) string {
			s := f.source(e.Origin)
			f.equal([]any{e.Commit, e.Ordinal, len(e.Transaction)}, []any{uint64(at.T)<<32 | uint64(at.I), 1, 0})
			f.equal([]any{s.Ord, s.LSID == nil, s.TxnNumber == nil, e.Origin.Micros}, []any{at.I, true, true, *s.WallTime * 1000})
			if late := *s.WallTime/1000 - int64(at.T); late < 0 || late > 60 {
				f.Errorf("the change at %v has the wall time %d", at, *s.WallTime)
			}
			return s.Collection
		}), []string{"c"})
	}
	plain("1")

	session := must(f.app.Client.StartSession())
	defer session.EndSession(f.Context())

	var numbers []int64
	for id := range 2 {
		must(session.WithTransaction(f.Context(), func(ctx context.Context) (any, error) {
			database := f.app.Client.Database(f.name)
			must(0, database.RunCommand(ctx, mongoserver.Document(insert("d", fmt.Sprintf(`{"_id": %d}`, id)))).Err())
			return nil, database.RunCommand(ctx, mongoserver.Document(set("c", fmt.Sprintf(`{"v": %d}`, id)))).Err()
		}))

		f.equal(f.changes(func(e *capture.Event) string {
			s := f.source(e.Origin)
			f.equal(strings.HasPrefix(*s.LSID, `{"id": {"$binary": `), true)
			f.equal(string(e.Transaction), fmt.Sprint(*s.LSID, ":", *s.TxnNumber))
			numbers = append(numbers, *s.TxnNumber)
			return fmt.Sprint(s.Collection, e.Ordinal)
		}), []string{"d1", "c2"})
	}

	f.equal(numbers, []int64{numbers[0], numbers[0], numbers[0] + 1, numbers[0] + 1})
	plain("2")
}

// testLateLookUp reads updates without post-images when the server has no snapshot for them any more.
func testLateLookUp(f *fixture) {
	f.start(insert("c", `{"_id": 0}`, `{"_id": 1}`))
	for i, code := range []int{239, 246} { // SnapshotTooOld and SnapshotUnavailable
		f.run(set("c", `{"v": "early"}`), set(`c`, fmt.Sprintf(`{"v": %d}`, i)), `{"insert": "wait", "documents": [{"_id": `+fmt.Sprint(i)+`}],
			"writeConcern": {"w": "majority"}}`)
		f.failNext("find", code)
		current := fmt.Sprintf(`update {"_id": 1,"v": %d}`, i)
		f.expect(current, current, fmt.Sprintf(`insert {"_id": %d}`, i))
	}

	f.run(set("c", `{"v": "deleted"}`), `{"delete": "c", "deletes": [{"q": {"_id": 1}, "limit": 1}]}`)
	f.failNext("find", 239)
	f.expect("delete 1")

	f.run(insert("c", `{"_id": 1}`), set("c", `{"v": 1}`))
	f.failNext("find", 8)
	wantError[error](f.T, f.nextError(), "updated document of late.c")
}

// testResume checks that reading from any position yields exactly the changes after it.
func testResume(f *fixture) {
	f.run(withImages)
	at := f.write(insert("c", `{"_id": 0}`))
	f.start()
	positions, before := []capture.Position{f.log.Position()}, []int{0}
	f.equal(positions[0].Commit > commitOf(at.T, at.I), true)
	f.equal(f.log.Renumbered(), false)
	f.run(insert("c", `{"_id": 1}`), insert("c", `{"_id": 2}`), `{"create": "d"}`, insert("c", `{"_id": 3}`))
	all := []string{`insert {"_id": 1}`, `insert {"_id": 2}`, `insert {"_id": 3}`}
	read := 0
	f.read(func(e *capture.Event) {
		now := f.log.Position()
		f.equal(e.Commit, now.Commit)
		if e.Kind != capture.Boundary {
			read++
			return
		}
		f.equal(now.Commit > positions[len(positions)-1].Commit, true)
		positions = append(positions, now)
		before = append(before, read)
	})

	f.equal(read, len(all))
	for i, from := range positions {
		f.open(from)
		f.equal(f.log.Position(), from)
		f.expect(all[before[i]:]...)
	}
}

// testFilters checks the lists with a stream of the whole server. Ordinals count the changes that the lists leave out, too.
func testFilters(f *fixture) {
	f.options.Schemas = only("filters", "filters2", "admin", "config", "local")
	f.options.Tables.Exclude = only(`filters\.excluded`).Include
	f.start(withImages, `{"create": "excluded"}`)
	for _, database := range []string{"filters2", "filters3", "admin"} {
		f.app.Run(f, database, insert("c", `{"_id": 1}`))
	}
	f.run(insert("system.js", `{"_id": "f"}`), insert("excluded", `{"_id": 1}`))
	session := must(f.app.Client.StartSession())
	defer session.EndSession(f.Context())

	must(session.WithTransaction(f.Context(), func(ctx context.Context) (any, error) {
		database := f.app.Client.Database(f.name)
		must(0, database.RunCommand(ctx, mongoserver.Document(insert("excluded", `{"_id": 2}`))).Err())
		return nil, database.RunCommand(ctx, mongoserver.Document(insert("c", `{"_id": 1}`))).Err()
	}))

	got := f.changes(func(e *capture.Event) string { return fmt.Sprint(e.Table.ID, " ", e.Ordinal) })
	f.equal(got, []string{"filters2.c 1", "filters.c 2"})
	var listed []capture.TableID
	for _, e := range must(f.db.Tables(f.Context())) {
		listed = append(listed, e.ID)
	}
	f.equal(listed, "[filters.c filters2.c]")

	// A drop makes the caller read the catalog.
	at := f.write(`{"drop": "c"}`)
	var events []string
	f.read(func(e *capture.Event) {
		if e.Kind != capture.Boundary {
			events = append(events, fmt.Sprint(e.Kind, e.Commit, e.Reason))
		}
	})
	f.equal(events, []string{fmt.Sprint(capture.Altered, commitOf(at.T, at.I), "")})

	// One name in the list matches databases in any case, and a pattern matches several.
	for i, pattern := range []string{"FILTERS2", "filters[2]"} {
		f.options.Schemas = only(pattern)
		f.open(f.now())
		f.app.Run(f, "filters2", insert("c", fmt.Sprintf(`{"_id": %d}`, i+2)))
		f.expect(fmt.Sprintf(`insert {"_id": %d}`, i+2))
	}
}
