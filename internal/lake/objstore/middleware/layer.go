package middleware

import (
	"context"
	"io"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
)

// Op is a set of the operations that change a lake.
type Op uint

// These are methods of objstore.Bucket, except that Upload is each Write, and the Close, of the writer that Create returns.
const (
	Put Op = 1 << iota
	PutIfAbsent
	Create
	Upload
	Delete

	Writes = Put | PutIfAbsent | Create | Upload
)

// Request is one operation on an object.
type Request struct {
	Op     Op
	Key    string
	Data   []byte
	Offset int64 // of Data in an Upload
}

// InLog reports whether the object is in a Delta log. If so, it returns the path of the table, and the object's name in the log.
func (r Request) InLog() (table, name string, ok bool) { return strings.Cut(r.Key, "/_delta_log/") }

// Commit reports whether the request is a commit. If so, it returns the path of the table, and the digits of the version.
func (r Request) Commit() (table, version string, ok bool) {
	table, name, _ := r.InLog()
	version, isJSON := strings.CutSuffix(name, ".json")
	return table, version, isJSON && r.Op == PutIfAbsent
}

// IsDataFile reports whether the object contains rows of a table.
func (r Request) IsDataFile() bool {
	_, _, inLog := r.InLog()
	return !inLog && strings.HasSuffix(r.Key, ".parquet")
}

// Layer sees requests of a lake. It calls next to send the request, or returns an error to refuse it.
type Layer func(ctx context.Context, r Request, next func() error) error

// Wrap returns a bucket that passes some operations through a Layer.
func Wrap(b objstore.Bucket, ops Op, layer Layer) objstore.Bucket {
	return &layered{Wrapper{b}, ops, layer}
}

type layered struct {
	Wrapper
	ops   Op
	layer Layer
}

func (b *layered) send(ctx context.Context, r Request, next func() error) error {
	if r.Op&b.ops == 0 {
		return next()
	}
	return b.layer(ctx, r, next)
}

func (b *layered) Put(ctx context.Context, key string, data []byte) error {
	return b.send(ctx, Request{Op: Put, Key: key, Data: data}, func() error { return b.Bucket.Put(ctx, key, data) })
}

func (b *layered) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	return b.send(ctx, Request{Op: PutIfAbsent, Key: key, Data: data}, func() error { return b.Bucket.PutIfAbsent(ctx, key, data) })
}

func (b *layered) Delete(ctx context.Context, key string) error {
	return b.send(ctx, Request{Op: Delete, Key: key}, func() error { return b.Bucket.Delete(ctx, key) })
}

func (b *layered) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	u := &upload{lake: b, ctx: ctx, key: key}
	err := b.send(ctx, Request{Op: Create, Key: key}, func() (err error) {
		u.object, err = b.Bucket.Create(ctx, key)
		return err
	})
	if err != nil {
		return nil, err
	}
	return u, nil
}

type upload struct {
	lake   *layered
	ctx    context.Context
	key    string
	object io.WriteCloser
	size   int64
}

func (u *upload) Write(p []byte) (n int, err error) {
	err = u.lake.send(u.ctx, Request{Op: Upload, Key: u.key, Data: p, Offset: u.size}, func() (err error) {
		n, err = u.object.Write(p)
		return err
	})
	u.size += int64(len(p))
	return n, err
}

func (u *upload) Close() error {
	return u.lake.send(u.ctx, Request{Op: Upload, Key: u.key, Offset: u.size}, u.object.Close)
}
