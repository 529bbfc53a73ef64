package delta

import (
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestALogWithAHoleBeginsAtAnyKindOfCheckpoint(t *testing.T) {
	t.Parallel()

	const id = "80a083e8-7026-4e79-81be-64bd76c43a11"

	for _, suffix := range []string{".parquet", ".0000000001.0000000001.parquet", "." + id + ".json"} {
		for commits, want := range map[int64]int64{0: 2, 1: 2, 2: 0} {
			tab := &Table{bucket: mem.New("lake"), path: "t"}
			for _, version := range []int64{2, 5} {
				expect.NoError(t, tab.bucket.Put(t.Context(), tab.key(logDir+versionName(version)+".checkpoint"+suffix), nil))
			}
			for version := range commits {
				expect.NoError(t, tab.bucket.Put(t.Context(), tab.key(logDir+versionName(version)+".json"), nil))
			}

			expect.Equal(t, expect.Must(tab.firstReadable(t.Context())), want, suffix, commits)
		}
	}
}
