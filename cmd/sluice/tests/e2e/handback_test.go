package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestHandBackRuns passes a table back and forth between the last release and the current binary, under load, with SIGKILL and SIGTERM.
// Its key index does not fit in memory, so each owner looks keys up in runs that the other has written, and builds filters for them.
// Every row must end up with its last event.
func TestHandBackRuns(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" && os.Getenv("SLUICE_EARLIER") == "" {
		t.Skip("rolls belong to the real-systems suite (SLUICE_REAL=1)")
	}

	// An index gets at most a quarter of the memory limit, which holds about 420,000 keys. A run takes 131,072 changes.
	const rows, changedByEach, partitions = 500_000, 140_000, 2
	old, present := releasedBinary(t, lastRelease), proc.Sluice(t)
	c := newCluster(t, 1)
	c.load = &shopLoad{}
	w := newWide(t, c, 1, partitions, rows)
	w.randomKeys = true
	w.newest = make([]int64, rows)
	w.fill(t)
	n := c.nodes[0]
	n.env = append(n.env, "SLUICE_MEMORY_LIMIT=64MiB", "GOMEMLIMIT=1GiB") // small shares, but no more collections than usual
	stopLoad := w.update(500)
	kill := func() { n.Kill() }
	terminate := func() {
		if err := n.Stop(time.Minute); err != nil {
			t.Errorf("SIGTERM: %v", err)
		}
	}

	manifest := func() string {
		text, _ := os.ReadFile(filepath.Join(n.lake, largeTable, lakeformat.Index, "manifest")) // it is missing at first
		return string(text)
	}

	for i, owner := range []struct {
		bin string
		end func()
	}{{old, kill}, {present, kill}, {old, terminate}, {present, terminate}, {old, nil}} {
		inherited := manifest()
		n.bin = owner.bin
		n.start(t)
		n.ready(t)

		if i == 0 {
			n.put(t, "shop", map[string]string{"connector.class": "LakehouseSink", "topics": largeTopic})
		} else {
			w.first = rows - changedByEach
			w.fill(t)
		}

		w.note()
		c.fresh(t, time.Now(), c.load.sofar(), 5*time.Minute)
		proc.Eventually(t, time.Minute, "the owner has written runs", func() (bool, string) { return manifest() != inherited, "" })
		if owner.end != nil {
			owner.end()
		}
	}

	stopLoad()
	n.caughtUp(t, "shop", w.ends, w.feeds(), 5*time.Minute)

	// Each event has a higher number than the ones before, so any row with an older event lowers the sum.
	var sum int64
	for _, number := range w.newest {
		sum += number
	}

	terminate()
	n.bin = present
	n.start(t)
	n.ready(t)
	query := fmt.Sprintf(`SELECT count(*) AS n, CAST(sum(CAST(split_part(note, ' ', 2) AS BIGINT)) AS BIGINT) AS total FROM silver.%q`,
		largeTopic)
	want := fmt.Sprintf(`{"n":%d,"total":%d}`, rows, sum)
	proc.Eventually(t, time.Minute, "the table has "+want, func() (bool, string) {
		_, body := n.sql(t, query)
		return strings.Contains(body, want), body
	})
}
