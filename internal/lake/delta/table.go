package delta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// Table is a Delta table in a bucket. It is safe for concurrent use, and its snapshots never change.
//
// It caches the newest snapshot, so the cost of the next one depends only on the commits since then.
type Table struct {
	bucket objstore.Bucket
	path   string
	log    *slog.Logger
	now    func() time.Time

	// refreshing is held by the goroutine that reads new commits. It is a channel so that waiting for it can be
	// cancelled.
	refreshing chan struct{}
	cached     atomic.Pointer[cachedSnapshot]
	// checkpointed is the newest version for which we have written a checkpoint.
	checkpointed atomic.Int64
	// compared is the time when the log was last checked to be the same, and rooted the time when it last had its
	// beginning (Unix ns).
	compared, rooted atomic.Int64
	// loadedTombstones is the number of tombstones that the log had when it was last read from a checkpoint.
	loadedTombstones atomic.Int64
	// replaced is set once a snapshot has failed with ErrReplaced.
	replaced atomic.Bool

	mu     sync.Mutex
	recent map[int64]*Actions // newest commits, for conflict checks
}

type cachedSnapshot struct {
	*Snapshot
	// verified is the time at which the version was definitely the newest.
	verified time.Time
}

// keepRecent is the number of commits whose actions a Table remembers, and recentFiles the number of files that they
// may have.
const (
	keepRecent  = 64
	recentFiles = 1 << 14
)

// Option configures a Table.
type Option func(*Table)

// WithLogger sets the logger for problems that the table works around, such as a corrupt checkpoint.
func WithLogger(l *slog.Logger) Option { return func(t *Table) { t.log = l } }

// WithClock sets the clock, for tests.
func WithClock(now func() time.Time) Option { return func(t *Table) { t.now = now } }

func newTable(b objstore.Bucket, tablePath string, opts []Option) *Table {
	t := &Table{
		bucket:     b,
		path:       strings.Trim(tablePath, "/"),
		log:        slog.New(slog.DiscardHandler),
		now:        time.Now,
		refreshing: make(chan struct{}, 1),
		recent:     map[int64]*Actions{},
	}

	for _, o := range opts {
		o(t)
	}
	return t
}

// Open opens the table at tablePath ("" is the root of the bucket) at its newest version. The error is ErrNotTable if
// there is none, an *UnsupportedError if it needs features that we lack, and a *CorruptError if its log cannot be read.
func Open(ctx context.Context, b objstore.Bucket, tablePath string, opts ...Option) (*Table, error) {
	t := newTable(b, tablePath, opts)
	if _, err := t.Snapshot(ctx); err != nil {
		return nil, err
	}
	return t, nil
}

// OpenAt is like Open, for readers of one old version. It ignores the newest version, which may be unreadable.
func OpenAt(ctx context.Context, b objstore.Bucket, tablePath string, version int64, opts ...Option) (*Snapshot, error) {
	return newTable(b, tablePath, opts).load(ctx, version)
}

// Path returns the key of the table's folder, without slashes at its ends.
func (t *Table) Path() string { return t.path }

// Bucket returns the table's bucket.
func (t *Table) Bucket() objstore.Bucket { return t.bucket }

// URL returns the location of the table for people.
func (t *Table) URL() string {
	if t.path == "" {
		return t.bucket.URL()
	}
	return strings.TrimSuffix(t.bucket.URL(), "/") + "/" + t.path
}

// key returns the object key for a path relative to the table's folder, which is not a URI.
func (t *Table) key(rel string) string {
	if t.path == "" {
		return rel
	}
	return t.path + "/" + rel
}

// ObjectKey returns the object key for a path in the log (Add.Path, AddCDC.Path). That is a URI, percent-encoded once,
// relative to the table or absolute. An absolute one must be in the table's bucket.
func (t *Table) ObjectKey(logPath string) (string, error) {
	return objectKey(t.bucket.URL(), t.path, logPath)
}

func objectKey(bucketURL, tablePath, logPath string) (string, error) {
	decoded, err := url.PathUnescape(logPath)
	if err != nil {
		return "", fmt.Errorf("path %q of the log: %w", logPath, err)
	}
	abs := strings.HasPrefix(logPath, "/")
	if scheme, _, ok := strings.Cut(logPath, ":"); ok && !strings.ContainsAny(scheme, "/%=") {
		abs = true
	}

	if !abs {
		key := path.Join(tablePath, decoded)
		if key == ".." || strings.HasPrefix(key, "../") {
			return "", fmt.Errorf("path %q in the log points outside the bucket", logPath)
		}
		return key, nil
	}

	root, target := strings.TrimSuffix(bucketURL, "/"), decoded
	if strings.HasPrefix(root, "file:") {
		root, target = strings.TrimSuffix(keyPath(root), "/"), keyPath(target)
	} else if strings.HasPrefix(target, "s3a://") || strings.HasPrefix(target, "s3n://") {
		target = "s3" + target[3:]
	}

	if rest, ok := strings.CutPrefix(target, root+"/"); ok {
		return rest, nil
	}
	return "", fmt.Errorf("path %q in the log is outside of %s", logPath, bucketURL)
}

// Cached returns the newest snapshot seen so far, or nil, without asking the store.
func (t *Table) Cached() *Snapshot {
	if c := t.cached.Load(); c != nil {
		return c.Snapshot
	}
	return nil
}

// publish caches s unless a newer snapshot is cached already.
func (t *Table) publish(s *Snapshot, verified time.Time) {
	next := &cachedSnapshot{Snapshot: s, verified: verified}
	for {
		old := t.cached.Load()
		if old != nil && (old.Version > s.Version || (old.Version == s.Version && !verified.After(old.verified))) {
			return
		}

		if old != nil && old.Version == s.Version {
			next.Snapshot = old.Snapshot // same version and content: keep the one that others hold
			if s.checkpoint > old.checkpoint {
				next.Snapshot = s
			}
		}

		if t.cached.CompareAndSwap(old, next) {
			return
		}
	}
}

func (t *Table) remember(version int64, a *Actions) {
	if len(a.Adds)+len(a.Removes) > recentFiles {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	t.recent[version] = a
	delete(t.recent, version-keepRecent)
	if len(t.recent) > 2*keepRecent {
		for v := range t.recent {
			if v < version-keepRecent {
				delete(t.recent, v)
			}
		}
	}
}

func (t *Table) remembered(version int64) *Actions {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.recent[version]
}

// Snapshot returns the table at its newest version. With a cached snapshot the cost depends on the number of new
// commits; checking that there are none takes one read.
func (t *Table) Snapshot(ctx context.Context) (*Snapshot, error) {
	asked := t.now()
	select {
	case t.refreshing <- struct{}{}:
		defer func() { <-t.refreshing }()
	case <-ctx.Done():
		return nil, fmt.Errorf("read delta table %s: %w", t.URL(), ctx.Err())
	}

	at := t.now()
	if c := t.cached.Load(); c != nil {
		doubt := at.UnixNano()-t.compared.Load() >= int64(lookEvery)
		if !doubt && c.verified.After(asked) && !c.verified.After(at) { // callers that wait together share one request
			return c.Snapshot, nil
		}

		s, err := t.refresh(ctx, c.Snapshot, doubt)
		if err == nil {
			t.shedTombstones(ctx)
		}
		if !errors.Is(err, ErrGap) && !errors.Is(err, ErrVersionNotFound) {
			return s, err
		}
		// Commits after the cached one were cleaned up or lost, so there may be a newer checkpoint.
	}

	s, err := t.load(ctx, -1)
	if err != nil {
		return nil, err
	}
	t.compared.Store(at.UnixNano())
	t.loadedTombstones.Store(int64(s.NumTombstones()))
	t.publish(s, at)
	return s, nil
}

// readCommit reads a commit. If it does not exist the error wraps objstore.ErrNotFound.
func (t *Table) readCommit(ctx context.Context, p *parser, version int64) (*Actions, error) {
	name := logDir + versionName(version) + ".json"
	data, err := t.bucket.Get(ctx, t.key(name))
	if err != nil {
		return nil, fmt.Errorf("read version %d of %s: %w", version, t.URL(), err)
	}

	a, err := p.commit(data)
	if err != nil {
		return nil, corrupt(t.URL(), version, name, err)
	}
	return a, nil
}

// SnapshotAt returns the table at a version. The error is ErrVersionNotFound if it never existed, or if the log no
// longer reaches back so far.
func (t *Table) SnapshotAt(ctx context.Context, version int64) (*Snapshot, error) {
	if version < 0 {
		return nil, fmt.Errorf("version %d of %s: %w", version, t.URL(), ErrVersionNotFound)
	}
	if c := t.Cached(); c != nil && c.Version == version {
		return c, nil
	}
	return t.load(ctx, version)
}

// retention returns an interval property of the table, such as "interval 30 days".
func (s *Snapshot) retention(prop string, def time.Duration) time.Duration {
	if s.Metadata == nil {
		return def
	}
	v, ok := s.Metadata.Configuration[prop]
	if !ok {
		return def
	}

	d, err := ParseInterval(v)
	if err != nil {
		return def
	}
	return d
}

// intProperty returns an integer property of the table.
func (s *Snapshot) intProperty(prop string, def int64) int64 {
	v, ok := s.Metadata.Configuration[prop]
	if !ok {
		return def
	}
	n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
	if err != nil {
		return def
	}
	return n
}

const (
	defaultLogRetention         = 30 * 24 * time.Hour
	defaultDeletedFileRetention = 7 * 24 * time.Hour
)

// ParseInterval parses the intervals of table properties: "interval 1 week", "30 days", "interval 12 hours 30 minutes".
func ParseInterval(s string) (time.Duration, error) {
	words := strings.Fields(strings.ToLower(s))
	if len(words) > 0 && words[0] == "interval" {
		words = words[1:]
	}
	if len(words) == 0 || len(words)%2 != 0 {
		return 0, fmt.Errorf(`%q is not an interval such as "interval 30 days"`, s)
	}

	var total time.Duration
	for i := 0; i < len(words); i += 2 {
		n, err := strconv.ParseInt(strings.Trim(words[i], "'"), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%q is not an interval: %w", s, err)
		}

		unit, ok := intervalUnits[strings.TrimSuffix(strings.Trim(words[i+1], "'"), "s")]
		if !ok {
			return 0, fmt.Errorf("%q is not an interval: unknown unit %q", s, words[i+1])
		}
		if n < 0 || n > int64(1<<62)/int64(unit) {
			return 0, fmt.Errorf("%q is not an interval: out of range", s)
		}
		total += time.Duration(n) * unit
	}

	return total, nil
}

var intervalUnits = map[string]time.Duration{
	"nanosecond":  time.Nanosecond,
	"microsecond": time.Microsecond,
	"millisecond": time.Millisecond,
	"second":      time.Second,
	"minute":      time.Minute,
	"hour":        time.Hour,
	"day":         24 * time.Hour,
	"week":        7 * 24 * time.Hour,
}
