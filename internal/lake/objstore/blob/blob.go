// Package blob stores a lake in cloud object stores: Amazon S3, compatible stores and Azure Blob Storage through their
// SDKs, Google Cloud Storage through its JSON API, which needs no gRPC client in the binary.
//
// Every request is given up when it has stood still for the timeout of the store's URL.
//
// PutIfAbsent is the store's own conditional write (If-None-Match on S3 and Azure, ifGenerationMatch=0 on GCS). A store
// that accepts the condition and ignores it would lose commits, so Guard refuses it.
//
// Only this package and objstore/stores import cloud SDKs.
package blob

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	"google.golang.org/api/googleapi"

	"sluice.io/sluice/internal/lake/objstore"
)

// Bucket is a bucket, or the part of it below a prefix. It is safe for concurrent use.
type Bucket struct {
	url     string
	objects service
	prefix  string // "" or ending in a slash
}

var _ objstore.Bucket = (*Bucket)(nil)

// service sends the requests of one kind of store. Names are whole, with the prefix of the lake, and errors are the SDK's.
type service interface {
	// read opens length bytes at offset. The whole object is offset 0 and length -1.
	read(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
	stat(ctx context.Context, name string) (objstore.Info, error)
	// upload writes an object, in parts if it is large. The object does not appear if r fails.
	upload(ctx context.Context, name string, r io.Reader) error
	// putIfAbsent sends one conditional write, and does not repeat it unless the store has refused it.
	putIfAbsent(ctx context.Context, name string, data []byte) error
	// list returns objects in the store's order. It may return some that do not follow after.
	list(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error]
	remove(ctx context.Context, name string) error
	close() error
}

// pageSize is the number of objects that one request lists.
const pageSize = 1000

// valueOf returns *p, or the zero value if p is nil.
func valueOf[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// folderOf returns what the keys of objects below a path begin with: "" or a path with a slash at its end.
func folderOf(path string) string {
	path = strings.Trim(path, "/")
	if path != "" {
		path += "/"
	}
	return path
}

var errNoBucket = errors.New("the URL does not specify a bucket")

// nameOf returns what people see of a store's URL.
func nameOf(u *url.URL) string { return u.Scheme + "://" + u.Host + strings.TrimSuffix(u.Path, "/") }

// URL names the bucket and prefix, without parameters.
func (b *Bucket) URL() string { return b.url }

// Close closes the connections.
func (b *Bucket) Close() error { return b.objects.close() }

// httpStatus returns the status code in the error of an SDK, or 0 if there was no response.
func httpStatus(err error) int {
	if re, ok := errors.AsType[*awshttp.ResponseError](err); ok {
		return re.HTTPStatusCode()
	}
	if ae, ok := errors.AsType[*azcore.ResponseError](err); ok {
		return ae.StatusCode
	}

	if ge, ok := errors.AsType[*googleapi.Error](err); ok {
		return ge.Code
	}
	return 0
}

// plain converts errors of the SDKs to the sentinels of package objstore.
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
	case inOtherRegion(err):
		return explainRegion(err)
	case throttled(err):
		return throttledError{err}
	case refused(err):
		return fmt.Errorf("%w: %w", objstore.ErrPermission, err)
	case httpStatus(err) == http.StatusNotFound:
		return fmt.Errorf("%w: %w", objstore.ErrNotFound, err)
	}

	return err
}

// plainOptional is like plain, for listing and deleting. A store that does not offer these counts as one that forbids them.
func plainOptional(err error) error {
	if status := httpStatus(err); status == http.StatusMethodNotAllowed || status == http.StatusNotImplemented {
		return fmt.Errorf("%w: %w", objstore.ErrPermission, err)
	}
	return plain(err)
}

// tooOld adds the way out to the error for expired credentials. The error is temporary: later attempts succeed once
// there are new credentials.
func tooOld(err error) error {
	return fmt.Errorf("the credentials have expired, and no newer ones were found (AWS_* variables are read only at startup, so use the "+
		"shared credentials file or a role for credentials that change): %w", err)
}

// throttlePause is how long to wait after the status 429. Google Cloud Storage and Cloudflare R2 allow one write to a name per second.
const throttlePause = 1100 * time.Millisecond

// throttled reports whether the store has rejected a request because it came too soon.
func throttled(err error) bool { return httpStatus(err) == http.StatusTooManyRequests }

// throttledError is the error of such a request.
type throttledError struct{ error }

func (e throttledError) Unwrap() error { return e.error }

// RetryAfter tells package retry how long to wait at least.
func (throttledError) RetryAfter() time.Duration { return throttlePause }

// refused reports whether the store denies access or rejects the request.
func refused(err error) bool {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		switch api.ErrorCode() {
		// Not all compatible servers answer these with 403: versitygw answers 404 for an unknown user.
		case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "XAdminUserNotFound", "XAdminNoSuchUser":
			return true
		}
	}

	status := httpStatus(err)
	return status == http.StatusForbidden || status == http.StatusUnauthorized
}

// plainPut is like plain, for conditional writes, where it matters whether the write may have taken effect. Only an
// answer that rejects the request excludes that (D3).
func plainPut(err error) error {
	if err == nil {
		return nil
	}
	var azure *azcore.ResponseError
	if errors.Is(err, objstore.ErrExists) || (errors.As(err, &azure) && azure.ErrorCode == "BlobAlreadyExists") {
		return objstore.ErrExists
	}

	var api smithy.APIError
	if errors.As(err, &api) {
		switch api.ErrorCode() {
		case "PreconditionFailed":
			return objstore.ErrExists
		case "ConditionalRequestConflict": // two writes at once, neither of which was decided: try again
			return err
		}
	}

	switch code := httpStatus(err); {
	case code == http.StatusPreconditionFailed:
		return objstore.ErrExists
	case expired(err):
		return tooOld(err)
	case inOtherRegion(err):
		return explainRegion(err)
	case refused(err):
		return fmt.Errorf("%w: %w", objstore.ErrPermission, err)
	case code >= 400 && code < 500 && code != http.StatusRequestTimeout:
		return err
	case code == http.StatusServiceUnavailable && errors.As(err, &api) && api.ErrorCode() == "SlowDown":
		return err
	}

	return fmt.Errorf("%w: %w", objstore.ErrUnknownOutcome, err)
}

// listError says what of a bucket could not be listed. A prefix without objects is not an error.
func listError(url, prefix string, err error) error {
	if err = plainOptional(err); errors.Is(err, objstore.ErrNotFound) {
		err = fmt.Errorf("there is no such bucket: %w", err)
	}
	return fmt.Errorf("list %s: %w", strings.TrimSuffix(url+"/"+prefix, "/"), err)
}

// Get reads a whole object.
func (b *Bucket) Get(ctx context.Context, key string) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	r, err := b.objects.read(ctx, b.prefix+key, 0, -1)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, plain(err))
	}
	defer r.Close()

	data, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, plain(err))
	}
	return data, nil
}

// ReadRange reads a part of an object.
func (b *Bucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return readPart(ctx, b, key, offset, length, func(length int64) (io.ReadCloser, error) {
		return b.objects.read(ctx, b.prefix+key, offset, length)
	})
}

// readPart reads a part of an object through open, which is asked for at least one byte.
func readPart(ctx context.Context, b objstore.Bucket, key string, offset, length int64, open func(length int64) (io.ReadCloser, error)) (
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
func (b *Bucket) Stat(ctx context.Context, key string) (objstore.Info, error) {
	if err := ctx.Err(); err != nil {
		return objstore.Info{}, fmt.Errorf("stat %s: %w", key, err)
	}
	info, err := b.objects.stat(ctx, b.prefix+key)
	if err != nil {
		return objstore.Info{}, fmt.Errorf("stat %s: %w", key, plain(err))
	}
	info.Key = key
	return info, nil
}

const contentType = "application/octet-stream"

// Put writes an object.
func (b *Bucket) Put(ctx context.Context, key string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	if err := b.objects.upload(ctx, b.prefix+key, bytes.NewReader(data)); err != nil {
		return fmt.Errorf("write %s: %w", key, plain(err))
	}
	return nil
}

// PutIfAbsent writes an object if the key is free.
func (b *Bucket) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	if err := b.objects.putIfAbsent(ctx, b.prefix+key, data); err != nil {
		return fmt.Errorf("write %s: %w", key, plainPut(err))
	}
	return nil
}

// Create streams an object, in several parts if it is large.
func (b *Bucket) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	return newPiped(ctx, key, func(ctx context.Context, r io.Reader) error { return b.objects.upload(ctx, b.prefix+key, r) }), nil
}

// List returns objects in the store's order.
func (b *Bucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		if err := ctx.Err(); err != nil {
			yield(objstore.Info{}, listError(b.url, prefix, err))
			return
		}
		from := ""
		if after != "" {
			from = b.prefix + after
		}

		for info, err := range b.objects.list(ctx, b.prefix+prefix, from) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				yield(objstore.Info{}, listError(b.url, prefix, err))
				return
			}
			// Some stores and tools mark a folder by a name that ends with a slash.
			info.Key = strings.TrimPrefix(info.Key, b.prefix)
			if objstore.MayFollow(info.Key, after) && !strings.HasSuffix(info.Key, "/") && !yield(info, nil) {
				return
			}
		}
	}
}

// Delete removes an object.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	err := plainOptional(b.objects.remove(ctx, b.prefix+key))
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	return nil
}
