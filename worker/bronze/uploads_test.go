package bronze

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// fullChunk is Options.MaxBytes in these tests.
const fullChunk = 20_000

// fullRecord returns a record that fills a chunk by itself, but not one and a half.
func fullRecord(partition int32, offset int64) connectors.Record {
	return record(partition, offset, strings.Repeat("v", fullChunk))
}

func remote(lake objstore.Bucket) objstore.Bucket { return storetest.Wrap(lake).WithURL("s3://bucket") }

func withSmallChunks(o *Options) {
	o.MaxBytes = fullChunk
	o.ChangeCache = nil
}

// heldUploads lets a test decide when each upload of a node ends, and how.
type heldUploads struct {
	mu      sync.Mutex
	answers []chan error
}

func holdUploads(n *node) *heldUploads {
	h := &heldUploads{}
	n.lake.Before(storetest.Put, func(context.Context, storetest.Request) error {
		answer := make(chan error, 1)
		h.mu.Lock()
		h.answers = append(h.answers, answer)
		h.mu.Unlock()

		select { // Like a request that has been sent, it does not end with its context.
		case err := <-answer:
			return err
		case <-n.t.Context().Done():
			return context.Canceled
		}
	})
	return h
}

// begun returns the number of uploads that have reached the lake.
func (h *heldUploads) begun() int {
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.answers)
}

// end ends the upload with an index.
func (h *heldUploads) end(i int, err error) {
	h.mu.Lock()
	h.answers[i] <- err
	h.mu.Unlock()
	synctest.Wait()
}

func TestChunksAreCommittedInTheirOrderWhicheverUploadEndsFirst(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, remote(lake), withSmallChunks)
		p, q, uploads := n.join(0), n.join(1), holdUploads(n)
		n.add(p, fullRecord(0, 0))
		n.add(q, fullRecord(1, 0))
		n.add(p, fullRecord(0, 1))
		expect.Equal(t, uploads.begun(), 3)

		uploads.end(2, nil)
		uploads.end(1, nil)
		uploads.end(0, errors.New("503"))
		pass(time.Minute)
		wantTable(t, lake, "", "map[]")
		expect.Contains(t, n.Trouble(), "503")

		uploads.end(3, nil)
		n.wantAnnounced("mirror shop.t map[0:1]", "mirror shop.t map[1:1]", "mirror shop.t map[0:2]")
		wantTable(t, lake, "0@0 0@1 1@0", "map[0:2 1:1]")
		n.wantNoMemoryHeld()
	})
}

func TestALakeThatHangsStopsTheReading(t *testing.T) {
	for name, c := range map[string]struct {
		isRemote      bool
		change        func(*Options)
		uploads, read int
	}{
		"object storage":  {true, func(*Options) {}, 3, 3},
		"little memory":   {true, func(o *Options) { o.Memory = kafka.NewBudget(3 * fullChunk) }, 2, 2},
		"a direct source": {true, func(o *Options) { o.Process = "process" }, 1, 2},
		"a disk":          {false, func(*Options) {}, 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				if c.isRemote {
					lake = remote(lake)
				}

				n := startNode(t, lake, withSmallChunks, c.change)
				p, uploads := n.join(0), holdUploads(n)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()

				for p.Add(ctx, batchOf(fullRecord(0, p.Next()))) == nil && p.Next() < 10 {
					synctest.Wait()
				}
				expect.Equal(t, []int{uploads.begun(), int(p.Next())}, []int{c.uploads, c.read})
			})
		})
	}
}

func TestAChunkThatIsNotFullWaitsForTheUploadBeforeIt(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, remote(lake), withSmallChunks)
		p, uploads := n.join(0), holdUploads(n)
		for offset := range int64(3) {
			n.add(p, record(0, offset, "v"))
			pass(testInterval)
		}
		expect.Equal(t, uploads.begun(), 1)

		uploads.end(0, nil)
		uploads.end(1, nil)
		n.wantAnnounced("mirror shop.t map[0:1]", "mirror shop.t map[0:3]")
	})
}

// An erasure restarts the tasks, and then cleans the table's directory. No file of the old run may arrive after that.
func TestAnAppenderEndsAfterAllItsUploadsAndCommitsNoneBehindAFailedOne(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, remote(lake), withSmallChunks)
		p, uploads := n.join(0), holdUploads(n)
		n.add(p, fullRecord(0, 0))
		n.add(n.join(1), fullRecord(1, 0))
		n.add(p, fullRecord(0, 1))

		uploads.end(1, nil)
		uploads.end(0, objstore.ErrPermission)
		pass(time.Minute)
		expect.NoError(t, p.Context().Err())

		uploads.end(2, nil)
		expect.ErrorIs(t, context.Cause(p.Context()), objstore.ErrPermission)
		wantTable(t, lake, "", "map[]")
		n.wantNoMemoryHeld()
	})
}

// Records that are read again may be stored with less, for example after a column was erased, but their file has the same name (D4).
func TestTheUploadOfADroppedChunkDoesNotOverwriteItsReplay(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, remote(lake), withSmallChunks)
		p, uploads := n.join(0), holdUploads(n)
		n.add(p, fullRecord(0, 0))
		n.add(p, fullRecord(0, 1))

		startNode(t, lake, func(o *Options) { o.Writer = "other" }).commit(record(0, 0, "v"))
		uploads.end(0, nil)
		expect.ErrorIs(t, context.Cause(p.Context()), ErrReseek)
		expect.NoError(t, p.Reseek(t.Context()))

		replay := fullRecord(0, 1)
		replay.Key = []byte("replay")
		n.add(p, replay)
		if uploads.begun() == 3 {
			uploads.end(2, nil)
		}
		uploads.end(1, nil)
		uploads.end(2, nil)

		wantTable(t, lake, "0@0 0@1", "map[0:2]")
		expect.Equal(t, selectRows(t, lake, "", "kafka_key"), []string{"k0", "replay"})
	})
}

// Two nodes read the same partitions, so they keep refusing each other's chunks. Requests take random times, fail, or lose their answers.
func TestOverlappingUploadsStoreEachRecordOnceDespiteFaults(t *testing.T) {
	const partitions, perPartition = 3, 25
	var want []string
	for i := range partitions * perPartition {
		want = append(want, fmt.Sprintf("%d@%d", i%partitions, i/partitions))
	}
	slices.Sort(want)

	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				var nodes []*node
				var readers sync.WaitGroup
				var overlapped atomic.Bool
				for i := range uint64(2) {
					n := startNode(t, remote(lake), withSmallChunks, func(o *Options) { o.Writer = fmt.Sprint(i) })
					nodes = append(nodes, n)
					for partition := range int32(partitions) {
						p := n.join(partition)
						readers.Go(func() { addFullRecords(t, p, perPartition) })
					}
					disturb(n, rand.New(rand.NewPCG(seed, i)), &overlapped)
				}

				readers.Wait()
				wantTable(t, lake, strings.Join(want, " "), "map[0:25 1:25 2:25]")
				expect.Equal(t, overlapped.Load(), true, "uploads have overlapped")
				for _, n := range nodes {
					expect.NoError(t, n.stop())
					n.wantNoMemoryHeld()
				}
			})
		})
	}
}

// disturb delays the writes of a node, and makes some of them fail before or after their effect.
func disturb(n *node, random *rand.Rand, overlapped *atomic.Bool) {
	var uploading atomic.Int32
	n.lake.Around(storetest.Write, func(_ context.Context, r storetest.Request, do func() error) error {
		var delay, fault int
		n.set(func() { delay, fault = random.IntN(100), random.IntN(10) })

		if r.Is(storetest.Put) {
			delay *= 10
			if uploading.Add(1) > 1 {
				overlapped.Store(true)
			}
			defer uploading.Add(-1)
		}

		time.Sleep(time.Duration(delay) * time.Millisecond)
		switch fault {
		case 0:
			return errors.New("503")
		case 1:
			return errors.Join(do(), objstore.ErrUnknownOutcome)
		}
		return do()
	})
}

// addFullRecords adds records until the table has all up to an offset.
func addFullRecords(t *testing.T, p *Partition, end int64) {
	for p.Committed() < end {
		var err error
		if next := max(p.Next(), 0); next < end {
			p.Begin(0)
			err = p.Add(t.Context(), batchOf(fullRecord(p.id, next)))
		} else {
			err = p.waitForCommit(t.Context())
		}

		if errors.Is(err, ErrReseek) {
			err = p.Reseek(t.Context())
		}
		if err != nil {
			t.Error(err)
			return
		}
	}
}
