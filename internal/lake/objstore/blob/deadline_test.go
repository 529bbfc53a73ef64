package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/retry"
)

// openAt opens a lake of each kind at one server. params are added to the URLs.
func openAt(t *testing.T, params string, h http.HandlerFunc) map[string]objstore.Bucket {
	t.Helper()
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)

	host, none := strings.TrimPrefix(srv.URL, "http://"), filepath.Join(t.TempDir(), "none")
	for k, v := range map[string]string{
		"STORAGE_EMULATOR_HOST":       host,
		"AZURE_STORAGE_ACCOUNT":       "account",
		"AZURE_STORAGE_KEY":           "a2V5",
		"AZURE_STORAGE_SAS_TOKEN":     "",
		"AWS_CONFIG_FILE":             none,
		"AWS_SHARED_CREDENTIALS_FILE": none,
		"AWS_PROFILE":                 "",
		"AWS_EC2_METADATA_DISABLED":   "true",
		"AWS_ACCESS_KEY_ID":           "id",
		"AWS_SECRET_ACCESS_KEY":       "secret",
	} {
		t.Setenv(k, v)
	}

	at := func(scheme, query string) *url.URL {
		return &url.URL{Scheme: scheme, Host: "bucket", RawQuery: query + params}
	}
	s3, err1 := OpenS3(t.Context(), at("s3", "allow_http=true&endpoint="+srv.URL))
	gcs, err2 := OpenGCS(t.Context(), at("gs", "anonymous=true"))
	azure, err3 := OpenAzure(t.Context(), at("azblob", "protocol=http&domain="+host))
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	return map[string]objstore.Bucket{"s3": s3, "gcs": gcs, "azure": azure}
}

func create(ctx context.Context, b objstore.Bucket, size int) error {
	w, err := b.Create(ctx, "k")
	if err != nil {
		return err
	}
	_, err = w.Write(make([]byte, size))
	return errors.Join(err, w.Close())
}

func listAll(ctx context.Context, b objstore.Bucket, prefix, after string) (keys []string, err error) {
	for info, err := range b.List(ctx, prefix, after) {
		if err != nil {
			return keys, err
		}
		keys = append(keys, info.Key)
	}
	return keys, nil
}

// Every kind of request ends with a temporary error that names it, if the store never answers or stops halfway.
func TestStoreThatDoesNotAnswer(t *testing.T) {
	for _, halfway := range []bool{false, true} {
		buckets := openAt(t, "&timeout=30ms", func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if halfway && r.Method == http.MethodGet {
				w.Header().Set("Content-Length", "100")
				_, _ = io.WriteString(w, " ")
				_ = http.NewResponseController(w).Flush()
			}
			<-r.Context().Done()
		})

		ctx := t.Context()
		for kind, b := range buckets {
			ops := map[string]func() error{
				"get":   func() error { _, err := b.Get(ctx, "k"); return err },
				"range": func() error { _, err := b.ReadRange(ctx, "k", 0, 100); return err },
				"list":  func() error { _, err := listAll(ctx, b, "", ""); return err },
			}

			if !halfway {
				ops["stat"] = func() error { _, err := b.Stat(ctx, "k"); return err }
				ops["put"] = func() error { return b.Put(ctx, "k", []byte("x")) }
				ops["commit"] = func() error { return b.PutIfAbsent(ctx, "k", []byte("x")) }
				ops["create"] = func() error { return create(ctx, b, 10) }
				ops["parts"] = func() error { return create(ctx, b, 17<<20) }
				ops["delete"] = func() error { return b.Delete(ctx, "k") }
			}

			for name, op := range ops {
				err := op()
				if !retry.Temporary(err) || !strings.Contains(err.Error(), "has not answered") || !strings.Contains(err.Error(), "/bucket") ||
					errors.Is(err, objstore.ErrUnknownOutcome) != (name == "commit") {
					t.Errorf("%s, %s, halfway %t: %v", kind, name, halfway, err)
				}
			}
		}
	}
}

// A commit is sent once, whatever becomes of it: a second attempt would take the first for another writer's.
func TestCommitIsNotRepeated(t *testing.T) {
	var asked atomic.Int32
	for kind, b := range openAt(t, "", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		asked.Add(1)
		w.WriteHeader(http.StatusInternalServerError)
	}) {
		asked.Store(0)
		if err := b.PutIfAbsent(t.Context(), "k", []byte("x")); !errors.Is(err, objstore.ErrUnknownOutcome) || asked.Load() != 1 {
			t.Errorf("%s: %v after %d requests", kind, err, asked.Load())
		}
	}
}

// trickle yields a byte each second, until its context ends.
type trickle struct {
	ctx  context.Context
	left int
}

func (r *trickle) Read([]byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	time.Sleep(time.Second)
	r.left--
	return 1, r.ctx.Err()
}

func TestSlowTransferIsNotCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := watched{
			timeout: defaultTimeout,
			send: func(r *http.Request) (*http.Response, error) {
				for range 100 {
					time.Sleep(time.Second)
					_, _ = r.Body.Read(make([]byte, 1))
				}
				return &http.Response{Body: io.NopCloser(&trickle{r.Context(), 100})}, r.Context().Err()
			},
		}

		resp, err := c.Do(httptest.NewRequest(http.MethodPut, "/k", strings.NewReader(strings.Repeat("x", 100))))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()

		time.Sleep(time.Hour) // the caller's own time does not count
		if n, err := io.Copy(io.Discard, resp.Body); n != 100 || err != nil {
			t.Errorf("%d bytes: %v", n, err)
		}
	})
}

// One request without an answer costs nothing but time. A store that stays silent is reported after the second.
func TestSilenceIsTriedOnceMore(t *testing.T) {
	err := fmt.Errorf("read k: %w", &silenceError{})
	b := &failing{err: err}
	if _, got := retry.Wrap(b, retry.Options{First: 1}).Get(t.Context(), "k"); !errors.Is(got, err) || b.asked != 2 {
		t.Errorf("%v after %d attempts", got, b.asked)
	}
}

type failing struct {
	objstore.Bucket
	err   error
	asked int
}

func (f *failing) Get(context.Context, string) ([]byte, error) {
	f.asked++
	return nil, f.err
}

func TestListingBeginsAtItsStartKey(t *testing.T) {
	var query atomic.Value
	for kind, b := range openAt(t, "", func(w http.ResponseWriter, r *http.Request) {
		query.Store(r.URL.Query())
		w.WriteHeader(http.StatusNotFound)
	}) {
		_, _ = listAll(t.Context(), b, "t/", "t/a b&c+d")
		param := map[string]string{"s3": "start-after", "gcs": "startOffset", "azure": "startFrom"}[kind]
		if q := query.Load().(url.Values); q.Get(param) != "t/a b&c+d" {
			t.Errorf("%s is asked %v", kind, q)
		}
	}
}

func TestTokenOfAzureStaysWithItsService(t *testing.T) {
	t.Setenv("AZURE_STORAGE_ACCOUNT", "account")
	t.Setenv("AZURE_STORAGE_DOMAIN", "localhost:1") // opening sends no request
	t.Setenv("AZURE_STORAGE_SAS_TOKEN", "sig=secret")

	for query, want := range map[string]string{
		"timeout=1m":         "",
		"domain=localhost:2": "a different service",
		"timeout=0":          "positive duration",
	} {
		_, err := OpenAzure(t.Context(), &url.URL{Scheme: "azblob", Host: "c", RawQuery: query})
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", query, err)
		}
	}
}
