package partitiontask

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/sink/sinktest"
)

// noise returns a text that does not compress well. Files are compacted once they have half a megabyte together.
func noise(size int) string {
	var text []byte
	for n := uint64(1); len(text) < size; n *= 0x9e3779b97f4a7c15 {
		text = strconv.AppendUint(text, n, 36)
	}
	return string(text)
}

func TestCompactionHurriesWhileTheNodeHasNoBacklog(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		// The large files keep the pairs of small ones apart, so each pair takes a compaction.
		for _, size := range slices.Repeat([]int{300 << 10, 300 << 10, 600 << 10}, 5) {
			r.node.Append("t", 2, `a1,"text":"`+noise(size)+`"`)
			sinktest.Pass(time.Millisecond)
		}

		r.start(0)
		for range 70 {
			r.node.Paces.NoteBacklog()
			sinktest.Pass(time.Second / 2)
		}
		expect.Equal(t, len(r.Files("bronze/t")), 13, "one compaction in 16 intervals")

		sinktest.Pass(5 * time.Second)
		expect.Equal(t, len(r.Files("bronze/t")), 10)
	})
}

func TestOnlyTheTaskWithTheFirstPartitionCompactsBronzeAndDeadLetters(t *testing.T) {
	const commits = 20

	simulate(t, "commit.interval.ms=100", func(t *testing.T, r *rig) {
		for range commits {
			r.node.Append("t", 2, "{"+noise(50<<10))
		}

		for _, partition := range []int32{1, 0} {
			r.start(partition)
			sinktest.Pass(2 * time.Second)
			for _, path := range []string{"bronze/t", deadletter.Path} {
				expect.Equal(t, len(r.Files(path)) < commits, partition == 0, path, partition)
			}
		}
	})
}

func TestOldRecordsExpireOnceSilverDoesNotNeedThem(t *testing.T) {
	const retention = "bronze.retention.ms=4000 "

	for name, c := range map[string]struct {
		settings string
		isCutOff bool
		want     string
	}{
		"without silver":         {retention + "silver.enabled=false", false, "1:1"},
		"before they are merged": {retention, false, "1:0 1:1"},
		"without a lease":        {retention + "silver.enabled=false", true, "1:0 1:1"},
		"without retention":      {"silver.enabled=false", false, "1:0 1:1"},
	} {
		simulateCase(t, name, c.settings, func(_ *testing.T, r *rig) {
			r.node.IsCutOff.Store(c.isCutOff)
			r.Produce("t", 1, "a1")
			r.start()
			r.send(1, "a2")
			sinktest.Pass(2 * time.Second)
			r.wantStored(c.want)
		})
	}
}

func TestBronzeIsSearchedForFilesToVacuum(t *testing.T) {
	simulate(t, "bronze.vacuum.interval.ms=10000", func(t *testing.T, r *rig) {
		r.Produce("t", 0, "a1")
		r.start(0)
		sinktest.Pass(time.Minute)

		listsTable := func(q storetest.Request) bool { return q.Key == "bronze/t/" }
		expect.Equal(t, slices.ContainsFunc(r.node.Requests.Requests(storetest.List), listsTable), true)
	})
}
