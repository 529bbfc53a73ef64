package sink

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
)

func TestOlderRowsAreNotInBronzeIfTheirTopicWasRecreated(t *testing.T) {
	t.Parallel()

	records := feed{Snapshot: newFilledScene(t, "").progressOf("u").Cached(), topics: []string{"u"}}
	for _, isRecreated := range []bool{false, true} {
		set := recordSet{}
		expect.NoError(t, set.add(t.Context(), records, isRecreated))
		set["u"].see(20)
		for us, want := range map[int64]bool{0: true, 19: !isRecreated, 20: true} {
			expect.Equal(t, set.has(admin.Event{Topic: "u", Offset: 1, Us: us}), want, isRecreated, us)
		}
	}
}
