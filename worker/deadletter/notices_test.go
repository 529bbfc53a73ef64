package deadletter

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheNoticesAboutLettersNameTheirTableAndTheNextCommand(t *testing.T) {
	t.Parallel()

	open := OpenNotice("c", "silver/t", []string{"t"}, 2)
	open.Dismissed = true
	open = open.Add(OpenNotice("c", "silver/t", []string{"t"}, 3))
	expect.Prints(t, []any{open.Table, open.Count, open.Dismissed}, "[silver/t 3 false]")
	expect.Contains(t, open.Repair, "sluice connector letters c")

	retry := RetryNotice("c", "silver/t")
	expect.Prints(t, []any{retry.Table, retry.Standing, retry.Repair}, "[silver/t true sluice connector status c]")
}
