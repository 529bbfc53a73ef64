package silver_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// versionedSource is a database whose rows count their versions, together with what its connector and some backfills have sent.
type versionedSource struct {
	// reusesIDs lets the version of an ID start again if that was deleted more than seven days ago.
	reusesIDs    bool
	versionsText bool

	day  int64
	rows [3]versionedRow
	log  []connectors.Change
	sent []connectors.Change
}

type versionedRow struct {
	version    int64
	exists     bool
	deletedDay int64
	// images has the inserts and updates since the version last started.
	images []connectors.Change
}

// versionBeforeFirst lets versions soon gain a digit.
const versionBeforeFirst = 997

func (s *versionedSource) send(c connectors.Change) {
	s.sent = append(s.sent, sentAt(c, int64(len(s.sent)+1), s.day))
}

func (s *versionedSource) change(r *rapid.T, id int) {
	row := &s.rows[id]
	op := cOp
	if row.exists {
		op = rapid.SampledFrom([]connectors.Op{uOp, dOp}).Draw(r, "op")
	}
	if row.version == 0 || (op == cOp && s.reusesIDs && s.day-row.deletedDay > 7) {
		*row = versionedRow{version: versionBeforeFirst}
	}
	if op != dOp {
		row.version++
	}

	n, version := int64(len(s.sent)+1), long(row.version)
	if s.versionsText {
		version = text(fmt.Sprint(row.version))
	}
	c := at(rec(cOp, n, int64(id), "a", long(n), "v", version), int32(id%2))
	c.Op = op
	c.SourceTsNs += s.day * (24 * time.Hour).Nanoseconds()

	row.exists = op != dOp
	if row.exists {
		row.images = append(row.images, c)
	} else {
		c.Before, c.After, c.BeforeQuality = row.images[len(row.images)-1].After, connectors.Row{}, connectors.BeforeFull
		row.deletedDay = s.day
	}

	s.log = append(s.log, c)
	s.send(c)
}

// backfill sends a row as it once was, with the position of that time, or without one and through any partition.
func (s *versionedSource) backfill(r *rapid.T, id int) {
	c := rapid.SampledFrom(s.rows[id].images).Draw(r, "image")
	c.Op, c.Snapshot = connectors.Read, connectors.SnapshotTrue
	if rapid.Bool().Draw(r, "without position") {
		c.Position, c.PosQuality = "", connectors.OffsetOnly
		c = at(sentAt(c, 0, 0), rapid.Int32Range(0, 2).Draw(r, "partition"))
	}
	s.send(c)
}

func (s *versionedSource) step(r *rapid.T) {
	id := rapid.IntRange(0, len(s.rows)-1).Draw(r, "id")
	switch kind := rapid.IntRange(0, 9).Draw(r, "kind"); {
	case kind == 9:
		s.day += 8
	case kind == 8 && len(s.log) > 0:
		from := rapid.IntRange(0, len(s.log)-1).Draw(r, "resent from")
		for _, c := range s.log[from:rapid.IntRange(from+1, len(s.log)).Draw(r, "resent to")] {
			s.send(c)
		}
	case kind == 7 && len(s.rows[id].images) > 0:
		s.backfill(r, id)
	default:
		s.change(r, id)
	}
}

func (s *versionedSource) lines() (lines []string) {
	for id, row := range s.rows {
		if !row.exists {
			continue
		}

		version := fmt.Sprint(row.version)
		if s.versionsText {
			version = `"` + version + `"`
		}
		lines = append(lines, fmt.Sprintf(`{"a":%d,"id":%d,"v":%s}`, row.images[len(row.images)-1].After.Get("a").Int, id, version))
	}

	slices.Sort(lines)
	return lines
}

// TestSequenceByLaws checks that a table which is ordered by versions has its source's rows, although backfills and resent events arrive
// at any later time.
func TestSequenceByLaws(t *testing.T) {
	for _, mode := range []string{"hard", "soft", "history"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(r *rapid.T) {
				s := &versionedSource{reusesIDs: mode == "hard", versionsText: rapid.Bool().Draw(r, "text")}
				s.change(r, 0)
				for range rapid.IntRange(1, 40).Draw(r, "steps") {
					s.step(r)
				}

				conf := sinkConfig()
				conf.SilverSequenceBy, conf.SilverTombstoneLife = []string{"v"}, -1
				if mode == "history" {
					conf.SilverSCDType = 2
				} else {
					conf.SilverDeleteMode = mode
				}

				rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(r, "seed"), 3))
				run := &simRun{t: r, rng: rng, conf: conf, b: mem.New("lake"), restarts: true, batch: 12}
				run.merge("bronze/t", s.sent)

				var got []string
				for _, line := range liveRows(r, run.b) {
					if mode != "history" || strings.Contains(line, `"__END_AT":null`) {
						got = append(got, dataOnly(r, line))
					}
				}

				slices.Sort(got)
				if want := s.lines(); !slices.Equal(got, want) {
					r.Fatalf("got %v, want %v, after\n%s", got, want, describeVersions(s.sent))
				}
			})
		})
	}
}

func describeVersions(sent []connectors.Change) string {
	var b strings.Builder
	for _, c := range sent {
		row := c.After
		if row.IsZero() {
			row = c.Before
		}

		v := row.Get("v")
		fmt.Fprintf(&b, "%s on day %d: %v of %d, a=%d v=%d%s, has position: %t\n", c.Record.EventID(),
			c.Record.TimestampMs/(24*time.Hour).Milliseconds(), c.Op, row.Get("id").Int, row.Get("a").Int, v.Int, v.Str, c.Position != "")
	}

	return b.String()
}
