package sql

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// TestByKey checks that a query for a complete key reads the row at the position that the finder returns, and searches
// the files if that position is wrong.
func TestByKey(t *testing.T) {
	t.Parallel()
	local, err := file.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer local.Close()
	t.Run("on a disk", func(t *testing.T) { byKey(t, local) })
	t.Run("in a store", func(t *testing.T) { byKey(t, mem.New("lake")) })
}

// remove deletes a row of a file.
func remove(t *testing.T, tab *delta.Table, path string, row uint64) {
	t.Helper()
	ctx := context.Background()
	s := tab.Cached()
	a, ok := s.File(path)
	if !ok {
		t.Fatalf("there is no file %s", path)
	}

	d, _, err := dv.Write(ctx, tab.Bucket(), tab.Path(), []*roaring64.Bitmap{roaring64.BitmapOf(row)})
	if err != nil {
		t.Fatal(err)
	}
	c := tab.NewCommit(s)
	c.SetDV(a, d[0])
	if out := c.Do(ctx); out.Err != nil {
		t.Fatal(out.Err)
	}
}

func byKey(t *testing.T, b objstore.Bucket) {
	ctx := context.Background()
	tab, err := delta.Create(ctx, b, "silver/a", delta.CreateOptions{
		Schema: fields("id long, part string, n long"),
		Configuration: map[string]string{
			propKeys:            `["part","id"]`,
			delta.PropEnableDVs: "true",
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	addRows(t, tab, "1|a|10\n2|a|20\n3|b|30")
	addRows(t, tab, "4|b|40\n5|b|50")
	addRows(t, tab, "4|b|44\n6|b|60")
	remove(t, tab, "f2.parquet", 0) // an index that does not know of this would still return row 4
	asked := 0
	var place rows.Place
	var fails error
	find := func(_ context.Context, s *delta.Snapshot, key []connectors.Value) (rows.Place, error) {
		asked++
		if !slices.EqualFunc(key, []connectors.Value{connectors.Text("b"), connectors.Int(schema.Long, 4)}, connectors.Value.Equal) {
			t.Errorf("asked for %+v", key)
		}
		return place, fails
	}

	const whole = "SELECT n FROM silver.a WHERE id = 4 AND 'b' = part"
	for _, c := range []struct {
		name, text string
		place      rows.Place
		fails      error
		asked      int
		want       string
	}{
		{"found", whole, rows.Place{Version: 4, File: "f1.parquet", Row: 0}, nil, 1, "40"},
		{"found, and left out", whole + " AND n > 40", rows.Place{Version: 4, File: "f1.parquet", Row: 0}, nil, 1, ""},
		{"counted", "SELECT count(*) FROM silver.a WHERE id = 4 AND part = 'b'", rows.Place{Version: 4, File: "f1.parquet"}, nil, 1, "1"},
		{"at the version that is asked for", "SELECT n FROM silver.a AS OF 4 WHERE id = 4 AND part = 'b'",
			rows.Place{Version: 4, File: "f1.parquet"}, nil, 1, "40"},
		{"there is none", whole, rows.Place{Version: 4}, nil, 1, ""},
		{"another row is there", whole, rows.Place{Version: 4, File: "f1.parquet", Row: 1}, nil, 1, "40"},
		{"another file has it", whole, rows.Place{Version: 4, File: "f0.parquet", Row: 1}, nil, 1, "40"},
		{"the row that is there was deleted", whole, rows.Place{Version: 4, File: "f2.parquet"}, nil, 1, "40"},
		{"a row past the last", whole, rows.Place{Version: 4, File: "f1.parquet", Row: 99}, nil, 1, "40"},
		{"a file that is not there", whole, rows.Place{Version: 4, File: "gone"}, nil, 1, "40"},
		{"of an older version", whole, rows.Place{Version: 1}, nil, 3, "40"},
		{"of one that nobody else sees", whole, rows.Place{Version: 5}, nil, 1, "40"},
		{"an older version is asked for", "SELECT count(*) FROM silver.a AS OF 1 WHERE id = 4 AND part = 'b'",
			rows.Place{Version: 4, File: "f1.parquet"}, nil, 1, "0"},
		{"of a later version, in a file of this one", whole, rows.Place{Version: 5, File: "f1.parquet"}, nil, 1, "40"},
		{"no answer", whole, rows.Place{}, errors.New("busy"), 1, "40"},
		{"a part of the key", "SELECT n FROM silver.a WHERE id = 4", rows.Place{Version: 4}, nil, 0, "40"},
		{"one of several", "SELECT n FROM silver.a WHERE id = 4 AND part = 'b' OR id = 1", rows.Place{Version: 4}, nil, 0, "10;40"},
		{"NULL", "SELECT n FROM silver.a WHERE id = NULL AND part = 'b'", rows.Place{Version: 4}, nil, 0, ""},
	} {
		asked, place, fails = 0, c.place, c.fails
		got, err := answer(Lake{Bucket: b}, c.text, Options{Find: find})
		slices.Sort(got)
		if err != nil || strings.Join(got, ";") != c.want || asked != c.asked {
			t.Errorf("%s: %q, %v, asked %d times; want %q, %d times", c.name, got, err, asked, c.want, c.asked)
		}
	}

	// No other file is read for a row that is where it should be.
	if err := b.Delete(ctx, "silver/a/f2.parquet"); err != nil {
		t.Fatal(err)
	}
	for _, version := range []int64{4, 5} {
		place, fails = rows.Place{Version: version, File: "f1.parquet", Row: 0}, nil
		if got, err := answer(Lake{Bucket: b}, whole, Options{Find: find}); err != nil || !slices.Equal(got, []string{"40"}) {
			t.Errorf("without the other files, with a place in version %d: %q, %v", version, got, err)
		}
	}
}
