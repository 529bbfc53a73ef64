package gather

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// ringSize is the number of deletes kept per partition to recognize their tombstone records. Connectors send that
// record directly after the delete.
const ringSize = 16

func (g *Gatherer) partition(rec *connectors.Record) *Partition {
	if g.part != nil && rec.Partition == g.lastPart && rec.Topic == g.lastTopic {
		return g.part
	}

	k := fold.PartKey{Topic: rec.Topic, Partition: rec.Partition}
	p := g.Partitions[k]
	if p == nil {
		p = &Partition{Key: k}
		for _, d := range g.State.Deletes {
			if d.Topic == k.Topic && d.Partition == k.Partition {
				p.Deletes = append(p.Deletes, d)
			}
		}
		g.Partitions[k] = p
	}

	p.gen = g.generation(rec)
	p.topic = g.topicNumber(rec.Topic)
	if rec.Topic != g.lastTopic {
		g.noted = nil
	}
	g.part, g.lastTopic, g.lastPart = p, rec.Topic, rec.Partition
	return p
}

// generation returns the generation of the record's topic, which rises whenever a higher partition number appears.
func (g *Gatherer) generation(rec *connectors.Record) uint32 {
	for i := range g.State.Topics {
		t := &g.State.Topics[i]
		if t.Name != rec.Topic {
			continue
		}

		if rec.Partition > t.MaxPartition {
			t.MaxPartition = rec.Partition
			t.Generation = min(t.Generation+1, fold.MaxGeneration)
			g.StateChanged = true
			for _, p := range g.Partitions {
				if p.Key.Topic == rec.Topic {
					p.gen = t.Generation
				}
			}
		}

		return t.Generation
	}

	g.State.Topics = append(g.State.Topics, mergestate.Topic{Name: rec.Topic, Generation: 1, MaxPartition: rec.Partition})
	g.StateChanged = true
	return 1
}

func (g *Gatherer) reject(c *connectors.Change, class, format string, args ...any) {
	g.Letters = append(g.Letters, connectors.DeadLetter{
		Record:    g.retain(c).Record,
		Connector: g.Table.Connector,
		Stage:     connectors.StageApply,
		Class:     class,
		Reason:    fmt.Sprintf(format, args...),
	})
}

// Add turns changes into events.
func (g *Gatherer) Add(changes []connectors.Change) {
	g.timeTruncates()
	former, pinned := g.formerKeys(), len(g.Table.Config.SilverKeys) > 0
	for i := range changes {
		if !g.addChange(&changes[i], former, pinned) {
			return
		}
	}
}

// addChange adds one change, and reports whether more may follow.
func (g *Gatherer) addChange(c *connectors.Change, former []string, pinned bool) bool {
	switch {
	case g.superseded(c):
		g.noteStreak(c, true)
		return true
	case len(former) == 0:
	case pinned && g.unexpectedKey(c, former):
		if g.waitsAtKey(c) {
			return false
		}
		g.Counts.Events++
		g.reject(c, connectors.ClassApply, "%s", g.changedKey(c.Key))
		return true
	case !pinned && !g.follows() && g.ofFormerLife(c, former):
		return true
	}

	g.noteFields(c)
	c = g.typed(g.keyed(g.mapped(g.relabelled(c))))
	if p := g.partition(c.Record); c.Record.TimestampMs > p.MaxMs {
		p.MaxMs = c.Record.TimestampMs
	}

	g.noteHolds(c)
	g.followSchemas(c)
	if g.conflicts(c) {
		return false
	}

	g.noteStreak(c, false)
	g.snapshots = g.snapshots || mayHaveSnapshots(c)
	g.Filtered = g.Filtered || c.Filtered

	switch c.Kind {
	case connectors.Control:
		if c.ControlKind == connectors.Description {
			g.describe(c)
		}
		g.noteSkipped(c)
	case connectors.Tombstone:
		g.tombstone(c)
	case connectors.TruncateTable:
		g.truncate(g.resolveFirst(c))
	case connectors.RowChange:
		if g.Merged {
			g.snaps.See(c)
		}
		g.rowChange(g.resolveFirst(c))
	}

	return true
}

// selectLineage sets w.src and p.lin for the source of c.
func (g *Gatherer) selectLineage(c *connectors.Change, p *Partition) {
	if c.Source != g.lastSrc || g.src == nil {
		g.src, g.lastSrc = g.lineageOf(c), c.Source
	}
	if p.linOf != g.src {
		p.lin, p.linOf = g.State.Lineages.Part(c.Record.Topic, c.Record.Partition, LogName(c)), g.src
	}
}

// resolveFirst returns c or, if c is in the first transaction after a snapshot (connectors.PosFirst), a copy positioned there.
func (g *Gatherer) resolveFirst(c *connectors.Change) *connectors.Change {
	if !c.Position.First() {
		return c
	}
	p := g.partition(c.Record)
	g.selectLineage(c, p)
	x := *c

	if g.Merged {
		x.Position = g.snaps.PlaceFirst(c)
	} else {
		x.Position = p.lin.PlaceFirst(c.Position)
	}

	return &x
}

// stamp assigns c to an epoch and returns its stamp.
func (g *Gatherer) stamp(c *connectors.Change, p *Partition) fold.Stamp {
	g.notePositions(c, p)
	st := g.stampInTopic(c, p)
	if c.Snapshot.InitialSnapshot() {
		st.Pos = g.placeInSnapshot(c, st)
	}
	if stream := g.stream(p.topic, p.Key.Partition); stream != st.Stream() {
		return st.InStream(stream)
	}
	return st
}

// stampInTopic is like stamp, but the result does not identify the topic.
func (g *Gatherer) stampInTopic(c *connectors.Change, p *Partition) fold.Stamp {
	g.selectLineage(c, p)
	if at := g.src.PositionOf(c); len(at) != len(c.Position) {
		x := *c
		x.Position, c = at, &x
	}

	if g.Merged {
		epoch := g.src.EpochOf(c)
		if g.Table.Sequenced() {
			return g.sequence(c, p, epoch)
		}
		return fold.StampOf(c, epoch, p.gen)
	}

	was := *p.lin
	epoch, flipped := g.src.Assign(p.lin, c)
	if flipped && !g.Table.Sequenced() {
		g.NewEpochs = append(g.NewEpochs, fmt.Sprintf("epoch %d from %s on", epoch, c.Record.EventID()))
	}

	logChanged := p.lin.Epoch != was.Epoch || p.lin.Lineage != was.Lineage || p.lin.Snapshots != was.Snapshots
	firstPosition := was.MaxPos == "" && p.lin.MaxPos != ""
	if logChanged || firstPosition || (p.lin.Again != was.Again && !g.Table.Keyed()) {
		g.StateChanged = true
	}

	g.Reached = g.Reached || p.lin.MaxPos != was.MaxPos
	if g.Table.Sequenced() {
		return g.sequence(c, p, epoch)
	}

	st := fold.StampOf(c, epoch, p.gen)
	if st.Unranked() && was.MaxTs != 0 && cmp.Or(c.SourceTsNs, c.CaptureTsNs) > was.MaxTs {
		// The row was read from the source after the preceding changes, so the table is being loaded again. A repeated row of the first
		// load would be older than they are.
		st.Part |= p.gen << fold.PartitionBits
	}
	return st
}

// LogName names the source whose log a change's position is in.
func LogName(c *connectors.Change) string {
	if c.Source == nil {
		return ""
	}
	return routed.InDatabase(c.Source).Name
}

func (g *Gatherer) tombstone(c *connectors.Change) {
	if c.Key.IsZero() {
		return // it only accompanies a delete in a keyless table
	}

	g.Counts.Events++
	if !g.Table.Decided && len(g.Table.Config.Topics) != 1 {
		g.early = append(g.early, g.retain(c))
	}
	if g.Table.Keyed() {
		g.keyedTombstone(c)
	}
}

func (g *Gatherer) keyedTombstone(c *connectors.Change) {
	p := g.partition(c.Record)
	if g.Table.Config.Upserts() {
		c = g.upsertTombstone(c, p)
		if c == nil {
			return
		}
	}

	h, why := g.KeyHash(c.Key)
	if why != "" {
		// The record's key may not yield the table's key: under silver.keys, or from a MongoDB source that the record does not identify.
		// A tombstone record directly after a delete belongs to that delete.
		if n := len(p.Deletes); n > 0 && p.Deletes[n-1].Offset == c.Record.Offset-1 {
			p.Deletes = p.Deletes[:n-1]
			g.Counts.Duplicates++
			return
		}

		if len(c.Key.Values) == 1 && c.Key.Values[0].Kind == schema.Binary && c.Key.Shape.Index(g.Table.Keys[0]) < 0 {
			why = "a record without a value is identified by its key, but the key cannot be read (" + props.KeyConverterAdvice(c.Record.Key) +
				"): " + why
		}
		g.reject(c, connectors.ClassApply, "%s", why)
		return
	}

	if n := len(p.Deletes); n > 0 && len(g.Table.Config.SilverKeys) > 0 && p.Deletes[n-1].Offset == c.Record.Offset-1 {
		h = p.Deletes[n-1].Hash // the record's key may only serve partitioning, yet look like a key of the table
	}

	for i := range p.Deletes {
		if d := p.Deletes[i]; d.Hash == h && d.Offset < c.Record.Offset {
			// Its delete was merged or found stale. The record shares that position and adds nothing.
			p.Deletes = append(p.Deletes[:i], p.Deletes[i+1:]...)
			g.Counts.Duplicates++
			return
		}
	}

	if g.Table.Config.SilverDeleteMode == "ignore" {
		return
	}

	// Without a preceding delete, the record is a delete ordered by its offset.
	part := p.gen<<fold.PartitionBits | g.stream(p.topic, p.Key.Partition)
	st := fold.Stamp{Part: part, Off: c.Record.Offset, Epoch: fold.FirstEpoch}
	if !g.Table.Sequenced() {
		st.Epoch = max(fold.FirstEpoch, g.State.Lineages.Epoch(c.Record.Topic, c.Record.Partition))
	}
	if g.isUnroutedDelete(c) && c.Position != "" && !g.Table.Sequenced() {
		st = g.stamp(g.resolveFirst(c), p)
	}
	g.add(Event{Change: c, Stamp: st, Hash: h, Op: connectors.Delete})
}

func (g *Gatherer) rememberDelete(p *Partition, c *connectors.Change, h fold.Hash) {
	if g.Table.Config.Upserts() { // The key of the record need not be that of the row.
		h = g.recordKeyHash(c.Record)
	}
	if len(p.Deletes) >= ringSize {
		p.Deletes = append(p.Deletes[:0], p.Deletes[1:]...)
	}
	p.Deletes = append(p.Deletes, mergestate.Delete{Topic: p.Key.Topic, Partition: p.Key.Partition, Offset: c.Record.Offset, Hash: h})
}

func (g *Gatherer) rowChange(c *connectors.Change) {
	g.Counts.Events++
	p := g.partition(c.Record)
	g.noteTable(c)
	key := c.Key

	if len(g.Table.Config.SilverKeys) > 0 {
		key = c.After
		if key.IsZero() {
			key = c.Before
		}
		if key.IsZero() || (c.After.IsZero() && c.BeforeQuality == connectors.BeforeKeyOnly) { // the other values are placeholders
			key = c.Key
		}
	}

	if !g.Table.Decided {
		g.settleKey(c, key)
	}

	g.Table.Columns.Partial(c.Omitted != connectors.OmittedGone)
	g.Table.Columns.Declared(cdc.Relational(c.Source))
	if !g.Merged && c.BeforeQuality == connectors.BeforeFull && !c.Before.IsZero() && (c.Op == connectors.Delete || !g.Table.Keyed()) {
		g.Table.Columns.Observe(c.Before, false) // histories and soft deletes may store the removed row
	}
	if !g.Table.Keyed() {
		g.keyless(c, p)
		return
	}

	if key.IsZero() {
		g.noteRefusedKey(key)
		keys := strings.Join(g.Table.Keys, ",")
		if g.followsDebezium() {
			g.reject(c, connectors.ClassIncomplete, phrase.EventHasNoKey+" (%s). %s", keys, awaitSnapshot)
			return
		}

		g.reject(c, connectors.ClassIncomplete, phrase.EventHasNoKey+" (%s): did the source table lose its key? If "+
			"these columns are no longer unique, %s, and rebuild the table without a key: `%s`. If they are still unique, use them as the key and "+
			"retry the dead letters. To do that, run: %s && %s",
			strings.Join(g.Table.Keys, ", "), takeSnapshot, g.newLife(key, -1), g.Table.Config.SetCommand("silver.keys", keys),
			notice.Command("sluice", "connector", "letters", g.Table.Connector, "--topic", c.Record.Topic, "--retry"))
		return
	}

	isWhole := g.isKnownWhole(c)
	if c.Op != connectors.Delete && !g.admitAfter(c, isWhole) {
		return
	}

	c = g.compareShownKey(c)
	h, why := g.KeyHash(key)
	if why != "" {
		g.reject(c, connectors.ClassApply, "%s", why)
		return
	}

	// A partitioned table needs its columns to be created. Without a table, nothing would record that a filter has left rows out.
	if c.Filtered && g.Table.Delta == nil && len(g.Table.Config.SilverPartitionBy) > 0 {
		g.describe(c)
	}

	g.compareRecordKey(c, key)
	g.Table.Compressed = g.Table.Compressed || c.Omitted == connectors.OmittedUnchanged
	st := g.stamp(c, p)
	if c.Op == connectors.Delete && !c.Filtered {
		g.rememberDelete(p, c, h)
		if g.Table.Config.SilverDeleteMode == "ignore" {
			return
		}
	}

	if c.Snapshot != connectors.NotSnapshot && !g.Merged {
		g.sawSnapshot(c, st)
	}
	if g.movesKey(c, h) {
		c = g.splitKeyChange(c, st)
	}

	e := Event{Change: c, Stamp: st, Hash: h, Op: g.opOf(c), NoNull: noNull(c.After)}
	if isWhole {
		g.setWhole(&e, true)
	} else if c.Op != connectors.Delete {
		g.cacheWhole(&e)
		g.learnWhole(&e)
	}
	g.add(e)
}

// observeAfter evolves the table's columns to fit the after image of c. If it cannot, it rejects c and returns false.
func (g *Gatherer) observeAfter(c *connectors.Change) bool {
	if c.After.IsZero() {
		g.reject(c, connectors.ClassIncomplete, "the event has no row image")
		return false
	}
	if g.Merged {
		return true
	}

	_, why := g.Table.Columns.Observe(c.After, false)
	if why != "" {
		g.reject(c, connectors.ClassApply, "%s", why)
		return false
	}

	if g.SurplusEvent == "" && g.Table.Columns.HasSurplus(c.After) {
		g.SurplusEvent = c.Record.EventID()
	}
	return true
}

func (g *Gatherer) truncate(c *connectors.Change) {
	g.Counts.Events++
	switch g.Table.Config.SilverTruncateMode {
	case "ignore":
		return
	case "dead-letter":
		g.reject(c, connectors.ClassApply, "silver.truncate.mode is dead-letter")
		return
	}

	p := g.partition(c.Record)
	st := g.stamp(c, p)
	byOffset := st.Pos == "" && g.Table.History()
	if byOffset && !g.offsetsOrder(c) {
		g.reject(c, connectors.ClassApply, "a history (silver.scd.type=2) needs the position of a truncate, which the event does not carry. "+
			"Its offset is enough if the table has a key and all of its changes come through one partition")
		return
	}

	if t := g.topic(c.Record.Topic); t.Mixed {
		if !g.knownTruncate(c, st) {
			g.reject(c, connectors.ClassApply, "truncate of %s: rows of this and of other source tables came through topic %s before the table "+
				"recorded the source of each row: delete them by hand, or run sluice table rebuild to separate them", sourceName(c.Source), t.Name)
		}
		return
	}

	t := Truncate{Change: g.retain(c), Stamp: st, After: len(g.Events)}
	if hasOrigin(c) && !g.limitToOrigin(&t) {
		return
	}

	g.mark(c, st)
	if byOffset {
		g.placeByOffset(&t)
	}
	g.Truncates = append(g.Truncates, t)
}

// KeyHash returns the hash of a row's key columns, or a non-empty reason why it cannot be computed.
func (g *Gatherer) KeyHash(key connectors.Row) (fold.Hash, string) {
	m := g.Table
	p := m.KeyPlans[key.Shape]
	if p == nil {
		p = m.PlanKey(key)
		if p.Bad != "" && len(m.Config.SilverKeys) == 0 {
			p.Bad = g.changedKey(key)
		} else if p.Bad != "" && len(m.Config.FormerKeys()) > 0 {
			p.Bad = "the event predates the key change and is missing a column of the new key, so its row cannot be identified: " +
				takeSnapshot + ", and then run: " + m.Rebuild("silver.keys", "")
		}

		if p.Bad == "" {
			g.planExclusions(p)
		}
		if len(m.KeyPlans) > 4096 {
			clear(m.KeyPlans)
		}
		m.KeyPlans[key.Shape] = p
	}

	if p.Bad != "" {
		return fold.Hash{}, p.Bad
	}

	b := g.KeyBuf[:0]
	for i, at := range p.At {
		v := &key.Values[at]
		if slices.Contains(p.WithExcludedMembers, i) && mayHaveMembers(v) {
			return fold.Hash{}, g.emptiedKey(m.Keys[i])
		}
		if fold.Unknown(v) {
			return fold.Hash{}, fmt.Sprintf("key column %q has no value", m.Keys[i])
		}
		if v.State == connectors.Null {
			if why := g.nulledKey(key, i, int(at)); why != "" {
				return fold.Hash{}, why
			}
		}

		if k := g.keyColumn(i); k >= 0 && v.State == connectors.Present {
			col := &m.Columns.Source[k]
			if v.Str == "" && v.Kind == schema.String && m.PartitionedBy(k) {
				return fold.Hash{}, fmt.Sprintf(
					"key column %q, by which the table is partitioned, is an empty string, which no partition can hold", m.Keys[i])
			}

			if !known.SameClass(v, col.Type.Kind) {
				if conv, fits := g.decodedKeyValue(key, int(at), col.Type); fits {
					b = fold.AppendCanonical(b, &conv)
					continue
				}
				if !g.hasOwnValues(m.Keys[i]) {
					return fold.Hash{}, g.retypedKey(key, i, *v)
				}
			}
		}

		raw := ""
		for _, r := range key.Rescued() {
			if r.Column == int(at) {
				raw = columnar.TextJSON(r.Text)
			}
		}
		b = fold.AppendKeyPart(b, v, raw)
	}

	g.KeyBuf = b
	return m.Salting.Apply(fold.Sum(b)), ""
}
