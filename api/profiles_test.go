package api

import (
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"testing"
)

const gzipped = "\x1f\x8b"

func TestProfilesAreForAdmins(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	for _, c := range []struct {
		who, path string
		status    int
		has       string
	}{
		{"works", "", 403, "admin"},
		{"works", "heap", 403, "admin"},
		{"rules", "", 200, "heap\n"},
		{"rules", "heap?gc=1", 200, gzipped},
		{"rules", "goroutine?debug=1", 200, "TestProfilesAreForAdmins"},
		{"rules", "cmdline", 404, "the profiles are"},
		{"rules", "heap?seconds=5", 400, "-base"},
		{"rules", "heap?debug=yes", 400, "from 0 to 2"},
		{"rules", "profile?seconds=61", 400, "from 1 to 60"},
	} {
		if w := sent(s, http.MethodGet, "/debug/pprof/"+c.path, c.who); w.Code != c.status || !strings.Contains(w.Body.String(), c.has) {
			t.Errorf("%s asks for %q: %d %.200q", c.who, c.path, w.Code, w.Body)
		}
	}
}

// TestCPUProfile checks that there is one CPU profile at a time.
func TestCPUProfile(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	ours := pprof.StartCPUProfile(io.Discard) == nil // otherwise it is that of go test -cpuprofile
	if w := sent(s, http.MethodGet, "/debug/pprof/profile?seconds=1", "rules"); w.Code != http.StatusConflict {
		t.Errorf("during another profile: %d %.200q", w.Code, w.Body)
	}
	if !ours {
		return
	}

	pprof.StopCPUProfile()
	if w := sent(s, http.MethodGet, "/debug/pprof/profile?seconds=1", "rules"); w.Code != 200 || !strings.HasPrefix(w.Body.String(), gzipped) {
		t.Errorf("%d %.200q", w.Code, w.Body)
	}
}

// TestProfilesOfAnOpenNode checks that a node without rules gives profiles only to programs on its machine.
func TestProfilesOfAnOpenNode(t *testing.T) {
	t.Parallel()
	s := New(Options{})

	for _, c := range []struct {
		from, host, header, value string
		status                    int
	}{
		{"127.0.0.1:1", "localhost:8083", "Accept", "*/*", 200},
		{"192.0.2.1:1", "localhost:8083", "Accept", "*/*", 403},
		{"127.0.0.1:1", "lake.example", "Accept", "*/*", 403},
		{"127.0.0.1:1", "localhost:8083", "X-Forwarded-For", "192.0.2.1", 403},
		{"127.0.0.1:1", "localhost:8083", "Sec-Fetch-Site", "cross-site", 403},
	} {
		r, w := httptest.NewRequest(http.MethodGet, "/debug/pprof/threadcreate", nil), httptest.NewRecorder()
		r.RemoteAddr, r.Host = c.from, c.host
		r.Header.Set(c.header, c.value)
		s.ServeHTTP(w, r)
		if w.Code != c.status {
			t.Errorf("%+v: %d %.200q", c, w.Code, w.Body)
		}
	}
}
