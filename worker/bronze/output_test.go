package bronze

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// urgentOutput is an Output, and its own buffer and delivery. Its tenth row is urgent, and each commit waits for its outcome.
type urgentOutput struct {
	rows, commits atomic.Int64
	outcomes      chan error
}

func (*urgentOutput) Offsets(context.Context) (map[int32]int64, error) { return nil, nil }
func (o *urgentOutput) NewBuffer(int32, bool) OutputBuffer             { return o }
func (*urgentOutput) Bytes() int64                                     { return 100 }
func (o *urgentOutput) IsUrgent() bool                                 { return o.rows.Load() == 10 }
func (*urgentOutput) Upload(context.Context) error                     { return nil }

func (o *urgentOutput) Encode(context.Context, []OutputBuffer, []int64) (Delivery, error) {
	return o, nil
}

func (o *urgentOutput) Add([]connectors.Change) (string, error) {
	o.rows.Add(1)
	return "", nil
}

func (o *urgentOutput) Commit(ctx context.Context) (Receipt, error) {
	o.commits.Add(1)
	select {
	case err := <-o.outcomes:
		return Receipt{}, err
	case <-ctx.Done():
		return Receipt{}, ctx.Err()
	}
}

func TestAllPartitionsWaitForAnUrgentChunk(t *testing.T) {
	t.Parallel()
	for _, outcome := range []error{nil, ErrReseek} {
		synctest.Test(t, func(t *testing.T) {
			output := &urgentOutput{outcomes: make(chan error, 1)}
			n := startNode(t, mem.New("lake"), func(o *Options) {
				o.Output = output
				o.Interval = time.Hour
			})

			added := make(chan error, 2)
			for id, count := range []int64{100, 30} {
				p := n.join(int32(id))
				go func() { added <- p.Add(t.Context(), batchOf(records(int32(id), 0, count)...)) }()
				synctest.Wait()
			}
			if rows, commits := output.rows.Load(), output.commits.Load(); rows != 10 || commits != 1 {
				t.Fatalf("%d rows were added and %d commits begun, want 10 and 1", rows, commits)
			}

			output.outcomes <- outcome
			synctest.Wait()
			if len(added) != 2 {
				t.Fatalf("after the outcome %v, only %d partitions go on", outcome, len(added))
			}

			for range 2 {
				if err := <-added; err != nil && !errors.Is(err, outcome) {
					t.Error(err)
				}
			}
		})
	}
}

// announcingOutput is an Output that announces its commits on a node. It has no table for the value "stray".
type announcingOutput struct {
	*node
	// These are guarded by node.mu. The next commit returns failure, after it has moved the offsets if it stores them.
	offsets map[int32]int64
	receipt Receipt
	failure error
}

func startWithOutput(t *testing.T, lake objstore.Bucket, receipt Receipt, changes ...func(*Options)) *announcingOutput {
	out := &announcingOutput{offsets: map[int32]int64{}, receipt: receipt}
	out.node = startNode(t, lake, append(changes, func(o *Options) {
		o.Output = out
		o.ChangeCache = nil
	})...)
	return out
}

func (o *announcingOutput) Offsets(context.Context) (offsets map[int32]int64, _ error) {
	o.set(func() { offsets = maps.Clone(o.offsets) })
	return offsets, nil
}

func (*announcingOutput) NewBuffer(partition int32, isLate bool) OutputBuffer {
	return &placeBuffer{partition: partition, isLate: isLate}
}

func (o *announcingOutput) Encode(_ context.Context, buffers []OutputBuffer, ends []int64) (Delivery, error) {
	return placeDelivery{o, buffers, ends}, nil
}

// placeBuffer keeps only the places of its records.
type placeBuffer struct {
	partition int32
	isLate    bool
	places    []string
}

func (b *placeBuffer) Bytes() int64 { return int64(len(b.places)) }
func (*placeBuffer) IsUrgent() bool { return false }

func (b *placeBuffer) Add(changes []connectors.Change) (string, error) {
	if len(changes) > 0 && changes[0].Raw.After == "stray" {
		return "it has no table", nil
	}

	b.places = append(b.places, strings.Fields(placesOf(changes))...)
	return "", nil
}

type placeDelivery struct {
	out     *announcingOutput
	buffers []OutputBuffer
	ends    []int64
}

func (placeDelivery) Upload(context.Context) error { return nil }

func (d placeDelivery) Commit(context.Context) (_ Receipt, err error) {
	for i, buffer := range d.buffers {
		b := buffer.(*placeBuffer)
		d.out.announce("rows %v", b.places)
		if d.out.receipt.HasOffsets && !b.isLate {
			d.out.set(func() { d.out.offsets[b.partition] = d.ends[i] })
		}
	}

	d.out.set(func() { err, d.out.failure = d.out.failure, nil })
	return d.out.receipt, err
}

func TestTheOffsetsTableStoresWhatSilverDoesNot(t *testing.T) {
	t.Parallel()

	for hasOffsets, progress := range map[bool]string{true: "map[]", false: "map[0:5 1:3]"} {
		synctest.Test(t, func(t *testing.T) {
			lake, marks := mem.New("lake"), []string{"table a", "table b"}
			n := startWithOutput(t, lake, Receipt{HasOffsets: hasOffsets, Marks: marks, Bytes: 70})
			n.commit(record(0, 0, "v"), record(0, 1, "stray"), record(1, 2, "v"))
			n.wantAnnounced("letters [c:0@1] in [{shop.t 0 0 2}]", "rows [0@0]", "rows [1@2]", "mirror shop.t map[0:2 1:3]")

			first, p := snapshotOf(t, lake), n.join(0)
			for _, app := range append(marks, TopicAppID("c", testTopic)) {
				_, isStored := first.Txn(app)
				expect.Equal(t, isStored, true, app)
			}
			expect.Contains(t, first.Metadata.Description, "which has no bronze table")

			n.add(p, records(0, 0, 4)...)
			pass(testInterval)
			n.add(p, record(0, 4, "v"))
			pass(testInterval)
			n.wantAnnounced("rows [0@2 0@3]", "mirror shop.t map[0:4]", "rows [0@4]", "mirror shop.t map[0:5]")

			wantTable(t, lake, "", progress)
			expect.Equal(t, snapshotOf(t, lake).Version == first.Version, hasOffsets)
			expect.Prints(t, []int64{n.Stats().Rows, n.Stats().Bytes}, "[6 210]")
			n.wantNoMemoryHeld()
		})
	}
}

func TestWhenRecordsForAnOutputAreReadAgain(t *testing.T) {
	t.Parallel()

	const rows = "rows [0@1]"
	for name, c := range map[string]struct {
		silver         int64
		failure, cause error
		announced      []string
	}{
		"the answer is lost":            {1, errors.New("timeout"), nil, []string{rows, rows, "mirror shop.t map[0:2]"}},
		"the rows are outdated":         {1, ErrReseek, ErrReseek, []string{rows}},
		"another writer has added them": {2, nil, ErrReseek, []string{"refused"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := startWithOutput(t, lake, Receipt{HasOffsets: true})
				n.commit(record(0, 0, "v"))
				n.takeAnnounced()

				p := n.join(0)
				n.add(p, record(0, 1, "v"))
				n.set(func() { n.offsets[0], n.failure = c.silver, c.failure })
				pass(testInterval)
				n.wantAnnounced(c.announced...)
				expect.Equal(t, context.Cause(p.Context()), c.cause)

				n.commit(record(1, 0, "v"))
				n.wantAnnounced("rows [1@0]", "mirror shop.t map[1:1]")
			})
		})
	}
}

func TestAChunkForAnOutputIsRefusedIfItsOffsetsTableHasChanged(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startWithOutput(t, lake, Receipt{})
		n.commit(record(0, 0, "v"))
		n.set(func() { n.offsets[0] = 1 })

		p := n.join(0)
		n.add(p, record(0, 1, "v"))
		skipTo(t, lake, 0, 5)
		pass(testInterval)
		expect.Equal(t, context.Cause(p.Context()), ErrReseek)
		must(t, p.Reseek(t.Context()))
		expect.Equal(t, p.Next(), 5)

		n.set(func() { n.offsets[0] = 5 })
		n.add(p, record(0, 5, "v"))
		deleteTable(t, lake)
		pass(time.Minute)
		expect.Equal(t, context.Cause(p.Context()), ErrReseek)
	})
}

func TestAResetWithoutBronzeMovesOnlyItsCursor(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startWithOutput(t, lake, Receipt{HasOffsets: true})
		n.commit(record(0, 9, "v"), record(1, 3, "v"))
		must(t, RaiseOffsets(t.Context(), snapshotOf(t, lake).Table(), "c", testTopic, map[int32]int64{0: 10}))
		resetTo(t, lake, map[int32]int64{0: 2})
		n.takeAnnounced()

		r := expect.Must(n.join(0).OpenRefetch(t.Context(), func() {}))
		must(t, r.Begin(t.Context(), 0))
		for offset := int64(2); offset < 4; offset++ {
			must(t, errors.Join(r.Add(t.Context(), batchOf(record(0, offset, "v"))), r.Settle(t.Context())))
			n.wantAnnounced(fmt.Sprintf("rows [0@%d]", offset))
		}

		expect.Prints(t, n.offsets, "map[0:10 1:4]")
		expect.Prints(t, CursorsWith(snapshotOf(t, lake), "c", testTopic, n.offsets), "map[0:4 1:4]")
	})
}

func TestASkipCoversOnlyItsOwnRecord(t *testing.T) {
	for _, value := range []string{"bad", "stray"} {
		synctest.Test(t, func(t *testing.T) {
			n := startWithOutput(t, mem.New("lake"), Receipt{}, func(o *Options) {
				o.FailOnPoison = true
				o.DeadLetters = nil
				o.Skips = func(_ context.Context, r *connectors.Record) (bool, error) { return r.Offset == 0, nil }
			})

			err := n.join(0).Add(t.Context(), batchOf(record(0, 0, value), record(0, 1, "v"), record(0, 2, value)))
			stop, _ := errors.AsType[*undecodableError](err)
			expect.Equal(t, stop != nil && stop.letter.Record.Offset == 2 && stop.letter.Reason != "", true, err)
			n.wantAnnounced("rows [0@1]", "mirror shop.t map[0:2]")
		})
	}
}

func TestTheRowsOfAllPartitionsCountAsMemoryUntilTheOutputHasThem(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		var n *announcingOutput
		n = startWithOutput(t, lake, Receipt{}, func(o *Options) { o.Crash = func(phase string) { n.announce("%s", phase) } })
		n.lake.refuse("commit", errors.New("503"))
		n.add(n.join(0), records(0, 0, 2)...)
		n.add(n.join(1), records(1, 0, 3)...)

		pass(testInterval)
		n.wantAnnounced(PhaseBeforeUpload, PhaseBeforeCommit)
		expect.Equal(t, n.memory.Used(), 5)
	})
}
