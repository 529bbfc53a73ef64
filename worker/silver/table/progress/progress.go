// Package progress tracks how far a silver table has merged its bronze tables, as recorded in the table's log (D1).
//
// Progress is stored in txn actions named after the connector and the progress key, which is the path of a bronze table. Both can be
// replaced.
//
// A connector that takes over the table under another name keeps using the existing txn names. That fences a previous connector
// that is still writing (D2), and lets one that returns find its progress.
//
// The bronze table of a progress key may be recreated, which restarts its versions at 0. A txn version never decreases, so progress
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
	fromMark  = lakeformat.ProgressFrom  // <key>#from/<bronze table id> holds that table's lap
	topicMark = lakeformat.ProgressTopic // <key>#topic/<number of a Kafka topic> holds the last lap fed by that topic
	lapMark   = lakeformat.ProgressAgain // <key>#again<lap> holds the progress, from lap 2 on
)

// Progress is how far a table has merged, by progress key.
type Progress struct {
	// Writer is the connector name under which the progress is stored.
	Writer string
	// Durable is the committed progress. Merged is ahead of it by the batches that changed nothing.
	Durable, Merged map[string]int64

	laps map[string]int64 // by progress key: how many bronze tables it has had; 0 if not recorded yet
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
		key, ok := strings.CutPrefix(t.AppID, p.prefix())
		if !ok || key == stateName {
			continue
		}
		recorded[key] = t.Version
		if base, way := cutKey(key); strings.HasPrefix(way, fromMark) {
			p.laps[base] = max(p.laps[base], t.Version)
		}
	}

	for key, v := range recorded {
		base, way := cutKey(key)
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

	slices.Sort(names[1:]) // a name sorts before the false names that extend it with the path of a bronze table
	best, most := connector, int64(-1)
	for i, name := range names {
		if i > 0 && slices.ContainsFunc(names[:i], func(n string) bool { return strings.HasPrefix(name, n+"/") }) {
			continue
		}
		merged := int64(-1)
		for t := range s.Txns() {
			if key, ok := strings.CutPrefix(t.AppID, appPrefix+name+"/"); ok && countsForWriter(key) {
				merged += t.Version + 1
			}
		}

		if merged > most || best == "" { // A replacement that has got no row of a record has a writer too.
			best, most = name, merged
		}
	}

	return best
}

// countsForWriter reports whether the value of a progress key shows how much a connector has written.
func countsForWriter(key string) bool {
	return isAppended(key) || (key != stateName && !strings.Contains(key, "#"))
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

// appID returns the name of the txn that holds the value of a progress key.
func (p *Progress) appID(key string) string {
	base, way := cutKey(key)
	if r := p.laps[base]; r > 1 && !isMark(way) {
		base += lapMark + strconv.FormatInt(r, 10)
	}
	return p.prefix() + base + way
}

// cutKey splits a progress key into the path of the bronze table and the suffix that starts with '#', if any.
func cutKey(key string) (base, way string) {
	if i := strings.IndexByte(key, '#'); i >= 0 {
		return key[:i], key[i:]
	}
	return key, ""
}

func isMark(way string) bool {
	return strings.HasPrefix(way, fromMark) || strings.HasPrefix(way, topicMark)
}

// At returns the last bronze version that was merged under a progress key, -1 for none.
func (p *Progress) At(key string) int64 { return at(p.Merged, key) }

// DurableAt is like At, but returns the committed progress.
func (p *Progress) DurableAt(key string) int64 { return at(p.Durable, key) }

func at(versions map[string]int64, key string) int64 {
	if v, ok := versions[key]; ok {
		return v
	}
	return -1
}

// Bronze returns the last fully merged version of each bronze table.
func (p *Progress) Bronze() map[string]int64 {
	out := map[string]int64{}
	for key, v := range p.Merged {
		if _, way := cutKey(key); way == "" {
			out[key] = v
		}
	}
	return out
}

// Waits reports whether some progress is not committed yet.
func (p *Progress) Waits() bool { return !maps.Equal(p.Durable, p.Merged) }

// Next returns the progress to commit with a merge that moves some keys, including that of earlier merges that wrote nothing.
func (p *Progress) Next(keys map[string]int64) map[string]int64 {
	next := map[string]int64{}
	for key, v := range p.Merged {
		if v > p.DurableAt(key) {
			next[key] = v
		}
	}
	maps.Copy(next, keys)
	return next
}

// Put adds the result of Next to c (D2).
func (p *Progress) Put(c *delta.Commit, keys map[string]int64) {
	next := p.Next(keys)
	for _, key := range slices.Sorted(maps.Keys(next)) {
		c.Progress(p.appID(key), p.DurableAt(key), next[key])
	}
}

// Settle records that all progress is committed.
func (p *Progress) Settle() { p.Durable = maps.Clone(p.Merged) }

// In compares s with the committed progress. some reports whether s is ahead of it in any of the given keys, and all whether s has also
// reached the given version of every progress key.
func (p *Progress) In(s *delta.Snapshot, keys map[string]int64) (all, some bool) {
	all = len(keys) > 0
	for key, want := range keys {
		v, ok := s.Txn(p.appID(key))
		all, some = all && ok && v >= want, some || (ok && v > p.DurableAt(key))
	}
	return all && some, some
}

// Lost returns a progress key in which p is ahead of now, the progress read from the table later, or "" if there is none.
func (p *Progress) Lost(now *Progress) string {
	for key, v := range p.Merged {
		if _, way := cutKey(key); !isMark(way) && v > now.At(key) {
			return key
		}
	}
	return ""
}

// Ours reports whether t belongs to this progress.
func (p *Progress) Ours(t *delta.Txn) bool { return strings.HasPrefix(t.AppID, p.prefix()) }
