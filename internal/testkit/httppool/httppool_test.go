package httppool

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestMain(m *testing.M) {
	Protect()
	m.Run()
}

func TestClosingAServerKeepsTheConnectionsToAnother(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Header().Set("Client", r.RemoteAddr) }))
	defer server.Close()

	clientAddress := func() string {
		answer := expect.Must(http.Get(server.URL))
		defer answer.Body.Close()
		return answer.Header.Get("Client")
	}

	// On a busy machine, the transport may give up a connection by itself.
	for range 20 {
		before := clientAddress()
		httptest.NewServer(http.NotFoundHandler()).Close()
		if clientAddress() == before {
			return
		}
	}
	t.Error("no connection has survived")
}
