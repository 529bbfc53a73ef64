package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

// columnsNode returns the client of a node with the source db. It lists some columns, or fails to if there are none.
func columnsNode(t *testing.T, columns []apitypes.Column, patches chan<- string) *restClient {
	served := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPatch:
			patches <- r.URL.Path + " " + string(expect.Must(io.ReadAll(r.Body)))
		case r.URL.Path == "/connectors/db/config":
			fmt.Fprint(w, `{"connector.class":"io.debezium.connector.postgresql.PostgresConnector"}`)
		case strings.HasSuffix(r.URL.Path, "/config"):
			fmt.Fprint(w, `{"silver.columns.mask.salt":"s","topic.override.t.silver.columns.mask":"own"}`)
		case columns == nil:
			http.Error(w, `{"error_code":400,"message":"damaged"}`, http.StatusBadRequest)
		default:
			fmt.Fprintf(w, "%s", expect.Must(json.Marshal(columns)))
		}
	}))

	t.Cleanup(served.Close)
	return &restClient{base: served.URL, http: served.Client(), server: &server{}}
}

func TestADecisionReachesEveryListOfTheOnlySink(t *testing.T) {
	t.Parallel()

	const patched = `/connectors/a/config {"silver.columns.mask":"m,n","topic.override.t.silver.columns.mask":"own,m,n"}`

	for _, c := range []struct {
		connector      string
		columns        []apitypes.Column
		problem, patch string
	}{
		{"db", []apitypes.Column{{Sink: "a"}, {Sink: "a"}}, "", patched},
		{"db", []apitypes.Column{{Sink: "a"}, {Sink: "b"}}, "with one of a, b", ""},
		{"db", []apitypes.Column{}, "its columns are unknown", ""},
		{"db", nil, "damaged", ""},
		{"a", nil, "", patched},
	} {
		a, patches := &app{Out: io.Discard, Err: io.Discard}, make(chan string, 1)
		err := a.decideColumns(t.Context(), columnsNode(t, c.columns, patches), c.connector, columnDecisions{mask: []string{"m", "n"}})
		close(patches)

		expect.Error(t, err, c.problem, c)
		expect.Contains(t, <-patches, c.patch, c)
	}
}

func TestTheListOfColumnsNamesSinksAndHiddenMembers(t *testing.T) {
	t.Parallel()

	var out strings.Builder
	columns := []apitypes.Column{{Sink: "a", Topic: "t", Silver: "shown", Members: []string{"u.m", "u.n"}}, {Sink: "b", Topic: "t"}}
	expect.NoError(t, (&app{Out: &out}).printSinkColumns(t.Context(), columnsNode(t, columns, nil), "db"))

	for _, part := range []string{"t in a", "t in b", "shown, except u.m, u.n"} {
		expect.Contains(t, out.String(), part)
	}
}

func TestEveryEntryOfADecisionIsChecked(t *testing.T) {
	t.Parallel()

	const id = "20250131-100000-a"
	expect.Error(t, columnDecisions{mask: []string{"a", "b*", "c"}}.validate(nil), "b* would mask nothing")
	expect.Error(t, columnDecisions{lift: []string{id, "b", id}}.validate(nil), "b is not the ID")
	expect.Equal(t, len(columnDecisions{mask: []string{"a", "b"}}.warnings(nil)), 2)
}
