package blob

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
)

// openGCS opens a lake at a server that answers as f does.
func openGCS(t *testing.T, f http.HandlerFunc) *GCS {
	t.Helper()
	srv := httptest.NewServer(f)
	t.Cleanup(srv.Close)
	t.Setenv("STORAGE_EMULATOR_HOST", strings.TrimPrefix(srv.URL, "http://"))
	b, err := OpenGCS(t.Context(), &url.URL{Scheme: "gs", Host: "bucket", Path: "/lake"})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestOutcomeOnGCS: a conditional write is sent once, and its error says whether it may have taken effect.
func TestOutcomeOnGCS(t *testing.T) {
	asked, status := 0, 0
	b := openGCS(t, func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			t.Error(err)
		}
		asked++
		if r.URL.Query().Get("ifGenerationMatch") != "0" {
			t.Errorf("the condition is not sent: %s", r.URL)
		}
		w.WriteHeader(status)
	})

	for _, c := range []struct {
		status int
		want   error
	}{
		{http.StatusPreconditionFailed, objstore.ErrExists},
		{http.StatusForbidden, objstore.ErrPermission},
		{http.StatusServiceUnavailable, objstore.ErrUnknownOutcome},
		{http.StatusBadGateway, objstore.ErrUnknownOutcome},
	} {
		asked, status = 0, c.status
		if err := b.PutIfAbsent(t.Context(), "a", []byte("x")); !errors.Is(err, c.want) || asked != 1 {
			t.Errorf("%d: %v after %d requests, want %v after one", c.status, err, asked, c.want)
		}
	}
}

// TestSumsOfGCS: bytes that were changed on their way are not taken for the object.
func TestSumsOfGCS(t *testing.T) {
	text := "numbers 123"
	b := openGCS(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Add("X-Goog-Hash", "crc32c="+sumOf([]byte("numbers 123")))
		w.Header().Add("X-Goog-Hash", "md5=x")
		_, _ = io.WriteString(w, text)
	})
	if got, err := b.Get(t.Context(), "a"); err != nil || string(got) != text {
		t.Errorf("%q %v", got, err)
	}

	text = "numbers 124"
	if got, err := b.Get(t.Context(), "a"); err == nil || !strings.Contains(err.Error(), "checksum") {
		t.Errorf("%q %v", got, err)
	}
}

// TestParametersOfGCS: a wrong parameter of a URL is named.
func TestParametersOfGCS(t *testing.T) {
	t.Setenv("STORAGE_EMULATOR_HOST", "127.0.0.1:1") // nothing is asked of it
	for query, want := range map[string]string{
		"anonymous=true&access_id=-&private_key_path=x": "",
		"anonymous=perhaps":                             "anonymous=perhaps",
		"region=x":                                      `unknown parameter "region"`,
	} {
		_, err := OpenGCS(t.Context(), &url.URL{Scheme: "gs", Host: "bucket", RawQuery: query})
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", query, err)
		}
	}
}

// TestNoBucketOnGCS checks that listing a missing bucket returns an error with its name.
func TestNoBucketOnGCS(t *testing.T) {
	b := openGCS(t, http.NotFound)
	for info, err := range b.List(t.Context(), "", "") {
		if !errors.Is(err, objstore.ErrNotFound) || !strings.Contains(err.Error(), "list gs://bucket/lake: there is no such bucket") {
			t.Errorf("%v %v", info, err)
		}
	}
}
