package deadletter

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

// goldenReasons is a state of format 1 in which a retry has refused the offset 7 for a new reason.
const goldenReasons = `{"version":1,"reasons":{"no key":[{"topic":"t","partition":0,` +
	`"offsets":"AQAAAAAAAAAAAAAAOjAAAAEAAAAAAAAAEAAAAAcA"}]}}`

func TestALetterHasTheReasonOfItsLastRetry(t *testing.T) {
	first := cause{topic: "t", shape: "no schema"}
	state := expect.Must(decodeState([]byte(goldenReasons))).clone()
	expect.Equal(t, string(expect.Must(json.Marshal(state))), goldenReasons)

	current := func() *Letters {
		return newLetters(map[cause]*group{first: {cause: first, reason: "no schema", records: setOf(7, 8)}}, state, 0)
	}

	for _, c := range []struct {
		offset       int64
		reason, want string
	}{
		{8, "a bad value", "[at the last retry: no key [t/0@7] at the last retry: summary [t/0@8]]"},
		{7, "no schema", "[at the last retry: summary [t/0@8] no schema [t/0@7]]"},
	} {
		refusals := Refusals{}
		refusals.Add(apitypes.RecordPlace{Topic: "t", Offset: c.offset}, c.reason, "summary")
		state.ReplaceReasons(current(), setOf(c.offset), refusals)

		var shown []any
		for _, g := range current().Report(apitypes.DeadLetterSelection{State: apitypes.LettersOpen}, 2).Groups {
			shown = append(shown, g.Reason, g.Records)
		}
		expect.Prints(t, shown, c.want)
	}
}
