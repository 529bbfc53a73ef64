package admin

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/lakenames"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyRebuildsAndPreviewsHaveAnotherHome(t *testing.T) {
	t.Parallel()

	preview := expect.Must(NewPreview(t.Context(), mem.New("lake"), "s/t", time.Now()))
	for _, path := range []string{preview, "s/t/" + lakenames.HiddenRebuild + "0123abcd", "s/t/" + lakenames.VisibleRebuild + "0123abcd"} {
		expect.Equal(t, Home(path), "s/t", path)
	}
	for _, path := range []string{"s/invoices", "s/" + lakenames.VisibleRebuild + "jobs"} {
		expect.Equal(t, Home(path), path)
	}
}
