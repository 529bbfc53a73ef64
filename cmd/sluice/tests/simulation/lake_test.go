package simulation

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/faultstore"
)

// billedLake is the URL under which processes see the lake if setup.billed is set.
const billedLake = "s3://lake"

var errDead = errors.New("the process is dead")

// watchedLake checks each object at the moment when readers can see it.
type watchedLake struct {
	objstore.Bucket
	world *world
}

func (l watchedLake) Put(ctx context.Context, key string, data []byte) error {
	return l.world.observe(key, data, func() error { return l.Bucket.Put(ctx, key, data) })
}

func (l watchedLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	return l.world.observe(key, data, func() error { return l.Bucket.PutIfAbsent(ctx, key, data) })
}

// Delete waits for a running check, which would otherwise miss files.
func (l watchedLake) Delete(ctx context.Context, key string) error {
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	return l.Bucket.Delete(ctx, key)
}

// outage sends the requests for the keys with a prefix to a store with faults.
type outage struct {
	prefix string
	lake   *faultstore.Bucket
}

// processLake is the lake as a process sees it. It has the present outage, and takes no writes after the death of the process.
type processLake struct {
	world   *world
	process *process
}

func (l processLake) to(key string) objstore.Bucket {
	if o := l.world.outage.Load(); o != nil && strings.HasPrefix(key, o.prefix) {
		return o.lake
	}
	if l.world.unchecked {
		return l.world.lake
	}
	return watchedLake{l.world.lake, l.world}
}

// reach applies the faults of the process's machine to a request.
func (l processLake) reach(key string, writes bool) error {
	l.world.lakeRequests.Add(1)
	if l.process.machine == nil {
		return nil
	}
	return l.process.machine.reachLake(key, writes)
}

func (l processLake) URL() string {
	if l.world.billed {
		return billedLake
	}
	return l.world.lake.URL()
}

func (processLake) Close() error { return nil }

func (l processLake) Get(ctx context.Context, key string) ([]byte, error) {
	if err := l.reach(key, false); err != nil {
		return nil, err
	}
	return l.to(key).Get(ctx, key)
}

func (l processLake) Stat(ctx context.Context, key string) (objstore.Info, error) {
	if err := l.reach(key, false); err != nil {
		return objstore.Info{}, err
	}
	return l.to(key).Stat(ctx, key)
}

func (l processLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := l.reach(key, false); err != nil {
		return nil, err
	}
	return l.to(key).ReadRange(ctx, key, offset, length)
}

func (l processLake) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	if err := l.reach(prefix, false); err != nil {
		return func(yield func(objstore.Info, error) bool) { yield(objstore.Info{}, err) }
	}
	l.bill(prefix)
	return l.to(prefix).List(ctx, prefix, after)
}

func (l processLake) Put(ctx context.Context, key string, data []byte) error {
	if err := l.beforeWrite(ctx, key); err != nil {
		return err
	}
	return l.to(key).Put(ctx, key, data)
}

func (l processLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if err := l.beforeWrite(ctx, key); err != nil {
		return err
	}
	return l.putLate(ctx, key, data)
}

func (l processLake) Delete(ctx context.Context, key string) error {
	if err := l.reach(key, true); err != nil {
		return err
	}
	if !l.process.survivesWrite() {
		return errDead
	}
	return l.to(key).Delete(ctx, key)
}

// beforeWrite delays silver's data files. Other requests take no time, because simulated time cannot pass while a goroutine waits for a
// mutex, and some are made under one.
func (l processLake) beforeWrite(ctx context.Context, key string) error {
	if strings.HasPrefix(key, "silver/") && strings.HasSuffix(key, ".parquet") && !strings.Contains(key, "/_delta_log/") {
		if err := sleep(ctx, l.world.uploadTime); err != nil {
			return err
		}
	}
	if err := l.reach(key, true); err != nil {
		return err
	}

	if m := l.process.machine; m != nil {
		if err := m.disturbWrite(ctx, key); err != nil {
			return err
		}
	}
	if !l.process.survivesWrite() {
		return errDead
	}

	l.bill(key)
	return nil
}

func (l processLake) bill(key string) {
	if count := l.world.onBilled.Load(); count != nil {
		(*count)(key)
	}
}

func (l processLake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	return &upload{put: func(data []byte) error { return l.Put(ctx, key, data) }}, nil
}

type upload struct {
	bytes.Buffer
	put    func([]byte) error
	closed bool
}

func (u *upload) Close() error {
	if u.closed {
		return nil
	}
	u.closed = true
	return u.put(u.Bytes())
}
