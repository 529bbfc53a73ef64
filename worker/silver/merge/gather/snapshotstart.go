package gather

import (
	"cmp"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// The rows of a snapshot normally share one position, and its end removes all that is below. But a blocking snapshot of MySQL or MariaDB
// takes each row's position from the reader of the binary log, which may still move. Its end must then take effect below its lowest row.
//
// Partitions deliver the rows in any order. So each topic remembers a few *landmarks* in the order in which Debezium has read them: the
// first and the last row of each snapshot, and the lowest rows between them.

// maxLandmarks limits the landmarks of a topic (D9). The oldest ones go first.
const maxLandmarks = 64

// maxRowPause is the longest time between two rows that count as one snapshot without other evidence.
const maxRowPause = 10 * time.Second

// rowRole is the place of a row in its snapshot.
type rowRole int

const (
	firstRow rowRole = iota
	middleRow
	lastRow
)

type landmark struct {
	Source string  `json:"source"`
	Role   rowRole `json:"role"`
	Epoch  uint32  `json:"epoch"`
	Pos    []byte  `json:"pos"`
	// ReadNs is Debezium's time, and SourceNs that of the database, which the rows of one snapshot nearly always share.
	ReadNs   int64 `json:"read_ns"`
	SourceNs int64 `json:"source_ns"`
	// Event is the ID of a last row. Start is the position from which its end has spared rows, once that is settled.
	Event string `json:"event,omitempty"`
	Start []byte `json:"start,omitempty"`
}

func (l landmark) isNear(o landmark) bool {
	return l.SourceNs == o.SourceNs || time.Duration(l.ReadNs-o.ReadNs).Abs() <= maxRowPause
}

func (l landmark) isBelow(o landmark) bool { return string(l.Pos) < string(o.Pos) }

func byReadTime(a, b landmark) int {
	return cmp.Or(cmp.Compare(a.ReadNs, b.ReadNs), cmp.Compare(a.Role, b.Role))
}

// snapshotRun identifies consecutive rows of a snapshot, of which only the first needs to be examined.
type snapshotRun struct {
	topic, source, pos string
	sourceNs           int64
	marker             connectors.SnapshotKind
}

// FromBinlog reports whether a source is MySQL or MariaDB.
func FromBinlog(s *connectors.Source) bool {
	if s == nil {
		return false
	}
	connector := routed.InDatabase(s).Connector
	return connector == "mysql" || connector == "mariadb"
}

// InterruptsBinlog reports whether a row of a snapshot was read while Debezium was following the binary log. Only then does it name that.
func InterruptsBinlog(c *connectors.Change) bool { return FromBinlog(c.Source) && c.Lineage != "" }

func (g *Gatherer) landmarks(topic string) []landmark {
	return memo.Decode[[]landmark](g.State.Findings, memo.SnapshotLandmarks, topic)
}

func (g *Gatherer) putLandmarks(topic string, all []landmark) {
	newest := all[max(0, len(all)-maxLandmarks):]
	g.StateChanged = memo.SnapshotLandmarks.Put(&g.State.Findings, topic, newest) || g.StateChanged
}

// placeInSnapshot notes a change that is marked as part of a complete snapshot, and returns its position.
func (g *Gatherer) placeInSnapshot(c *connectors.Change, st fold.Stamp) string {
	isRead := c.Op == connectors.Read || c.Filtered // Debezium may also mark ordinary changes.
	if !isRead || !FromBinlog(c.Source) || st.Pos == "" || st.CommitOrdered() || g.Merged || g.Table.Sequenced() {
		return st.Pos
	}

	if c.CaptureTsNs == 0 { // Without the envelope's time, nothing orders the rows of different partitions.
		return st.Pos
	}

	run := snapshotRun{c.Record.Topic, g.SourceOf(c), st.Pos, c.SourceTsNs, c.Snapshot}
	if run != g.lastRun || c.Snapshot != connectors.SnapshotTrue {
		g.lastRun = run
		g.lastRunPos = g.addLandmark(c, st)
	}
	return g.lastRunPos
}

// addLandmark is placeInSnapshot for the first row of a run.
func (g *Gatherer) addLandmark(c *connectors.Change, st fold.Stamp) string {
	row := g.landmarkOf(c, st)
	all := g.landmarks(c.Record.Topic)
	at, _ := slices.BinarySearchFunc(all, row, byReadTime)

	// The snapshot's end has taken effect without this row. It moves up to the others, or it would be dropped as outdated.
	if end, hasEnded := endAfter(all[at:], row); hasEnded && InterruptsBinlog(c) && st.Pos < string(end.Start) {
		return string(end.Start)
	}

	repeats := func(l landmark) bool {
		return l.Source == row.Source && byReadTime(l, row) == 0 && l.Event == row.Event && !row.isBelow(l)
	}
	continues := func(l landmark) bool {
		return row.Role == middleRow && l.Role == middleRow && !row.isBelow(l) && l.isNear(row)
	}
	if !slices.ContainsFunc(all, repeats) && !slices.ContainsFunc(rowsBefore(all[:at], row), continues) {
		g.putLandmarks(c.Record.Topic, slices.Insert(all, at, row))
	}
	return st.Pos
}

func (g *Gatherer) landmarkOf(c *connectors.Change, st fold.Stamp) landmark {
	row := landmark{
		Source:   g.SourceOf(c),
		Role:     middleRow,
		Epoch:    st.Epoch,
		Pos:      []byte(st.Pos),
		ReadNs:   c.CaptureTsNs,
		SourceNs: c.SourceTsNs,
	}

	switch c.Snapshot {
	case connectors.SnapshotFirst, connectors.SnapshotFirstInCollection:
		row.Role = firstRow
	case connectors.SnapshotLast, connectors.SnapshotLastInCollection:
		row.Role = lastRow
		row.Event = c.Record.EventID()
	}
	return row
}

// endAfter returns the end of a row's snapshot, if it is among the later landmarks.
func endAfter(later []landmark, row landmark) (landmark, bool) {
	i := slices.IndexFunc(later, func(l landmark) bool { return l.Source == row.Source && l.Role != middleRow })
	if i < 0 || row.Role == lastRow {
		return landmark{}, false
	}
	return later[i], later[i].Role == lastRow && later[i].isNear(row)
}

// rowsBefore returns those earlier landmarks that belong to a row's snapshot, the newest first.
func rowsBefore(earlier []landmark, row landmark) (rows []landmark) {
	for _, l := range slices.Backward(earlier) {
		if l.Source != row.Source {
			continue
		}

		// The only row of a table may be marked as a first one, and then no end follows it.
		isAlone := l.Role == firstRow && len(rows) == 0 && !l.isNear(row)
		if l.Role == lastRow || isAlone {
			break
		}

		rows = append(rows, l)
		if l.Role == firstRow {
			return rows
		}
	}

	// Without a first row, the others may be from an earlier snapshot that broke off.
	return slices.DeleteFunc(rows, func(l landmark) bool { return !l.isNear(row) })
}

// snapshotOf returns the landmarks of a topic, and the index of a snapshot's last row among them, or -1.
func (g *Gatherer) snapshotOf(last *connectors.Record) (all []landmark, at int) {
	all = g.landmarks(last.Topic)
	id := last.EventID()
	return all, slices.IndexFunc(all, func(l landmark) bool { return l.Event == id })
}

// lowestRow returns the lowest known row of the snapshot that ends at an index. isCertain reports whether its first row has arrived.
func lowestRow(all []landmark, at int) (lowest landmark, isCertain bool) {
	end := all[at]
	lowest = end
	for _, l := range rowsBefore(all[:at], end) {
		if l.isBelow(lowest) {
			lowest = l
		}
		isCertain = l.Role == firstRow && (l.SourceNs == end.SourceNs || slices.Equal(l.Pos, end.Pos))
	}
	return lowest, isCertain
}

// SnapshotStart returns the stamp directly below the known rows of a snapshot, given its last row and the stamp below that. isCertain
// reports whether no partition is expected to bring a lower one.
func (g *Gatherer) SnapshotStart(last *connectors.Record, end fold.Stamp) (start fold.Stamp, isCertain bool) {
	all, at := g.snapshotOf(last)
	if at < 0 {
		return end, true
	}

	lowest, isCertain := lowestRow(all, at)
	return fold.Stamp{Epoch: min(lowest.Epoch, end.Epoch), Pos: string(lowest.Pos)}.SnapshotEnd(), isCertain
}

// SettleSnapshot records that the end of a snapshot takes effect at its present SnapshotStart.
func (g *Gatherer) SettleSnapshot(last *connectors.Record) {
	if all, at := g.snapshotOf(last); at >= 0 {
		lowest, _ := lowestRow(all, at)
		all[at].Start = lowest.Pos
		g.putLandmarks(last.Topic, all)
	}
}

// SnapshotRows returns a function that reports whether a stamp lies among the rows of a snapshot, whose end has become t.
func (g *Gatherer) SnapshotRows(last *connectors.Record, t *mergestate.Truncate) func(fold.Stamp) bool {
	all, at := g.snapshotOf(last)
	if at < 0 {
		return t.Has
	}

	highest := string(all[at].Pos)
	return func(s fold.Stamp) bool {
		return t.Has(s) || (s.Epoch >= t.Stamp.Epoch && s.Pos > t.Stamp.Pos && s.Pos <= highest)
	}
}

// mayStartLower reports whether a snapshot may have rows below its last one, c.
func (g *Gatherer) mayStartLower(c *connectors.Change, end fold.Stamp) bool {
	start, isCertain := g.SnapshotStart(c.Record, end)
	return start.Pos != end.Pos || (!isCertain && InterruptsBinlog(c))
}
