package dashboards

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
)

func TestParse(t *testing.T) {
	t.Parallel()
	d, err := Parse([]byte("title: 2024\ntiles:\n  - {title: Revenue, chart: number, sql: SELECT sum(total) FROM silver.orders, unit: €}\n"))
	if err != nil || d.Title != "2024" || len(d.Tiles) != 1 || d.Tiles[0].Unit != "€" {
		t.Fatalf("%+v, %v", d, err)
	}

	text, err := d.text()
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Parse([]byte(text)); err != nil || again.Tiles[0] != d.Tiles[0] {
		t.Errorf("as JSON it is %+v, %v", again, err)
	}

	for _, c := range []struct{ name, text, want string }{
		{"nothing", "", "empty"},
		{"no YAML", "title: [", "line 1"},
		{"two documents", "title: a\ntiles: []\n---\ntitle: b\n", "there is text after"},
		{"a list", "- a", "line 1: a dashboard must be a mapping"},
		{"an unknown field", "title: a\nowner: b\n", `line 2: a dashboard has no field "owner"; use one of: range, tiles, title`},
		{"an unknown member of a tile", "title: a\ntiles:\n- title: x\n  query: b\n",
			`line 4: a tile has no field "query"; use one of: by, chart, sql, title, unit, width, x, y`},
		{"a member twice", "title: a\ntitle: b\n", `line 2: "title" appears twice`},
		{"no title, no tiles", "tiles: []", "no title\nthe dashboard has 0 tiles"},
		{"all mistakes at once", "title: a\ntiles:\n- {title: One, chart: pie, sql: SELECT 1}\n- {chart: table, sql: SELECT FROM silver.a}",
			"tile 1 (One): chart is \"pie\"; use one of: number, line, area, bar, table\ntile 2: "},
		{"the place in the SQL", `{"title": "a", "tiles": [{"chart": "table", "sql": "SELECT a FRM silver.a"}]}`, "(at character"},
		{"an axis of a number", `{"title": "a", "tiles": [{"chart": "number", "x": "a", "sql": "SELECT 1"}]}`, "apply to line, area and bar"},
		{"a width", "title: a\ntiles:\n- {width: 13}", `line 3: width is "13"; use a number from 1 to 12`},
		{"a width in words", "title: a\ntiles:\n- {width: half}", `width is "half"`},
		{"a range", "title: a\nrange: 1 week", `range is "1 week"; use`},
		{"a list in a list", "title: a\ntiles:\n- {y: [[a]]}", "line 3: expected a string"},
		{"the place behind $from", "title: a\ntiles: [{chart: table, sql: SELECT $from + ) FROM a}]", "(at character 16"},
		{"too much", "title: " + strings.Repeat("a", maxBytes), "at most 64 KB"},
	} {
		if _, err := Parse([]byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %s", c.name, err, c.want)
		}
	}
}

// TestKeptForms parses dashboards in every form that clusters have ever stored.
func TestKeptForms(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"kept.json", "kept-range.json"} {
		b, err := os.ReadFile(filepath.Join("testdata", file))
		if err != nil {
			t.Fatal(err)
		}

		d, err := Parse(b)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := d.text(); err != nil || text != strings.TrimSpace(string(b)) {
			t.Errorf("%v\n%s\nis not\n%s", err, text, b)
		}
	}
}

// TestKeptTilesDrawAsBefore checks that the event for a stored tile has the members that pages of earlier releases read.
func TestKeptTilesDrawAsBefore(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile(filepath.Join("testdata", "kept.json"))
	if err != nil {
		t.Fatal(err)
	}

	d, err := stored(cluster.Dashboard{Spec: string(b)})
	if err != nil {
		t.Fatal(err)
	}
	cols := []column{{"day", "time"}, {"country", "text"}, {"orders", "number"}, {"revenue", "number"}}
	b, err = json.Marshal(eventOf(1, d.Tiles[1], &answer{columns: cols}))
	if err != nil || !strings.HasSuffix(string(b), `"x":"day","y":"orders","measures":["orders"],"by":"country"}`) {
		t.Errorf("%s, %v", b, err)
	}
}

// TestMeasuresAsList checks that a list is stored as a string, which nodes of every release can read.
func TestMeasuresAsList(t *testing.T) {
	t.Parallel()
	d, err := Parse([]byte("title: a\ntiles: [{chart: bar, y: [orders, revenue], sql: SELECT 1}]"))
	if err != nil || d.Tiles[0].Y != "orders, revenue" {
		t.Errorf("%+v, %v", d, err)
	}
}

func TestFromIsAWord(t *testing.T) {
	t.Parallel()
	const others = "'$from', 'it''s $from', \"$from\", `$from`, a$from, $fromage -- it's $from\n"
	if got := (Tile{SQL: "$from, " + others + "$FROM"}).query("X"); got != "X, "+others+"X" {
		t.Error(got)
	}
}

func TestFit(t *testing.T) {
	t.Parallel()
	cols := []column{{"day", "time"}, {"country", "text"}, {"orders", "number"}, {"round(total, 2)", "number"}}
	for _, c := range []struct {
		tile Tile
		want string // x, the measures and by, or a part of the error
	}{
		{Tile{Chart: "line"}, "day orders+round(total, 2) "},
		{Tile{Chart: "line", By: "Country", Y: "orders"}, "day orders country"},
		{Tile{Chart: "line", Y: "round(total, 2)"}, "day round(total, 2) "},
		{Tile{Chart: "line", Y: "round(total, 2), Orders,orders"}, "day round(total, 2)+orders "},
		{Tile{Chart: "line", Y: "orders, country"}, "y is country, which is not a number"},
		{Tile{Chart: "bar", X: "country"}, "country orders+round(total, 2) "},
		{Tile{Chart: "area", X: "orders"}, "orders round(total, 2) "},
		{Tile{Chart: "line", X: "country"}, "set chart to bar"},
		{Tile{Chart: "bar", Y: "country"}, "is not a number"},
		{Tile{Chart: "bar", Y: "orders, total"}, `y is "total", but the query has the columns day, country, orders, round(total, 2)`},
		{Tile{Chart: "number"}, "  "},
	} {
		got, err := c.tile.fit(cols)
		text := got.X + " " + strings.Join(got.Measures, "+") + " " + got.By
		if err != nil {
			text = err.Error()
		}
		if (err == nil && text != c.want) || (err != nil && !strings.Contains(text, c.want)) {
			t.Errorf("%+v: %s, want %s", c.tile, text, c.want)
		}
	}

	if _, err := (Tile{Chart: "bar"}).fit(cols[:2]); err == nil {
		t.Error("a chart without a number is drawn")
	}
}
