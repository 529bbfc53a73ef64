package bronze

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// resetPrefix begins the names of the txns that store resets: sluice-reset1/TOPIC/PARTITION/NUMBER/FIELD. 1 is the version of this format.
// A txn never falls, so each reset of a partition has its own number.
const resetPrefix = lakeformat.TxnReset

// The fields of a reset.
const (
	// resetCursor is the offset at which the reset continues. Every commit for the reset moves it, which refuses a former owner (D2).
	resetCursor = "cursor"
	// resetUnset exists if the reset has removed the offset, so that auto.offset.reset decides where it starts.
	resetUnset = "unset"
	// resetFrom is the offset from which Kafka still had the records. It is missing until a partition reader has begun to fetch.
	resetFrom = "from"
	// resetStored is followed by an offset. Its value is the end of the range of refetched records that begins there.
	resetStored = "stored-"
	// resetDone is a version of the table that has all records of the reset. It is missing while the reset is pending.
	resetDone = "done"
)

// reset is an order to read a partition again from an offset below its progress. The progress stays where it is. A Refetch carries the
// order out, by storing the records in between that the table has never had. Offsets include the base of their generation.
type reset struct {
	topic     string
	partition int32
	number    int64
	// Fields that are missing in the table are -1.
	cursor, from, done int64
	unset              bool
	stored             []Range
}

func (r *reset) appID(field string) string {
	return resetPrefix + r.topic + "/" + strconv.Itoa(int(r.partition)) + "/" + strconv.FormatInt(r.number, 10) + "/" + field
}

func (r *reset) pending() bool { return r.done < 0 }

// awaitsStart reports whether the partition has no offset until auto.offset.reset has chosen one.
func (r *reset) awaitsStart() bool { return r.unset && r.from < 0 }

// endSteps returns the steps that end the reset in the version after s.
func (r *reset) endSteps(s *delta.Snapshot) []tableio.Step {
	return []tableio.Step{{App: r.appID(resetCursor), From: r.cursor, To: r.cursor + 1}, {App: r.appID(resetDone), From: -1, To: s.Version}}
}

// resetsOf returns all resets that a table has had, in no particular order.
func resetsOf(s *delta.Snapshot) []*reset {
	byName := map[string]*reset{}
	for x := range s.Txns() {
		rest, ok := strings.CutPrefix(x.AppID, resetPrefix)
		if !ok {
			continue
		}
		parts := strings.Split(rest, "/")
		if len(parts) != 4 {
			continue
		}

		partition, errPartition := strconv.ParseInt(parts[1], 10, 32)
		number, errNumber := strconv.ParseInt(parts[2], 10, 64)
		if errPartition != nil || errNumber != nil {
			continue
		}

		name := strings.Join(parts[:3], "/")
		if byName[name] == nil {
			byName[name] = &reset{topic: parts[0], partition: int32(partition), number: number, cursor: -1, from: -1, done: -1}
		}
		byName[name].set(parts[3], x.Version)
	}

	return slices.Collect(maps.Values(byName))
}

func (r *reset) set(field string, value int64) {
	switch field {
	case resetCursor:
		r.cursor = value
	case resetUnset:
		r.unset = true
	case resetFrom:
		r.from = value
	case resetDone:
		r.done = value
	default:
		first, ok := strings.CutPrefix(field, resetStored)
		if from, err := strconv.ParseInt(first, 10, 64); ok && err == nil {
			r.stored = append(r.stored, Range{Topic: r.topic, Partition: r.partition, From: from, To: value})
		}
	}
}

// lastResets returns the last reset of each partition of a topic that has had one. Only these can be pending.
func lastResets(s *delta.Snapshot, topic string) map[int32]*reset {
	last := map[int32]*reset{}
	for _, r := range resetsOf(s) {
		if other := last[r.partition]; r.topic == topic && (other == nil || r.number > other.number) {
			last[r.partition] = r
		}
	}
	return last
}

// pendingResets returns the resets of a topic that have not been carried out, by partition.
func pendingResets(s *delta.Snapshot, topic string) map[int32]*reset {
	resets := lastResets(s, topic)
	maps.DeleteFunc(resets, func(_ int32, r *reset) bool { return !r.pending() })
	return resets
}

// IsBeingReset reports whether a partition of a topic has a reset that has not been carried out.
func IsBeingReset(s *delta.Snapshot, topic string) bool { return len(pendingResets(s, topic)) > 0 }

// Cursors is KafkaOffsets as a client expects them after a reset: until that is carried out, a partition is at the offset that the reset
// has reached, or is missing if the reset has removed its offset.
func Cursors(s *delta.Snapshot, connector, topic string) map[int32]int64 {
	offsets := KafkaOffsets(s, connector, topic)
	base := CurrentBase(s, topic)
	for partition, r := range pendingResets(s, topic) {
		offsets[partition] = r.cursor - base
		if r.awaitsStart() {
			delete(offsets, partition)
		}
	}
	return offsets
}

// ResetSteps returns the steps that reset some partitions of a topic, in the place of their pending resets. to has Kafka's offsets, which
// must not exceed the progress. A negative one removes the partition's offset.
//
// The caller must have the silver tables rebuilt, since the records arrive out of order.
func ResetSteps(s *delta.Snapshot, topic string, to map[int32]int64) (steps []tableio.Step) {
	last, base := lastResets(s, topic), CurrentBase(s, topic)
	for _, partition := range slices.Sorted(maps.Keys(to)) {
		r := &reset{topic: topic, partition: partition, number: 1, cursor: base + max(to[partition], 0), unset: to[partition] < 0}
		previous := last[partition]
		if previous != nil {
			r.number = previous.number + 1
		}

		if previous != nil && previous.pending() {
			repeated := previous.cursor == r.cursor && previous.unset == r.unset && previous.from < 0
			if repeated {
				continue
			}
			steps = append(steps, previous.endSteps(s)...)
		}

		steps = append(steps, tableio.Step{App: r.appID(resetCursor), From: -1, To: r.cursor})
		if r.unset {
			steps = append(steps, tableio.Step{App: r.appID(resetUnset), From: -1, To: 0})
		}
	}

	return steps
}

// WithdrawResetSteps returns the steps that end the pending reset of a partition without carrying it out. There are none if it has none.
func WithdrawResetSteps(s *delta.Snapshot, topic string, partition int32) []tableio.Step {
	r := pendingResets(s, topic)[partition]
	if r == nil {
		return nil
	}
	return r.endSteps(s)
}

// refetched has ranges of records that were stored after later ones of their partition. Every row in such a range is one of them.
type refetched map[TopicPartition][]Range

// rangeOf returns the range that contains a record, or the zero Range.
func (f refetched) rangeOf(p TopicPartition, offset int64) Range {
	for _, r := range f[p] {
		if r.From <= offset && offset < r.To {
			return r
		}
	}
	return Range{}
}

func (f refetched) has(p TopicPartition, offset int64) bool {
	return len(f) > 0 && f.rangeOf(p, offset) != Range{}
}

// refetchedSince returns what resets have stored in upto since the version after. before is that version, or nil if the log does not have
// it. The result then has all records of the resets that were not done by then.
func refetchedSince(before, upto *delta.Snapshot, after int64) refetched {
	found := refetched{}
	for _, r := range resetsOf(upto) {
		if !r.pending() && r.done <= after {
			continue
		}

		for _, stored := range r.stored {
			if before != nil {
				end, _ := before.Txn(r.storedAppID(stored.From))
				stored.From = max(stored.From, end)
			}
			if p := (TopicPartition{r.topic, r.partition}); stored.From < stored.To {
				found[p] = append(found[p], stored)
			}
		}
	}

	for _, ranges := range found { // they overlap if a repair has removed refetched rows, and rangeOf must not depend on chance then
		slices.SortFunc(ranges, func(a, b Range) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	}
	return found
}

func (r *reset) storedAppID(from int64) string {
	return r.appID(resetStored + strconv.FormatInt(from, 10))
}

// HasRefetched reports whether a reset has ever stored records in a table, so that its versions are not in the order of their offsets.
func HasRefetched(s *delta.Snapshot) bool { return len(refetchedSince(nil, s, -1)) > 0 }

// RefetchedAfter reports whether resets may have stored records in s since a version. A reader at that version then lacks records below
// its offsets.
func RefetchedAfter(ctx context.Context, s *delta.Snapshot, version int64) (bool, error) {
	if len(refetchedSince(nil, s, version)) == 0 {
		return false, nil
	}
	before, err := s.Table().SnapshotAt(ctx, version)
	if errors.Is(err, delta.ErrVersionNotFound) {
		return true, nil
	}
	return err == nil && len(refetchedSince(before, s, version)) > 0, err
}
