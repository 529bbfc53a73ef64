package bronze

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// largeRecords returns a batch of n records of a megabyte that compress well.
func largeRecords(n int64) kafka.Batch {
	b := batchOf(records(0, 0, n)...)
	for i := range b.Records {
		b.Records[i].Value = []byte(strings.Repeat("v", 1<<20))
	}
	b.Bytes = n << 20
	return b
}

// fullNode starts Appenders whose common memory is used up.
func fullNode(t *testing.T, appenders int) (nodes []*node) {
	memory, overdraft := kafka.NewBudget(1<<30), make(chan struct{}, 1)
	memory.Add(memory.Limit())
	for range appenders {
		nodes = append(nodes, startNode(t, mem.New("lake"), func(o *Options) {
			o.Memory = memory
			o.Overdraft = overdraft
		}))
	}
	return nodes
}

func TestOneLargeRecordAtATimeExceedsTheMemory(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end  func(first *node)
		rows int64 // that the first Appender has in the end
	}{
		"until it is committed":   {func(first *node) { first.lake.intercept(nil) }, 1},
		"until its Appender ends": {func(first *node) { _ = first.stop() }, 0},
		"until memory is freed":   {func(first *node) { first.memory.Add(-first.memory.Limit()) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := fullNode(t, 3)
				first, second, small := nodes[0], nodes[1], nodes[2]
				first.lake.refuse("upload", errors.New("503"))
				first.add(first.join(0), largeRecords(1).Records...)
				p := second.join(0)
				added := make(chan error, 1)
				go func() { added <- p.Add(t.Context(), largeRecords(3)) }()
				small.add(small.join(0), records(0, 0, 10)...)
				pass(time.Minute)
				if p.Next() != 0 || small.TableRows() != 10 {
					t.Errorf("%d further large records were added, and %d small ones; want 0 and 10", p.Next(), small.TableRows())
				}

				c.end(first)
				pass(time.Minute)
				if err := <-added; err != nil || first.TableRows() != c.rows || second.TableRows() != 3 {
					t.Errorf("the tables have %d and %d rows: %v", first.TableRows(), second.TableRows(), err)
				}
			})
		})
	}
}

func TestALargeBatchIsReturnedWhileTheStoreIsDown(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.lake.refuse("upload", errors.New("503"))
		p, batch := n.join(0), largeRecords(10)
		if err := p.AddOrReturn(t.Context(), batch); !errors.Is(err, ErrNoRoom) || p.Next() == 0 || p.Next() >= 10 {
			t.Fatalf("%d records were added: %v", p.Next(), err)
		}

		room := make(chan error, 1)
		go func() { room <- p.AwaitRoom(t.Context()) }()
		pass(time.Minute)
		if len(room) > 0 {
			t.Error("there is room although the store is down")
		}

		n.lake.intercept(nil)
		if err := errors.Join(<-room, p.AddOrReturn(t.Context(), batch), p.Leave(t.Context())); err != nil || n.TableRows() != 10 {
			t.Errorf("the table has %d rows: %v", n.TableRows(), err)
		}
		n.wantNoMemoryHeld()
	})
}

func TestAwaitRoomKeepsNoOverdraft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := fullNode(t, 1)[0]
		p := n.join(0)
		if err := errors.Join(p.AwaitRoom(t.Context()), p.AddOrReturn(t.Context(), largeRecords(2))); err != nil {
			t.Error(err)
		}
	})
}

func TestABacklogKnowsThatItsNextRowIsLarge(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(record(1, 0, "v"))
		n.commit(largeRecords(1).Records...)
		b, err := Since(t.Context(), nil, snapshotOf(t, lake), &textDecoder{})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()

		small := b.DecodedAhead(t.Context())
		if _, _, _, err := b.Next(); err != nil {
			t.Fatal(err)
		}
		if large := b.DecodedAhead(t.Context()); small > 1<<16 || large < 2<<20 {
			t.Errorf("a small row is to take %d bytes, and one of a megabyte %d", small, large)
		}
	})
}

// No budget counts a batch after it is added, and a node has many partitions.
func TestAPartitionDoesNotKeepItsLastBatchInMemory(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, func(o *Options) {
			o.NewDecoder = func() (connectors.Decoder, error) { return debezium.New(cdc.Options{}) }
		})
		p := n.join(0)
		r := record(0, 1, `{"after":{"id":1,"name":"Ada"},"source":{"connector":"postgresql","table":"t","lsn":1},"op":"c"}`)
		r.Key = []byte(`{"id":1}`)
		value := weak.Make(&r.Value[0])
		n.add(p, r)
		pass(testInterval)
		runtime.GC()
		if n.TableRows() != 1 || value.Value() != nil {
			t.Errorf("the table has %d rows; the record is in memory: %t", n.TableRows(), value.Value() != nil)
		}
		runtime.KeepAlive(p)
	})
}

// The flusher is woken because memory is short, but it is free again by the time that the flusher looks.
func TestAPartitionContinuesIfMemoryIsFreedWithoutACut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var gate sync.Mutex
		looks := make(chan struct{})
		close(looks)
		n := startNode(t, mem.New("lake"), func(o *Options) {
			o.Due = func(first time.Time) time.Time {
				gate.Lock()
				wait := looks
				gate.Unlock()
				<-wait
				return first.Add(time.Hour)
			}
		})

		p := n.join(0)
		n.add(p, records(0, 0, 1)...)
		gate.Lock()
		looks = make(chan struct{})
		gate.Unlock()
		n.memory.Add(n.memory.Limit())
		go func() { _ = p.Add(t.Context(), batchOf(records(0, 1, 2)...)) }() // Next shows whether it has succeeded
		synctest.Wait()
		n.memory.Add(-n.memory.Limit())
		close(looks)
		pass(time.Minute)
		if p.Next() < 2 {
			t.Error("the partition still waits for room, although there is enough")
		}
	})
}

func TestTheOverdraftIsReturnedWhenAWaitToDecodeIsCancelled(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		p := n.join(0)
		n.opts.LargeDecodes <- struct{}{}

		for _, usedByOthers := range []int64{0, n.memory.Limit()} {
			n.memory.Add(usedByOthers)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			expect.Equal(t, p.Add(ctx, batchOf(record(0, 0, strings.Repeat("v", hugeRecord)))), context.DeadlineExceeded)
			expect.Equal(t, len(n.opts.Overdraft), 0)
			cancel()
		}
	})
}
