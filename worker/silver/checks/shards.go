package checks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Two source tables may write one key for good reasons: one succeeds the other, after a fail-over or under a new name, or the row moves
// between partitions of a table. Keys collide if the second table inserts a row that the first has not deleted, or if both are in use at
// the same time.

const (
	// moveWait is how long the delete of a row that has moved within one database may take to arrive, and moveUs how much later than
	// the insert it may have been committed.
	moveWait = 5 * time.Second
	moveUs   = 1e6
	// maxSuspects limits the keys that are remembered, and maxStored those of them that the finding has.
	maxSuspects, maxStored = 1024, 16
)

// shards holds what this run has seen of the source tables.
type shards struct {
	last     map[string]int64 // the latest source time of each source table's rows, in µs
	suspects map[fold.Hash]suspect
}

// write is an event of a key, or its stored row.
type write struct {
	source string // a record.TableKey, or the topic if events name no table
	us     int64
	op     connectors.Op
}

// suspect is a key for which second followed first without a delete between them.
type suspect struct {
	first, second write
	seen          time.Time
	postgres      bool
	isDeleted     bool // first has deleted the key, but too late for a move
	stored        bool // an earlier run has found that it collides
}

// compare reports whether the writes came through one source connector, and whether their tables have the same name.
func (s *suspect) compare() (sameServer, sameTable bool) {
	a, tableA, _ := strings.Cut(s.first.source, "\x00")
	b, tableB, _ := strings.Cut(s.second.source, "\x00")
	return a == b, tableA == tableB
}

// plainUpdate reports whether the second write is an update, and neither names a server, a database or a schema.
func (s *suspect) plainUpdate() bool {
	const unnamed = "\x00\x00\x00"
	return s.second.op == connectors.Update && strings.HasPrefix(s.first.source, unnamed) && strings.HasPrefix(s.second.source, unnamed)
}

// renamedDatabase reports whether the writes are from one table under two names of its database. A connector reads only one database of
// PostgreSQL, whereas the databases that it reads from other servers may be shards.
func (s *suspect) renamedDatabase() bool {
	const server, database, table = 0, 1, 2
	a := strings.SplitN(s.first.source, "\x00", table+1)
	b := strings.SplitN(s.second.source, "\x00", table+1)
	return s.postgres && len(a) > table && len(b) > table && a[server] == b[server] && a[database] != b[database] && a[table] == b[table]
}

func (s *shards) see(w write) write {
	if w.us > s.last[w.source] {
		s.last[strings.Clone(w.source)] = w.us
	}
	return w
}

func writeOf(w *decide.Work, e *gather.Event) write {
	source := w.SourceOf(e.Prototype())
	if source == "" {
		t := record.Topics(w.State.Topics).Of(e.Prototype().Record.Topic)
		source = cmp.Or(t.Table, t.Name)
	}
	return write{source, gather.Micros(w.Peek(e)), e.Op}
}

// findCollisions notes the keys that this merge gives a row of another source table.
func (wt *Watcher) findCollisions(ctx context.Context, w *decide.Work, mayRead bool) error {
	m, s := wt.table, &wt.shards
	if m.Sharded || !w.SeveralSources() {
		return nil
	}

	if s.last == nil {
		s.last, s.suspects = map[string]int64{}, map[fold.Hash]suspect{}
		f, _ := w.State.Findings.Get(kindCollide, "")
		for _, v := range f.Values {
			h, c := parseSuspect(v)
			s.suspects[h] = c
		}
	}

	for i := range w.Events { // the last of each run of one source
		e := &w.Events[i]
		if e.Prototype().Kind == connectors.RowChange && (i == len(w.Events)-1 || w.Events[i+1].Prototype().Source != e.Prototype().Source ||
			w.Events[i+1].Prototype().Record.Topic != e.Prototype().Record.Topic) {
			s.see(writeOf(w, e))
		}
	}

	if len(s.suspects) >= maxSuspects { // make room
		maps.DeleteFunc(s.suspects, func(_ fold.Hash, c suspect) bool { return !s.collides(&c) && wt.now().Sub(c.seen) > moveWait })
	}
	type request struct {
		group *decide.Group
		entry index.Entry
	}

	var requests []request
	updates := 0
	for i := range w.Groups {
		g := &w.Groups[i]
		head, several := g.Head()
		if head < 0 {
			continue
		}

		// Inserts and snapshot rows show a collision at once, so updates take at most half of the sample.
		if update := w.Events[head].Op == connectors.Update; mayRead && len(requests) < sampleRows && (!update || updates < sampleRows/2) {
			if entry, ok, _ := m.Index.Get(w.Events[head].Hash); ok && !entry.Gone() {
				requests = append(requests, request{g, entry})
				if update {
					updates++
				}
				continue
			}
		}

		if several {
			wt.compareWrites(w, g, nil)
		}
	}

	columns := existing(m.Columns, lakeformat.ColSequence, lakeformat.ColEventID, lakeformat.ColTimestamp, lakeformat.ColOperation,
		lakeformat.ColSource,
		lakeformat.ColDeleted)
	var row fold.Image
	locate := func(r request) (uint32, int64) { return r.entry.File, r.entry.Position() }
	err := gather.ReadEach(ctx, m, columns, requests, locate, func(r request, from *record.ImageReader, i int) error {
		if err := from.Read(&row, i); err != nil {
			return err
		}
		stored := write{strings.Clone(cmp.Or(row.Table, record.EventTopic(row.Meta.EventID))), row.Meta.TsUs, gather.LetterOp(row.Meta.Op)}
		if row.Deleted {
			stored.op = connectors.Delete
		}
		wt.compareWrites(w, r.group, []write{s.see(stored)})
		return nil
	})

	for i := 0; len(s.suspects) > 0 && i < len(w.Events); i++ {
		e := &w.Events[i]
		if c, ok := s.suspects[e.Hash]; ok && e.Op == connectors.Delete {
			limit := c.second.us
			if sameServer, _ := c.compare(); sameServer {
				limit += moveUs
			}

			d := writeOf(w, e)
			if d.source != c.first.source {
				continue
			}

			markChanged(w, memo.Remove(&w.State.Findings, memo.ShardsProven, ""))
			c.isDeleted = true
			s.suspects[e.Hash] = c
			if d.us <= limit {
				delete(s.suspects, e.Hash)
			}
		}
	}

	wt.noteCollisions(w)
	wt.noteShards(w)
	return err
}

// compareWrites looks for a change of the source table among the writes of a key.
func (wt *Watcher) compareWrites(w *decide.Work, g *decide.Group, writes []write) {
	head, _ := g.Head()
	for i := head; i >= 0; i = w.Events[i].Next {
		if e := &w.Events[i]; e.Prototype().Kind == connectors.RowChange || e.Prototype().Source != nil || !w.Mixed {
			writes = append(writes, writeOf(w, e))
		}
	}

	if !slices.ContainsFunc(writes, func(o write) bool { return o.source != writes[0].source }) {
		return
	}

	slices.SortStableFunc(writes, func(a, b write) int { return cmp.Compare(a.us, b.us) })
	source := w.Events[head].Prototype().Source
	postgres := source != nil && source.Connector == "postgresql"
	for i := 1; i < len(writes); i++ {
		c := suspect{first: writes[i-1], second: writes[i], seen: wt.now(), postgres: postgres}
		if c.first.source == c.second.source || c.first.op == connectors.Delete || c.second.op == connectors.Delete {
			continue
		}
		if c.plainUpdate() && len(wt.table.Config.SilverKeys) > 0 {
			continue // An application may send the stages of one row to several topics.
		}

		h, s := w.Events[head].Hash, &wt.shards
		if was, ok := s.suspects[h]; (ok && s.collides(&was)) || (!ok && len(s.suspects) >= maxSuspects) {
			continue
		}
		c.first.source, c.second.source = strings.Clone(c.first.source), strings.Clone(c.second.source)
		s.suspects[h] = c
	}
}

// collides reports whether a suspect is not explained by one source table succeeding the other.
func (s *shards) collides(c *suspect) bool {
	_, sameTable := c.compare()
	renamed := c.renamedDatabase()
	sameTable = sameTable || renamed
	switch {
	case c.stored:
		return true
	case renamed && c.second.op == connectors.Update:
		return false // the connector repeats its last changes under the new name, so the times of the two names overlap
	case sameTable && c.first.us == c.second.us && c.first.op == c.second.op:
		return false // a new connector sends the event again
	case c.second.op == connectors.Insert, c.second.op == connectors.Read && !sameTable:
		return true
	}

	return s.last[c.first.source] > c.second.us // the first table is still in use
}

// provesShards reports whether a suspect is from two tables of one name in different databases or schemas, and the first is still in use.
func (s *shards) provesShards(c *suspect) bool {
	a, b := record.SourceOf(c.first.source), record.SourceOf(c.second.source)
	areNamesakes := a.Table != "" && a.Table == b.Table && (a.DB != b.DB || a.Schema != b.Schema) && !c.renamedDatabase()
	return areNamesakes && !c.isDeleted && s.last[c.first.source] > c.second.us
}

// noteShards remembers since when the table is known to need shards.
func (wt *Watcher) noteShards(w *decide.Work) {
	if memo.Has(w.State.Findings, memo.ShardsProven, "") {
		return
	}

	var proof *suspect
	for _, c := range wt.shards.suspects {
		if (proof == nil || c.seen.Before(proof.seen)) && wt.shards.provesShards(&c) {
			proof = &c
		}
	}
	if proof != nil {
		markChanged(w, memo.ShardsProven.Put(&w.State.Findings, "", strconv.FormatInt(proof.seen.UnixMilli(), 10)))
	}
}

// ShardsProvenAt reports whether a table needs shards, and returns the time until which a late delete may show that its rows only move.
func ShardsProvenAt(l mergestate.Findings) (time.Time, bool) {
	text, isProven := memo.ShardsProven.Get(l, "")
	ms, _ := strconv.ParseInt(text, 10, 64) // The state has a checksum.
	return time.UnixMilli(ms).Add(moveWait), isProven
}

// HasCollisions reports whether several source tables have overwritten each other's rows.
func HasCollisions(l mergestate.Findings) bool {
	_, isFound := l.Get(kindCollide, "")
	return isFound
}

// noteCollisions keeps some colliding keys in the finding, so that a later run knows whether a late delete explains them.
func (wt *Watcher) noteCollisions(w *decide.Work) {
	s := &wt.shards
	f, _ := w.State.Findings.Get(kindCollide, "")
	if len(f.Values) > 0 && !slices.ContainsFunc(f.Values, func(v string) bool {
		h, _ := parseSuspect(v)
		_, open := s.suspects[h]
		return !open
	}) {
		return
	}

	var keys []fold.Hash
	for h, c := range s.suspects {
		if s.collides(&c) {
			keys = append(keys, h)
		}
	}

	if len(keys) == 0 {
		retract(w, kindCollide)
		return
	}

	slices.SortFunc(keys, func(a, b fold.Hash) int {
		return cmp.Or(s.suspects[a].seen.Compare(s.suspects[b].seen), cmp.Compare(a.Lo, b.Lo))
	})
	oldest := s.suspects[keys[0]]
	f = mergestate.Finding{
		Kind: kindCollide,
		Text: fmt.Sprintf("%s and %s have rows with the same key (%s), which overwrite each other. If they are shards, add the table to "+
			"silver.shards, which makes the source table a part of its key, and rebuild it.",
			record.SourceText(oldest.first.source), record.SourceText(oldest.second.source), strings.Join(wt.table.Keys, ", ")),
	}

	for _, h := range keys[:min(len(keys), maxStored)] {
		c := s.suspects[h]
		f.Values = append(f.Values, fmt.Sprintf(suspectFormat, h.Hi, h.Lo, c.first.source, c.second.source, c.second.us, c.seen.UnixMilli()))
	}
	note(w, f)
}

// suspectFormat is that of the values of the finding: the key's hash, both source tables, the time of the second write in µs, and when
// it was merged in ms.
const suspectFormat = "%x %x %q %q %d %d"

func parseSuspect(text string) (h fold.Hash, c suspect) {
	var ms int64
	_, _ = fmt.Sscanf(text, suspectFormat, &h.Hi, &h.Lo, &c.first.source, &c.second.source, &c.second.us, &ms) // the state has a checksum
	c.seen, c.stored = time.UnixMilli(ms), true
	return h, c
}

func (wt *Watcher) describeCollision(f mergestate.Finding) (text, repair string) {
	switch {
	case f.Subject == subjectSharedKeys:
		return f.Text, notice.Advise(wt.restoreKeys(f), "Rebuild the table with its earlier key or with one that is unique, or dismiss this "+
			"notice if you want only the newest row of each key.")
	case wt.collisionIsDue(f):
		return f.Text, wt.setAndRebuild("silver.shards", wt.table.Config.SilverShards, []string{wt.path})
	}
	return "", ""
}

// collisionIsDue reports whether it is too late for a delete to show that the rows have only moved.
func (wt *Watcher) collisionIsDue(f mergestate.Finding) bool {
	return slices.ContainsFunc(f.Values, func(v string) bool {
		_, c := parseSuspect(v)
		sameServer, _ := c.compare()
		return !sameServer || wt.now().Sub(c.seen).Abs() >= moveWait // another node's clock may be ahead
	})
}

// existing returns those of names that are columns of the table.
func existing(c *evolve.Columns, names ...string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return c.Schema.Index(name) < 0 })
}
