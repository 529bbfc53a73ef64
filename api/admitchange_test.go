package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyMembersCanBeChangedWhileChangesAreRefused(t *testing.T) {
	t.Parallel()
	s := New(Options{
		AdmitChange: func(context.Context) error { return cluster.Errorf(cluster.ErrConflict, "n3 is too old") },
	})

	for _, request := range [][2]string{
		{http.MethodDelete, "/connectors/c/offsets"},
		{http.MethodPut, "/connectors/c/config"},
		{http.MethodPost, "/sluice/v1/connectors/c/rebuild"},
	} {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), request[0], request[1], nil))
		expect.Equal(t, w.Code, http.StatusConflict, request)
		expect.Contains(t, w.Body.String(), "n3 is too old")
	}

	expect.NoError(t, s.admitChange(httptest.NewRequestWithContext(t.Context(), http.MethodDelete, "/sluice/v1/cluster/members/n3", nil)))
}
