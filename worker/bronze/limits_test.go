package bronze

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// Reading waits while the store is down, whichever of the two limits is the lower one (D9).
func TestMemoryIsBoundedWhileTheStoreIsDown(t *testing.T) {
	const limit, total = 300_000, 2000
	for name, change := range map[string]func(*Options){
		"by the size of commits": func(o *Options) { o.MaxBytes = limit / 3 },
		"by the node's budget":   func(o *Options) { o.Memory = kafka.NewBudget(limit) },
	} {
		for _, hot := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", changes kept: ", hot), func(t *testing.T) {
				simulate(t, func(t *testing.T, lake objstore.Bucket) {
					n := startNode(t, lake, change, func(o *Options) { o.ChangeCache = unpackingCache{keep(hot)} })
					n.lake.refuse("upload", errors.New("503"))
					p := n.join(0)
					batch := batchOf(records(0, 0, total)...)
					for i := range batch.Records {
						batch.Records[i].Value = []byte(strings.Repeat("v", 500))
					}

					added := make(chan error, 1)
					go func() { added <- p.Add(t.Context(), batch) }()
					synctest.Wait()
					if n.Trouble() == "" {
						t.Error("a full chunk has waited for the interval")
					}

					pass(time.Minute)
					if read, used := p.Next()*500, n.memory.Used(); read == 0 || used < read || used > limit {
						t.Errorf("%d bytes of values were read, and count as %d; the limit is %d", read, used, limit)
					}
					n.lake.intercept(nil)
					if err := errors.Join(<-added, p.Leave(t.Context())); err != nil || n.TableRows() != total {
						t.Errorf("the table has %d rows: %v", n.TableRows(), err)
					}
					n.wantNoMemoryHeld()
				})
			})
		}
	}
}

// Other appenders of the node may have used up the budget. This one then commits what it has at once, and does not starve.
func TestAppenderGoesOnWhenOthersHoldTheMemory(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.memory.Add(n.memory.Limit())
		n.add(n.join(0), records(0, 0, 200)...)
		if stats := n.Stats(); stats.Rows != 200 || stats.Commits < 2 {
			t.Errorf("%+v, want 200 rows in several commits", stats)
		}
	})
}

func TestANewAndSmallChunkIsTheLastToFreeMemory(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		percentUsed, megabytes int64
		age                    time.Duration
		commits                int64
	}{
		"enough memory":    {80, 3, time.Minute, 0},
		"new and small":    {91, 0, 15 * time.Second, 0},
		"old":              {91, 0, time.Minute, 1},
		"large":            {91, 3, 15 * time.Second, 1},
		"nearly no memory": {99, 0, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, mem.New("lake"), func(o *Options) {
				o.Memory = kafka.NewBudget(200 << 20)
				o.MaxBytes = 64 << 20
				o.Due = func(first time.Time) time.Time { return first.Add(time.Hour) }
			})
			n.memory.Add(n.memory.Limit() * c.percentUsed / 100)

			record := records(0, 0, 1)[0]
			record.Value = bytes.Repeat([]byte("v"), 1+int(c.megabytes<<20))
			n.add(n.join(0), record)
			pass(c.age)
			expect.Equal(t, n.Stats().Commits, c.commits, name)
		})
	}
}

func TestALargeRecordFillsAChunkUnlessItsRequestContinues(t *testing.T) {
	t.Parallel()

	for whole, commits := range map[bool]int64{false: 3, true: 1} {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, mem.New("lake"), func(o *Options) {
				o.MaxBytes = largeRecord
				o.Whole = whole
			})

			request := records(0, 0, 3)
			for i := range request {
				request[i].TimestampMs = 1
				request[i].Value = bytes.Repeat([]byte("v"), largeRecord)
			}
			n.add(n.join(0), request...)
			pass(testInterval)
			expect.Equal(t, n.Stats().Commits, commits, whole)
		})
	}
}

func TestDeadLettersCountAsMemoryUntilTheyAreStored(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		const size = 30_000
		n := startNode(t, lake, decodingWith(&strictDecoder{errs: map[string]error{strings.Repeat("v", size): errMalformed}}))
		n.set(func() { n.letterErr = errors.New("503") })
		for id := range int32(2) {
			n.add(n.join(id), record(id, 0, strings.Repeat("v", size)))
		}

		pass(testInterval)
		expect.Equal(t, n.memory.Used()/size, 2)

		// The next chunk waits behind that one when the Appender stops.
		n.add(n.join(2), record(2, 0, "bad"))
		pass(testInterval)
		must(t, n.stop())
		n.wantNoMemoryHeld()
	})
}
