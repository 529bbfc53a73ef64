package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestGoldResumesAcrossReleases takes an aggregate through an upgrade, restarts, a rollback with an erasure, and a second upgrade.
func TestGoldResumesAcrossReleases(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" && os.Getenv("SLUICE_EARLIER") == "" {
		t.Skip("tests with the last release belong to the real-systems suite (SLUICE_REAL=1)")
	}
	binaries := map[string]string{"0.9": releasedBinary(t, ninthRelease), "0.12": releasedBinary(t, lastRelease), "new": proc.Sluice(t)}
	s := &releaseStory{t: t, broker: broker.Start(t), binaries: binaries}
	s.node = newNode(t, s.broker.Servers())
	s.broker.Topic("t", 2)

	// Each round updates some rows, adds others, and brings a new column.
	rows := 0
	round := func(added int) {
		var records []*kgo.Record
		for id := max(0, rows-50); id < rows+added; id++ {
			s.sent++
			kind := fmt.Sprint("kind", s.sent%7)
			if id == 0 {
				kind = "SECRET"
			}
			value := fmt.Sprintf(`{"op":"c","after":{"id":%d,"kind":%q,"c%d":1},"source":{"connector":"postgresql","lsn":%d}}`,
				id, kind, rows, s.sent)
			records = append(records, broker.Rec("t", int32(id%2), fmt.Sprintf(`{"id":%d}`, id), value))
		}

		s.broker.Put(records...)
		rows += added
		proc.Eventually(t, time.Minute, "gold has all rows", func() (bool, string) {
			_, body := s.node.sql(t, "SELECT sum(ids) FROM gold.g")
			return strings.Contains(body, fmt.Sprint(rows*(rows-1)/2)), body
		})
		s.take("sluice table verify " + s.node.at("gold/g"))
	}

	computations := func() int { return strings.Count(s.node.Output(), "the gold table was computed from all rows") }
	restart := func(binary string) {
		expect.NoError(t, s.node.Stop(time.Minute))
		s.take("start " + binary)
		round(10)
	}

	hasSecret := func() bool {
		data, _ := os.ReadFile(s.node.at("gold/g/" + lakeformat.GoldCheckpoint)) // It may be gone.
		return strings.Contains(string(data), "SECRET")
	}

	s.take("start 0.9")
	s.node.put(t, "s", map[string]string{"connector.class": "LakehouseSink", "topics": "t", "commit.interval.ms": "100"})
	s.node.put(t, "g", map[string]string{
		"connector.class": "LakehouseGold",
		"gold.query":      "SELECT kind, count(*) AS n, sum(id) AS ids FROM silver.t GROUP BY kind",
	})
	round(11_000)

	restart("new")
	expect.Equal(t, computations(), 1, "the upgrade")
	s.take("kill")
	s.take("sluice table optimize " + s.node.at("silver/t"))
	s.take("start new")
	round(10)
	expect.Equal(t, computations(), 0, "a kill")

	restart("new")
	expect.Equal(t, computations(), 0, "a stop")
	s.take("sluice table rebuild gold/g")
	proc.Eventually(t, time.Minute, "the rebuild computes all rows", func() (bool, string) { return computations() == 1, "" })

	restart("0.12")
	expect.Equal(t, hasSecret(), true)
	s.take("sluice table erase silver/t --key id=0 --yes")
	expect.Equal(t, hasSecret(), false)
	restart("new")
	expect.Equal(t, hasSecret(), false)
}
