package export

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

// attemptWith returns an attempt for an entry that wants snapshots for some minutes, of a table that keeps its files within two limits.
func attemptWith(wanted, retention, versions int64) *attempt {
	limits := map[string]string{delta.PropVersionsRetention: fmt.Sprint(retention * 60_000), delta.PropVersionsMax: fmt.Sprint(versions)}
	return &attempt{
		exporter: &exporter{snapshot: &delta.Snapshot{Metadata: &delta.Metadata{Configuration: limits}}},
		base:     remote{Properties: map[string]string{maxAgeKey: fmt.Sprint(wanted * 60_000)}},
	}
}

// All times are minutes. The snapshot was replaced at 100, by commits that began at 90, and is 10 versions behind.
func TestTheEarliestLimitExpiresASnapshot(t *testing.T) {
	t.Parallel()
	replaced := &snapshot{Summary: map[string]string{versionKey: "5", followsKey: "2"}}
	next := &snapshot{TimestampMs: 100 * 60_000, Summary: map[string]string{firstCommitKey: fmt.Sprint(90 * 60_000)}}
	for name, c := range map[string]struct{ wanted, retention, versions, due, latest int64 }{
		"the wanted age":               {240, 900, 0, 340, 350},
		"a short wanted age":           {1, 900, 10, 101, 106},
		"a negative wanted age":        {-1, 9000, 0, 1540, 1600},
		"the retention":                {240, 60, 0, 140, 145},
		"a short retention":            {240, 1, 0, 110, 115},
		"the retention ends the slack": {240, 262, 0, 340, 347},
		"just enough versions":         {240, 900, 11, 340, 350},
		"too few versions":             {240, 900, 10, 110, 115},
	} {
		due, latest := attemptWith(c.wanted, c.retention, c.versions).expiryOf(replaced, next, 15)
		if due.Unix() != c.due*60 || latest.Unix() != c.latest*60 {
			t.Errorf("%s: it expires between %d and %d, want %d and %d", name, due.Unix()/60, latest.Unix()/60, c.due, c.latest)
		}
	}
}

// The table commits once a minute, and its entry wants 240 minutes.
func TestTheTightestLimitIsBlamedForAShortHistory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		retention, versions int64
		snapshots, minutes  int
		limit               Limit
	}{
		{240, 0, 1, 0, 0},
		{900, 240, 1, 0, 0},
		{900, 239, 1, 229, ByVersions},
		{60, 90, 1, 50, ByRetention},
		{90, 60, 1, 50, ByVersions},
		{1, 1, 1, 20, ByRetention},
		{200, 150, maxPublished, 100, BySnapshots},
		{60, 150, maxPublished, 50, ByRetention},
	} {
		a := attemptWith(240, c.retention, c.versions)
		a.next.newest = 105
		kept := make([]snapshot, c.snapshots)

		synctest.Test(t, func(t *testing.T) {
			kept[0] = snapshot{TimestampMs: time.Now().Add(-100 * time.Minute).UnixMilli(), Summary: map[string]string{followsKey: "5"}}
			if got := a.reachOf(kept); got.Kept != time.Duration(c.minutes)*time.Minute || got.Limit != c.limit {
				t.Errorf("%+v: the reach is %+v", c, got)
			}
		})
	}
}

func TestASweepThatFailsIsPlannedAgain(t *testing.T) {
	t.Parallel()

	for name, failed := range map[string]storetest.Op{"reading": storetest.Read, "listing": storetest.List, "deleting": storetest.Delete} {
		publishing(t, delta.CreateOptions{}, func(p *published) {
			a := p.attempt()
			a.Publication, a.base = &p.Publication, *p.change("+a").publish()
			unused := a.exporter.key(lakeformat.PublishedPrefix(a.entryID()) + "unused.avro")
			p.must(p.bucket.Put(p.Context(), unused, nil))

			for i, lake := range []objstore.Bucket{storetest.Wrap(p.bucket).Fail(failed, "", objstore.ErrPermission), p.bucket} {
				time.Sleep(time.Until(a.sweepAt))
				a.to.Lake = lake
				a.sweep(p.Context())
				expect.Equal(t, expect.Must(a.exists(p.Context(), unused)), i == 0, name)
			}
			expect.Equal(t, p.history(), "|append a", name)
		})
	}
}

func TestAnOutageDoesNotCountAsTheLossOfASnapshot(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		a := p.attempt()
		for _, words := range []string{"+a", "+b", "+c"} {
			a.base = *p.change(words).publish()
		}

		a.to.Lake = storetest.Wrap(p.bucket).Fail(storetest.Stat, a.keyOf(a.base.Snapshots[0].ManifestList), objstore.ErrPermission)
		expect.Error(t, a.expire(p.Context(), a.base.Snapshots, 0), objstore.ErrPermission.Error())
		expect.Equal(t, len(a.updates), 0)
	})
}

func TestOnlyAnOwnSnapshotThatCanBeRemovedWaitsForItsExpiry(t *testing.T) {
	t.Parallel()

	for name, change := range map[string]func(*remote){
		"an own one":       func(*remote) {},
		"another engine's": func(r *remote) { delete(r.Snapshots[0].Summary, contentKey) },
		"in Nessie":        func(r *remote) { r.Properties["nessie.commit.id"] = "1" },
	} {
		publishing(t, delta.CreateOptions{}, func(p *published) {
			p.change("+a").publish()
			a := p.attempt()
			a.base = *p.change("+b").publish()
			change(&a.base)

			p.must(a.expire(p.Context(), a.base.Snapshots, 0))
			expect.Equal(t, !a.next.expireAt.IsZero(), name == "an own one", name)
		})
	}
}

func TestSnapshotsAreWantedForAtMostAYear(t *testing.T) {
	t.Parallel()

	const day = 24 * time.Hour
	for ms, want := range map[string]time.Duration{"-1": day, "0": 0, "9223372036854775807": 365 * day} {
		entry := remote{Properties: map[string]string{maxAgeKey: ms}}
		expect.Equal(t, entry.wantedAge(), want, ms)
	}
}
