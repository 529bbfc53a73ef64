package snapshotstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
	"uuid"

	"sluice.io/sluice/internal/lake/objstore"
)

// Store keeps the aggregate snapshots of one partition.
type Store struct {
	b      objstore.Bucket
	dir    string
	origin string
	log    *slog.Logger
}

// New returns the Store in a folder of a lake. origin identifies the log: what was stored for a deleted topic does not
// apply to the next topic with the same name.
func New(b objstore.Bucket, dir, origin string, log *slog.Logger) *Store {
	return &Store{b: b, dir: strings.Trim(dir, "/") + "/", origin: origin, log: log}
}

// Set is one snapshot. The zero Set is empty.
type Set struct {
	// Upto is the offset below which the Set has all events.
	Upto int64
	// Recent are the last commands of all aggregates, the oldest first.
	Recent []Did

	segments []*segment // the oldest first
	manifest string
	unused   []string // objects that only the previous Set uses
}

// manifest is the object that combines segments to a Set.
type manifest struct {
	Format   int    `json:"format"`
	Origin   string `json:"origin"`
	Upto     int64  `json:"upto"`
	Recent   []byte `json:"recent"`
	Segments []info `json:"segments"`
}

// format is the version of manifests and segments that this release writes.
const format = 1

const manifestPrefix, segmentPrefix = "upto-", "aggregates-"

// leftBehind is the age from which an object that no manifest names is deleted, since a new manifest may be about to
// name it.
const leftBehind = time.Hour

// Load returns the newest Set that can be read, or an empty one.
func (s *Store) Load(ctx context.Context) (*Set, error) {
	var manifests, segments []string
	for o, err := range s.b.List(ctx, s.dir, "") {
		if err != nil {
			return nil, fmt.Errorf("list the saved aggregate state: %w", err)
		}

		name := strings.TrimPrefix(o.Key, s.dir)
		switch {
		case strings.HasPrefix(name, manifestPrefix):
			manifests = append(manifests, name)
		case time.Since(o.ModTime) > leftBehind:
			segments = append(segments, name)
		}
	}

	slices.Sort(manifests)
	for i, name := range slices.Backward(manifests) {
		set, err := s.open(ctx, name)
		if errors.Is(err, ErrDamaged) || errors.Is(err, objstore.ErrNotFound) {
			s.log.Warn("cannot read the saved aggregate state; looking for an older copy", "object", s.dir+name, "error", err)
			continue
		}
		if err != nil {
			return nil, err
		}

		set.unused = slices.DeleteFunc(segments, func(name string) bool {
			return slices.ContainsFunc(set.segments, func(x *segment) bool { return x.Name == name })
		})
		set.unused = append(set.unused, manifests[:i]...)
		return set, nil
	}

	return &Set{unused: append(segments, manifests...)}, nil
}

func (s *Store) open(ctx context.Context, name string) (*Set, error) {
	text, err := s.b.Get(ctx, s.dir+name)
	if err != nil {
		return nil, fmt.Errorf("read %s%s: %w", s.dir, name, err)
	}
	var m manifest
	if err := json.Unmarshal(text, &m); err != nil || m.Format != format || m.Origin != s.origin {
		return nil, fmt.Errorf("%s%s: %w, or belongs to another log or release", s.dir, name, ErrDamaged)
	}

	set := &Set{Upto: m.Upto, manifest: name}
	for d := (decoder{b: m.Recent}); len(d.b) > 0; {
		set.Recent = append(set.Recent, d.did())
		if d.fault {
			return nil, fmt.Errorf("%s%s: %w", s.dir, name, ErrDamaged)
		}
	}

	for _, i := range m.Segments {
		x, err := openSegment(ctx, s.b, s.dir, i)
		if err != nil {
			return nil, err
		}
		set.segments = append(set.segments, x)
	}
	return set, nil
}

// Save returns the next Set after set. entries must have different keys and everything that has happened since, up to
// offset upto.
func (s *Store) Save(ctx context.Context, set *Set, entries []*Entry, upto int64, recent []Did) (*Set, error) {
	return s.save(ctx, set, entries, upto, recent, true)
}

// mostUnmerged is the number of segments from which even SaveQuickly merges.
const mostUnmerged = 8

// SaveQuickly is Save with two requests. It leaves merges and deletions to the next owner, unless there are many segments.
func (s *Store) SaveQuickly(ctx context.Context, set *Set, entries []*Entry, upto int64, recent []Did) (*Set, error) {
	return s.save(ctx, set, entries, upto, recent, len(set.segments) >= mostUnmerged)
}

func (s *Store) save(ctx context.Context, set *Set, entries []*Entry, upto int64, recent []Did, tidies bool) (*Set, error) {
	slices.SortFunc(entries, func(a, b *Entry) int { return cmp.Compare(a.Key, b.Key) })
	next := &Set{Upto: upto, Recent: recent, segments: slices.Clone(set.segments), manifest: fmt.Sprintf("%s%020d.json", manifestPrefix, upto)}

	if len(entries) > 0 {
		x, err := writeSegment(ctx, s.b, s.dir, segmentPrefix+uuid.New().String(), int64(len(entries)), func(yield func(*Entry, error) bool) {
			for _, e := range entries {
				if !yield(e, nil) {
					return
				}
			}
		})
		if err != nil {
			return nil, err
		}
		next.segments = append(next.segments, x)
	}

	if from := due(next.segments); tidies && from < len(next.segments)-1 {
		old := next.segments[from:]
		keys := int64(0)
		for _, x := range old {
			keys += x.Keys
		}

		x, err := writeSegment(ctx, s.b, s.dir, segmentPrefix+uuid.New().String(), keys, unexpired(merge(ctx, old), time.Now()))
		if err != nil {
			return nil, err
		}
		for _, o := range old {
			next.unused = append(next.unused, o.Name)
		}
		next.segments = append(slices.Clone(next.segments[:from]), x)
	}

	m := manifest{Format: format, Origin: s.origin, Upto: upto}
	for _, d := range recent {
		m.Recent = appendDid(m.Recent, d)
	}
	for _, x := range next.segments {
		m.Segments = append(m.Segments, x.info)
	}

	text, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	if err := s.b.Put(ctx, s.dir+next.manifest, text); err != nil {
		return nil, fmt.Errorf("write %s%s: %w", s.dir, next.manifest, err)
	}
	if set.manifest != "" && set.manifest != next.manifest {
		next.unused = append(next.unused, set.manifest)
	}

	for _, name := range set.unused { // readers of the previous Set start again
		if !tidies || name == next.manifest {
			continue
		}
		if err := s.b.Delete(ctx, s.dir+name); err != nil {
			s.log.Debug("cannot delete an obsolete object", "object", s.dir+name, "error", err)
		}
	}

	return next, nil
}

// Drop deletes the manifest of a Set that cannot be read, so that Load returns an older one.
func (s *Store) Drop(ctx context.Context, set *Set) error {
	if set.manifest == "" {
		return nil
	}
	if err := s.b.Delete(ctx, s.dir+set.manifest); err != nil {
		return fmt.Errorf("delete %s%s, which is damaged: %w", s.dir, set.manifest, err)
	}
	return nil
}

// due returns the index of the first segment to merge. The last ones are merged as long as an older one is not much
// larger than all newer ones together.
func due(segments []*segment) int {
	i, sum := len(segments)-1, int64(0)
	for ; i >= 0; i-- {
		if sum > 0 && segments[i].Size > 3*sum {
			break
		}
		sum += segments[i].Size
	}
	return i + 1
}

// Has reports whether the Set may have an aggregate. If it returns false there is none.
func (s *Set) Has(key string) bool {
	return slices.ContainsFunc(s.segments, func(x *segment) bool { return x.filter.has(key) })
}

// Get returns what is known of an aggregate, or nil. Of its places it returns only the last one.
func (s *Set) Get(ctx context.Context, key string) (*Entry, error) {
	var out *Entry
	for _, x := range slices.Backward(s.segments) {
		e, _, _, err := x.get(ctx, key)
		if err != nil {
			return nil, err
		}
		if e == nil {
			continue
		}
		last := e.Places.Last

		if out != nil {
			last = out.Places.Last
			if err := out.over(e); err != nil {
				return nil, err
			}
		} else {
			out = e
		}

		out.Places = Places{Last: last}
		if out.First != 0 && out.RowAt != Unknown {
			return out, nil
		}
	}

	return out, nil
}

// Places returns the offsets of an aggregate's events for the versions in [from, to), as far as the Set has them.
func (s *Set) Places(ctx context.Context, key string, from, to int64) ([]int64, error) {
	var out []int64
	first := int64(1)
	for _, x := range s.segments {
		p, err := x.places(ctx, key)
		if err == nil {
			out, err = p.offsets(out, max(from-first, 0), max(to-first, 0))
		}
		if err != nil {
			return nil, err
		}
		first += p.N
	}

	return out, nil
}
