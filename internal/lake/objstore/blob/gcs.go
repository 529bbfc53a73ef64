package blob

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"google.golang.org/api/googleapi"
	"google.golang.org/api/option"
	"google.golang.org/api/option/internaloption"
	"google.golang.org/api/storage/v1"
	htransport "google.golang.org/api/transport/http"

	"sluice.io/sluice/internal/lake/objstore"
)

// GCS is a bucket of Google Cloud Storage, or the part of it below a prefix, by its JSON API.
type GCS struct {
	url, bucket, prefix string
	objects             *storage.ObjectsService
}

var _ objstore.Bucket = (*GCS)(nil)

// OpenGCS opens gs://bucket/prefix with the application default credentials; STORAGE_EMULATOR_HOST is honoured. Parameters of the URL:
//
//	anonymous=true          requests without credentials
//	universe_domain=name    of a cloud other than googleapis.com
//	timeout=20s             how long a request may stand still
//
// Those that gocloud.dev knows for signed URLs are taken, too, and change nothing.
func OpenGCS(ctx context.Context, u *url.URL) (*GCS, error) {
	s, err := serviceOfGCS(ctx, u)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", nameOf(u), err)
	}
	return &GCS{url: nameOf(u), bucket: u.Host, prefix: folderOf(u.Path), objects: s.Objects}, nil
}

func serviceOfGCS(ctx context.Context, u *url.URL) (*storage.Service, error) {
	if u.Host == "" {
		return nil, errNoBucket
	}
	q := u.Query()
	timeout, err := takeTimeout(q)
	if err != nil {
		return nil, err
	}

	o, err := optionsOfGCS(q)
	if err != nil {
		return nil, err
	}

	// This is the client that storage.NewService would make. The timeout is outside of it, so that it covers tokens, too.
	client, endpoint, err := htransport.NewClient(ctx, append(o, internaloption.EnableNewAuthLibrary(),
		internaloption.WithDefaultScopes(storage.CloudPlatformScope, storage.DevstorageFullControlScope),
		internaloption.WithDefaultEndpointTemplate("https://storage.UNIVERSE_DOMAIN/storage/v1/"),
		internaloption.WithDefaultMTLSEndpoint("https://storage.mtls.googleapis.com/storage/v1/"))...)
	if err != nil {
		return nil, err
	}
	client = &http.Client{Transport: watched{client.Transport.RoundTrip, timeout}}
	return storage.NewService(ctx, option.WithHTTPClient(client), option.WithEndpoint(endpoint))
}

func optionsOfGCS(q url.Values) ([]option.ClientOption, error) {
	o := []option.ClientOption{option.WithUserAgent("sluice"), option.WithTelemetryDisabled()}
	anonymous := q.Get("access_id") == "-"
	for k := range q {
		switch k {
		case "access_id", "private_key_path": // for signed URLs, which nobody asks for here
		case "universe_domain":
			o = append(o, option.WithUniverseDomain(q.Get(k)))
		case "grpc", "anonymous":
			is, err := strconv.ParseBool(q.Get(k))
			if err != nil {
				return nil, fmt.Errorf("parameter %s=%s is neither true nor false", k, q.Get(k))
			}
			anonymous = anonymous || (is && k == "anonymous")
		case "zonal":
			return nil, errors.New("buckets of Rapid Storage support only gRPC, which Sluice does not use; use a regional bucket")
		default:
			return nil, fmt.Errorf("unknown parameter %q (anonymous, universe_domain, timeout)", k)
		}
	}

	if host := os.Getenv("STORAGE_EMULATOR_HOST"); host != "" {
		anonymous = true
		if !strings.Contains(host, "://") {
			host = "http://" + host
		}
		o = append(o, option.WithEndpoint(host+"/storage/v1/"))
	}

	if anonymous {
		o = append(o, option.WithoutAuthentication())
	}
	return o, nil
}

// URL names the bucket and prefix, without parameters.
func (b *GCS) URL() string { return b.url }

// Close implements objstore.Bucket.
func (b *GCS) Close() error { return nil }

// Get reads a whole object.
func (b *GCS) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := b.whole(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, plain(err))
	}
	return data, nil
}

func (b *GCS) whole(ctx context.Context, key string) ([]byte, error) {
	r, err := b.objects.Get(b.bucket, b.prefix+key).Context(ctx).Download()
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()

	data, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	for sums := range strings.SplitSeq(strings.Join(r.Header.Values("X-Goog-Hash"), ","), ",") {
		if sum, ok := strings.CutPrefix(strings.TrimSpace(sums), "crc32c="); ok && !r.Uncompressed && sum != sumOf(data) {
			return nil, fmt.Errorf("the checksum of the %d bytes received does not match the object's", len(data))
		}
	}

	return data, nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sumOf returns the checksum of an object as the store has it.
func sumOf(data []byte) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, castagnoli)))
}

// ReadRange reads a part of an object.
func (b *GCS) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return readPart(ctx, b, key, offset, length, func(length int64) (io.ReadCloser, error) {
		call := b.objects.Get(b.bucket, b.prefix+key).Context(ctx)
		call.Header().Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
		r, err := call.Download()
		if err != nil {
			return nil, err
		}
		return r.Body, nil
	})
}

// Stat describes an object.
func (b *GCS) Stat(ctx context.Context, key string) (objstore.Info, error) {
	o, err := b.objects.Get(b.bucket, b.prefix+key).Fields("size", "updated").Context(ctx).Do()
	if err != nil {
		return objstore.Info{}, fmt.Errorf("stat %s: %w", key, plain(err))
	}
	return b.info(o, key), nil
}

func (b *GCS) info(o *storage.Object, key string) objstore.Info {
	at, _ := time.Parse(time.RFC3339, o.Updated)
	return objstore.Info{Key: key, Size: int64(o.Size), ModTime: at}
}

// put writes an object with one request, which is not sent again: whether it took effect stays visible (D3).
func (b *GCS) put(ctx context.Context, key string, data []byte) *storage.ObjectsInsertCall {
	o := &storage.Object{Name: b.prefix + key, ContentType: contentType, Crc32c: sumOf(data)}
	return b.objects.Insert(b.bucket, o).Context(ctx).Fields("name").
		Media(bytes.NewReader(data), googleapi.ContentType(contentType), googleapi.ChunkSize(0))
}

// Put writes an object.
func (b *GCS) Put(ctx context.Context, key string, data []byte) error {
	if _, err := b.put(ctx, key, data).Do(); err != nil {
		return fmt.Errorf("write %s: %w", key, plain(err))
	}
	return nil
}

// PutIfAbsent writes an object if the key is free.
func (b *GCS) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	if _, err := b.put(ctx, key, data).IfGenerationMatch(0).Do(); err != nil {
		return fmt.Errorf("write %s: %w", key, plainPut(err))
	}
	return nil
}

// Create streams an object, in parts where it is large. Each part is sent again where that may help.
func (b *GCS) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	return newPiped(ctx, key, func(ctx context.Context, r io.Reader) error {
		_, release := reserveParts(1) // The parts of a resumable upload are sent one after the other.
		defer release()
		o := &storage.Object{Name: b.prefix + key, ContentType: contentType}
		_, err := b.objects.Insert(b.bucket, o).Context(ctx).Fields("name").WithRetry(nil, nil).
			Media(r, googleapi.ContentType(contentType), googleapi.ChunkSize(partSize), googleapi.EnableAutoChecksum()).Do()
		return err
	}), nil
}

// List returns objects in the order of their keys.
func (b *GCS) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		call := b.objects.List(b.bucket).Prefix(b.prefix+prefix).Fields("nextPageToken", "items(name,size,updated)").Context(ctx)
		if after != "" {
			call.StartOffset(b.prefix + after) // inclusive; the equal key is left out below
		}

		for {
			page, err := call.Do()
			if err != nil {
				yield(objstore.Info{}, listError(b.url, prefix, err))
				return
			}

			for _, o := range page.Items {
				key := strings.TrimPrefix(o.Name, b.prefix)
				if objstore.MayFollow(key, after) && !strings.HasSuffix(key, "/") && !yield(b.info(o, key), nil) {
					return
				}
			}

			if page.NextPageToken == "" {
				return
			}
			call.PageToken(page.NextPageToken)
		}
	}
}

// Delete removes an object.
func (b *GCS) Delete(ctx context.Context, key string) error {
	if err := plain(b.objects.Delete(b.bucket, b.prefix+key).Context(ctx).Do()); err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	return nil
}
