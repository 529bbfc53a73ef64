package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/source/checkpoint"
)

const (
	// goldWait is how long a cut waits for gold tables to reflect the chosen versions, and goldPoll how often it checks.
	goldWait = 2 * time.Second
	goldPoll = 200 * time.Millisecond
	// maxPasses limits how often bronze and silver are chosen in turn.
	maxPasses = 20

	// These are in the names of the txns with the progress of a task with many tables, and with the states of dead letters.
	taskProgressMark = "/silver/"
	letterStateMark  = lakeformat.TxnLetterState
)

// cut is a version of each table of a lake, and its other objects, which together could have been left by a crash. DESIGN.md explains the
// order in which they are chosen.
type cut struct {
	lake   objstore.Bucket
	time   time.Time
	tables []*table // sorted by path
	byPath map[string]*table
	// objects are the objects that belong to the lake as a whole, by key.
	objects map[string][]byte
	// previous are the tables of the backup that the cut replaces, by path.
	previous map[string]tableVersion
	// vanished are the sorted paths of those that are kept, because the lake has lost them.
	vanished []string
}

// takeCut chooses what to copy.
func takeCut(ctx context.Context, lake objstore.Bucket, previous map[string]tableVersion) (*cut, error) {
	c := &cut{lake: lake, byPath: map[string]*table{}, previous: previous}
	steps := []func(context.Context) error{c.findTables, c.readObjects, c.chooseGold, c.chooseSilver, c.chooseBronze, c.chooseLetters,
		c.checkInputs, c.checkOffsets, c.checkErasures, c.awaitGold}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *cut) where(keep func(*table) bool) []*table {
	return slices.DeleteFunc(slices.Clone(c.tables), func(t *table) bool { return !keep(t) })
}

// whole reports whether all tables that are in a state have its versions.
func (c *cut) whole() bool {
	return !slices.ContainsFunc(c.tables, func(t *table) bool { return t.listed && !t.whole })
}

// erasedFromState returns the paths of the tables whose version in the newest state an erasure has dropped.
func (c *cut) erasedFromState() (paths []string) {
	for _, t := range c.where(func(t *table) bool { return t.stateErased }) {
		paths = append(paths, t.path)
	}
	return paths
}

func chooseNewest(ctx context.Context, tables []*table) error {
	return lakefiles.Each(ctx, tables, func(ctx context.Context, t *table) error { return t.chooseNewest(ctx) })
}

// openTables lists the lake, and adds the tables that the cut does not have yet. It leaves out previews, and the partial result of a
// rebuild, which starts over after a restore.
func (c *cut) openTables(ctx context.Context) error {
	paths, closed, err := delta.Find(ctx, c.lake, "")
	if err != nil {
		return fmt.Errorf("find the tables of %s: %w", c.lake.URL(), err)
	}
	for _, dir := range closed {
		if dir != lostAndFound {
			return fmt.Errorf("the directory %s in %s cannot be read: run the backup as the user that runs Sluice", dir, c.lake.URL())
		}
	}

	for _, p := range paths {
		if p == "" {
			return fmt.Errorf("%s is a table: specify the whole lake, as in lake.url", c.lake.URL())
		}
		if admin.Home(p) == p && c.byPath[p] == nil {
			c.tables = append(c.tables, &table{path: p})
		}
	}

	slices.SortFunc(c.tables, func(a, b *table) int { return strings.Compare(a.path, b.path) })
	unopened := c.where(func(t *table) bool { return t.Snapshot == nil })
	err = lakefiles.Each(ctx, unopened, func(ctx context.Context, t *table) error {
		opened, err := delta.Open(ctx, c.lake, t.path)
		if errors.Is(err, delta.ErrNotTable) {
			return nil
		}
		if err == nil {
			t.Snapshot = opened.Cached()
		}
		return err
	})

	c.tables = c.where(func(t *table) bool { return t.Snapshot != nil })
	for _, t := range c.tables {
		c.byPath[t.path] = t
	}
	return err
}

// readObjects reads the objects that request or record work. They are read before the tables, so at worst the work is repeated.
func (c *cut) readObjects(ctx context.Context) (err error) {
	c.objects, err = c.readBelow(ctx, lakeformat.Own)
	if err != nil {
		return err
	}
	return lakefiles.Each(ctx, c.tables, func(ctx context.Context, t *table) error { return t.readObjects(ctx) })
}

// readBelow returns the objects with a prefix, except tables, and the numbered ones, which readNewest reads.
func (c *cut) readBelow(ctx context.Context, prefix string) (map[string][]byte, error) {
	sizes, err := lakefiles.Sizes(ctx, c.lake, prefix)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(sizes, func(key string, _ int64) bool {
		return hasPrefix(key, lakeformat.Backup, lakeformat.States, lakeformat.Sources, lakeformat.Offsets)
	})
	return readExisting(ctx, c.lake, slices.Collect(maps.Keys(sizes)))
}

// readNewest adds the last of the numbered objects in each directory below a prefix to the cut, and returns their contents.
func readNewest[T any](ctx context.Context, c *cut, prefix string) (contents []T, err error) {
	all, err := lakefiles.List(ctx, c.lake, prefix, "")
	if err != nil {
		return nil, err
	}

	newest := map[string]string{}
	for _, info := range all {
		if path.Ext(info.Key) == ".json" {
			newest[path.Dir(info.Key)] = info.Key
		}
	}

	maps.DeleteFunc(c.objects, func(key string, _ []byte) bool { return hasPrefix(key, prefix) })
	for _, key := range newest {
		c.objects[key], err = c.lake.Get(ctx, key)
		if err != nil {
			return nil, err
		}
		var content T
		if err := json.Unmarshal(c.objects[key], &content); err != nil {
			return nil, fmt.Errorf("%s/%s is damaged (%w): delete it, and Sluice continues from the previous one", c.lake.URL(), key, err)
		}
		contents = append(contents, content)
	}

	return contents, nil
}

// readExisting returns the contents of those objects that exist.
func readExisting(ctx context.Context, b objstore.Bucket, keys []string) (map[string][]byte, error) {
	var mu sync.Mutex
	objects := map[string][]byte{}
	return objects, lakefiles.Each(ctx, keys, func(ctx context.Context, key string) error {
		data, err := b.Get(ctx, key)
		if errors.Is(err, objstore.ErrNotFound) {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		objects[key] = data
		return err
	})
}

// needed returns the highest version of each table that another one was made from.
func (c *cut) needed() map[string]int64 {
	needed := map[string]int64{}
	for _, t := range c.tables {
		for input, version := range t.inputs() {
			needed[input] = max(needed[input], version)
		}
	}
	return needed
}

// chooseGold chooses the tables that no later step does: gold tables, event tables, offsets tables, and those of other programs.
func (c *cut) chooseGold(ctx context.Context) error {
	eligible := func(t *table) bool { return !t.isSilver() && t.path != deadletter.Path }
	// Each round settles one more level of gold tables that are made from others.
	for behind := c.where(eligible); len(behind) > 0; {
		before := c.needed()
		if err := chooseNewest(ctx, behind); err != nil {
			return err
		}
		needed := c.needed()
		behind = c.where(func(t *table) bool { return eligible(t) && needed[t.path] > max(t.Version, before[t.path]) })
	}

	return nil
}

// chooseSilver chooses the versions in the newest states, or else the newest versions.
func (c *cut) chooseSilver(ctx context.Context) error {
	needed := c.needed()
	c.time = time.Now().UTC()
	states, err := readNewest[consistent.Object](ctx, c, lakeformat.States)
	if err != nil {
		return err
	}
	listed := map[string]consistent.Table{}

	// A sink that was replaced by another one may have left its last state.
	slices.SortFunc(states, func(a, b consistent.Object) int { return a.Time.Compare(b.Time) })
	for _, state := range states {
		maps.Copy(listed, state.Tables)
	}

	return lakefiles.Each(ctx, c.where((*table).isSilver), func(ctx context.Context, t *table) error {
		var inState consistent.Table
		inState, t.listed = listed[t.path]
		if t.listed && inState.ID == t.Metadata.ID {
			erased := t.ErasedVersions()
			if erased.Contains(inState.Version) {
				inState.Version = erased.Successor // It differs only by the erased rows.
			}
			t.stateErased = inState.Version < erased.Successor
		}

		if t.listed && inState.Version >= needed[t.path] {
			if err := t.chooseListed(ctx, inState); err != nil || t.whole {
				return err
			}
		}
		return t.chooseNewest(ctx)
	})
}

// chooseBronze chooses the bronze tables and the positions of direct sources. If a bronze table has meanwhile recorded that its silver
// tables are further than the chosen versions, both are chosen again.
func (c *cut) chooseBronze(ctx context.Context) error {
	inputs := c.inputsOf(c.where((*table).isSilver))
	inputs = c.where(func(t *table) bool { return t.isBronze() || slices.Contains(inputs, t) })
	for range maxPasses {
		recorded := map[*table]map[string]int64{}
		for _, t := range c.tables {
			recorded[t] = t.txns(taskProgressMark)
		}

		if err := chooseNewest(ctx, inputs); err != nil {
			return err
		}
		if err := c.choosePositions(ctx); err != nil {
			return err
		}

		behind := c.where(func(t *table) bool {
			return t.isSilver() && slices.ContainsFunc(c.inputsOf([]*table{t}), func(source *table) bool {
				return !maps.Equal(recorded[source], source.txns(taskProgressMark)) || (t.whole && t.missesRecords(source))
			})
		})
		if len(behind) == 0 {
			return nil
		}
		if err := chooseNewest(ctx, behind); err != nil {
			return err
		}
		inputs = c.inputsOf(behind)
	}

	return fmt.Errorf("%w: %s keeps recording new progress", errChanged, inputs[0].path)
}

// inputsOf returns the bronze tables of some silver tables.
func (c *cut) inputsOf(tables []*table) []*table {
	inputs := map[*table]bool{}
	for _, t := range tables {
		for input := range t.inputs() {
			if source := c.byPath[input]; source != nil {
				inputs[source] = true
			}
		}
	}
	return slices.Collect(maps.Keys(inputs))
}

// choosePositions reads the newest checkpoint of each direct source, and advances its bronze tables just far enough to contain what it
// describes. Later versions could have records that depend on a later checkpoint.
func (c *cut) choosePositions(ctx context.Context) error {
	checkpoints, err := readNewest[checkpoint.Checkpoint](ctx, c, lakeformat.Sources)
	if err != nil {
		return err
	}

	ends := map[string]map[string]checkpoint.Bronze{} // by table id and topic
	for _, stored := range checkpoints {
		for topic, tables := range stored.Topics {
			for _, b := range tables {
				if ends[b.ID] == nil {
					ends[b.ID] = map[string]checkpoint.Bronze{}
				}
				ends[b.ID][topic] = b
			}
		}
	}

	return lakefiles.Each(ctx, c.tables, func(ctx context.Context, t *table) error {
		for topic, b := range ends[t.Metadata.ID] {
			for bronze.Offsets(t.Snapshot, b.Sink, topic)[0] < b.End {
				next, err := t.Advance(ctx, t.Version+1)
				if errors.Is(err, delta.ErrVersionNotFound) {
					break // The lake itself is missing these records, and its source copies the table again.
				}
				if err != nil {
					return err
				}
				t.Snapshot = next
			}
		}

		return nil
	})
}

// chooseLetters chooses the dead letters last, since a letter is written before a table passes its record (D6).
func (c *cut) chooseLetters(ctx context.Context) error {
	t := c.byPath[deadletter.Path]
	if t == nil {
		return c.checkAbsent(ctx, deadletter.Path)
	}

	before := t.txns(letterStateMark)
	if err := t.chooseNewest(ctx); err != nil {
		return err
	}
	if !maps.Equal(before, t.txns(letterStateMark)) {
		return fmt.Errorf("%w: dead letters were retried or dismissed", errChanged)
	}
	return nil
}

// checkInputs returns errChanged if a table was made from one that is newer than the list of tables.
func (c *cut) checkInputs(ctx context.Context) error {
	needed := slices.Collect(maps.Keys(c.needed()))
	absent := slices.DeleteFunc(slices.Clone(needed), func(input string) bool { return c.byPath[input] != nil })
	if err := lakefiles.Each(ctx, absent, c.checkAbsent); err != nil {
		return err
	}

	// In a directory above or below the lake, none of the paths that the tables have recorded exist.
	misplaced := len(needed) > 0 && len(absent) == len(needed)
	if len(c.objects) == 0 && (len(c.tables) == 0 || misplaced) {
		return fmt.Errorf("%s is not a lake: specify the location in lake.url, which for a mirror is DATA/lake by default", c.lake.URL())
	}
	return nil
}

// checkOffsets returns errChanged if an offsets table may have passed records whose silver table is newer than the list of tables. Without
// bronze, a restored sink would never read them again.
func (c *cut) checkOffsets(ctx context.Context) error {
	var written []string
	for _, t := range c.tables {
		owner, isOffsets := lakeformat.OwnerOfOffsets(t.path)
		if owner != "" {
			written = append(written, owner)
		} else if isOffsets {
			written = append(written, layout.MarkedTables(t.Snapshot)...)
		}
	}

	absent := slices.DeleteFunc(written, func(path string) bool { return c.byPath[path] != nil })
	return lakefiles.Each(ctx, absent, c.checkAbsent)
}

func (c *cut) checkAbsent(ctx context.Context, path string) error {
	switch _, err := delta.Open(ctx, c.lake, path); {
	case err == nil:
		return fmt.Errorf("%w: %s was created", errChanged, path)
	case !errors.Is(err, delta.ErrNotTable):
		return err
	}
	return nil
}

// checkErasures returns errChanged if an erasure has begun, finished its search or ended since the objects were read. It could not be
// resumed with those objects.
func (c *cut) checkErasures(ctx context.Context) error {
	due, err := c.readBelow(ctx, lakeformat.ErasuresDue)
	if err != nil {
		return err
	}
	receipts, err := lakefiles.List(ctx, c.lake, lakeformat.ErasureReceipts, "")
	if err != nil {
		return err
	}

	isNew := func(receipt objstore.Info) bool { return c.objects[receipt.Key] == nil }
	if !maps.EqualFunc(due, c.erasuresDue(), bytes.Equal) || slices.ContainsFunc(receipts, isNew) {
		return fmt.Errorf("%w: an erasure has begun or ended", errChanged)
	}
	return nil
}

func (c *cut) erasuresDue() map[string][]byte {
	due := maps.Clone(c.objects)
	maps.DeleteFunc(due, func(key string, _ []byte) bool { return !hasPrefix(key, lakeformat.ErasuresDue) })
	return due
}

// awaitGold advances each gold table to its last version that is not newer than the chosen inputs. It waits briefly for that version.
func (c *cut) awaitGold(ctx context.Context) error {
	for {
		settled := true
		for _, t := range c.where((*table).isGoldTable) {
			final, err := c.advanceGold(ctx, t)
			if err != nil {
				return err
			}
			settled = settled && final
		}

		if settled || time.Since(c.time) > goldWait || !delay.Sleep(ctx, goldPoll) {
			return ctx.Err()
		}
	}
}

// advanceGold is one attempt of awaitGold. It reports whether no later version can fit better.
func (c *cut) advanceGold(ctx context.Context, t *table) (final bool, err error) {
	newest, err := t.Table().Snapshot(ctx)
	if err != nil {
		return false, err
	}

	for t.Version < newest.Version {
		next, err := t.Advance(ctx, t.Version+1)
		if err != nil {
			return false, err
		}
		for input, version := range gold.Sources(next) {
			if c.byPath[input] == nil || version > c.byPath[input].Version {
				return true, nil
			}
		}

		t.Snapshot = next
	}

	for input, version := range t.inputs() {
		if c.byPath[input] != nil && version < c.byPath[input].Version {
			return false, nil
		}
	}
	return true, nil
}
