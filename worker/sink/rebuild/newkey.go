package rebuild

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// CheckNewKey returns a *Refusal if a rebuild with some settings would ignore rows of the table because their events have one of
// silver.keys.former, and the source has not sent them again under its new key. With silver.keys no event is ignored, so a key that the
// user has chosen is never refused, however coarse it is.
func (r Restore) CheckNewKey(ctx context.Context, cfg *config.Sink, newDecoder func(*config.Sink) (connectors.Decoder, error)) error {
	if len(cfg.FormerKeys()) == 0 || len(cfg.SilverKeys) > 0 || r.Table.NumFiles() == 0 {
		return nil
	}

	changes := map[string]*keyChange{} // by topic
	ignored := recordSet{}
	for input, topics := range r.Inputs {
		for _, topic := range topics {
			dec, err := newDecoder(cfg.For(topic))
			if err != nil {
				return err
			}

			change := newKeyChange(cfg)
			if err := change.read(ctx, r.Table.Table(), input, topic, dec); err != nil {
				return fmt.Errorf("look for a snapshot in %s: %w", input, err)
			}
			changes[topic] = change
			ignored[topic] = &change.ignored
		}
	}

	losses, err := admin.Losses(ctx, r.Table, func(e admin.Event) bool { return !ignored.has(e) })
	if err != nil {
		return err
	}

	// The sums are over all topics, since the rows of a table that was renamed come again through another one.
	var lost, resent int64
	var waiting []string
	for _, topic := range slices.Sorted(maps.Keys(changes)) {
		rows := losses[topic].Rows - losses[topic].Past
		if passed := changes[topic].passedKeys(); rows > 0 && len(passed) > 0 {
			return refusef("the source has changed its key again, so the new table would refuse the newest events. Repeat the rebuild with %s=%s",
				config.FormerKeysKey, strings.Join(append(cfg.FormerKeys(), passed...), ","))
		}

		lost += rows
		resent += changes[topic].resentRows()
		if rows > 0 && !changes[topic].hasSnapshot() {
			waiting = append(waiting, topic)
		}
	}

	if len(waiting) == 0 || resent >= lost {
		return nil
	}
	return refusef("a rebuild would lose %d rows, since it ignores the events with a key in %s, and no complete snapshot with the new key "+
		"has arrived yet. To accept the loss, give the table a different silver.path. To keep the rows, repeat the rebuild when the snapshot "+
		"is in bronze. If none is under way, %s", lost-resent, config.FormerKeysKey, SnapshotAdvice(waiting, r.Connectors()))
}

// keyChange is what the records of one topic show about a source table that has got another key.
type keyChange struct {
	cfg     *config.Sink
	former  []string
	ignored topicRecords // the records with a former key
	// formerMs is the time of the last of these, and endMs that of the last end of a snapshot with another key, or -1.
	formerMs, endMs int64

	// An incremental snapshot has no end, so resent counts the rows that existed before their first event with the new key, by partition.
	resent map[int32]int64
	seen   map[uint64]bool // hashes of new keys

	// unlisted has the keys that are not former ones, as entries of that list. newest is that of the event with the latest time, newestMs.
	unlisted []string
	newest   string
	newestMs int64
}

// maxSeenKeys limits the memory of a keyChange (D9). Beyond it, only rows of snapshots are counted.
const maxSeenKeys = 1 << 20

func newKeyChange(cfg *config.Sink) *keyChange {
	return &keyChange{
		cfg:     cfg,
		former:  cfg.FormerKeys(),
		ignored: topicRecords{offsets: map[int32]*roaring64.Bitmap{}},
		endMs:   -1,
		resent:  map[int32]int64{},
		seen:    map[uint64]bool{},
	}
}

// read adds the changes that a topic in the bronze table at a path has for a silver table.
func (k *keyChange) read(ctx context.Context, table *delta.Table, input, topic string, dec connectors.Decoder) error {
	t, err := layout.In(ctx, table.Bucket())(input)
	if t == nil {
		return err
	}

	all := bronze.PickOptions{Topic: topic, To: math.MaxInt64, Want: func(int32, int64) bool { return true }}
	for found, err := range bronze.Pick(ctx, t, dec, all) {
		if err != nil {
			return err
		}
		for i := range found.Changes {
			if c := &found.Changes[i]; layout.Of(k.cfg, c.Record.Topic).TableOf(c) == table.Path() {
				k.add(c)
			}
		}
	}

	return nil
}

// add takes the changes of each partition in their order.
func (k *keyChange) add(c *connectors.Change) {
	r := c.Record
	switch {
	case c.Kind == connectors.TruncateTable: // a snapshot without rows
		k.endMs = max(k.endMs, r.TimestampMs)
	case c.Kind != connectors.RowChange:
	case gather.HasKeyAmong(c, k.former):
		k.ignored.add(r.Partition, r.Offset)
		k.formerMs = max(k.formerMs, r.TimestampMs)
		if k.resent[r.Partition] > 0 { // the source had the new key once before
			k.resent[r.Partition] = 0
			clear(k.seen)
		}
	default:
		k.noteUnlisted(c)
		if c.Snapshot == connectors.SnapshotLast || c.Snapshot == connectors.SnapshotLastInCollection {
			k.endMs = max(k.endMs, r.TimestampMs)
		}
		if k.resends(c) {
			k.resent[r.Partition]++
		}
	}
}

// maxUnlistedKeys limits keyChange.unlisted (D9).
const maxUnlistedKeys = 16

func (k *keyChange) noteUnlisted(c *connectors.Change) {
	entry := strings.ToLower(gather.KeyEntry(c.Key))
	if len(k.unlisted) < maxUnlistedKeys && !slices.Contains(k.unlisted, entry) {
		k.unlisted = append(k.unlisted, entry)
	}
	if c.Record.TimestampMs >= k.newestMs {
		k.newest = entry
		k.newestMs = c.Record.TimestampMs
	}
}

// passedKeys returns the keys that the source no longer has, and that are missing from the former ones.
func (k *keyChange) passedKeys() []string {
	return slices.DeleteFunc(slices.Clone(k.unlisted), func(entry string) bool { return entry == k.newest })
}

// resends reports whether a change is the first with the new key of a row that existed before.
func (k *keyChange) resends(c *connectors.Change) bool {
	inSnapshot := c.Snapshot != connectors.NotSnapshot
	if c.Key.IsZero() || len(k.seen) >= maxSeenKeys {
		return inSnapshot
	}

	var key []byte
	for i := range c.Key.Values {
		key = fold.AppendCanonical(key, &c.Key.Values[i])
	}
	hash := fold.Sum(key).Lo
	first := !k.seen[hash]
	k.seen[hash] = true
	return first && (inSnapshot || c.Op != connectors.Insert)
}

func (k *keyChange) hasSnapshot() bool { return k.endMs >= k.formerMs }

func (k *keyChange) resentRows() (rows int64) {
	for _, n := range k.resent {
		rows += n
	}
	return rows
}
