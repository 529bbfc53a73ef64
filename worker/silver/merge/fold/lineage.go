package fold

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// FirstEpoch is the epoch of the first lineage that a table sees. Epoch 0 is reserved for a lineage that turns out to be older.
const FirstEpoch = 1

// Lineages assigns changes to epochs (D5). A lineage is a source log with comparable positions. A new lineage whose
// positions do not continue those of the current one gets the next epoch, which makes its changes newer whatever their
// positions. There are two signs of one:
//
//   - An event names another lineage (server id, base name of the log) and its position does not continue the current one.
//   - Within one partition the position falls while the source time exceeds all earlier ones (SourceLineage.restarted). A connector that
//     resends events after a restart also has falling positions, but with old times.
//
// Each partition decides in its own order. Once one has seen a new epoch, the others adopt it for events from that time on. Lineages is
// stored with the table's state. Not every merge writes the state, so Observe recovers later positions from the rows.
//
// A partition can carry changes from several sources (shards that share a topic). Their positions are not comparable, so the partition
// has a PartLineage for each.
type Lineages struct {
	Sources map[string]*SourceLineage
	Parts   map[PartKey]*PartLineage
	// First is the source that the table saw first.
	First string
}

// PartKey names a topic partition.
type PartKey struct {
	Topic     string
	Partition int32
	// Source names the source of a PartLineage. It is empty for the table's first source, and if the key only names a partition.
	Source string
}

// SourceLineage is what is known of one source: its epochs, and which lineages belong to them.
type SourceLineage struct {
	// Cur is the newest epoch; FromTs the source time of the first event seen in it.
	Cur    uint32
	FromTs int64
	// Starts holds the source times at which epochs began, oldest first. The first epoch is included only if events name their lineage.
	Starts []EpochStart
	// Names holds the lineages seen, with their epochs. A log that restarted under the same name appears twice.
	Names []LineageName
	// MaxTs is the latest source time in any partition, in ns.
	MaxTs int64
	// MaxPos is the highest position in the newest epoch.
	MaxPos string
}

// EpochStart records when an epoch began: the lowest source time, in ns, at which a partition detected it.
type EpochStart struct {
	Epoch uint32
	Ts    int64
}

// LineageName assigns a lineage to an epoch.
type LineageName struct {
	Name  string
	Epoch uint32
}

// PartLineage records how far one partition has advanced in the log of one source.
type PartLineage struct {
	Epoch uint32
	// OldTs is the highest source time that the partition saw before its epoch began. An event that is no later belongs
	// to an earlier epoch.
	OldTs   int64
	Lineage string
	// MaxPos is the highest position in the epoch, MaxTs the highest source time of all, in ns.
	MaxPos string
	MaxTs  int64
	// Again tracks events that the connector resends.
	Again Again
	// Snapshots holds the sorted LSNs of the last complete PostgreSQL snapshots, eight bytes each.
	Snapshots string
}

// Again tracks a partition's progress through the events that a restarted connector resends. It is needed if several
// events can share a position.
type Again struct {
	// Since is the offset at which positions fell below MaxPos. It is 0 if they have not, or have since passed MaxPos.
	Since int64
	// Seen counts the events at MaxPos after the first. OnceMore counts those that arrived at MaxPos during the resend.
	Seen, OnceMore int64
}

// NewLineages returns an empty Lineages.
func NewLineages() *Lineages {
	return &Lineages{Sources: map[string]*SourceLineage{}, Parts: map[PartKey]*PartLineage{}}
}

// Clone returns a deep copy, so that a failed merge leaves no trace.
func (l *Lineages) Clone() *Lineages {
	out := NewLineages()
	out.First = l.First
	for k, v := range l.Sources {
		c := *v
		c.Names, c.Starts = slices.Clone(v.Names), slices.Clone(v.Starts)
		out.Sources[k] = &c
	}

	for k, v := range l.Parts {
		c := *v
		out.Parts[k] = &c
	}
	return out
}

// Detach copies the positions. Until then they point into the packs of their changes, and keep all positions of those in memory (D9).
func (l *Lineages) Detach() {
	for _, s := range l.Sources {
		s.MaxPos = strings.Clone(s.MaxPos)
	}
	for _, p := range l.Parts {
		p.MaxPos = strings.Clone(p.MaxPos)
	}
}

// Part returns the PartLineage of a partition and source, creating it if needed. Source must have been called for the source.
func (l *Lineages) Part(topic string, partition int32, source string) *PartLineage {
	if source == l.First {
		source = ""
	}
	return l.Place(PartKey{topic, partition, source})
}

// Epoch returns the newest epoch that a partition has seen from any source.
func (l *Lineages) Epoch(topic string, partition int32) uint32 {
	e := uint32(0)
	for k, p := range l.Parts {
		if k.Topic == topic && k.Partition == partition {
			e = max(e, p.Epoch)
		}
	}
	return e
}

// Place returns the PartLineage for k, creating it if needed.
func (l *Lineages) Place(k PartKey) *PartLineage {
	p := l.Parts[k]
	if p == nil {
		p = &PartLineage{}
		l.Parts[k] = p
	}
	return p
}

// Source returns the named SourceLineage, creating it if needed.
func (l *Lineages) Source(name string) *SourceLineage {
	s := l.Sources[name]
	if s == nil {
		if len(l.Sources) == 0 {
			l.First = name
		}
		s = &SourceLineage{Cur: FirstEpoch}
		l.Sources[name] = s
	}
	return s
}

// Reached reports whether the partition has already reached the position of at, or is in another epoch.
func (p *PartLineage) Reached(at Stamp) bool { return at.Epoch != p.Epoch || at.Pos <= p.MaxPos }

// Passed reports whether the partition has already delivered changes later than c, which makes c a repeat. epoch is the result of Assign.
func (p *PartLineage) Passed(c *connectors.Change, epoch uint32) bool {
	return epoch < p.Epoch ||
		(c.Position != "" && c.PosQuality != connectors.OffsetOnly && string(c.Position) < p.MaxPos && c.SourceTsNs <= p.MaxTs)
}

// Observe advances the partition to the stamp of a stored row. ts is the row's source time in ns.
func (p *PartLineage) Observe(at Stamp, ts int64) {
	if !p.Reached(at) {
		p.MaxPos, p.MaxTs, p.Again = at.Pos, max(p.MaxTs, ts), Again{}
	}
}

// advance records the position of an event in the partition's epoch. It depends only on the order within the partition,
// not on batch boundaries (D7).
func (p *PartLineage) advance(pos string, offset int64) {
	a := &p.Again
	switch {
	case pos > p.MaxPos:
		p.MaxPos, *a = pos, Again{}
	case pos < p.MaxPos && (a.Since == 0 || a.OnceMore > 0): // a resend begins, or begins again
		*a = Again{Since: offset, Seen: max(a.Seen, a.OnceMore-1)}
	case pos == p.MaxPos && a.Since == 0:
		a.Seen++
	case pos == p.MaxPos:
		a.OnceMore++
	}
}

// Repeating reports whether the event last passed to Assign may be a repeat, which must change nothing whatever its offset (D5). It is
// one if the partition had an event with the same position below the offset before. Otherwise it was lost when the connector stopped and
// is new; that can happen at MaxPos or, in another partition, at any position.
func (p *PartLineage) Repeating(at Stamp) (before int64, may bool) {
	a := &p.Again
	// Several events can share MaxPos. The partition had Seen+1 of them before the resend, so only that many can be repeats.
	may = a.Since > 0 && at.Epoch == p.Epoch && at.Pos != "" && (at.Pos < p.MaxPos || (at.Pos == p.MaxPos && a.OnceMore <= a.Seen+1))
	return a.Since, may
}

// Observed updates the sources from their partitions. Call it after the last Observe.
func (l *Lineages) Observed() {
	for k, p := range l.Parts {
		if k.Source == "" {
			k.Source = l.First
		}
		if s := l.Sources[k.Source]; s != nil {
			s.MaxTs = max(s.MaxTs, p.MaxTs)
		}
	}

	for _, s := range l.Sources {
		for _, p := range l.Parts {
			if p.Epoch == s.Cur && !l.Many() {
				s.MaxPos = max(s.MaxPos, p.MaxPos)
			}
		}
	}
}

// maxSnapshots is the number of snapshot LSNs that are kept.
const maxSnapshots = 8

// addSnapshot records the LSN of a snapshot.
func (p *PartLineage) addSnapshot(lsn string) {
	i := p.snapshotFrom(lsn)
	if strings.HasPrefix(p.Snapshots[i:], lsn) {
		return
	}
	p.Snapshots = p.Snapshots[:i] + lsn + p.Snapshots[i:]
	p.Snapshots = p.Snapshots[max(0, len(p.Snapshots)-8*maxSnapshots):]
}

// snapshotFrom returns the byte index in Snapshots of the first LSN that is not below lsn, or len(Snapshots).
func (p *PartLineage) snapshotFrom(lsn string) (i int) {
	for i < len(p.Snapshots) && p.Snapshots[i:i+8] < lsn {
		i += 8
	}
	return i
}

// PlaceFirst returns the position of a change in the first transaction after a snapshot (connectors.PosFirst). The
// whole transaction is placed directly after the snapshot's rows (D5). If other transactions have followed the last
// snapshot, no snapshot matches and at is returned unchanged.
func (p *PartLineage) PlaceFirst(at connectors.Position) connectors.Position {
	i := p.snapshotFrom(string(at[8:16]))
	if i == len(p.Snapshots) {
		i -= 8
		if i < 0 || (string(at) > p.MaxPos && !p.atSnapshot()) {
			return at
		}
	}
	return connectors.Position(afterSnapshot(p.Snapshots[i:i+8])) + at[8:]
}

// Many reports whether several sources or topics feed the table, so that a sequence alone does not identify its log.
func (l *Lineages) Many() bool {
	topic := ""
	for k := range l.Parts {
		if topic != "" && k.Topic != topic {
			return true
		}
		topic = k.Topic
	}
	return len(l.Sources) > 1
}

// Raise begins a new epoch for a source on request and returns it. All further events belong to it.
func (l *Lineages) Raise(source string) uint32 {
	s := l.Source(source)
	s.Cur++
	s.FromTs, s.MaxPos = 0, ""
	s.Names, s.Starts = nil, nil
	for k, p := range l.Parts {
		if k.Source == source || (k.Source == "" && source == l.First) {
			p.restart(s.Cur)
		}
	}

	return s.Cur
}

// Assign returns the epoch of the next change of a partition, and whether it began a new one that the source did not announce.
func (s *SourceLineage) Assign(p *PartLineage, c *connectors.Change) (epoch uint32, flipped bool) {
	// Sluice's own sources number their logs. For all others, a new log must be inferred from names, positions and times.
	if logpos.Is(string(c.Position)) {
		return s.assignNumbered(p, c), false
	}
	if p.Epoch < s.Cur {
		if e, ok := s.overtaken(p, c.SourceTsNs); ok {
			return e, false
		}
	}

	name := string(c.Lineage)
	if len(s.Names) > 1 && s.ambiguous(name) {
		name = "" // the name does not determine the epoch
	}

	// This is the partition's first event. The partition may lag behind the others, so the event may predate the newest epoch.
	if p.Epoch == 0 {
		p.Epoch = s.Cur
		if name == "" && c.SourceTsNs != 0 {
			p.Epoch = s.epochAt(c.SourceTsNs)
		}
	}

	pos, ts := string(c.Position), c.SourceTsNs
	if pos == "" || c.PosQuality == connectors.OffsetOnly {
		return p.Epoch, false
	}
	if c.Snapshot == connectors.SnapshotIncremental {
		// The row has the stream's current position, which says nothing about the lineage.
		return p.Epoch, false
	}

	// The partition enters an epoch for one of three reasons: the event names another log, its position has fallen while time went on, or its
	// time lies in an epoch that another partition has detected.
	if name != "" && name != p.Lineage {
		if old, e := s.byName(p, name, pos, ts); old {
			return e, false
		} else if e != p.Epoch {
			flipped = e == s.Cur && s.FromTs == ts && s.MaxPos == ""
			p.enterEpoch(e)
		}
		p.Lineage = name
	} else if s.restarted(p, c) {
		cur := s.Cur
		e := s.nextEpoch(p, pos, ts)
		flipped = e > cur
		if name != "" {
			s.addName(name, e)
		} else if flipped {
			s.carryNames(e)
		}
		p.enterEpoch(e)
	} else if name == "" && ts != 0 {
		if e := s.epochAt(ts); e > p.Epoch {
			p.enterEpoch(e)
		}
	}

	// The event was resent from before the restart. It keeps an old epoch, or it would overwrite newer rows, and its position says nothing
	// about the new log.
	if name == "" && p.OldTs != 0 && ts != 0 && ts <= p.OldTs {
		return min(p.Epoch-1, s.epochAt(ts)), false
	}
	p.advance(pos, c.Record.Offset)
	if c.Op == connectors.Read && len(pos) == snapshotPosLen {
		p.addSnapshot(pos[:8])
	}

	// Its time is from before the source's clock was set back, so later events must not be compared with it.
	if p.lateAfterClockStep(pos, ts) {
		return p.Epoch, false
	}
	p.MaxTs, s.MaxTs = max(p.MaxTs, ts), max(s.MaxTs, ts)
	if p.Epoch == s.Cur {
		s.MaxPos = max(s.MaxPos, pos)
	}
	return p.Epoch, flipped
}

// byName returns the epoch of a lineage other than the partition's last one. old reports whether the partition has already left that
// epoch, in which case it must stay in its own.
func (s *SourceLineage) byName(p *PartLineage, name, pos string, ts int64) (old bool, epoch uint32) {
	for i := range s.Names {
		if s.Names[i].Name == name {
			e := s.Names[i].Epoch
			if e < FirstEpoch && ts >= s.FromTs { // it has not ended: several lineages are active at once
				e = s.Cur
				s.Names[i].Epoch = e
			}

			// A known log is in use again. Its new changes must outrank those of the log in between: by their positions if these continue, and
			// otherwise by a new epoch.
			if (e < p.Epoch || (e == p.Epoch && pos < p.MaxPos)) && s.resumes(p, ts) {
				e = p.Epoch
				if pos < p.MaxPos {
					e = s.nextEpoch(p, pos, ts)
				}
				s.addName(name, e)
			}
			return e < p.Epoch, e
		}
	}

	switch {
	case len(s.Names) == 0:
		if pos < s.MaxPos && ts > s.MaxTs && s.MaxTs != 0 {
			s.beginEpoch(ts) // the earlier events were snapshot rows, which name no log, and came from another one
		}
		s.addName(name, s.Cur)
		if s.FromTs == 0 && s.MaxPos == "" {
			s.FromTs = ts // earlier events of another lineage are older: their partition lags
			s.Starts = []EpochStart{{s.Cur, ts}}
		}
	// The log is new to the table but older than the current one: a lagging partition has only now delivered it.
	case ts != 0 && s.FromTs != 0 && ts < s.FromTs:
		e := min(s.Cur-1, s.epochAt(ts))
		s.addName(name, e)
		return true, e
	case pos >= s.MaxPos:
		// Another server continues the same positions, so no new epoch is needed.
		s.addName(name, s.Cur)
	default:
		s.beginEpoch(ts)
		s.addName(name, s.Cur)
	}

	return false, s.Cur
}

// resumes reports whether a known lineage is active again, after a failback or a restart under the same name. The sign is a source time
// later than any the partition has seen; resent events are older.
func (s *SourceLineage) resumes(p *PartLineage, ts int64) bool {
	last := p.MaxTs
	if last == 0 {
		last = s.FromTs
	}
	return last != 0 && (ts > last || (ts == last && p.Lineage == ""))
}

// nextEpoch returns the epoch that follows the partition's, beginning it if no other partition has.
func (s *SourceLineage) nextEpoch(p *PartLineage, pos string, ts int64) uint32 {
	e := p.Epoch + 1
	if e > s.Cur || (pos < s.MaxPos && ts > s.MaxTs && s.MaxTs != 0) { // the partition may have missed the epochs in between
		s.beginEpoch(ts)
		e = s.Cur
	} else {
		s.backdate(e, ts)
	}
	return e
}

func (s *SourceLineage) beginEpoch(ts int64) {
	s.Cur++
	s.FromTs, s.MaxPos = ts, ""
	s.Starts = append(s.Starts[max(0, len(s.Starts)-maxStarts+1):], EpochStart{s.Cur, ts})
}

// maxStarts is the number of epochs whose start times are kept.
const maxStarts = 16

// epochAt returns the epoch at a source time. This also places events of a partition that lags behind the others.
func (s *SourceLineage) epochAt(ts int64) uint32 {
	e := s.Cur
	if len(s.Starts) == 0 && e > FirstEpoch && ts < s.FromTs { // a stored state may have no Starts
		return e - 1
	}

	for _, v := range slices.Backward(s.Starts) {
		e = v.Epoch
		if ts >= v.Ts {
			return e
		}
		e--
	}

	return e
}

// backdate moves the start of epoch e back to ts, if that is earlier.
func (s *SourceLineage) backdate(e uint32, ts int64) {
	for i := range s.Starts {
		if s.Starts[i].Epoch == e {
			s.Starts[i].Ts = min(s.Starts[i].Ts, ts)
		}
	}
}

// carryNames adds the lineage names of the previous epoch to epoch e, which an event without a name began (a MariaDB snapshot has no
// GTID). Those names then no longer determine the epoch.
func (s *SourceLineage) carryNames(e uint32) {
	for _, n := range slices.Clone(s.Names) {
		if n.Epoch == e-1 {
			s.addName(n.Name, e)
		}
	}
}

func (s *SourceLineage) ambiguous(name string) bool {
	n := 0
	for i := range s.Names {
		if s.Names[i].Name == name {
			n++
		}
	}
	return n > 1
}

// restart puts the partition into an epoch that has nothing to do with the earlier ones, so it forgets where those ended.
func (p *PartLineage) restart(e uint32) {
	p.enterEpoch(e)
	p.Lineage = ""
	p.OldTs = 0
}

func (p *PartLineage) enterEpoch(e uint32) {
	p.Epoch = e
	p.OldTs = p.MaxTs
	p.MaxPos = ""
	p.Again = Again{}
}

func (s *SourceLineage) addName(name string, epoch uint32) {
	s.Names = append(s.Names, LineageName{name, epoch})
}
