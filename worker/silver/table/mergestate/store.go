package mergestate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	folder      = lakeformat.Own
	stateFolder = lakeformat.MergeState
	// The folders of segments, below folder.
	tombFolder    = "tombstones/"
	pendingFolder = "pending/"

	// inlineTombs is how many tombstones a state object may hold before they go to a segment.
	inlineTombs = 2048
	// fanIn is the number of similarly sized segments that are combined into one.
	fanIn = 8
	// largest is the number of tombstones at which a segment is no longer combined with others: combining delays the table's
	// merge, and a segment expires only as a whole.
	largest = inlineTombs * fanIn * fanIn
	// readAtOnce limits the segments that are requested concurrently.
	readAtOnce = 16

	// late is the number of states kept before the valid one, for readers that load the state shortly after reading the table's
	// log. A reader that is even later finds no state and rereads the log.
	late = 8
	// heap is the number of further states that accumulate before they are deleted in one batch.
	heap = 16
)

// Store reads and writes the state of one table. It belongs to the goroutine that merges the table.
//
// An object's name begins with the number of the merge that wrote it. The number of the valid state only increases, because
// each commit checks it against the table's log (D2). An object is therefore garbage for good if a state that was ever valid
// has a higher number and does not refer to it, however stale the caller's view is. An object with a higher number than the
// valid state may be about to become valid and must not be deleted.
type Store struct {
	bucket objstore.Bucket
	root   string  // the table's folder with a slash, or ""
	saved  []int64 // states that this Store has written and not deleted
	inline int     // how many tombstones a state object may hold
}

// NewStore returns the Store of the table at path.
func NewStore(b objstore.Bucket, path string) *Store {
	path = strings.Trim(path, "/")
	if path != "" {
		path += "/"
	}
	return &Store{bucket: b, root: path, inline: inlineTombs}
}

// LimitInline makes Save move tombstones to a segment as soon as there are more than n, if that is sooner than usual.
func (s *Store) LimitInline(n int64) { s.inline = int(min(n, inlineTombs)) }

func name(m int64) string { return fmt.Sprintf("%s%020d", stateFolder, m) }

// Load reads the state committed by merge m. If m < 0, it returns an empty state.
func (s *Store) Load(ctx context.Context, m int64) (*State, error) {
	st, err := s.Peek(ctx, m)
	if err != nil {
		return nil, err
	}
	readers, ctx := guard.WithContext(ctx)
	readers.SetLimit(readAtOnce)

	for i := range st.Pending.segments {
		readers.Go(func() error {
			g := &st.Pending.segments[i]
			name := g.Name
			data, err := s.bucket.Get(ctx, s.root+folder+name)
			if err == nil {
				*g, err = decodePending(name, data)
			}
			if err != nil {
				return fmt.Errorf("read %s of merge state %d: %w", name, m, err)
			}
			return nil
		})
	}

	if err := readers.Wait(); err != nil {
		return nil, err
	}
	return st, nil
}

// Peek is like Load, but reads only the state object. The result lacks pending events, and must not be merged with or saved.
func (s *Store) Peek(ctx context.Context, m int64) (*State, error) {
	if m < 0 {
		return New(), nil
	}
	data, err := s.bucket.Get(ctx, s.root+name(m))
	if err != nil {
		return nil, fmt.Errorf("read merge state %d: %w", m, err)
	}

	st, err := Decode(data)
	if err != nil {
		return nil, fmt.Errorf("read merge state %d: %w", m, err)
	}
	return st, nil
}

// Tombs calls f with the tombstones of each segment of st, and last with the inline ones.
func (s *Store) Tombs(ctx context.Context, st *State, f func([]Tomb) error) error {
	for rest := st.Segments; len(rest) > 0; {
		read, err := s.firstSegments(ctx, rest)
		if err != nil {
			return err
		}
		for _, t := range read {
			if err := f(t); err != nil {
				return err
			}
		}

		rest = rest[len(read):]
	}

	return f(st.Tombs)
}

// firstSegments reads the first of some segments, and concurrently as many of the next as take no more memory than a large one.
func (s *Store) firstSegments(ctx context.Context, list []Segment) ([][]Tomb, error) {
	n, tombs := 1, list[0].Count
	for n < min(len(list), readAtOnce) && tombs+list[n].Count <= largest {
		tombs += list[n].Count
		n++
	}

	read := make([][]Tomb, n)
	readers, ctx := guard.WithContext(ctx)
	for i := range read {
		readers.Go(func() (err error) {
			read[i], err = s.segment(ctx, list[i])
			return err
		})
	}

	return read, readers.Wait()
}

func (s *Store) segment(ctx context.Context, g Segment) ([]Tomb, error) {
	data, err := s.bucket.Get(ctx, s.root+folder+g.Name)
	if err != nil {
		return nil, fmt.Errorf("read tombstones %s: %w", g.Name, err)
	}
	t, err := DecodeTombs(data)
	if err != nil {
		return nil, fmt.Errorf("read tombstones %s: %w", g.Name, err)
	}
	return t, nil
}

// Save writes st under the first free number from m on and returns that number. keep reports whether a tombstone is still
// needed; the others are dropped whenever tombstones are rewritten. An existing object with the same bytes counts as written,
// so the retry of an interrupted merge reuses its own object.
func (s *Store) Save(ctx context.Context, m int64, st *State, keep func(*Tomb) bool, expired int64) (int64, error) {
	if err := s.compact(ctx, m, st, keep, expired); err != nil {
		return 0, err
	}
	if err := s.savePending(ctx, m, &st.Pending); err != nil {
		return 0, err
	}

	data := st.Encode()
	for ; ; m++ {
		err := s.putOnce(ctx, s.root+name(m), data)
		if errors.Is(err, objstore.ErrExists) {
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("write merge state %d: %w", m, err)
		}
		s.saved = append(s.saved, m)
		return m, nil
	}
}

// Retire deletes the states that this Store wrote well before the valid state m, once enough have accumulated. That removes
// most of what Clean would, without listing the bucket. It reports whether there was anything to delete.
func (s *Store) Retire(ctx context.Context, m int64) (bool, error) {
	if len(s.saved) < late+heap {
		return false, nil
	}

	var old []string
	rest := make([]int64, 0, len(s.saved))
	for _, v := range s.saved {
		if v < m-late {
			old = append(old, s.root+name(v))
		} else {
			rest = append(rest, v)
		}
	}

	if err := s.drop(ctx, old); err != nil {
		return true, err
	}
	s.saved = rest
	return len(old) > 0, nil
}

// drop deletes objects.
func (s *Store) drop(ctx context.Context, keys []string) error {
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(heap)

	for _, k := range keys {
		g.Go(func() error {
			if err := s.bucket.Delete(ctx, k); err != nil {
				return fmt.Errorf("delete %s: %w", k, err)
			}
			return nil
		})
	}

	return g.Wait()
}

// putOnce is like PutIfAbsent, but also succeeds if the object exists with the same bytes.
func (s *Store) putOnce(ctx context.Context, key string, data []byte) error {
	err := s.bucket.PutIfAbsent(ctx, key, data)
	if err == nil {
		return nil
	}

	if errors.Is(err, objstore.ErrExists) || errors.Is(err, objstore.ErrUnknownOutcome) {
		got, gerr := s.bucket.Get(ctx, key)
		if gerr == nil && bytes.Equal(got, data) {
			return nil // D3
		}
		if gerr == nil {
			return objstore.ErrExists
		}
	}

	return err
}

// putSegment writes a segment of merge m under the first free name in a folder, and returns that name.
func (s *Store) putSegment(ctx context.Context, in string, m int64, data []byte) (string, error) {
	for n := 0; ; n++ {
		name := fmt.Sprintf("%s%020d-%d", in, m, n)
		switch err := s.putOnce(ctx, s.root+folder+name, data); {
		case err == nil:
			return name, nil
		case !errors.Is(err, objstore.ErrExists):
			return "", fmt.Errorf("write %s of the merge state: %w", name, err)
		}
	}
}

// savePending moves the recent pending events to a segment if there are too many.
func (s *Store) savePending(ctx context.Context, m int64, p *Pending) error {
	all, stay := p.due()
	if all == nil {
		return nil
	}
	segments := slices.Clone(p.segments[:stay])

	if len(all) > 0 {
		data := encodePending(all)
		name, err := s.putSegment(ctx, pendingFolder, m, data)
		if err != nil {
			return err
		}

		g, err := decodePending(name, data) // so that no record keeps the memory of an older segment
		if err != nil {
			return err
		}
		segments = append(segments, g)
	}

	*p = Pending{segments: segments}
	return nil
}

// compact moves inline tombstones to a segment if there are too many, combines segments of similar size, and drops segments
// whose tombstones have all expired.
func (s *Store) compact(ctx context.Context, m int64, st *State, keep func(*Tomb) bool, expired int64) error {
	st.Segments = slices.DeleteFunc(st.Segments, func(g Segment) bool { return g.NewestMs < expired })
	if len(st.Tombs) <= s.inline {
		return nil
	}
	tombs := filter(slices.Clone(st.Tombs), keep)
	if len(tombs) <= s.inline/2 {
		st.Tombs = tombs
		return nil
	}

	write := func(tombs []Tomb) (err error) {
		if len(tombs) == 0 {
			return nil
		}
		data := EncodeTombs(tombs)
		g := Segment{Count: int64(len(tombs)), Size: int64(len(data))}
		for i := range tombs {
			g.NewestMs = max(g.NewestMs, tombs[i].AtMs)
		}

		g.Name, err = s.putSegment(ctx, tombFolder, m, data)
		if err == nil {
			st.Segments = append(st.Segments, g)
		}
		return err
	}
	if err := write(tombs); err != nil {
		return err
	}
	st.Tombs = nil

	for {
		run := mergeable(st.Segments)
		if run == nil {
			return nil
		}
		count := int64(0)
		for _, i := range run {
			count += max(st.Segments[i].Count, 0)
		}

		all := make([]Tomb, 0, count)
		for _, i := range run {
			t, err := s.segment(ctx, st.Segments[i])
			if err != nil {
				return err
			}
			all = append(all, filter(t, keep)...)
		}

		rest := make([]Segment, 0, len(st.Segments))
		for i, g := range st.Segments {
			if !slices.Contains(run, i) {
				rest = append(rest, g)
			}
		}

		st.Segments = rest
		if err := write(all); err != nil {
			return err
		}
	}
}

func filter(t []Tomb, keep func(*Tomb) bool) []Tomb {
	if keep == nil {
		return t
	}
	kept := t[:0]
	for i := range t { // With slices.DeleteFunc, each tombstone would be copied to the heap.
		if keep(&t[i]) {
			kept = append(kept, t[i])
		}
	}

	return kept
}

// mergeable returns the indexes of fanIn segments of one size class below largest, or nil.
func mergeable(g []Segment) []int {
	class := map[int][]int{}
	for i := range g {
		if g[i].Count >= largest {
			continue
		}
		c := 0
		for n := g[i].Count; n >= inlineTombs*fanIn; n /= fanIn {
			c++
		}

		class[c] = append(class[c], i)
		if len(class[c]) >= fanIn {
			return class[c]
		}
	}

	return nil
}

// Clean deletes the objects that neither the valid state m nor those just before it refer to, including objects left by other
// writers. It lists the bucket, so call it only occasionally.
func (s *Store) Clean(ctx context.Context, m int64) error {
	used := map[string]bool{}
	for v := max(0, m-late); v <= m; v++ {
		st, err := s.Peek(ctx, v)
		if v < m && (errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrFormat)) {
			continue
		} else if err != nil {
			return err
		}

		for _, g := range st.Segments {
			used[s.root+folder+g.Name] = true
		}
		for _, g := range st.Pending.segments {
			used[s.root+folder+g.Name] = true
		}
	}

	var old []string
	for in, newest := range map[string]int64{stateFolder: m - late - 1, lakeformat.Tombstones: m, lakeformat.Pending: m} {
		for info, err := range s.bucket.List(ctx, s.root+in, "") {
			if err != nil {
				return fmt.Errorf("list %s: %w", s.root+in, err)
			}
			if v, ok := number(info.Key, s.root+in); ok && v <= newest && !used[info.Key] {
				old = append(old, info.Key)
			}
		}
	}

	return s.drop(ctx, old)
}

// number returns the number of the merge that wrote an object.
func number(key, prefix string) (int64, bool) {
	text, _, _ := strings.Cut(strings.TrimPrefix(key, prefix), "-")
	v, err := strconv.ParseInt(text, 10, 64)
	return v, err == nil
}
