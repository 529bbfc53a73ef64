package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
)

// TestWhyAuthenticates checks that the history of a row, which contains its values, needs the right to read the rows of
// the table. No role includes it.
func TestWhyAuthenticates(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	x := Explainer{Why: func(context.Context, string, map[string]string, string) (any, error) { return "secret", nil }}
	s.Explain(x)
	const path = "/sluice/v1/tables/silver%2Forders/why?key=id%3D7"
	if w := sent(s, http.MethodGet, path, ""); w.Code != http.StatusUnauthorized {
		t.Errorf("an unknown caller gets %d", w.Code)
	}

	for _, who := range []string{"stranger", "looks", "works", "rules"} {
		if w := sent(s, http.MethodGet, path, who); w.Code != http.StatusForbidden || strings.Contains(w.Body.String(), "secret") {
			t.Errorf("%s gets %d %s", who, w.Code, w.Body)
		}
	}
}

func TestWhyAsksTheNode(t *testing.T) {
	t.Parallel()
	s := New(Options{})

	s.Explain(Explainer{
		May: func(r *http.Request, table string) error {
			if table != "silver/shop.orders" {
				return errors.New("not this table")
			}
			return nil
		},
		Why: func(_ context.Context, table string, key map[string]string, at string) (any, error) {
			if key["id"] == "" {
				return nil, cluster.Errorf(cluster.ErrInvalid, "the value of id is missing")
			}
			return map[string]any{"table": table, "key": key, "at": at}, nil
		},
	})

	for path, want := range map[string]string{
		"silver%2Fshop.orders/why?key=id%3D7%3D8&key=region%3Deu&at=2026-01-31": `200 {"at":"2026-01-31","key":{"id":"7=8","region":"eu"},` +
			`"table":"silver/shop.orders"}`,
		"silver%2Fshop.orders/why?key=7":                  `400 {"error_code":400,"message":"key is \"7\": use column`,
		"silver%2Fshop.orders/why":                        `400 {"error_code":400,"message":"the value of id is missing`,
		"gold%2F..%2Fsilver%2Fshop.orders/why?key=id%3D7": `400 {"error_code":400,"message":"\"gold/../silver`,
		"silver%2Fother/why?key=id%3D7":                   `403 {"error_code":403,"message":"not this table"}`,
	} {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/sluice/v1/tables/"+path, nil))
		if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
