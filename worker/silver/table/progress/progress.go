// Package progress tracks how far a silver table has merged its bronze tables, as recorded in the table's log (D1).
//
// Progress is stored in txn actions named after the connector and the feed, which is the path of a bronze table. Both can be replaced.
//
// A connector that takes over the table under another name keeps using the existing txn names. That fences a previous connector
// that is still writing (D2), and lets one that returns find its progress.
//
// The bronze table of a feed may be recreated, which restarts its versions at 0. A txn version never decreases, so progress
// then continues in a new lap, under a new txn name. A separate txn maps each bronze table to its lap.
package progress

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	appPrefix = lakeformat.TxnProgress
	fromMark  = lakeformat.FeedFrom  // <feed>#from/<bronze table id> holds that table's lap
	topicMark = lakeformat.FeedTopic // <feed>#topic/<number of a Kafka topic> holds the last lap fed by that topic
	lapMark   = lakeformat.FeedAgain // <feed>#again<lap> holds the progress, from lap 2 on
)

// Progress is how far a table has merged its feeds.
type Progress struct {
	// Writer is the connector name under which the progress is stored.
	Writer string
	// Durable is the committed progress. Merged is ahead of it by the batches that changed nothing.
	Durable, Merged map[string]int64

	laps map[string]int64 // by feed: how many bronze tables it has had; 0 if not recorded yet
}

// New returns the progress of a table that does not exist yet.
func New(connector string) *Progress {
	return &Progress{Writer: connector, Durable: map[string]int64{}, Merged: map[string]int64{}, laps: map[string]int64{}}
}

// Of returns the progress that connector resumes from in the table version s.
func Of(s *delta.Snapshot, connector string) *Progress {
	p := New(writerOf(s, connector))
	recorded := map[string]int64{}
	for t := range s.Txns() {
		feed, ok := strings.CutPrefix(t.AppID, p.prefix())
		if !ok || feed == stateName {
			continue
		}
		recorded[feed] = t.Version
		if base, way := cutFeed(feed); strings.HasPrefix(way, fromMark) {
			p.laps[base] = max(p.laps[base], t.Version)
		}
	}

	for feed, v := range recorded {
		base, way := cutFeed(feed)
		if r := p.laps[base]; r > 1 && !isMark(way) {
			rest, ok := strings.CutPrefix(way, lapMark+strconv.FormatInt(r, 10))
			if !ok || (rest != "" && rest[0] != '#') {
				continue // of an earlier lap
			}
			way = rest
		}
		p.Durable[base+way] = v
	}

	p.Merged = maps.Clone(p.Durable)
	return p
}

// writerOf returns the connector name under which a table's progress is stored. If there are several, it picks the one that has
// merged the most, preferring connector in a tie.
func writerOf(s *delta.Snapshot, connector string) string {
	names := []string{connector}
	for t := range s.Txns() {
		if name, ok := strings.CutSuffix(strings.TrimPrefix(t.AppID, appPrefix), "/"+stateName); ok && strings.HasPrefix(t.AppID, appPrefix) {
			names = append(names, name)
		}
	}

	slices.Sort(names[1:]) // a name sorts before the false names that extend it with a feed's path
	best, most := connector, int64(-1)
	for i, name := range names {
		if i > 0 && slices.ContainsFunc(names[:i], func(n string) bool { return strings.HasPrefix(name, n+"/") }) {
			continue
		}
		merged := int64(-1)
		for t := range s.Txns() {
			if feed, ok := strings.CutPrefix(t.AppID, appPrefix+name+"/"); ok && countsForWriter(feed) {
				merged += t.Version + 1
			}
		}

		if merged > most || best == "" { // A replacement that has got no row of a record has a writer too.
			best, most = name, merged
		}
	}

	return best
}

// countsForWriter reports whether the progress of a feed shows how much a connector has written.
func countsForWriter(feed string) bool {
	return isAppended(feed) || (feed != stateName && !strings.Contains(feed, "#"))
}

// Writers returns the connectors that have merged into a table.
func Writers(s *delta.Snapshot) (names []string) {
	for t := range s.Txns() {
		if parts := strings.Split(t.AppID, "/"); len(parts) > 2 && parts[0]+"/" == appPrefix && !slices.Contains(names, parts[1]) {
			names = append(names, parts[1])
		}
	}
	slices.Sort(names)
	return names
}

func (p *Progress) prefix() string { return appPrefix + p.Writer + "/" }

const stateName = "state"

// StateID returns the name of the txn that holds the number of the valid state object.
func (p *Progress) StateID() string { return p.prefix() + stateName }

// appID returns the name of the txn that holds the progress of a feed.
func (p *Progress) appID(feed string) string {
	base, way := cutFeed(feed)
	if r := p.laps[base]; r > 1 && !isMark(way) {
		base += lapMark + strconv.FormatInt(r, 10)
	}
	return p.prefix() + base + way
}

// cutFeed splits feed into the path of the bronze table and the suffix that starts with '#', if any.
func cutFeed(feed string) (base, way string) {
	if i := strings.IndexByte(feed, '#'); i >= 0 {
		return feed[:i], feed[i:]
	}
	return feed, ""
}

func isMark(way string) bool {
	return strings.HasPrefix(way, fromMark) || strings.HasPrefix(way, topicMark)
}

// At returns the last bronze version of a feed that was merged, -1 for none.
func (p *Progress) At(feed string) int64 { return at(p.Merged, feed) }

// DurableAt is like At, but returns the committed progress.
func (p *Progress) DurableAt(feed string) int64 { return at(p.Durable, feed) }

func at(versions map[string]int64, feed string) int64 {
	if v, ok := versions[feed]; ok {
		return v
	}
	return -1
}

// Bronze returns the last fully merged version of each bronze table.
func (p *Progress) Bronze() map[string]int64 {
	out := map[string]int64{}
	for feed, v := range p.Merged {
		if _, way := cutFeed(feed); way == "" {
			out[feed] = v
		}
	}
	return out
}

// Waits reports whether some progress is not committed yet.
func (p *Progress) Waits() bool { return !maps.Equal(p.Durable, p.Merged) }

// Next returns the progress to commit with a merge of feeds, including that of earlier merges that wrote nothing.
func (p *Progress) Next(feeds map[string]int64) map[string]int64 {
	next := map[string]int64{}
	for feed, v := range p.Merged {
		if v > p.DurableAt(feed) {
			next[feed] = v
		}
	}
	maps.Copy(next, feeds)
	return next
}

// Put adds the result of Next to c (D2).
func (p *Progress) Put(c *delta.Commit, feeds map[string]int64) {
	next := p.Next(feeds)
	for _, feed := range slices.Sorted(maps.Keys(next)) {
		c.Progress(p.appID(feed), p.DurableAt(feed), next[feed])
	}
}

// Settle records that all progress is committed.
func (p *Progress) Settle() { p.Durable = maps.Clone(p.Merged) }

// In compares s with the committed progress. some reports whether s is ahead of it in any of feeds, and all whether s has also
// reached the given version of every feed.
func (p *Progress) In(s *delta.Snapshot, feeds map[string]int64) (all, some bool) {
	all = len(feeds) > 0
	for feed, want := range feeds {
		v, ok := s.Txn(p.appID(feed))
		all, some = all && ok && v >= want, some || (ok && v > p.DurableAt(feed))
	}
	return all && some, some
}

// Lost returns a feed in which p is ahead of now, the progress read from the table later, or "" if there is none.
func (p *Progress) Lost(now *Progress) string {
	for feed, v := range p.Merged {
		if _, way := cutFeed(feed); !isMark(way) && v > now.At(feed) {
			return feed
		}
	}
	return ""
}

// Ours reports whether t belongs to this progress.
func (p *Progress) Ours(t *delta.Txn) bool { return strings.HasPrefix(t.AppID, p.prefix()) }
