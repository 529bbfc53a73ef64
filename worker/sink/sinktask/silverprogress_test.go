package sinktask_test

import (
	"errors"
	"fmt"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/tableio"
)

func TestSilverIsAheadOnlyOfABronzeTableThatWasSetBack(t *testing.T) {
	onNode(t, "", func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
		n.Append("t", 0, "a1")
		bronzeTable := expect.Must(delta.Open(t.Context(), n.Requests, "bronze/t"))
		isAhead := func() (bool, error) { return sinktask.IsAhead(t.Context(), n.Requests, "c", "s/a", bronzeTable) }
		expect.Equal(t, expect.Must(isAhead()), false, "there is no silver table")

		n.Append("t", 0, "a2")
		startMerging(c, n).Stop()
		for _, prefix := range []string{"s/a/", "bronze/t/"} {
			n.Requests.Fail(storetest.Any, prefix, errors.New("the lake is away"))
			_, err := isAhead()
			expect.Error(t, err, "the lake is away", prefix)
			n.Requests.Unhook()
		}

		restore := c.Delete(fmt.Sprintf("bronze/t/_delta_log/%020d", 2))
		expect.Equal(t, expect.Must(isAhead()), true)
		restore()
		expect.Equal(t, expect.Must(isAhead()), false, "another writer has committed the version")
	})
}

func TestAMissingOrDamagedTableIsUnusable(t *testing.T) {
	for cause, want := range map[error]bool{
		tableio.Retry(delta.ErrNotTable):         true,
		tableio.Retry(delta.ErrGap):              true,
		tableio.Permanent(errors.New("damaged")): true,
		objstore.ErrUnknownOutcome:               false,
	} {
		expect.Equal(t, sinktask.IsUnusable(cause), want, cause)
	}
}
