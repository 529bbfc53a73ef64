package sql

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

func TestCountComesFromTheLog(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	tab, err := delta.Create(t.Context(), b, "silver/a", delta.CreateOptions{
		Schema:        fields("id long"),
		Configuration: map[string]string{delta.PropEnableDVs: "true"},
	})
	if err != nil {
		t.Fatal(err)
	}

	addRows(t, tab, "1\n2\n3")
	addRows(t, tab, "4\n5")
	remove(t, tab, "f1.parquet", 0)
	if err := b.Delete(t.Context(), "silver/a/f0.parquet"); err != nil {
		t.Fatal(err)
	}

	check := func(text, want string) { // want is empty if the query needs the missing file
		t.Helper()
		if got, err := answer(Lake{Bucket: b}, text, Options{}); strings.Join(got, ";") != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", text, got, err, want)
		}
	}

	check("SELECT count(*) FROM silver.a", "4")
	check("SELECT count(*) + 1 FROM silver.a AS OF 2", "6")
	check("SELECT count(*) FROM silver.a AS OF 0", "0")
	check("SELECT count(*) FROM silver.a WHERE id > 1", "")
	check("SELECT count(*) FILTER (WHERE id > 1) FROM silver.a", "")
	check("SELECT count(*), count(id) FROM silver.a", "")
	uncounted := `{"add":{"path":"other.parquet","partitionValues":{},"size":100,"modificationTime":1,"dataChange":true}}`
	if err := b.Put(t.Context(), "silver/a/_delta_log/00000000000000000004.json", []byte(uncounted)); err != nil {
		t.Fatal(err)
	}
	check("SELECT count(*) FROM silver.a", "")
}
