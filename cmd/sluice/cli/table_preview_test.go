package cli

import (
	"encoding/json"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

func TestPreviewAndDiff(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a", "shop.b")
	for id := 4; id <= 40; id++ {
		s.insert("shop.a", id)
	}
	s.run(0, "connector create shop topics=shop.a,shop.b commit.interval.ms=50")
	s.awaitRows("silver/shop.a", 40)
	table, epochs := s.table("silver/shop.a"), s.epochs("shop", 4)
	preview := "table rebuild " + table + " --preview "

	s.run(0, preview, "the same 40 rows")
	s.run(0, preview+"silver.scd.type=2 silver.columns.exclude=mail", `mail \(string\) is only in the table`,
		"__END_AT .* only in the preview")
	s.run(1, preview+"silver.keys=uuid", `no column "uuid"`)
	s.run(0, preview+"silver.filter=after.id/(after.id-7)>=-9", "0 changed, 1 removed", "1 records would be dead letters", "division by zero")
	s.run(1, preview+"silver.filter=after.(", "configuration silver.filter")
	s.run(1, preview+"silver.kees=id", "did you mean")
	s.run(0, preview+"transforms=x transforms.x.type=ReplaceField$Value transforms.x.exclude=code", "code .* only in the table",
		"sluice connector put shop --patch transforms=x")
	_ = filepath.WalkDir(table, func(path string, d fs.DirEntry, _ error) error {
		if d != nil && !d.IsDir() && strings.Contains(strings.TrimPrefix(path, table), "preview") {
			t.Errorf("%s was left behind", path)
		}
		return nil
	})

	const settings = "silver.filter=after.id>10 silver.columns.mask=mail silver.columns.mask.salt=pepper"
	out := s.run(0, preview+"--keep "+settings, `by the key \(id\): 30 changed, 10 removed, 0 added`,
		`mail +30 +\{"id":\d+\} +"m\d+@example.com" +"[0-9a-f]+…`, "!\ncode ", "!pepper")
	s.restarted(epochs, s.epochs("shop", 4), "")
	if props := s.config("shop"); len(props) != 4 {
		t.Errorf("a preview has changed the configuration: %v", props)
	}
	kept := regexp.MustCompile(`kept in (\S+)`).FindStringSubmatch(out)[1]

	// The result does not depend on how many rows fit in memory.
	present, made := s.snapshot(table), s.snapshot(kept)
	d, err := rows.Diff(t.Context(), present, made, rows.DiffOptions{
		Columns:    []string{"id", "mail", "code"},
		Key:        []string{"id"},
		MemoryRows: 25,
	})
	if err != nil || d.Changed != 30 || d.OnlyA != 40 || d.OnlyB != 30 || len(d.Columns) != 1 || d.Columns[0].Rows != 30 {
		t.Fatalf("%+v, %v", d, err)
	}

	for _, x := range d.Columns[0].Examples {
		if id := strings.Trim(x.Key, `{"id:}`); x.A != `"m`+id+`@example.com"` || len(x.B) != 66 {
			t.Errorf("example %+v", x)
		}
	}

	// The rebuild gives what the preview has shown.
	s.run(0, "table rebuild --yes "+table+" "+settings, "30 rows")
	s.run(0, "table diff "+table+" "+kept, "the same 30 rows")
	var answer struct {
		Changed int
		Columns []struct{ Name string }
	}

	out = s.run(3, "table diff --output json --columns id,code,mail --key code "+s.table("silver/shop.b")+" "+table)
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&answer); err != nil || answer.Changed != 0 || answer.Columns == nil {
		t.Errorf("%+v, %v", answer, err)
	}
}

func (s *shop) snapshot(target string) *delta.Snapshot {
	s.t.Helper()
	t, err := openTable(s.t.Context(), target)
	if err != nil {
		s.t.Fatal(err)
	}
	return t.Cached()
}
