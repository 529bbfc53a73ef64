package silver_test

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
)

// Another writer has written all rows twice. A follower cannot heal them, so it must remember them until it takes over, and must not
// remove the remaining row of a key that the owner has healed meanwhile.
func TestFollowerHealsDuplicatesWhenItTakesOver(t *testing.T) {
	t.Parallel()
	meanwhile := map[string]func(*warmFollower){
		"nothing happens": func(*warmFollower) {},
		"the owner heals them": func(f *warmFollower) {
			f.owner.commit(rec(uOp, 5, 2, "a", text("y")))
			f.warm()
		},
	}

	for _, scd := range []int{1, 2} {
		for name, happen := range meanwhile {
			t.Run(fmt.Sprintf("SCD %d, %s", scd, name), func(t *testing.T) {
				f := newWarmFollower(t, func(c *config.Sink) { c.SilverSCDType = scd })
				f.owner.commit(rec(cOp, 1, 1, "a", text("x")), rec(cOp, 2, 2, "a", text("y")))
				f.owner.copies(func(*delta.Commit, *delta.Add, *delta.Add) {})
				f.warm()
				happen(f)
				if built := f.open(); built {
					t.Error("the index was built again")
				}

				f.merge(rec(cOp, 9, 3, "a", text("z")))
				f.wantCurrent(scd, `{"a":"x","id":1}`, `{"a":"y","id":2}`, `{"a":"z","id":3}`)
			})
		}
	}
}

// A spilled index looks up many rows at once. It must notice duplicates among those, and duplicates of rows that it already has.
func TestSpilledFollowerNoticesDuplicates(t *testing.T) {
	t.Parallel()
	f := newWarmFollower(t, nil)
	f.memory = 1
	f.owner.commit(rec(cOp, 1, 1, "a", text("x")))
	f.warm()
	f.owner.commit(rec(cOp, 2, 2, "a", text("y")))
	f.owner.copies(func(*delta.Commit, *delta.Add, *delta.Add) {})
	f.warm()
	if built := f.open(); built {
		t.Error("the index was built again")
	}

	f.merge(rec(cOp, 9, 3, "a", text("z")))
	f.wantCurrent(1, `{"a":"x","id":1}`, `{"a":"y","id":2}`, `{"a":"z","id":3}`)
}
