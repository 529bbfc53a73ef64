package blob

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/retry"
)

// fakeS3 implements the part of S3 that a lake needs, and refuses what a test wants refused.
type fakeS3 struct {
	mu       sync.Mutex
	objects  map[string][]byte
	careless bool                      // ignores If-None-Match
	refuse   func(key string) string   // returns the error code for an access key, or "" to accept it
	sees     func(r *http.Request) int // returns the status for a request to refuse, or 0
	instead  http.Handler              // answers all requests if it is not nil
}

func (f *fakeS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if f.instead != nil {
		f.instead.ServeHTTP(w, r)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	fail := func(status int, code string) {
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
	}
	_, access, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	access, _, _ = strings.Cut(access, "/")

	if f.refuse != nil {
		if code := f.refuse(access); code != "" {
			fail(map[bool]int{true: 400, false: 403}[code == "ExpiredToken"], code)
			return
		}
	}

	if f.sees != nil {
		if status := f.sees(r); status != 0 {
			fail(status, "NotImplemented")
			return
		}
	}

	data, there := f.objects[r.URL.Path]
	switch r.Method {
	case http.MethodPut:
		if there && r.Header.Get("If-None-Match") == "*" && !f.careless {
			fail(http.StatusPreconditionFailed, "PreconditionFailed")
			return
		}
		data, _ = io.ReadAll(r.Body)
		f.objects[r.URL.Path] = data
		w.Header().Set("ETag", `"x"`)
	case http.MethodGet, http.MethodHead:
		if !there {
			fail(http.StatusNotFound, "NoSuchKey")
			return
		}

		w.Header().Set("ETag", `"x"`)
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		if rest, ok := strings.CutPrefix(r.Header.Get("Range"), "bytes=0-"); ok {
			w.Header().Set("Content-Range", fmt.Sprintf("bytes 0-%s/%d", rest, len(data)))
		}
		w.Header().Set("Content-Length", fmt.Sprint(len(data)))
		if r.Method == http.MethodGet {
			_, _ = w.Write(data)
		}
	case http.MethodDelete:
		delete(f.objects, r.URL.Path)
		w.WriteHeader(http.StatusNoContent)
	}
}

// openFake starts the server and opens a lake there. The tests contact no other server: credentials are in a file, and
// those of the machine are disabled.
func openFake(t *testing.T, f *fakeS3) (b objstore.Bucket, credentials func(key string)) {
	t.Helper()
	s3, credentials := openUnwrapped(t, f)
	return retry.Wrap(Guard(s3), retry.Options{Tries: 2, First: 1, Most: 1}), credentials
}

// openUnwrapped is like openFake, but adds neither retries nor the probe of conditional writes.
func openUnwrapped(t *testing.T, f *fakeS3) (b *Bucket, credentials func(key string)) {
	t.Helper()
	if f.objects == nil {
		f.objects = map[string][]byte{}
	}

	srv := httptest.NewServer(f)
	t.Cleanup(srv.Close)
	dir := t.TempDir()
	credentials = func(key string) {
		text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = secret\naws_session_token = of-%s\n", key, key)
		if err := os.WriteFile(filepath.Join(dir, "credentials"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	credentials("first")
	for k, v := range map[string]string{
		"AWS_SHARED_CREDENTIALS_FILE": filepath.Join(dir, "credentials"),
		"AWS_CONFIG_FILE":             filepath.Join(dir, "none"),
		"AWS_ENDPOINT_URL":            srv.URL,
		"AWS_REGION":                  "us-east-1",
		"AWS_ALLOW_HTTP":              "true",
		"AWS_EC2_METADATA_DISABLED":   "true",
	} {
		t.Setenv(k, v)
	}

	for _, k := range []string{
		"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_ENDPOINT_URL_S3", "AWS_ROLE_ARN",
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
	} {
		t.Setenv(k, "")
	}

	u, err := url.Parse("s3://bucket/lake")
	if err != nil {
		t.Fatal(err)
	}
	s3, err := OpenS3(t.Context(), u)
	if err != nil {
		t.Fatal(err)
	}
	return s3, credentials
}

// If a store no longer accepts the credentials, they are loaded again and the request is repeated, whatever its kind,
// conditional writes included. If there are no new ones, the error is temporary.
func TestCredentialsThatExpire(t *testing.T) {
	defer func(d time.Duration) { renewPause = d }(renewPause)

	renewPause = 0
	for _, code := range []string{"ExpiredToken", "TokenRefreshRequired", "InvalidAccessKeyId", "InvalidToken"} {
		t.Run(code, func(t *testing.T) {
			good := "first"
			f := &fakeS3{refuse: func(key string) string {
				if key != good {
					return code
				}
				return ""
			}}

			b, credentials := openFake(t, f)
			ctx := t.Context()
			ops := map[string]func() error{
				"put":           func() error { return b.Put(ctx, "a", []byte("1")) },
				"put if absent": func() error { return b.PutIfAbsent(ctx, "new-"+good, []byte("1")) },
				"get":           func() error { _, err := b.Get(ctx, "a"); return err },
				"stat": func() error {
					info, err := b.Stat(ctx, "a")
					if err == nil && info.Size != 1 {
						err = fmt.Errorf("it has %d bytes", info.Size)
					}
					return err
				},
				"create": func() error {
					w, err := b.Create(ctx, "c")
					if err == nil {
						_, err = w.Write([]byte("streamed"))
						err = errors.Join(err, w.Close())
					}
					return err
				},
			}
			if err := errors.Join(ops["put"](), ops["put if absent"]()); err != nil {
				t.Fatal(err)
			}

			for i, name := range []string{"put if absent", "put", "get", "stat", "create"} {
				f.mu.Lock()
				good = fmt.Sprint("next", i)
				f.mu.Unlock()
				credentials(good)
				if err := ops[name](); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}

			f.mu.Lock()
			good = "nobody has it"
			f.mu.Unlock()
			err := ops["put if absent"]()
			if err == nil || errors.Is(err, objstore.ErrUnknownOutcome) {
				t.Errorf("without newer credentials: %v", err)
			}
			if passes := !errors.Is(err, objstore.ErrPermission); passes != slices.Contains(expiredCodes, code) {
				t.Errorf("without newer credentials it passes: %t (%v)", passes, err)
			}
		})
	}
}

// No table is written to a store that ignores conditions, whenever that is discovered.
func TestStoreThatOverwrites(t *testing.T) {
	f := &fakeS3{careless: true}
	b, _ := openFake(t, f)
	err := b.PutIfAbsent(t.Context(), "t/_delta_log/00000000000000000000.json", []byte("x"))
	if !errors.Is(err, objstore.ErrOverwrites) || errors.Is(err, objstore.ErrUnknownOutcome) {
		t.Errorf("got %v", err)
	}
	if len(f.objects) != 0 {
		t.Errorf("it holds %v", f.objects)
	}

	f.mu.Lock()
	f.careless = false
	f.mu.Unlock()
	if err := b.PutIfAbsent(t.Context(), "k", []byte("x")); err != nil {
		t.Errorf("after the repair: %v", err)
	}
	if err := b.PutIfAbsent(t.Context(), "k", []byte("x")); !errors.Is(err, objstore.ErrExists) {
		t.Errorf("the second write: %v", err)
	}
}

// Other stores than AWS need not support its newer checksums, however an object is written.
func TestNoNewerChecksumsForOtherStores(t *testing.T) {
	f := &fakeS3{sees: func(r *http.Request) int {
		for name := range r.Header {
			if strings.HasPrefix(strings.ToLower(name), "x-amz-checksum") || strings.EqualFold(name, "x-amz-trailer") ||
				strings.EqualFold(name, "x-amz-sdk-checksum-algorithm") {
				return http.StatusNotImplemented
			}
		}
		return 0
	}}

	b, _ := openFake(t, f)
	w, err := b.Create(t.Context(), "data.parquet")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(make([]byte, 100_000)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Errorf("a data file: %v", err)
	}
	if err := errors.Join(b.Put(t.Context(), "a", []byte("x")), b.PutIfAbsent(t.Context(), "b", []byte("x"))); err != nil {
		t.Error(err)
	}
}

func TestDirectoryBucketsAreRefused(t *testing.T) {
	for _, name := range []string{"lake--usw2-az1--x-s3", "point--use1-az4--xa-s3"} {
		u := &url.URL{Scheme: "s3", Host: name, Path: "/lake"}
		if _, err := OpenS3(context.Background(), u); err == nil || !strings.Contains(err.Error(), "S3 Express") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Azure Data Lake Storage Gen2 lists folders as objects without content. They are not objects, and nobody may try to
// delete them.
func TestFoldersOfAzure(t *testing.T) {
	item := func(name string, size int, extra, metadata string) string {
		return fmt.Sprintf(`<Blob><Name>%s</Name><Properties><Last-Modified>Mon, 02 Jan 2006 15:04:05 GMT</Last-Modified><Etag>x</Etag>`+
			`<Content-Length>%d</Content-Length>%s</Properties>%s</Blob>`, name, size, extra, metadata)
	}

	items := []string{
		item("t/_delta_log", 0, "<ResourceType>directory</ResourceType>", ""),
		item("t/_delta_log/00000000000000000000.json", 7, "<ResourceType>file</ResourceType>", ""),
		item("t/day=1", 0, "", "<Metadata><hdi_isfolder>true</hdi_isfolder></Metadata>"),
		item("t/day=1/a.parquet", 9, "", ""),
		item("t/day=2", 0, "", "<Metadata><Hdi_isfolder>true</Hdi_isfolder></Metadata>"),
		item("t/empty", 0, "", "<Metadata><owner>me</owner></Metadata>"),
	}

	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/xml")
		text := strings.Join(items, "")
		if !strings.Contains(r.URL.Query().Get("include"), "metadata") { // metadata is sent only on request
			text = regexp.MustCompile(`(?i)<Metadata>.*?</Metadata>`).ReplaceAllString(text, "")
		}
		fmt.Fprintf(w, `%s<EnumerationResults ContainerName="c"><Blobs>%s</Blobs><NextMarker /></EnumerationResults>`, xml.Header, text)
	}))
	defer srv.Close()

	t.Setenv("AZURE_STORAGE_ACCOUNT", "account")
	t.Setenv("AZURE_STORAGE_KEY", "a2V5")
	u, err := url.Parse("azblob://c?protocol=http&localemu=true&domain=" + strings.TrimPrefix(srv.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}

	b, err := OpenAzure(t.Context(), u)
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for info, err := range b.List(t.Context(), "t/", "") {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, info.Key)
	}

	if want := []string{"t/_delta_log/00000000000000000000.json", "t/day=1/a.parquet", "t/empty"}; !slices.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
}
