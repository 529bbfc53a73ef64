package checks

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestOnlyOldSuspectsThatDoNotCollideMakeRoom(t *testing.T) {
	t.Parallel()

	wt, now := watcherWith(t, ""), time.UnixMilli(1773480413000)
	wt.now = func() time.Time { return now }
	wt.table.State.Topics = []mergestate.Topic{{Name: "t"}, {Name: "u"}}
	wt.shards = shards{last: map[string]int64{}, suspects: map[fold.Hash]suspect{}}
	add := func(key string, op connectors.Op, age time.Duration) {
		wt.shards.suspects[fold.Sum([]byte(key))] = suspect{first: write{"t", 1, op}, second: write{"u", 2, op}, seen: now.Add(-age)}
	}

	add("colliding", connectors.Insert, time.Hour)
	add("recent", connectors.Update, moveWait)
	for i := range maxSuspects - 2 {
		add(fmt.Sprint(i), connectors.Update, moveWait+1)
	}

	expect.NoError(t, wt.findCollisions(t.Context(), workOn(wt), false))
	expect.Equal(t, len(wt.shards.suspects), 2)
}
