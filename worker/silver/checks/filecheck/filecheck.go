// Package filecheck finds out whether the data files and deletion vectors of a table still exist.
//
// Only the newest version counts, since vacuum and erasures delete the files of older ones. A file is missing if the table refers to it
// both before and after the store has said that it does not exist.
package filecheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/checks/advice"
)

// KindMissing is the kind of the notice that a table refers to a file that does not exist.
const KindMissing = "file-missing"

// Notice returns the notice about a table. It names no file, since the path of a partition contains values of rows.
func Notice(t *delta.Table, connector string) notice.Notice {
	if s := t.Cached(); advice.IsOnlyCopy(s) {
		return onlyCopyNotice(s, connector)
	}

	lake := t.Bucket().URL()
	return notice.Notice{
		Kind:     KindMissing,
		Table:    t.Path(),
		Standing: true,
		Repair:   notice.Rebuild(lake, t.Path(), connector),
		Text: fmt.Sprintf("A data file or deletion vector of %s was deleted, so queries of the table fail. Rebuild the table from bronze, or "+
			"restore the files that `sluice table fsck` lists, and keep cleanup jobs and lifecycle rules out of the lake.", t.Path()),
	}
}

// onlyCopyNotice is Notice for a table without bronze. Once the files are out of its log, the notice rows-lost takes over.
func onlyCopyNotice(s *delta.Snapshot, connector string) notice.Notice {
	t := s.Table()
	dropFiles := notice.Command("sluice", "table", "fsck", t.URL(), "--quick", "--repair", "--drop-rows")
	return notice.Notice{
		Kind:     KindMissing,
		Table:    t.Path(),
		Standing: true,
		Repair: notice.Advise(dropFiles+" && "+advice.Refetch(connector, s), advice.Fetches, advice.Backup(s),
			"Make sure that no cleanup job or lifecycle rule deletes files in the lake."),
		Text: fmt.Sprintf("A data file or deletion vector of %s was deleted, so queries of the table fail. If you can, restore the files that "+
			"`sluice table fsck` lists, since the suggested fix removes them from the table.", t.Path()),
	}
}

// GoldNotice is Notice for a gold table.
func GoldNotice(t *delta.Table, connector string) notice.Notice {
	n := Notice(t, connector)
	n.Text = fmt.Sprintf("A data file or deletion vector of %s was deleted, so queries of the table fail. Rebuild the table, which runs its "+
		"query again, and keep cleanup jobs and lifecycle rules out of the lake.", t.Path())
	return n
}

// Pace returns the interval of a table's checks, and the number of files for each. Requests to object storage cost money.
func Pace(lake objstore.Bucket) (every time.Duration, files int) {
	if objstore.Remote(lake) {
		return 15 * time.Minute, 32
	}
	return 10 * time.Second, 256
}

// BronzeNotice is Notice for a bronze table.
func BronzeNotice(t *delta.Table, connector string) notice.Notice {
	return notice.Notice{
		Kind:     KindMissing,
		Table:    t.Path(),
		Standing: true,
		Repair: notice.Command("sluice", "table", "fsck", t.URL()) +
			"\n# Without a backup, move the table out of the lake and read again what Kafka retains. Silver keeps its rows:\n# " +
			notice.Command("sluice", "connector", "restart", connector, "--tasks"),
		Text: fmt.Sprintf("A data file of %s was deleted, so queries of it fail and its silver tables cannot be rebuilt. Restore the files "+
			"that `sluice table fsck` lists, and keep cleanup jobs and lifecycle rules out of the lake.", t.Path()),
	}
}

// Lacks reports whether a data file belongs to the newest version of a table, and it or its deletion vector does not exist.
func Lacks(ctx context.Context, t *delta.Table, file string) (bool, error) {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return false, err
	}

	f, live := s.File(file)
	if !live {
		return false, nil
	}
	missing, err := firstMissing(ctx, t, keysOf(t, f))
	return missing != "", err
}

// Scan checks the files of a table in turn, a few at a time. The zero value begins at a random file, so that all files of a table get
// their turn even if its task moves often.
type Scan struct {
	next string // the key at which the next step begins
	// Found is the number of files that have existed since one was missing.
	Found int
}

// Step checks up to limit files of a table's newest version. It returns the key of one that is missing, or "". The next step then begins
// with that file. whole reports whether Found has reached the number of the table's files.
func (c *Scan) Step(ctx context.Context, s *delta.Snapshot, limit int) (missing string, whole bool, err error) {
	keys := slices.Sorted(maps.Keys(liveKeys(s)))
	if len(keys) == 0 {
		return "", true, nil
	}
	start, _ := slices.BinarySearch(keys, c.next)
	if c.next == "" {
		start = rand.IntN(len(keys)) //nolint:gosec // it only spreads the checks
	}

	keys = slices.Concat(keys[start:], keys[:start])
	n := min(limit, len(keys))
	missing, err = firstMissing(ctx, s.Table(), keys[:n])
	if err != nil {
		return "", false, err
	}
	if missing != "" {
		c.next, c.Found = missing, 0
		return missing, false, nil
	}

	c.next = keys[n%len(keys)]
	c.Found += n
	return "", c.Found >= len(keys), nil
}

// keysOf returns the keys of a data file and of its deletion vector, unless they are outside the table's directory.
func keysOf(t *delta.Table, f *delta.Add) (keys []string) {
	add := func(key string, err error) {
		if err == nil && strings.HasPrefix(key, t.Path()+"/") {
			keys = append(keys, key)
		}
	}

	add(t.ObjectKey(f.Path))
	if f.DeletionVector != nil {
		add(dv.Key(t.Bucket().URL(), t.Path(), *f.DeletionVector)) // an inline vector has no key
	}
	return keys
}

func liveKeys(s *delta.Snapshot) map[string]bool {
	live := map[string]bool{}
	for f := range s.Files() {
		for _, key := range keysOf(s.Table(), f) {
			live[key] = true
		}
	}
	return live
}

// concurrentRequests limits the requests of one check.
const concurrentRequests = 8

// firstMissing returns the first of some keys that does not exist although the table still refers to it, or "".
func firstMissing(ctx context.Context, t *delta.Table, keys []string) (string, error) {
	absent := make([]bool, len(keys))
	g, asking := guard.WithContext(ctx)
	g.SetLimit(concurrentRequests)

	for i, key := range keys {
		g.Go(func() error {
			_, err := t.Bucket().Stat(asking, key)
			absent[i] = errors.Is(err, objstore.ErrNotFound)
			if absent[i] {
				return nil
			}
			return err
		})
	}

	if err := g.Wait(); err != nil || !slices.Contains(absent, true) {
		return "", err
	}
	now, err := t.Confirm(ctx) // it fails if the whole table was deleted or replaced
	if err != nil {
		return "", err
	}

	live := liveKeys(now)
	for i, key := range keys {
		if absent[i] && live[key] {
			return key, nil
		}
	}

	return "", nil
}
