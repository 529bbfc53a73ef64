package silver_test

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/table/memo"
)

// Release 0.10 has known each row by the key that it shows, as if its record had that key.
func TestRowsThatAnEarlierReleaseKnewByOtherKeysAreReported(t *testing.T) {
	t.Parallel()
	for _, isOld := range []bool{true, false} {
		x := newWatched(t)
		change := func(op string, key, shown, n int) []connectors.Change {
			source := fmt.Sprintf(`"server_id":1,"file":"b.000001","pos":%d,"row":0`, n)
			return x.w.event("mysql", op, source, fmt.Sprintf(`{"id":%d}`, key), "", fmt.Sprintf(`{"id":%d,"n":%d}`, shown, n))
		}
		for id, table := range map[string]string{"own": "silver/t", "other": "silver/u"} {
			x.must(x.b.Put(t.Context(), lakeformat.ErasureReceipts+id+".json", fmt.Appendf(nil, `{"id":%q,"table":%q,"keys":1}`, id, table)))
		}

		x.merge(slices.Concat(change("c", 101, 101, 1), change("c", 102, 102, 2))...)
		if isOld {
			memo.Remove(&x.m.State.Findings, memo.KeysHashed, "")
		}

		// This row shows the key of a row that is rightly known by its record's key.
		x.merge(change("c", 3, 103, 3)...)
		x.merge(change("u", 4, 3, 4)...)
		x.expect("with new rows", 4)

		update := change("u", 1, 101, 5)
		x.merge(update...)
		if !isOld {
			x.expect("in a table of this release", 5)
			continue
		}

		x.expect("after an update", 5, "rows-lost", "repeat these erasures after it: own.", "sluice table rebuild")
		x.rebuild(slices.Concat(change("c", 1, 101, 1), update))
		x.expect("after the rebuild", 1)
	}
}
