package api

import (
	"testing"

	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

func TestCSVForSpreadsheets(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.server.Queries(query.Options{Catalog: sql.Lake{Bucket: mem.New("lake")}, May: query.Everybody(":8083", nil)})
	const body = `{"sql": "SELECT '=1+1' AS \"@a\", ' +x,y' AS b, -5 AS c, 'a-b' AS d"}`
	if got := w.send("POST", "/sluice/v1/sql", body, "Accept: text/csv; spreadsheet=please"); got.Code != 406 {
		t.Errorf("an unknown value: %d %s", got.Code, got.Body)
	}

	const inert = "'@a,b,c,d\n'=1+1,\"' +x,y\",-5,a-b\n"
	for accept, want := range map[string]string{
		"text/csv":                   "@a,b,c,d\n=1+1,\" +x,y\",-5,a-b\n",
		"text/csv; spreadsheet=true": inert,
		"text/csv; Spreadsheet=TRUE": inert,
		"text/csv; spreadsheet=1":    inert,
	} {
		if got := w.send("POST", "/sluice/v1/sql", body, "Accept: "+accept).Body.String(); got != want {
			t.Errorf("%s: %q", accept, got)
		}
	}
}
