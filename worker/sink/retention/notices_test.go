package retention

import (
	"cmp"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnotherExpiryUndoesTheDismissalOfItsNotice(t *testing.T) {
	o := Options{Connector: "c"}
	first := o.expiredNotice("t")
	first.Dismissed = true

	if first.Add(o.expiredNotice("t")).Dismissed {
		t.Error("the notice stays dismissed although more versions were deleted")
	}
}

func TestALimitIsOfferedForALongLogOrManyOldBytes(t *testing.T) {
	simulate(t, nil, func(s *scene) {
		for usage, want := range map[*vacuum.Usage]string{
			{Commits: longLog}:                                      "",
			{Commits: longLog + 1}:                                  "versions.max=",
			{Commits: measureCommits, OldBytes: wasteBytes}:         "",
			{Commits: measureCommits, OldBytes: wasteBytes + 1}:     "versions.max=",
			{Commits: measureCommits - 1, OldBytes: wasteBytes + 1}: "",
		} {
			o := s.options(config.Versions{})
			o.report("t", s.snapshot(), *usage)
			expect.Contains(t, cmp.Or(s.notices.All()...).Repair, want, usage)
		}
	})
}

func TestOnlyAChoiceThatPreventsAnotherExpiryEndsItsNotice(t *testing.T) {
	simulate(t, nil, func(s *scene) {
		for versions, want := range map[*config.Versions]string{
			{}:                                      "versions.max=",
			{MaxGiven: true}:                        "",
			{MaxGiven: true, Max: suggestedMax}:     "",
			{MaxGiven: true, Max: suggestedMax + 1}: "versions.max=",
		} {
			o := s.options(*versions)
			s.notices.Raise(o.expiredNotice("t"))
			o.report("t", s.snapshot(), vacuum.Usage{})
			expect.Contains(t, cmp.Or(s.notices.All()...).Repair, want, versions)
		}
	})
}
