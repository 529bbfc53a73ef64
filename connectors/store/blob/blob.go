// Package blob stores a lake in cloud object stores: Amazon S3, compatible stores and Azure Blob Storage through
// gocloud.dev/blob, Google Cloud Storage through its JSON API. The GCS driver of gocloud.dev would add a gRPC client and
// its dependencies to the binary.
//
// PutIfAbsent is the store's own conditional write (If-None-Match on S3 and Azure, ifGenerationMatch=0 on GCS). A store
// that accepts the condition and ignores it would lose commits, so Guard refuses it.
//
// Only this package and store/stores import cloud SDKs.
package blob

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	gblob "gocloud.dev/blob"
	"gocloud.dev/gcerrors"
	"google.golang.org/api/googleapi"

	"sluice.io/sluice/connectors/store"
)

// Bucket is a bucket, or the part of it below a prefix. It is safe for concurrent use.
type Bucket struct {
	url    string
	b      *gblob.Bucket
	prefix string // "" or ending in a slash
	// putIfAbsent is the conditional write without retries; nil: use b.
	putIfAbsent func(ctx context.Context, key string, data []byte) error
	// readers makes writes pass a reader to the driver: the writer of the Azure driver panics if a write fails, since
	// it closes a pipe twice.
	readers bool
}

var _ store.Bucket = (*Bucket)(nil)

// New returns a Bucket for an open bucket. url is what people see, and prefix selects a part of the bucket.
func New(b *gblob.Bucket, url, prefix string) *Bucket {
	return &Bucket{url: url, b: b, prefix: folderOf(prefix)}
}

// folderOf returns what the keys of objects below a path begin with: "" or a path with a slash at its end.
func folderOf(path string) string {
	if path = strings.Trim(path, "/"); path != "" {
		path += "/"
	}
	return path
}

var errNoBucket = errors.New("the URL names no bucket")

// nameOf returns what people see of a store's URL.
func nameOf(u *url.URL) string { return u.Scheme + "://" + u.Host + strings.TrimSuffix(u.Path, "/") }

// URL names the bucket and prefix, without parameters.
func (b *Bucket) URL() string { return b.url }

// Close closes the connections.
func (b *Bucket) Close() error { return b.b.Close() }

// httpStatus returns the status code in the error of an SDK, or 0 if there was no response.
func httpStatus(err error) int {
	var re *awshttp.ResponseError
	if errors.As(err, &re) {
		return re.HTTPStatusCode()
	}
	var ae *azcore.ResponseError
	if errors.As(err, &ae) {
		return ae.StatusCode
	}
	var ge *googleapi.Error
	if errors.As(err, &ge) {
		return ge.Code
	}
	return 0
}

// plain converts errors of the SDKs to the sentinels of package store.
func plain(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	switch {
	case expired(err):
		return tooOld(err)
	case refused(err):
		return fmt.Errorf("%w: %w", store.ErrPermission, err)
	case gcerrors.Code(err) == gcerrors.NotFound, httpStatus(err) == http.StatusNotFound:
		return fmt.Errorf("%w: %w", store.ErrNotFound, err)
	}
	return err
}

// tooOld adds the way out to the error for expired credentials. The error is temporary: later attempts succeed once
// there are new credentials.
func tooOld(err error) error {
	return fmt.Errorf("the credentials have expired, and no newer ones are found (AWS_* variables are those of the process's start: "+
		"credentials that change belong in the shared credentials file or come from a role): %w", err)
}

// refused reports whether the store denies access or rejects the request.
func refused(err error) bool {
	var api smithy.APIError
	if errors.As(err, &api) {
		switch api.ErrorCode() {
		// Not all compatible servers answer these with 403: versitygw answers 404 for an unknown user.
		case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "XAdminUserNotFound", "XAdminNoSuchUser":
			return true
		}
	}
	status := httpStatus(err)
	return status == http.StatusForbidden || status == http.StatusUnauthorized || gcerrors.Code(err) == gcerrors.PermissionDenied
}

// plainPut is like plain, for conditional writes, where it matters whether the write may have taken effect. Only an
// answer that rejects the request excludes that (D3).
func plainPut(err error) error {
	if err == nil {
		return nil
	}
	var api smithy.APIError
	if errors.As(err, &api) {
		switch api.ErrorCode() {
		case "PreconditionFailed":
			return store.ErrExists
		case "ConditionalRequestConflict": // two writes at once, neither of which was decided: try again
			return err
		}
	}
	if gcerrors.Code(err) == gcerrors.FailedPrecondition || gcerrors.Code(err) == gcerrors.AlreadyExists {
		return store.ErrExists
	}
	switch code := httpStatus(err); {
	case code == http.StatusPreconditionFailed:
		return store.ErrExists
	case expired(err):
		return tooOld(err)
	case refused(err):
		return fmt.Errorf("%w: %w", store.ErrPermission, err)
	case code >= 400 && code < 500 && code != http.StatusRequestTimeout:
		return err
	case code == http.StatusServiceUnavailable && errors.As(err, &api) && api.ErrorCode() == "SlowDown":
		return err
	}
	return fmt.Errorf("%w: %w", store.ErrUnknownOutcome, err)
}

// listError says what of a bucket could not be listed. A prefix without objects is not an error.
func listError(url, prefix string, err error) error {
	if err = plain(err); errors.Is(err, store.ErrNotFound) {
		err = fmt.Errorf("there is no such bucket: %w", err)
	}
	return fmt.Errorf("list %s: %w", strings.TrimSuffix(url+"/"+prefix, "/"), err)
}

// Get reads a whole object.
func (b *Bucket) Get(ctx context.Context, key string) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	data, err := b.b.ReadAll(ctx, b.prefix+key)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, plain(err))
	}
	return data, nil
}

// ReadRange reads a part of an object.
func (b *Bucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return readPart(ctx, b, key, offset, length, func(length int64) (io.ReadCloser, error) {
		return b.b.NewRangeReader(ctx, b.prefix+key, offset, length, nil)
	})
}

// readPart reads a part of an object through open, which is asked for at least one byte.
func readPart(ctx context.Context, b store.Bucket, key string, offset, length int64, open func(length int64) (io.ReadCloser, error)) (
	[]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	if offset < 0 {
		return nil, fmt.Errorf("read %s: offset %d", key, offset)
	}
	if length <= 0 { // stores answer requests for empty ranges in different ways
		info, err := b.Stat(ctx, key)
		if err != nil {
			return nil, err
		}
		if offset > info.Size {
			return nil, fmt.Errorf("read %s: offset %d is outside of its %d bytes", key, offset, info.Size)
		}
		if length < 0 {
			length = info.Size - offset
		}
		if length == 0 {
			return []byte{}, nil
		}
	}
	r, err := open(length)
	if err != nil {
		if httpStatus(err) == http.StatusRequestedRangeNotSatisfiable {
			return nil, fmt.Errorf("read %s: offset %d is outside of it: %w", key, offset, io.ErrUnexpectedEOF)
		}
		return nil, fmt.Errorf("read %s: %w", key, plain(err))
	}
	defer r.Close()
	buf := make([]byte, length)
	if n, err := io.ReadFull(r, buf); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, fmt.Errorf("read %s: %d bytes at %d asked for, got %d: %w", key, length, offset, n, plain(err))
	}
	return buf, nil
}

// Stat describes an object.
func (b *Bucket) Stat(ctx context.Context, key string) (store.Info, error) {
	if err := ctx.Err(); err != nil {
		return store.Info{}, fmt.Errorf("stat %s: %w", key, err)
	}
	a, err := b.b.Attributes(ctx, b.prefix+key)
	if err == nil {
		return store.Info{Key: key, Size: a.Size, ModTime: a.ModTime}, nil
	}
	if code := httpStatus(err); code == http.StatusBadRequest || code == http.StatusForbidden {
		// A response to HEAD has no body that explains the error. A GET has one, but its result may already differ: see
		// renewer.
		var r *gblob.Reader
		if r, err = b.b.NewRangeReader(ctx, b.prefix+key, 0, 1, nil); err == nil {
			defer r.Close()
			return store.Info{Key: key, Size: r.Size(), ModTime: r.ModTime()}, nil
		}
	}
	return store.Info{}, fmt.Errorf("stat %s: %w", key, plain(err))
}

const contentType = "application/octet-stream"

// Put writes an object.
func (b *Bucket) Put(ctx context.Context, key string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	err := b.writeAll(ctx, b.prefix+key, data, &gblob.WriterOptions{ContentType: contentType})
	if err != nil {
		return fmt.Errorf("write %s: %w", key, plain(err))
	}
	return nil
}

func (b *Bucket) writeAll(ctx context.Context, key string, data []byte, o *gblob.WriterOptions) error {
	if b.readers {
		return b.b.Upload(ctx, key, bytes.NewReader(data), o)
	}
	return b.b.WriteAll(ctx, key, data, o)
}

// PutIfAbsent writes an object if the key is free.
func (b *Bucket) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	var err error
	if b.putIfAbsent != nil {
		err = b.putIfAbsent(ctx, b.prefix+key, data)
	} else {
		// A single part, so that one request decides.
		err = b.writeAll(ctx, b.prefix+key, data, &gblob.WriterOptions{ContentType: contentType, IfNotExist: true,
			BufferSize: max(len(data)+1, 1<<20), MaxConcurrency: 1})
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", key, plainPut(err))
	}
	return nil
}

// Create streams an object, in several parts if it is large.
func (b *Bucket) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	if b.readers {
		return newPiped(ctx, key, func(ctx context.Context, r io.Reader) error {
			return b.b.Upload(ctx, b.prefix+key, r, &gblob.WriterOptions{ContentType: contentType})
		}), nil
	}
	ctx, cancel := context.WithCancel(ctx)
	w, err := b.b.NewWriter(ctx, b.prefix+key, &gblob.WriterOptions{ContentType: contentType})
	if err != nil {
		cancel()
		return nil, fmt.Errorf("write %s: %w", key, plain(err))
	}
	return &writer{w: w, key: key, cancel: cancel}, nil
}

// List returns objects in the order of their keys.
func (b *Bucket) List(ctx context.Context, prefix, after string) iter.Seq2[store.Info, error] {
	return func(yield func(store.Info, error) bool) {
		opts := &gblob.ListOptions{Prefix: b.prefix + prefix, BeforeList: func(as func(any) bool) error {
			var azure *container.ListBlobsHierarchyOptions
			if as(&azure) {
				azure.Include.Metadata = true // reveals folders
			}
			if after == "" {
				return nil
			}
			var in *s3.ListObjectsV2Input
			if as(&in) {
				start := b.prefix + after
				in.StartAfter = &start
			}
			return nil
		}}
		it := b.b.List(opts)
		for {
			if err := ctx.Err(); err != nil {
				yield(store.Info{}, listError(b.url, prefix, err))
				return
			}
			o, err := it.Next(ctx)
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(store.Info{}, listError(b.url, prefix, err))
				return
			}
			key := strings.TrimPrefix(o.Key, b.prefix)
			if key <= after || folder(o) {
				continue
			}
			if !yield(store.Info{Key: key, Size: o.Size, ModTime: o.ModTime}, nil) {
				return
			}
		}
	}
}

// folder reports whether an object is the marker of a folder. Some stores and tools use names that end with a slash. In
// Azure Data Lake Storage Gen2 the marker has the name of the folder and cannot be deleted while the folder has
// objects.
func folder(o *gblob.ListObject) bool {
	if o.IsDir || strings.HasSuffix(o.Key, "/") {
		return true
	}
	var item container.BlobItem
	if !o.As(&item) {
		return false
	}
	if p := item.Properties; p != nil && p.ResourceType != nil && strings.EqualFold(*p.ResourceType, "directory") {
		return true
	}
	for name, v := range item.Metadata {
		if strings.EqualFold(name, "hdi_isfolder") && v != nil && strings.EqualFold(*v, "true") {
			return true
		}
	}
	return false
}

// Delete removes an object.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	err := plain(b.b.Delete(ctx, b.prefix+key))
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	return nil
}
