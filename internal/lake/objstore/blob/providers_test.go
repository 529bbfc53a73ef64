package blob

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/retry"
	"sluice.io/sluice/internal/sys/memshare"
)

// onePerSecond allows one successful write to each name per second. It is not safe for concurrent use.
type onePerSecond map[string]time.Time

func (last onePerSecond) allows(name string) bool { return time.Since(last[name]) >= time.Second }

// Google Cloud Storage ("Quotas & limits", cloud.google.com/storage/quotas) and Cloudflare R2 ("Limits",
// developers.cloudflare.com/r2/platform/limits) allow one write to a name per second, and answer faster ones with 429.
func TestOneWritePerSecond(t *testing.T) {
	var mu sync.Mutex
	inGCS, writtenInGCS := map[string]bool{}, onePerSecond{}
	gcs := openGCS(t, func(w http.ResponseWriter, r *http.Request) {
		var object struct{ Name string }
		if r.Method == http.MethodDelete {
			object.Name = "lake/" + path.Base(r.URL.Path)
		} else {
			_, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
			metadata, err := multipart.NewReader(r.Body, params["boundary"]).NextPart()
			if err != nil || json.NewDecoder(metadata).Decode(&object) != nil {
				t.Error("an upload has no metadata: ", err)
			}
		}

		mu.Lock()
		defer mu.Unlock()

		switch {
		case !writtenInGCS.allows(object.Name):
			w.WriteHeader(http.StatusTooManyRequests)
			return
		case r.Method == http.MethodDelete:
			delete(inGCS, object.Name)
		case inGCS[object.Name] && r.URL.Query().Has("ifGenerationMatch"):
			w.WriteHeader(http.StatusPreconditionFailed)
			return
		default:
			inGCS[object.Name] = true
		}

		writtenInGCS[object.Name] = time.Now()
		fmt.Fprint(w, "{}")
	})

	writtenInR2 := onePerSecond{}
	r2 := &fakeS3{sees: func(r *http.Request) int {
		if !writtenInR2.allows(r.URL.Path) {
			return http.StatusTooManyRequests
		}
		writtenInR2[r.URL.Path] = time.Now()
		return 0
	}}

	inR2, _ := openFake(t, r2)
	var running sync.WaitGroup
	for _, b := range []objstore.Bucket{inR2, retry.Wrap(Guard(gcs), retry.Options{})} {
		running.Go(func() {
			if err := b.PutIfAbsent(t.Context(), "commit", nil); err != nil {
				t.Errorf("the first commit to %s: %v", b.URL(), err)
			}
		})

		running.Go(func() {
			if err := errors.Join(b.Put(t.Context(), "record", nil), b.Put(t.Context(), "record", nil)); err != nil {
				t.Errorf("two writes to one name in %s: %v", b.URL(), err)
			}
		})
	}

	running.Go(func() {
		ctx, cancel := context.WithTimeout(t.Context(), throttlePause/2)
		defer cancel()
		if err := Probe(ctx, gcs, "interrupted"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("an interrupted probe: %v", err)
		}
	})

	running.Wait()
	if len(inGCS) != 2 || len(r2.objects) != 2 {
		t.Errorf("probes remain: %v, %v", inGCS, r2.objects)
	}
}

// openS3At opens a lake at a server that answers as h does.
func openS3At(t *testing.T, h http.Handler) objstore.Bucket {
	t.Helper()
	b, _ := openFake(t, &fakeS3{instead: h})
	return b
}

// S3 answers a request to the wrong regional endpoint with 301, and one that is signed for the wrong region with 400. See PermanentRedirect
// and AuthorizationHeaderMalformed in https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html.
func TestBucketInAnotherRegion(t *testing.T) {
	for status, answer := range map[int]string{
		http.StatusMovedPermanently: "<Code>PermanentRedirect</Code><Message>Use the specified endpoint.</Message>",
		http.StatusBadRequest: "<Code>AuthorizationHeaderMalformed</Code><Message>The authorization header is malformed; the region " +
			"'us-east-1' is wrong; expecting 'eu-west-1'</Message>",
	} {
		b := openS3At(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if status == http.StatusMovedPermanently {
				w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			}
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error>%s</Error>", answer)
		}))

		_, errGet := b.Get(t.Context(), "a")
		_, errStat := b.Stat(t.Context(), "a")
		_, errList := listAll(t.Context(), b, "", "")
		for _, err := range []error{errGet, errStat, errList, b.Put(t.Context(), "a", nil), b.PutIfAbsent(t.Context(), "a", nil)} {
			if err == nil || !strings.Contains(err.Error(), "add the parameter region=eu-west-1") {
				t.Errorf("%d: %v", status, err)
			}
		}
	}
}

// multipartS3 implements one multipart upload at a time. Like S3, it keeps the parts until the upload is completed or aborted.
type multipartS3 struct {
	// before is called for each request, with the number of its part or 0.
	before func(part int)

	mu       sync.Mutex
	parts    map[int][]byte // nil without an upload
	complete []byte
}

func (s *multipartS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	part, _ := strconv.Atoi(r.URL.Query().Get("partNumber"))
	s.before(part)
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case r.URL.Query().Has("uploads"):
		s.parts = map[int][]byte{}
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case s.parts == nil:
		w.WriteHeader(http.StatusNotFound)
	case part > 0:
		s.parts[part] = data
		w.Header().Set("ETag", `"x"`)
	case r.Method == http.MethodPost:
		s.complete = nil
		for i := range bytes.Count(data, []byte("<Part>")) {
			s.complete = append(s.complete, s.parts[i+1]...)
		}
		fmt.Fprint(w, "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>")
		fallthrough
	default:
		s.parts = nil
	}
}

func stream(ctx context.Context, b objstore.Bucket, data []byte) error {
	w, err := b.Create(ctx, "large")
	if err != nil {
		return err
	}
	_, err = w.Write(data)
	return errors.Join(err, w.Close())
}

// S3 keeps the parts of an upload, and charges for them, until it is completed or aborted:
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/mpuoverview.html.
func TestACancelledUploadIsAborted(t *testing.T) {
	data := make([]byte, 2*partSize+1)
	for cancelAt := range 3 { // 0 is while the upload begins
		ctx, cancel := context.WithCancel(t.Context())
		s := &multipartS3{before: func(part int) {
			if part == cancelAt {
				cancel()
			}
		}}
		if err := stream(ctx, openS3At(t, s), data); !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled at part %d: %v", cancelAt, err)
		}

		s.mu.Lock()
		if s.parts != nil || s.complete != nil {
			t.Errorf("cancelled at part %d, the upload remains", cancelAt)
		}
		s.mu.Unlock()
	}
}

func TestAnObjectInMemoryOfUpToTwoPartsTakesOneRequest(t *testing.T) {
	sizes := make(chan int64, 10)
	b := openS3At(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, err := io.Copy(io.Discard, r.Body); err == nil {
			sizes <- n
		}
	}))

	if err := b.Put(t.Context(), "large", make([]byte, 2*partSize)); err != nil {
		t.Fatal(err)
	}
	if size := <-sizes; size != 2*partSize || len(sizes) > 0 {
		t.Errorf("a request of %d bytes was followed by %d more", size, len(sizes))
	}
}

func TestASmallUploadHasASmallBuffer(t *testing.T) {
	for _, size := range []int{300 << 10, 3 << 20} {
		p, err := nextPart(strings.NewReader(strings.Repeat("x", size)), nil)
		if err != nil || p.Size() != int64(size) || cap(p.buffer) > 2*size {
			t.Errorf("a stream of %d bytes has a part of %d bytes in a buffer of %d: %v", size, p.Size(), cap(p.buffer), err)
		}
	}
}

// All parts but the last must have at least 5 MiB, so each one that is being sent takes that much memory ("Amazon S3 multipart upload
// limits" in the Amazon S3 User Guide).
func TestUploadsStayWithinTheirShareOfMemory(t *testing.T) {
	t.Cleanup(func() { memshare.LimitUploads(4 << 30) })
	data := bytes.Repeat([]byte("0123456"), partSize/2)
	for limit, want := range map[int64]int{100 << 20: 1, 1 << 30: 2} {
		memshare.LimitUploads(limit)
		var mu sync.Mutex
		sending, most := 0, 0
		s := &multipartS3{before: func(part int) {
			if part == 0 {
				return
			}
			if grant, free := memshare.UploadPool().TryReserve(partSize); free {
				grant.Release()
				t.Errorf("with a limit of %d, the upload has not reserved its parts", limit)
			}

			mu.Lock()
			sending++
			most = max(most, sending)
			mu.Unlock()
			time.Sleep(50 * time.Millisecond) // Further parts could arrive meanwhile.
			mu.Lock()
			defer mu.Unlock()

			sending--
		}}
		if err := stream(t.Context(), openS3At(t, s), data); err != nil || !bytes.Equal(s.complete, data) || most > want {
			t.Errorf("with a limit of %d, %d bytes have arrived in %d parts at a time: %v", limit, len(s.complete), most, err)
		}

		if _, free := memshare.UploadPool().TryReserve(limit); !free {
			t.Errorf("with a limit of %d, the upload has kept its memory", limit)
		}
	}
}

// With a hierarchical namespace, "/" has the lowest sort order ("List Blobs" in the REST reference of Azure Storage). A listing must keep
// that order, and continue with the keys that follow in it.
func TestOrderOfAzureWithAHierarchicalNamespace(t *testing.T) {
	keys := []string{"orders/a", "orders/b", "orders-eu/a", "orders.v2/a", "orders0/a"}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from, marker := r.URL.Query().Get("startFrom"), r.URL.Query().Get("marker")
		rest := slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
			return objstore.DirectoryOrder.Compare(key, from) < 0 || objstore.DirectoryOrder.Compare(key, marker) < 0
		})
		rest = append(rest, "")
		w.Header().Set("Content-Type", "application/xml")
		fmt.Fprintf(w, "<EnumerationResults><Blobs><Blob><Name>%s</Name></Blob></Blobs><NextMarker>%s</NextMarker></EnumerationResults>",
			rest[0], rest[1])
	}))
	defer srv.Close()

	t.Setenv("AZURE_STORAGE_ACCOUNT", "account")
	t.Setenv("AZURE_STORAGE_KEY", "a2V5")
	b, err := OpenAzure(t.Context(), &url.URL{
		Scheme:   "azblob",
		Host:     "c",
		RawQuery: "protocol=http&localemu=true&domain=" + strings.TrimPrefix(srv.URL, "http://"),
	})
	if err != nil {
		t.Fatal(err)
	}

	for i, after := range append([]string{""}, keys...) {
		if got, err := listAll(t.Context(), b, "", after); err != nil || !slices.Equal(got, keys[i:]) {
			t.Errorf("after %q: %q, %v", after, got, err)
		}
	}
}
