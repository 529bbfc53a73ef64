package retention

import "testing"

func TestAnotherExpiryUndoesTheDismissalOfItsNotice(t *testing.T) {
	o := Options{Connector: "c"}
	first := o.expiredNotice("t")
	first.Dismissed = true

	if first.Add(o.expiredNotice("t")).Dismissed {
		t.Error("the notice stays dismissed although more versions were deleted")
	}
}
