package mongo

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

func (f *fixture) cut() capture.Cut {
	c := must(f.db.Cut(f.Context(), nil, 1, time.Minute))
	f.Cleanup(c.Close)
	return c
}

func (f *fixture) scan(c capture.Cut, collection, cursor string) capture.Scan {
	return must(c.Scan(f.Context(), 0, capture.TableID{Schema: f.name, Name: collection}, cursor))
}

// ranges returns the keys in the remaining ranges of a scan.
func (f *fixture) ranges(s capture.Scan) (all [][]string) {
	for r := must(s.Next(f.Context(), 0)); r != nil; r = must(s.Next(f.Context(), 0)) {
		var keys []string
		must(0, s.Read(f.Context(), 0, r, func(row *capture.Row) error {
			keys = append(keys, text(row.Value(0)))
			return nil
		}))
		all = append(all, keys)
	}
	return all
}

// testCursors checks that a scan goes on after its own cursor, and starts again after any other.
func testCursors(f *fixture) {
	f.start(insert("c", `{"_id": 1}`, `{"_id": 2}`, `{"_id": 3}`, `{"_id": 4}`), `{"create": "empty"}`)
	last := f.write(insert("c", `{"_id": 5}`))
	began := time.Now().UnixMicro()
	c := f.cut()
	later := f.write(insert("c", `{"_id": 6}`))
	f.equal([]bool{commitOf(last.T, last.I) < c.Commit(), c.Commit() <= commitOf(later.T, later.I)}, []bool{true, true})
	whole := [][]string{{"1", "2"}, {"3", "4"}, {"5"}}

	s := f.scan(c, "c", "")
	f.equal(f.source(s.Origin()), source{Collection: "c", Ord: uint32(c.Commit() - 1)})
	f.equal(time.UnixMicro(s.Origin().Micros).Sub(time.UnixMicro(began)).Abs() < time.Hour, true)
	atStart := s.Cursor()
	must(s.Next(f.Context(), 0))
	afterFirst := s.Cursor()
	f.equal([]any{s.Restarted(), f.ranges(s)}, []any{false, whole[1:]})

	uuid, _, _ := strings.Cut(afterFirst, " ")
	for _, test := range []struct {
		cursor    string
		restarted bool
		ranges    [][]string
	}{
		{atStart, false, whole},
		{afterFirst, false, whole[1:]},
		{uuid + " DgAAABBfaWQABQAAAAA=", false, whole[2:]}, // Running sources have stored cursors of this form, here with {_id: 5}.
		{uuid + " .", false, nil},
		{s.Cursor(), false, nil},
		{uuid + " ?", true, whole},
		{"0123 .", true, whole},
	} {
		s := f.scan(c, "c", test.cursor)
		f.equal([]any{test.cursor, s.Restarted(), f.ranges(s)}, []any{test.cursor, test.restarted, test.ranges})
	}

	s = f.scan(c, "empty", afterFirst)
	f.equal([]any{s.Restarted(), f.ranges(s)}, []any{true, [][]string{nil}})

	// A range may be larger than the server's first batch, and the caller can stop it.
	var many []string
	for id := range 150 {
		many = append(many, fmt.Sprintf(`{"_id": %d}`, id))
	}

	f.run(insert("many", many...))
	f.options.RangeRows = 1000
	c = f.cut()
	f.equal(len(f.ranges(f.scan(c, "many", ""))[0]), len(many))
	s = f.scan(c, "many", "")
	enough := errors.New("enough")
	f.equal(s.Read(f.Context(), 0, must(s.Next(f.Context(), 0)), func(*capture.Row) error { return enough }), enough)
}

// testFailures checks that errors of the server reach the caller, and that only some of them void a cut.
func testFailures(f *fixture) {
	const unknown, unauthorized = 8, 13
	f.start(insert("c", `{"_id": 1}`))
	ctx := f.Context()
	id := capture.TableID{Schema: f.name, Name: "c"}
	from := f.now()
	c := f.cut()
	_, err := c.Scan(ctx, 0, capture.TableID{Schema: f.name, Name: "gone"}, "")
	f.equal(errors.Is(err, capture.ErrVoid), true)
	s := f.scan(c, "c", "")
	for _, code := range []int{26, 175, 239, 246, unknown} {
		f.failNext("find", code)
		_, err := s.Next(ctx, 0)
		f.equal([]any{code, err != nil, errors.Is(err, capture.ErrVoid)}, []any{code, true, code != unknown})
	}

	r := must(s.Next(ctx, 0))
	f.failNext("find", unauthorized)
	err = s.Read(ctx, 0, r, nil)
	wantError[*capture.Finding](f.T, err, `user "root" may not read collection failures.c`, `{role: "read", db: "failures"}`)

	check := func() (any, error) { return f.db.Check(ctx) }
	tables := func() (any, error) { return f.db.Tables(ctx) }
	open := func() (any, error) { return f.db.Open(ctx, from, nil) }
	for _, test := range []struct {
		command string
		call    func() (any, error)
	}{
		{"listDatabases", check}, {"listCollections", check}, {"buildInfo", check}, {"ping", check}, {"aggregate", check},
		{"listDatabases", tables}, {"listCollections", tables},
		{"ping", open}, {"listDatabases", open}, {"aggregate", open},
		{"ping", func() (any, error) { return f.db.Attach(ctx) }},
		{"ping", func() (any, error) { return f.db.Cut(ctx, nil, 1, 0) }},
		{"listCollections", func() (any, error) { return c.Scan(ctx, 0, id, "") }},
		{"getMore", func() (any, error) { return nil, f.nextError() }},
	} {
		f.failNext(test.command, unknown)
		_, err := test.call()
		_, gap := errors.AsType[*capture.GapError](err)
		if !strings.Contains(fmt.Sprint(err), "failCommand") || gap || errors.Is(err, capture.ErrVoid) {
			f.Errorf("%s has failed, and the result is %T %v", test.command, err, err)
		}
	}
}

func testCatalog(f *fixture) {
	f.connect()
	findings := must(f.db.Check(f.Context()))
	f.equal([]any{len(findings), findings[0].Warning}, []any{1, true})
	wantError[*capture.Finding](f.T, &findings[0], "no collection that matches the include and exclude lists")

	f.run(`{"create": "z"}`, withImages, insert("c", `{"_id": 1}`, `{"_id": 2}`), `{"create": "a"}`,
		`{"create": "series", "timeseries": {"timeField": "t"}}`, `{"create": "v", "viewOn": "c"}`)
	var got []string
	entries := must(f.db.Tables(f.Context()))
	for _, e := range entries {
		got = append(got, fmt.Sprint(e.ID, " ", e.Key, " ", e.Rows, " ", e.Problem != nil))
	}

	f.equal(got, []string{"catalog.a [id] 0 false", "catalog.c [id] 2 false", "catalog.series [id] 0 true", "catalog.z [id] 0 false"})
	findings = must(f.db.Check(f.Context()))
	f.equal([]any{len(findings), findings[0].Table, findings[0].Warning, findings[1].Warning}, []any{2, "catalog.series", false, true})
	f.equal(findings[1].Repair, `db.getSiblingDB("catalog").runCommand({collMod: "a", changeStreamPreAndPostImages: {enabled: true}})`+"\n"+
		`db.getSiblingDB("catalog").runCommand({collMod: "z", changeStreamPreAndPostImages: {enabled: true}})`)

	f.run(`{"drop": "a"}`, `{"create": "a"}`)
	now := must(f.db.Tables(f.Context()))
	f.equal([]bool{now[0].Stamp == entries[0].Stamp, now[1].Stamp == entries[1].Stamp}, []bool{false, true})
	f.equal(f.db.Changed(entries[0].Stamp, now[0].Stamp) != "", true)
}
