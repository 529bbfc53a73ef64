package tabletask

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

// sendVersions makes one version for each of some ids, in alternating partitions, and returns the keys of their files.
func (r *rig) sendVersions(from, to int) []string {
	for id := from; id <= to; id++ {
		r.send("t", int32(id%sinktest.Partitions), fmt.Sprint("a", id))
	}
	return r.Files("bronze/t")[from-1:]
}

func TestAStepDownloadsItsVersionsTogetherAndMergesThemInOrder(t *testing.T) {
	for lake, want := range map[string]int32{sinktest.Billed: maxDownloads, "": 1} {
		simulate(t, lake+" silver.scd.type=2", func(t *testing.T, r *rig) {
			r.send("t", 0, `a1,"n":0`)
			r.open("")
			r.step()

			for n := 1; n < 10; n++ {
				r.send("t", 0, fmt.Sprintf(`+a1,"n":%d`, n))
			}

			files := r.Files("bronze/t")
			var running, most, requests atomic.Int32
			r.owner.Requests.Before(storetest.Read, func(_ context.Context, q storetest.Request) error {
				if i := slices.Index(files, q.Key); i >= 0 {
					requests.Add(1)
					running.Add(1)
					time.Sleep(time.Duration(100-i) * time.Millisecond) // The later files arrive first.
					most.Store(max(most.Load(), running.Add(-1)+1))
				}
				return nil
			})

			expect.Equal(t, r.step(), mergedAll)
			expect.Equal(t, []int32{most.Load(), requests.Load()}, []int32{want, 9})
			r.WantRows("s/a", "0 1 2 3 4 5 6 7 8 9", "n")
			r.wantOffsets("t", "map[0:10]")
			expect.Equal(t, r.owner.Stats().Memory.Cold, 0)
		})
	}
}

func TestNoVersionIsMergedBehindOneWhoseDownloadFails(t *testing.T) {
	simulate(t, sinktest.Billed, func(t *testing.T, r *rig) {
		r.sendVersions(1, 1)
		r.open("")
		r.step()

		files := r.sendVersions(2, 5)
		r.onFiles(files[1], func() error { return errLake })
		expect.Error(t, r.stepUntilIdle(), errLake.Error())
		r.WantRows("s/a", "1")
		expect.Equal(t, r.owner.Stats().Memory.Cold, 0)

		var hasFailed atomic.Bool
		r.onFiles(files[1], func() error {
			if hasFailed.Swap(true) {
				return nil
			}
			return errLake
		})
		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1 2 3 4 5")
	})
}

// Whatever room the other tables leave, and whether a merge fails or not, the task must neither exceed the room nor wait while it has some.
func TestDownloadsStayWithinTheRoomThatOtherTablesLeave(t *testing.T) {
	for free := int64(0); free < 60_000; free += 4000 {
		simulate(t, sinktest.Billed, func(t *testing.T, r *rig) {
			r.sendVersions(1, 1)
			room := r.open("").mergeBudget
			r.step()
			r.sendVersions(2, 9)
			r.run.mergeBudget = 5 * r.task.Report().Worked

			otherTables := r.owner.Pools.BronzeReads.Share()
			expect.Must(otherTables.Reserve(r.ctx, room-free, false))
			released := time.AfterFunc(time.Hour, func() {
				expect.Equal(t, r.owner.Stats().Memory.Cold, room-free, "a task that waits has nothing", free)
				otherTables.Release()
			})

			r.onFiles("", func() error {
				time.Sleep(time.Millisecond)
				expect.Equal(t, r.owner.Stats().Memory.Cold <= room, true, free)
				return nil
			})
			r.step()

			r.onFiles("s/a/", func() error {
				time.Sleep(time.Second)
				return errLake
			})
			expect.Error(t, r.stepUntilIdle(), errLake.Error())

			r.owner.Requests.Unhook()
			r.Must(r.stepUntilIdle())
			r.WantRows("s/a", "1 2 3 4 5 6 7 8 9")
			if released.Stop() {
				otherTables.Release()
			}
			expect.Equal(t, r.owner.Stats().Memory.Cold, 0, free)
		})
	}
}

func TestFilesArriveDuringAMergeWithoutRoomToDecodeThem(t *testing.T) {
	simulate(t, sinktest.Billed, func(t *testing.T, r *rig) {
		wide := `,"text":"` + strings.Repeat("x", 100_000) + `"` // Its file is far smaller.
		r.send("t", 0, "a1"+wide)
		room := r.open("").mergeBudget
		r.step()

		r.run.mergeBudget = r.task.Report().Worked / 2 * 3 // A step takes one version.
		r.send("t", 1, "a2"+wide)
		r.send("t", 2, "a3"+wide)

		// Other tables take their memory while the second file is downloaded.
		otherTables := r.owner.Pools.BronzeReads.Share()
		files := r.Files("bronze/t")
		r.onFiles(files[2], func() error {
			otherTables.Keep(room - r.owner.Stats().Memory.Cold)
			return nil
		})

		expect.Equal(t, r.countRequests(files[2], func() { r.step() }), 1)
		r.WantRows("s/a", "1 2")

		otherTables.Release()
		expect.Equal(t, r.countRequests(files[2], func() { r.step() }), 0)
		r.WantRows("s/a", "1 2 3")
		expect.Equal(t, r.owner.Stats().Memory.Cold, 0)
	})
}
