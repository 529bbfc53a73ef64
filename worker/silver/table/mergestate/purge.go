package mergestate

import (
	"context"
	"fmt"
)

// Segmented reports whether some events are in segments, where replaced ones stay until the segments are combined.
func (p *Pending) Segmented() bool { return len(p.segments) > 0 }

// HasAbove reports whether there is a state with a higher number than m. Its commit has failed, or is still to come.
func (s *Store) HasAbove(ctx context.Context, m int64) (bool, error) {
	for _, err := range s.bucket.List(ctx, s.root+stateFolder, s.root+name(m)) {
		return err == nil, err
	}
	return false, nil
}

// Purge deletes the states before m, which is or was the valid one, and the pending events that only they refer to.
func (s *Store) Purge(ctx context.Context, m int64) error {
	st, err := s.Peek(ctx, m)
	if err != nil {
		return err
	}
	used := map[string]bool{s.root + name(m): true}
	for _, g := range st.Pending.segments {
		used[s.root+folder+g.Name] = true
	}

	var old []string
	for _, in := range []string{stateFolder, folder + pendingFolder} {
		for info, err := range s.bucket.List(ctx, s.root+in, "") {
			if err != nil {
				return fmt.Errorf("list %s: %w", s.root+in, err)
			}
			if v, ok := number(info.Key, s.root+in); ok && v <= m && !used[info.Key] {
				old = append(old, info.Key)
			}
		}
	}

	return s.drop(ctx, old)
}
