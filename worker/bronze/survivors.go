package bronze

import (
	"context"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// A silver table that survives the loss of its bronze table keeps rows of which the new bronze table has no records. An operator who
// accepts that gap counts on silver, so the gap must open again if silver is lost as well.
//
// The txn survivorPrefix+TABLE is odd while such a table exists, and even once its loss is recorded. 1 is the version of this format.
const survivorPrefix = lakeformat.TxnSurvivor

const opRecordSurvivor = "RECORD SURVIVING TABLE"

// Outlived reports whether the silver table at a path has rows from an earlier bronze table than s.
func Outlived(s *delta.Snapshot, path string) bool {
	n, ok := s.Txn(survivorPrefix + path)
	return ok && n%2 == 1
}

// RecordSurvivor records that the silver table at a path has rows from an earlier bronze table than t.
func RecordSurvivor(ctx context.Context, t *delta.Table, path string) error {
	return commitGaps(ctx, t, opRecordSurvivor, func(s *delta.Snapshot) []tableio.Step {
		n, ok := s.Txn(survivorPrefix + path)
		switch {
		case !ok:
			return []tableio.Step{{App: survivorPrefix + path, From: -1, To: 1}}
		case n%2 == 0:
			return []tableio.Step{{App: survivorPrefix + path, From: n, To: n + 1}}
		}
		return nil
	})
}

// RecordSurvivorLost records that such a table is gone. The closed gaps of some topics open again for the table that takes its place. They
// keep their time, so a snapshot that has covered them before covers them again.
func RecordSurvivorLost(ctx context.Context, t *delta.Table, topics []string, path string) error {
	return commitGaps(ctx, t, opRecordGap, func(s *delta.Snapshot) []tableio.Step {
		if !Outlived(s, path) {
			return nil
		}

		n, _ := s.Txn(survivorPrefix + path)
		steps := []tableio.Step{{App: survivorPrefix + path, From: n, To: n + 1}}
		for _, topic := range topics {
			for _, g := range closedGaps(s, topic) {
				g.Table = path
				steps = append(steps, g.Steps(s, time.UnixMilli(g.FoundMs))...)
			}
		}

		return steps
	})
}

// HasHadGaps reports whether a gap was ever recorded in a table.
func HasHadGaps(s *delta.Snapshot) bool {
	for x := range s.Txns() {
		if strings.HasPrefix(x.AppID, beginPrefix) && strings.HasSuffix(x.AppID, "/"+gapFound) {
			return true
		}
	}
	return false
}

// closedGaps returns the gaps of a topic that concern all its tables, and were covered or accepted.
func closedGaps(s *delta.Snapshot, topic string) (gaps []Gap) {
	for x := range s.Txns() {
		rest, ok := strings.CutPrefix(x.AppID, beginPrefix+topic+"/")
		if !ok {
			continue
		}
		number, field, _ := strings.Cut(rest, "/")
		partition, err := strconv.ParseInt(number, 10, 32)
		if err != nil || field != gapFound {
			continue
		}

		g := Gap{Topic: topic, Partition: int32(partition), FoundMs: x.Version}
		g.End = g.stored(s, gapEnd)
		if g.stored(s, gapClosed) >= g.FoundMs {
			gaps = append(gaps, g)
		}
	}

	return gaps
}
