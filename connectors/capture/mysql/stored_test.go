package mysql

import (
	"testing"
)

// The progress of running sources has these texts.
func TestStoredFormats(t *testing.T) {
	const resumed = `{"v":1,"server":"7","file":"b.000003","pos":120,"created":1790000000,"gtids":"0-7-9","skipUntil":"3298534883500"}`
	r, err := parseResume(resumed)
	if want := (resume{1, "7", place{"b.000003", 120}, 1790000000, "0-7-9", 3<<40 + 172, "", 0}); err != nil || r != want {
		t.Errorf("got %+v, %v", r, err)
	}
	if p := r.position(place{"b.000003", 150}); p.Resume != resumed || p.Commit != 3<<40+150 || p.Text != "b.000003:150" {
		t.Errorf("got %+v", p)
	}

	const later = `{"v":1,"server":"7","file":"b.000003","pos":120,"created":1790000000,"dropped":"0a1b2c3d","judged":1790000005}`
	r, err = parseResume(later)
	if err != nil || r.Dropped != "0a1b2c3d" || r.Judged != 1790000005 || r.position(r.place).Resume != later {
		t.Errorf("got %+v, %v", r, err)
	}

	for _, text := range []string{"", `{"v":2,"file":"b.1"}`, `{"lsn":1}`} {
		if _, err := parseResume(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}

	table := tableInfo{columns: []columnInfo{{name: "id", kind: kindInteger, size: 4, declared: "int(11)"},
		{name: "v", nullable: true, declared: "varchar(300)", charset: "latin1"}}}
	table.primary = []string{table.columns[0].name}
	if got, want := table.stamp(&emptyColumns{}), "1:UGc5v5na0oIAAAKEO2RrX0Bq7iwBAQ"; got != want {
		t.Errorf("the stamp is %s, want %s", got, want)
	}

	s := scan{at: cursor{Version: cursorVersion, Order: "id int ;", After: [][]byte{[]byte("12")}}}
	if got, want := s.Cursor(), `{"v":1,"order":"id int ;","after":["MTI="]}`; got != want {
		t.Errorf("the cursor is %s, want %s", got, want)
	}
}

func TestOnlyLabelsAtTheEndOfAnEnumNeedNoCopy(t *testing.T) {
	d := &database{stamped: map[string]*tableInfo{}}
	stamp := func(declared, charset string) string {
		e := columnInfo{column: column{name: "e", kind: kindEnum}, declared: declared, charset: charset}
		table := &tableInfo{columns: []columnInfo{{column: column{name: "id", kind: kindInteger, size: 4}}, e}}
		text := table.stamp(&emptyColumns{})
		d.stamped[text] = table
		return text
	}

	const retyped = "column e has another type"
	for _, c := range []struct{ old, now, charset, want string }{
		{`enum('a','b')`, `enum('a','b','c')`, "latin1", ""},
		{`enum('a')`, `enum('a','b','c','')`, "latin1", ""},
		{`enum('a,b','it''s','\\')`, `enum('a,b','it''s','\\',')')`, "latin1", ""},
		{`enum('a','b')`, `enum('a','b','c')`, "utf8mb4", retyped},
		{`enum('a','b')`, `enum('a','x','c')`, "latin1", retyped},
		{`enum('a','b')`, `enum('a','bc')`, "latin1", retyped},
		{`enum('a','b')`, `enum('a','b'',''c')`, "latin1", retyped},
		{`enum('a','b')`, `enum('b','a','c')`, "latin1", retyped},
		{`enum('a','b')`, `enum('a','c','b')`, "latin1", retyped},
		{`enum('a','b')`, `enum('a')`, "latin1", retyped},
		{`set('a','b')`, `enum('a','b','c')`, "latin1", retyped},
	} {
		if got := d.Changed(stamp(c.old, "latin1"), stamp(c.now, c.charset)); got != c.want {
			t.Errorf("from %s to %s in %s: got %q, want %q", c.old, c.now, c.charset, got, c.want)
		}
	}
}
