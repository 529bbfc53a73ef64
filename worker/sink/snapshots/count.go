package snapshots

import (
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
)

// counter counts the rows of one snapshot of a table in Kafka. It is not stored, so the next run counts again.
type counter struct {
	rows int64
	// next is where reading continues. from has the first record that Debezium wrote after it began the snapshot, and until the offset
	// after the last row.
	next, from, until offsets
	// newestMs is the latest timestamp of the records before from.
	newestMs int64
	// movedAt is when the last row was found.
	movedAt time.Time
	// keys and olderKeys have the hashes of recent keys. A producer that retries repeats only its last batches.
	keys, olderKeys map[uint64]bool
	seed            maphash.Seed
}

const (
	// recentKeys is the size at which keys becomes olderKeys (D9).
	recentKeys = 1 << 17
	// countTime limits the counting of one step, so that commands get their answer.
	countTime = 2 * time.Second
)

var errTimeIsUp = errors.New("the rest is counted in the next step")

func newCounter(start offsets) *counter {
	c := &counter{next: offsets{}, from: offsets{}, until: offsets{}, movedAt: time.Now(), keys: map[uint64]bool{}, seed: maphash.MakeSeed()}
	maps.Copy(c.next, start)
	return c
}

// count reads the new records of a table's topic. It returns errTimeIsUp if there are more.
func (l *Loop) count(ctx context.Context, e *entry, c *counter) error {
	limits, err := l.limits(ctx, e.Topic)
	if err != nil {
		return err
	}
	decoder, err := l.Decoder(e.Topic)
	if err != nil {
		return err
	}

	isOwnTopic := l.hasOwnTopic(e.target)
	deadline := time.Now().Add(countTime)
	var changes []connectors.Change
	inspect := func(r *connectors.Record) (err error) {
		if time.Now().After(deadline) {
			return errTimeIsUp
		}

		connectors.Recycle(decoder)
		changes, err = cdc.AwaitDecode(ctx, decoder, changes[:0], r)
		if len(changes) > 0 {
			source := changes[0].Source
			c.add(&changes[0], e.Scan, isOwnTopic || (source != nil && nameOf(source.DB, source.Schema, source.Table) == e.Name))
		}
		return unlessPoison(err)
	}

	for partition, limit := range limits {
		c.next[partition], err = l.read(ctx, e.Topic, partition, max(c.next[partition], limit.Start), limit.End, inspect)
		if err != nil {
			return err
		}
	}
	return nil
}

// add takes the next change of a partition. Debezium's markers for snapshots are unreliable, so only the operation and the time count.
func (c *counter) add(change *connectors.Change, s scan, isOfTable bool) {
	r := change.Record
	ms := change.CaptureTsNs / int64(time.Millisecond)
	if ms < s.StartedMs {
		c.newestMs = max(c.newestMs, r.TimestampMs)
		return
	}

	if _, hasBegun := c.from[r.Partition]; !hasBegun {
		c.from[r.Partition] = r.Offset
	}
	if change.Op != connectors.Read || ms > s.CompletedMs || !isOfTable {
		return
	}

	c.until[r.Partition] = r.Offset + 1
	c.movedAt = time.Now()
	if change.Key.IsZero() || r.Key == nil || c.isNewKey(r.Key) {
		c.rows++
	}
}

func (c *counter) isNewKey(key []byte) bool {
	hash := maphash.Bytes(c.seed, key)
	if c.keys[hash] || c.olderKeys[hash] {
		return false
	}

	if len(c.keys) == recentKeys {
		c.olderKeys = c.keys
		c.keys = map[uint64]bool{}
	}
	c.keys[hash] = true
	return true
}

// start returns the offsets before which the snapshot replaces all records. Debezium read them before it began to read the table.
func (c *counter) start() offsets {
	start := maps.Clone(c.next)
	maps.Copy(start, c.from)
	return start
}
