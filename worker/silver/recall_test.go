package silver

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestWhenAnUnresolvedValueIsLookedUp(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		age, rest           time.Duration
		idle, behind, isDue bool
	}{
		"an idle table":          {idle: true, behind: true, isDue: true},
		"just after a search":    {idle: true, rest: 1},
		"a busy table":           {age: time.Minute - 1},
		"a minute later":         {age: time.Minute, isDue: true},
		"a table that is behind": {age: time.Hour, behind: true},
	} {
		now := time.Unix(1000, 0)
		options := Options{Bucket: mem.New("lake"), Path: "s", Connector: "c", Config: sinkWith("cdc.format=debezium")}
		options.Now = func() time.Time { return now }
		options.Behind = func() bool { return c.behind }
		m := expect.Must(Open(t.Context(), options))
		m.Recalls, m.Keys = true, []string{"id"}
		m.State.Unresolved = []fold.Hash{{Lo: 1}}
		m.dueKeys(false)

		now = now.Add(c.age)
		m.recalls.next = now.Add(c.rest)
		expect.Equal(t, len(m.dueKeys(c.idle)) > 0, c.isDue, name)
	}
}

func TestWhichCarriedValuesASearchCorrects(t *testing.T) {
	t.Parallel()

	// Each number is the offset of the event that has supplied the value, or 0 if none has. Bronze has only the offsets 1 and 2.
	for name, c := range map[string]struct {
		then, now, replayed int64
		want                bool
	}{
		"an unknown value":        {0, 0, 2, true},
		"an outdated value":       {1, 1, 2, true},
		"the right value":         {2, 2, 2, false},
		"the replay has no value": {1, 1, 0, false},
		"a merge has replaced it": {0, 1, 2, false},
		"bronze lacks its event":  {3, 3, 2, false},
	} {
		carrying := func(offset int64) *fold.Image {
			return &fold.Image{Vals: []connectors.Value{{Int: offset}}, From: map[int]fold.Stamp{0: {Off: offset}}}
		}
		s := search{
			stored: map[fold.Hash]*fold.Image{{}: carrying(c.then)},
			rows:   map[fold.Hash]*fold.Image{{}: carrying(c.replayed)},
			seen:   map[fold.Seq]bool{fold.Stamp{Off: 1}.Seq(): true, fold.Stamp{Off: 2}.Seq(): true},
		}

		got := s.corrected(fold.Hash{}, carrying(c.now))
		expect.Equal(t, got != nil, c.want, name)
		if got != nil {
			expect.Equal(t, got.Vals, carrying(c.replayed).Vals, name)
		}
	}
}
