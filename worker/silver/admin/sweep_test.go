package admin

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyRebuildsAndPreviewsHaveAnotherHome(t *testing.T) {
	t.Parallel()

	preview := expect.Must(NewPreview(t.Context(), mem.New("lake"), "s/t", time.Now()))
	for _, path := range []string{preview, "s/t/" + lakeformat.HiddenRebuild + "0123abcd", "s/t/" + lakeformat.VisibleRebuild + "0123abcd"} {
		expect.Equal(t, Home(path), "s/t", path)
	}
	for _, path := range []string{"s/invoices", "s/" + lakeformat.VisibleRebuild + "jobs"} {
		expect.Equal(t, Home(path), path)
	}
}
