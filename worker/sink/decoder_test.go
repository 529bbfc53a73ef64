package sink

import (
	"testing"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEnvelopesAreReadWithTheirOldRowsAndWithoutTheTablesKey(t *testing.T) {
	t.Parallel()

	own := cdc.Options{Config: map[string]string{"silver.keys": "renamed", "name": "c"}, Notices: &notice.List{}}
	expect.Equal(t, envelopeOptions(own), cdc.Options{Config: map[string]string{"name": "c"}, Before: cdc.BeforeAlways})
	expect.Equal(t, own.Config["silver.keys"], "renamed", "the sink keeps its key")
}
