package sql

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAViewDoesNotResumeFromALaterVersion(t *testing.T) {
	t.Parallel()

	const query = "SELECT sum(n) FROM a"
	lake, a, _ := pairLake(t)
	behind, ahead := follow(t, lake, query, false), follow(t, lake, query, false)
	addRows(t, a, "1 | 1 | -")
	expect.Must(ahead.catchUp(t, viewStart))

	expect.NoError(t, behind.Resume(t.Context(), expect.Must(ahead.Save(t.Context()))))
	expect.Error(t, behind.Step(t.Context(), behind.Tables(), viewStart, nil), "an earlier version")
}
