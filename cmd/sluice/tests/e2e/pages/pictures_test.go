//go:build real

package pages

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

var update = flag.Bool("update", false, "rewrite the pictures in docs/images")

// largestPicture limits the bytes of a picture, because every binary contains the manual.
const largestPicture = 150_000

// TestPicturesOfTheManual takes pictures of the sample shop on three nodes. This replaces those in docs/images, so look at them then:
//
//	SLUICE_REAL=1 go test -tags real ./cmd/sluice/tests/e2e/pages -run TestPicturesOfTheManual -update
func TestPicturesOfTheManual(t *testing.T) {
	rest := fmt.Sprintf("127.0.0.1:%d", ports.Consecutive(t, 3))
	sample := proc.Start(t, "sluice dev", nil, proc.Sluice(t), "dev", "--nodes", "3", "--calm", "--data", t.TempDir(),
		"--rest-listen", rest, "--peer-listen", "127.0.0.1:0")
	t.Cleanup(func() { _ = sample.Stop(longest) }) // Its nodes must be gone before their directory is removed.
	base := "http://" + rest
	up(t, base, sample)

	directory := t.TempDir()
	if *update {
		directory = filepath.Join(proc.Root(t), "docs", "images")
		time.Sleep(3 * time.Minute) // The graphs need a few minutes of data.
	}

	b := browser.Start(t)
	for _, picture := range []struct {
		file, path string
		height     int
		ready      string
	}{
		{"overview.png", "/", 760, says(".verdict.ok", "3 nodes") + " && " + says(".flow [aria-label=Source]", "/s")},
		{"connector.png", "/console/connectors/shop", 450, says("table.list tbody", "orders")},
		{"table.png", "/tables/silver/shop.public.orders", 550, `document.querySelector("table.rows tbody tr")`},
	} {
		p := b.Open(t, base+picture.path, browser.Look{Width: 1400, Height: picture.height})
		p.Wait(t, picture.ready)

		file := filepath.Join(directory, picture.file)
		p.ShotOfWindow(t, file)
		if size := expect.Must(os.Stat(file)).Size(); size > largestPicture {
			t.Errorf("%s has %d bytes: show less of the page", picture.file, size)
		}
	}
}
