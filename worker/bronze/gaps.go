package bronze

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/tableio"
)

// Gap is a range of records that a partition's tables lack. It is open until a snapshot has covered it, a reset has fetched its records, or
// an operator has accepted it.
//
// Gaps are stored beside the offset from which retention has left all records (Begins), in txns with the names
// sluice-begin/TOPIC/PARTITION/gap1-FIELD, followed by /TABLE if they concern one silver table. 1 is the version of this format. A new gap
// takes the place of the partition's last one, since whatever covers it covers the earlier one, too.
type Gap struct {
	Topic     string
	Partition int32
	// Table is empty if the records never reached bronze. Otherwise it is the path of a silver table that began without them.
	Table string
	// From is an offset below which the gap has no records. It may be lower than the first of them.
	From int64
	// End is the offset after the last missing record.
	End int64
	// FoundMs is when the gap was recorded, in milliseconds since 1970. It identifies the gap.
	FoundMs int64
	// Requested reports whether a source was asked for a snapshot because of this gap.
	Requested bool
	// OfCopies reports that its records were skipped at the start of a topic that has replaced another one. They are taken for the copies
	// that a tool such as MirrorMaker has made of records that the table has.
	OfCopies bool
}

// The fields of a gap. The last two hold the FoundMs of the gap to which they apply, so that they never affect a later one.
const (
	gapFrom      = "gap1-from"
	gapEnd       = "gap1-end"
	gapCopies    = "gap1-copies" // the End of the last gap with OfCopies. Later gaps leave it.
	gapFound     = "gap1-found"
	gapRequested = "gap1-snapshot-requested"
	gapClosed    = "gap1-closed"
)

// Operations of the commits that change only gaps.
const (
	opRecordGap  = "RECORD GAP"
	opRequestGap = "REQUEST SNAPSHOT"
	opCoverGap   = "COVER GAP"
	opAcceptGap  = "ACCEPT GAP"
)

func (g Gap) appID(field string) string {
	id := beginPrefix + g.Topic + "/" + strconv.Itoa(int(g.Partition)) + "/" + field
	if g.Table != "" {
		id += "/" + g.Table
	}
	return id
}

// stored returns a field of the last gap in g's place, or -1.
func (g Gap) stored(s *delta.Snapshot, field string) int64 {
	return s.TxnVersion(g.appID(field))
}

// raise returns the step that raises a field to a value, or none if it is that high already.
func (g Gap) raise(s *delta.Snapshot, field string, to int64) []tableio.Step {
	from := g.stored(s, field)
	if from >= to {
		return nil
	}
	return []tableio.Step{{App: g.appID(field), From: from, To: to}}
}

// Steps returns the steps that record the gap as found now. They belong in the commit that moves the progress past it. There are none if
// the gap is open already.
func (g Gap) Steps(s *delta.Snapshot, now time.Time) []tableio.Step {
	found := g.stored(s, gapFound)
	open := found > g.stored(s, gapClosed)
	if open && g.stored(s, gapEnd) >= g.End {
		return nil
	}

	steps := append(g.raise(s, gapEnd, g.End), g.raise(s, gapFound, max(now.UnixMilli(), found+1))...)
	if g.OfCopies {
		steps = append(steps, g.raise(s, gapCopies, g.End)...)
	}
	if open || g.From <= 0 { // it includes the gap whose place it takes
		return steps
	}
	return append(steps, g.raise(s, gapFrom, g.From)...)
}

// OpenGaps returns the open gaps of a topic, sorted by table and partition.
func OpenGaps(s *delta.Snapshot, topic string) (gaps []Gap) {
	prefix := beginPrefix + topic + "/"
	for x := range s.Txns() {
		rest, ok := strings.CutPrefix(x.AppID, prefix)
		if !ok {
			continue
		}

		number, rest, _ := strings.Cut(rest, "/")
		field, table, _ := strings.Cut(rest, "/")
		partition, err := strconv.ParseInt(number, 10, 32)
		if err != nil || field != gapFound {
			continue
		}

		g := Gap{Topic: topic, Partition: int32(partition), Table: table, FoundMs: x.Version}
		if g.stored(s, gapClosed) >= g.FoundMs {
			continue
		}
		g.From = max(g.stored(s, gapFrom), 0)
		g.End = g.stored(s, gapEnd)
		g.OfCopies = g.stored(s, gapCopies) == g.End
		g.Requested = g.stored(s, gapRequested) >= g.FoundMs
		gaps = append(gaps, g)
	}

	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Partition, b.Partition))
	})
	return gaps
}

// CopiesEnd returns the offset, as Kafka counts it, below which the records of a partition were skipped as copies. It is 0 if the current
// generation has none.
func CopiesEnd(s *delta.Snapshot, topic string, partition int32) int64 {
	return max(Gap{Topic: topic, Partition: partition}.stored(s, gapCopies)-CurrentBase(s, topic), 0)
}

// LastGapMs returns when the newest gap of a topic was found, whether it is open or not. It returns 0 if there never was one.
func LastGapMs(s *delta.Snapshot, topic string) (ms int64) {
	for x := range s.Txns() {
		if rest, ok := strings.CutPrefix(x.AppID, beginPrefix+topic+"/"); ok && strings.Contains(rest, "/"+gapFound) {
			ms = max(ms, x.Version)
		}
	}
	return ms
}

// BeginAfterGap is Begin for a partition whose earlier records are missing. It commits the offset together with the gap, and creates the
// table if necessary. The partition reader must then call Reseek.
func (p *Partition) BeginAfterGap(ctx context.Context, offset int64) error {
	a := p.appender
	t, err := a.opts.Tables.OpenOrCreate(ctx, a.opts.Bucket, a.opts.Path, a.createOptions())
	if err != nil {
		return err
	}
	if err := checkIsBronze(t.Cached()); err != nil {
		return err
	}

	return commitGaps(ctx, t, opRecordGap, func(s *delta.Snapshot) []tableio.Step {
		progress, err := ProgressOf(s, a.opts.Connector, a.opts.Topic, a.opts.TopicID, p.id)
		if err != nil || progress.Next >= 0 {
			return nil // another writer was faster, and Reseek finds out what it has done
		}
		gap := Gap{Topic: a.opts.Topic, Partition: p.id, From: progress.Base, End: offset}
		topicID := a.progressSteps(&chunk{}, s) // silver reads it from the first version that it sees
		return slices.Concat(progress.Steps(offset), gap.Steps(s, a.opts.Now()), topicID)
	})
}

// ExtendGap moves the end of the partition's open gap, and the progress with it, if both are at the offset from. It reports whether they
// were. The partition reader must then call Reseek.
func (p *Partition) ExtendGap(ctx context.Context, from, to int64) (extended bool, err error) {
	a := p.appender
	t := a.opts.Tables.Opened(a.opts.Bucket, a.opts.Path)
	if t == nil {
		return false, nil
	}

	err = commitGaps(ctx, t, opRecordGap, func(s *delta.Snapshot) []tableio.Step {
		progress, err := ProgressOf(s, a.opts.Connector, a.opts.Topic, a.opts.TopicID, p.id)
		endsThere := func(g Gap) bool { return g.Table == "" && g.Partition == p.id && g.End == from }
		extended = err == nil && progress.Next == from && slices.ContainsFunc(OpenGaps(s, a.opts.Topic), endsThere)
		if !extended {
			return nil
		}
		return append(progress.Steps(to), Gap{Topic: a.opts.Topic, Partition: p.id, End: to}.Steps(s, a.opts.Now())...)
	})
	return extended, err
}

// RecordExpired records that the silver table at a path begins without the records of a topic that retention has deleted.
func RecordExpired(ctx context.Context, t *delta.Table, topic, path string) error {
	return commitGaps(ctx, t, opRecordGap, func(s *delta.Snapshot) (steps []tableio.Step) {
		for partition, begin := range Begins(s, topic) {
			steps = append(steps, Gap{Topic: topic, Partition: partition, Table: path, End: begin}.Steps(s, time.Now())...)
		}
		return steps
	})
}

// CoverGaps closes gaps because a complete snapshot follows them.
func CoverGaps(ctx context.Context, t *delta.Table, gaps []Gap) error {
	return markGaps(ctx, t, opCoverGap, gapClosed, gaps)
}

// AcceptGaps closes gaps because an operator does without their records.
func AcceptGaps(ctx context.Context, t *delta.Table, gaps []Gap) error {
	return markGaps(ctx, t, opAcceptGap, gapClosed, gaps)
}

// MarkRequested records that a source was asked for a snapshot because of some gaps.
func MarkRequested(ctx context.Context, t *delta.Table, gaps []Gap) error {
	return markGaps(ctx, t, opRequestGap, gapRequested, gaps)
}

func markGaps(ctx context.Context, t *delta.Table, operation, field string, gaps []Gap) error {
	return commitGaps(ctx, t, operation, func(s *delta.Snapshot) (steps []tableio.Step) {
		for _, g := range gaps {
			steps = append(steps, g.raise(s, field, g.FoundMs)...)
		}
		return steps
	})
}

// commitGaps commits the steps that stepsOf returns for the newest version, if there are any. Repeating it after an error is harmless.
func commitGaps(ctx context.Context, t *delta.Table, operation string, stepsOf func(*delta.Snapshot) []tableio.Step) error {
	return commitSteps(ctx, t, operation, "the gaps", stepsOf)
}

// commitSteps is commitGaps for any txns. what names them in errors.
func commitSteps(ctx context.Context, t *delta.Table, operation, what string, stepsOf func(*delta.Snapshot) []tableio.Step) error {
	_, err := tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		steps := stepsOf(s)
		for _, step := range steps {
			c.Progress(step.App, step.From, step.To)
		}
		c.Info(delta.CommitInfo{Operation: operation})
		return len(steps) > 0, nil
	})
	if err == nil {
		return nil
	}

	err = fmt.Errorf("store %s of %s: %w", what, t.URL(), err)
	if errors.Is(err, delta.ErrProgress) {
		return tableio.Retry(err)
	}
	return err
}
