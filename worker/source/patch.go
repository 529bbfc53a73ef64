package source

import (
	"context"
	"errors"
	"hash/maphash"
	"math"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/record"
	"sluice.io/sluice/worker/source/extsort"
	"sluice.io/sluice/worker/source/rowdiff"
)

const (
	// maxUpserts limits the rows that a repair inserts or updates, since their hashes are kept in memory. Deletes have no limit.
	maxUpserts = 400_000
	// maxBatchBytes limits the events that wait for the session. Each takes eventBytes in addition to its row.
	maxBatchBytes = 4 << 20
	eventBytes    = 400
)

// patch finds the rows in which one silver table differs from a cut, and makes events of them. Each event is true at the cut whatever the
// sink's settings are, since bronze and other consumers get it too.
type patch struct {
	*verification
	onlySink bool
	at       *repairCut
	sent     int64
	plan
}

// plan is the part of a patch that belongs to one cut.
type plan struct {
	rows   *rowdiff.Converter
	hasher rowdiff.Hasher
	scan   capture.Scan
	feed   *delta.Snapshot // the bronze table

	found   capture.Verdict
	counted bool // found has all differences
	// upserts has the rows to send, by their identities. deletes has a storedRow for each row to delete.
	upserts map[uint64]upsert
	deletes *extsort.Sorter

	batch      []repairEvent
	batchBytes int
	// erased counts the missing rows that stay out because of erasures. doubtful means that some of them may not have been erased.
	erased   int64
	doubtful bool
}

// upsert is how a row is sent, and how many times.
type upsert struct {
	kind  capture.Kind
	times int64
}

// repairEvent is an event that waits for the session.
type repairEvent struct {
	kind capture.Kind
	row  *capture.Row
	key  []byte // of its record
	// writtenMs is, for a delete, the time of the event from which the row is taken.
	writtenMs int64
}

// storedRow is a row of silver: the record that has produced it, and the hash of its key.
type storedRow struct{ offset, partition, key uint64 }

func (s storedRow) entry() extsort.Entry { return extsort.Entry{s.offset, s.partition, s.key} }

// otherTopic is the partition of a storedRow whose record is not in the table's topic.
const otherTopic = math.MaxInt32

func (p *patch) keyed() bool { return len(p.hasher.Key) > 0 }

// identity returns the hash by which a row of the database is found again: that of its key there, or else that of its values in silver.
func (p *patch) identity(row *capture.Row, silverKey uint64) uint64 {
	if !p.keyed() {
		return silverKey
	}
	return hashKey(p.hasher.Seed, p.scan.Table(), row)
}

func (p *patch) close() {
	if p.deletes != nil {
		p.deletes.Close()
	}
}

// prepare does all that needs the cut: it finds the differences, and sends the inserts and updates.
func (p *patch) prepare(ctx context.Context, cut capture.Cut, view *silver.View) (err error) {
	p.close()
	p.plan = plan{
		rows:    p.newConverter(cut, view),
		hasher:  rowdiff.Hasher{Seed: maphash.MakeSeed(), Key: view.Key()},
		upserts: map[uint64]upsert{},
		deletes: extsort.New(p.Options.TempDir),
	}

	p.scan, err = p.openScan(ctx, cut)
	if err != nil {
		return err
	}
	if p.keyed() != (len(p.scan.Table().Key) > 0) {
		return needsCopyError("only one of the table and its silver table has a key")
	}

	// Without a key, an event is right only where the row is really missing or extra. It would damage another sink's table, and a rebuild
	// if silver was changed by hand.
	if !p.keyed() && (!p.onlySink || !p.at.suspected) {
		return needsCopyError("the table has no key")
	}
	if err := p.findDifferences(ctx, view); err != nil {
		return err
	}
	return p.sendUpserts(ctx, cut)
}

// findDifferences reads both sides once, and sorts their hashes. No value of a row is written to disk.
func (p *patch) findDifferences(ctx context.Context, view *silver.View) error {
	rows := extsort.New(p.Options.TempDir)
	defer rows.Close()
	keys := extsort.New(p.Options.TempDir)
	defer keys.Close()
	extras := extsort.New(p.Options.TempDir)
	defer extras.Close()

	if err := p.hashDatabase(ctx, rows, keys); err != nil {
		return err
	}
	if err := p.hashSilver(ctx, view, rows); err != nil {
		return err
	}

	p.found.MissingColumns = view.MissingColumns()
	if err := p.match(ctx, rows, extras); err != nil || p.found.Equal() {
		return err
	}

	rows.Close()
	feed, err := delta.Open(ctx, p.Lake, p.Sink.BronzeTable(p.topic))
	if err != nil {
		return err
	}

	p.feed, err = feed.Snapshot(ctx)
	if err != nil || p.found.Extra == 0 {
		return err
	}
	return p.planDeletes(ctx, extras, keys)
}

// hashDatabase adds {key, InDatabase, row, identity} to rows for each row that silver should have. It adds {identity, keyKept} or
// {identity, keyFiltered} to keys for each row that has a key.
func (p *patch) hashDatabase(ctx context.Context, rows, keys *extsort.Sorter) error {
	empty := true
	err := rowdiff.ReadAll(ctx, p.scan, func(row *capture.Row) error {
		empty = false
		state := uint64(keyFiltered)
		_, err := p.rows.Convert(p.scan, row, func(r rowdiff.Row) {
			key, sum := p.hasher.Hash(r)
			rows.Add(extsort.Entry{key, rowdiff.InDatabase, sum, p.identity(row, key)})
			state = keyKept
			p.found.Rows++
			p.found.Unfit += int64(min(len(r.Unfit), 1))
		})
		if err != nil {
			return needsCopyError("the sink rejects one of its rows")
		}

		if p.keyed() {
			keys.Add(extsort.Entry{p.identity(row, 0), state})
		}
		return nil
	})
	if err == nil && empty {
		p.rows.DescribeEmpty(p.scan)
	}
	return err
}

// hashSilver adds {key, InSilver + partition, row, offset} to rows for each row of silver.
func (p *patch) hashSilver(ctx context.Context, view *silver.View, rows *extsort.Sorter) error {
	return p.table().Rows(ctx, view, func(r rowdiff.Row) {
		key, sum := p.hasher.Hash(r)
		topic, partition, offset, ok := record.ParseEventID(r.EventID)
		if !ok || topic != p.topic {
			partition = otherTopic
		}
		rows.Add(extsort.Entry{key, rowdiff.InSilver + uint64(partition), sum, uint64(offset)})
	})
}

// match goes through the rows of both sides, key by key. It plans the upserts, and adds the rows that only silver has to extras.
func (p *patch) match(ctx context.Context, rows, extras *extsort.Sorter) error {
	var key, identity uint64
	var sides [2]rowdiff.Tally
	err := rows.Each(ctx, func(e extsort.Entry) error {
		if e[0] != key {
			p.planKey(identity, sides)
			key = e[0]
			sides = [2]rowdiff.Tally{}
		}

		side := min(e[1], rowdiff.InSilver)
		sides[side].Add(e[2])
		if side == rowdiff.InDatabase {
			identity = e[3]
		} else if sides[rowdiff.InSilver].Rows > sides[rowdiff.InDatabase].Rows {
			p.found.Extra++
			extras.Add(storedRow{offset: e[3], partition: e[1] - rowdiff.InSilver, key: key}.entry())
		}
		return nil
	})
	if err != nil {
		return err
	}

	p.planKey(identity, sides)
	p.counted = true
	switch {
	case p.found.SharedKeys:
		return needsCopyError("several rows have the same key in silver")
	case len(p.found.MissingColumns) > 0:
		return needsCopyError("silver is missing columns")
	}

	return nil
}

// planKey plans the upsert that a key needs, if any.
func (p *patch) planKey(identity uint64, sides [2]rowdiff.Tally) {
	switch missing := sides[rowdiff.InDatabase].Rows - sides[rowdiff.InSilver].Rows; {
	case missing > 0:
		p.found.Missing += missing
		p.found.SharedKeys = p.found.SharedKeys || (p.keyed() && sides[rowdiff.InDatabase].Rows > 1)
		p.planUpsert(identity, upsert{capture.Insert, missing})
	case missing == 0 && sides[rowdiff.InDatabase] != sides[rowdiff.InSilver]:
		p.found.Different++
		p.planUpsert(identity, upsert{capture.Update, 1})
	}
}

func (p *patch) planUpsert(identity uint64, u upsert) {
	if len(p.upserts) <= maxUpserts { // one more shows that there are too many
		p.upserts[identity] = u
	}
}

// errAllSent ends the reading of a table early.
var errAllSent = errors.New("all rows are sent")

// sendUpserts reads the cut again for the rows that silver is missing, or has with other values.
func (p *patch) sendUpserts(ctx context.Context, cut capture.Cut) error {
	if len(p.upserts) == 0 {
		return nil
	}
	if len(p.upserts) > maxUpserts {
		return needsCopyError("too many rows are missing or have other values")
	}

	scan, err := p.openScan(ctx, cut)
	if err != nil {
		return err
	}

	err = rowdiff.ReadAll(ctx, scan, func(row *capture.Row) error {
		if len(p.upserts) == 0 {
			return errAllSent
		}
		return p.upsertRow(ctx, row)
	})
	if err != nil && !errors.Is(err, errAllSent) {
		return err
	}
	if len(p.upserts) > 0 { // a storage engine without snapshots
		return capture.ErrVoid
	}
	return p.flush(ctx)
}

// upsertRow sends a row of the cut if that is planned.
func (p *patch) upsertRow(ctx context.Context, row *capture.Row) error {
	if p.keyed() && p.upserts[p.identity(row, 0)].times == 0 { // this spares nearly all rows the conversion
		return nil
	}
	recordKey, silverKey, err := p.keysOf(row)
	identity := p.identity(row, silverKey)
	u, planned := p.upserts[identity]
	if err != nil || !planned {
		return err
	}

	u.times--
	p.upserts[identity] = u
	if u.times == 0 {
		delete(p.upserts, identity)
	}
	return p.add(ctx, repairEvent{kind: u.kind, row: row.Clone(), key: recordKey})
}

// keysOf returns the key of a row's record, and the hash of its key in silver. That is 0 if a filter drops the row.
func (p *patch) keysOf(row *capture.Row) (recordKey []byte, silverKey uint64, err error) {
	recordKey, err = p.rows.Convert(p.scan, row, func(r rowdiff.Row) { silverKey, _ = p.hasher.Hash(r) })
	return recordKey, silverKey, err
}

func (p *patch) add(ctx context.Context, e repairEvent) error {
	p.batch = append(p.batch, e)
	p.batchBytes += eventBytes + len(e.key) + len(e.row.Buf())
	if p.batchBytes < maxBatchBytes {
		return nil
	}
	return p.flush(ctx)
}

// flush has the session send the waiting events, except for those that would undo an erasure.
func (p *patch) flush(ctx context.Context) error {
	if len(p.batch) == 0 {
		return nil
	}
	banned, err := bans.Load(ctx, p.Lake, p.topic)
	if err != nil {
		return err
	}

	events := p.allowed(banned)
	p.batch = nil
	p.batchBytes = 0
	if len(events) == 0 {
		return nil
	}

	moved := false
	err = p.ask(ctx, func(ctx context.Context, r *session) error {
		moved = !r.mayRepair(ctx, p.at, p.scan.Table())
		if moved {
			return nil
		}
		sent, err := r.sendRepairs(ctx, p.at, events, p.found.Missing+p.found.Different+p.found.Extra)
		p.sent += sent
		return err
	})

	if moved {
		return errMoved
	}
	return err
}

// allowed returns those of the waiting events that bring no erased values back. bans is nil if nothing was erased.
func (p *patch) allowed(banned *bans.Bans) (events []capture.Event) {
	// An erasure remembers the record key of a row only if it finds a record of it, and if silver identifies rows by that key.
	ownKey := len(p.Sink.ForTable(p.path, p.Sink.BronzeTable(p.topic)).SilverKeys) > 0
	unsure := banned != nil && (!banned.HasKeys() || ownKey || len(bronze.Begins(p.feed, p.topic)) > 0)
	for _, e := range p.batch {
		untilMs, banned := banned.Until(e.key)
		ev := capture.Event{Kind: e.kind, Table: p.scan.Table(), Origin: p.scan.Origin()}
		switch {
		case e.kind == capture.Insert && (banned || unsure):
			p.erased++
			p.doubtful = p.doubtful || !banned
			continue
		case e.kind == capture.Delete && banned && e.writtenMs <= untilMs: // a running erasure is about to remove the row
			continue
		case e.kind == capture.Delete:
			ev.Before = e.row
		default:
			ev.After = e.row
		}

		events = append(events, ev)
	}

	return events
}
