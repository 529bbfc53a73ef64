package bronze

import (
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// The task of each partition calls Notice and Trouble twice a second, so their work must not grow with the number of partitions. The test
// is not parallel, since it counts the allocations of the process.
func TestPollingAnAppenderVisitsNoIdlePartition(t *testing.T) {
	poll := func(partitions int32) (allocations float64) {
		a := New(options(mem.New("lake"), makeLog(1, 1)))
		expect.Must(a.opts.Tables.OpenOrCreate(t.Context(), a.opts.Bucket, a.opts.Path, a.createOptions()))
		for id := range partitions {
			expect.Must(a.Join(t.Context(), id, 1))
		}

		both := func() {
			a.Notice()
			a.Trouble()
		}
		allocations = testing.AllocsPerRun(100, both)

		t.Cleanup(func() {
			if t.Failed() {
				return
			}
			for id := range a.joined {
				a.joined[id] = nil // A visit that allocates nothing now panics.
			}
			both()
		})
		return allocations
	}

	expect.Equal(t, poll(500), poll(5))
}

func TestTroubleIsThatOfTheFirstPartitionThatWaits(t *testing.T) {
	t.Parallel()
	a := New(options(mem.New("lake"), makeLog(1, 1)))
	first, second := expect.Must(a.Join(t.Context(), 3, 1)), expect.Must(a.Join(t.Context(), 7, 1))

	second.setWaitReason("second")
	first.setWaitReason("first")
	expect.Equal(t, a.Trouble(), "first")

	first.Drop()
	first.setWaitReason("too late")
	expect.Equal(t, a.Trouble(), "second")

	second.setWaitReason("")
	expect.Equal(t, a.Trouble(), "")
}
