package writecheck

import (
	"context"
	"io"

	"sluice.io/sluice/connectors/store"
)

// This file wraps a lake so that the Monitor sees each write and its outcome. Reads, listings and deletes pass unobserved.

// Opener opens a lake by its URL.
type Opener = func(ctx context.Context, url string) (store.Bucket, error)

// Watch returns an Opener whose lakes report their writes to m.
func (m *Monitor) Watch(open Opener) Opener {
	return func(ctx context.Context, url string) (store.Bucket, error) {
		lake, err := open(ctx, url)
		if err != nil {
			return nil, err
		}
		return watchedLake{Bucket: lake, openedAs: url, monitor: m}, nil
	}
}

type watchedLake struct {
	store.Bucket
	openedAs string // the URL with its parameters, which Bucket.URL omits
	monitor  *Monitor
}

func (b watchedLake) newWrite(key string, size int, m method) *write {
	return &write{lake: b.Bucket, openedAs: b.openedAs, key: key, size: size, method: m}
}

// Put implements store.Bucket.
func (b watchedLake) Put(ctx context.Context, key string, data []byte) error {
	w := b.newWrite(key, len(data), put)
	return b.monitor.observe(ctx, w, func() error { return b.Bucket.Put(ctx, key, data) })
}

// PutIfAbsent implements store.Bucket.
func (b watchedLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	w := b.newWrite(key, len(data), putIfAbsent)
	return b.monitor.observe(ctx, w, func() error { return b.Bucket.PutIfAbsent(ctx, key, data) })
}

// Create implements store.Bucket.
func (b watchedLake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	u := &upload{lake: b, ctx: ctx, key: key}
	err := u.observe(func() (err error) {
		u.object, err = b.Bucket.Create(ctx, key)
		return err
	})
	if err != nil {
		return nil, err
	}
	return u, nil
}

// upload is a streamed object. Each call counts as a write of all bytes so far.
type upload struct {
	lake   watchedLake
	ctx    context.Context
	key    string
	object io.WriteCloser
	size   int
}

func (u *upload) observe(send func() error) error {
	return u.lake.monitor.observe(u.ctx, u.lake.newWrite(u.key, u.size, create), send)
}

func (u *upload) Write(p []byte) (n int, err error) {
	u.size += len(p)
	err = u.observe(func() (err error) {
		n, err = u.object.Write(p)
		return err
	})
	return n, err
}

func (u *upload) Close() error { return u.observe(u.object.Close) }
