package blob

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"strings"
	"testing"

	gblob "gocloud.dev/blob"
	"gocloud.dev/blob/memblob"
	"gocloud.dev/gcerrors"
	"google.golang.org/api/googleapi"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/retry"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// newPortable returns a Bucket that goes through gocloud.dev, as earlier releases did.
func newPortable(b *gblob.Bucket, url, prefix string) *Bucket {
	return &Bucket{url: url, objects: portable{b}, prefix: folderOf(prefix)}
}

// portable is a service behind a driver of gocloud.dev.
type portable struct{ b *gblob.Bucket }

func (p portable) read(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	r, err := p.b.NewRangeReader(ctx, name, offset, length, nil)
	if err != nil {
		return nil, withStatus(err)
	}
	return r, nil
}

func (p portable) stat(ctx context.Context, name string) (objstore.Info, error) {
	a, err := p.b.Attributes(ctx, name)
	if err != nil {
		return objstore.Info{}, withStatus(err)
	}
	return objstore.Info{Size: a.Size, ModTime: a.ModTime}, nil
}

func (p portable) upload(ctx context.Context, name string, r io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	w, err := p.b.NewWriter(ctx, name, &gblob.WriterOptions{ContentType: contentType})
	if err != nil {
		return err
	}
	if _, err := io.Copy(w, r); err != nil {
		cancel() // keeps the object from appearing
		_ = w.Close()
		return err
	}

	return w.Close()
}

func (p portable) putIfAbsent(ctx context.Context, name string, data []byte) error {
	// A single part, so that one request decides.
	return withStatus(p.b.WriteAll(ctx, name, data, &gblob.WriterOptions{
		ContentType:    contentType,
		IfNotExist:     true,
		BufferSize:     max(len(data)+1, 1<<20),
		MaxConcurrency: 1,
	}))
}

func (p portable) list(ctx context.Context, prefix, _ string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		for it := p.b.List(&gblob.ListOptions{Prefix: prefix}); ; {
			o, err := it.Next(ctx)
			switch {
			case errors.Is(err, io.EOF):
				return
			case err != nil:
				yield(objstore.Info{}, err)
				return
			case !o.IsDir && !strings.HasSuffix(o.Key, "/") && !yield(objstore.Info{Key: o.Key, Size: o.Size, ModTime: o.ModTime}, nil):
				return
			}
		}
	}
}

func (p portable) remove(ctx context.Context, name string) error {
	return withStatus(p.b.Delete(ctx, name))
}

func (p portable) close() error { return p.b.Close() }

// withStatus turns an error of gocloud.dev into the response of a service.
func withStatus(err error) error {
	switch gcerrors.Code(err) {
	case gcerrors.NotFound:
		return &googleapi.Error{Code: http.StatusNotFound}
	case gcerrors.FailedPrecondition, gcerrors.AlreadyExists:
		return &googleapi.Error{Code: http.StatusPreconditionFailed}
	default:
		return err
	}
}

func TestBucketOverAServiceInMemory(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(*testing.T) objstore.Bucket {
		return retry.Wrap(newPortable(memblob.OpenBucket(nil), "mem://x", "a/prefix"), retry.Options{})
	}, storetest.Options{Large: 1 << 20})
}
