package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/tableio/outage"
)

// lakes opens each lake only once.
type lakes struct {
	open     func(context.Context, string) (objstore.Bucket, error)
	layers   middleware.Stack
	versions lastVersions
	mu       sync.Mutex
	m        map[string]objstore.Bucket
}

// lakeLayers returns the worker's layers of each lake. middleware.Stack.Around has their order.
func (r *Runtime) lakeLayers() middleware.Stack {
	return middleware.Stack{
		Cache:     r.opts.Cache.Wrap,
		Signal:    r.signalCommits,
		Conflicts: func(b objstore.Bucket) objstore.Bucket { return tableio.Fenced(b, r.sinks.NoteConflict) },
		Lease:     r.leaseGuard.requireLease,
		Withdraw: func(b objstore.Bucket) objstore.Bucket {
			return withdrawingLake{middleware.Wrapper{Bucket: b}, r.leaseGuard}
		},
		Repeat: outage.Wrap,
		Count:  r.sinks.Bills.Count,
	}
}

func (l *lakes) get(ctx context.Context, url string) (objstore.Bucket, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if b := l.m[url]; b != nil {
		return b, nil
	}

	b, err := l.open(ctx, url)
	if err != nil {
		return nil, fmt.Errorf("open lake.url %s: %w", url, err)
	}
	b = l.layers.Around(b)
	l.m[url] = b
	return b, nil
}

func (l *lakes) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, b := range l.m {
		errs = append(errs, b.Close())
	}
	clear(l.m)
	return errors.Join(errs...)
}

// signalCommits returns a lake that reports commits. All tasks write through it, so none has to remember that.
func (r *Runtime) signalCommits(b objstore.Bucket) objstore.Bucket {
	return middleware.Wrap(b, middleware.PutIfAbsent, func(_ context.Context, request middleware.Request, next func() error) error {
		err := next()
		table, version, isCommit := request.Commit()
		if isCommit && (err == nil || errors.Is(err, objstore.ErrUnknownOutcome)) {
			r.sinks.NoteCommit(b.URL(), table)
			r.lakes.versions.note(b.URL(), table, version)
		}
		return err
	})
}

// clients shares Kafka clients between tasks that have the same properties.
type clients struct {
	log    *slog.Logger
	budget *kafka.Budget
	direct kafka.Direct // may be nil
	mu     sync.Mutex
	m      map[string]*sharedClient
}

type sharedClient struct {
	mu   testhook.Mutex // held while dialing
	c    *kafka.Client
	refs int // under clients.mu
}

func newClients(log *slog.Logger, budget *kafka.Budget) *clients {
	return &clients{log: log, budget: budget, m: map[string]*sharedClient{}}
}

// get returns a client of these properties; release it when done.
func (cs *clients) get(ctx context.Context, p kafka.Properties) (*kafka.Client, func(), error) {
	key := p.Key()
	cs.mu.Lock()
	s := cs.m[key]
	if s == nil {
		s = &sharedClient{}
		cs.m[key] = s
	}

	s.refs++
	cs.mu.Unlock()
	release := sync.OnceFunc(func() { cs.release(key, s) })
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.c == nil {
		c, err := kafka.Dial(ctx, p, kafka.Options{Logger: cs.log, Budget: cs.budget, Direct: cs.direct})
		if err != nil {
			release()
			return nil, nil, err
		}
		s.c = c
	}
	return s.c, release, nil
}

func (cs *clients) release(key string, s *sharedClient) {
	cs.mu.Lock()
	s.refs--
	last := s.refs == 0
	if last && cs.m[key] == s {
		delete(cs.m, key)
	}

	c := s.c
	cs.mu.Unlock()
	if last && c != nil {
		c.Close()
	}
}

func (cs *clients) closeAll() {
	cs.mu.Lock()
	var all []*kafka.Client
	for _, s := range cs.m {
		if s.c != nil {
			all = append(all, s.c)
		}
	}

	clear(cs.m)
	cs.mu.Unlock()
	for _, c := range all {
		c.Close()
	}
}

// properties are the worker's with a connector's overrides: consumer.override.* to read, producer.override.* and admin.override.* for the
// dead-letter topic.
func (r *Runtime) properties(override map[string]string) kafka.Properties {
	p := r.opts.Kafka.With(override)
	delete(p, "group.id") // it only matters for the mirror, and clients that are otherwise equal can be shared
	return p
}
