package silverwriter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/tableio"
)

const (
	// mergeAttempts is how often a merge is tried at once if another writer has created or replaced the table.
	mergeAttempts = 4
	// keptTurns is the number of commits for which a table without rows stays open.
	keptTurns = 256
	// maxOpenTables is the number of open tables from which only those of the last commit stay open (D9).
	maxOpenTables = 128
	// tablesAtOnce is the number of tables that a delivery works on at the same time. On object storage, each takes a fifth of a second.
	tablesAtOnce = 16
)

// delivery is a chunk, the buffers of this node's partitions that are committed together, regrouped by table. If partitions 0 and 1 both
// have rows for clicks and views, their two buffers become one load for clicks and one for views.
type delivery struct {
	writer *Writer
	loads  []*load // sorted by path
	// hasDroppedTable is that of any buffer.
	hasDroppedTable bool
}

// load is what a chunk has for one table.
type load struct {
	path string
	// base is added to Kafka's offsets, so that the stored ones keep growing if the topic is recreated (see package lakeformat).
	base int64
	// batches have the changes that need a merge, and the next offset of each partition.
	batches []silver.Batch
	// late has the changes of records that a reset has read again. mergeLate sets their ProgressKey and Version.
	late []silver.Batch
	// encoders have the rows that need no merge, until Encode has joined them to the files in encoded.
	encoders []*silver.RowEncoder
	times    []silver.TimeRun
	encoded  *silver.Encoded
	// written is the number of bytes that the last Commit has added to the table, and exists reports whether there was one afterwards.
	written int64
	exists  bool
}

// Encode implements bronze.Output. ends has the offset at which each buffer ends.
func (w *Writer) Encode(ctx context.Context, buffers []bronze.OutputBuffer, ends []int64) (bronze.Delivery, error) {
	d := &delivery{writer: w}
	loads := map[string]*load{}
	for i, output := range buffers {
		b := output.(*buffer)
		d.hasDroppedTable = d.hasDroppedTable || b.hasDroppedTable
		b.bytes = 0 // from now on, only the packs count
		for path, p := range b.parts {
			if loads[path] == nil {
				loads[path] = &load{path: path, base: lakeformat.GenerationFloor(ends[i])}
			}
			b.bytes += p.packer.Bytes()
			loads[path].add(b, p, ends[i])
		}

		b.parts = nil
		b.only = nil
		b.routes = nil
		b.dropped = nil
		b.touched = nil
	}

	for _, path := range slices.Sorted(maps.Keys(loads)) {
		l := loads[path]
		encoded, err := silver.Encode(ctx, l.encoders)
		if err != nil {
			return nil, err
		}
		l.encoded, l.encoders = encoded, nil
		d.loads = append(d.loads, l)
	}

	return d, nil
}

// add adds the part of a buffer that ends at an offset.
func (l *load) add(b *buffer, p *part, end int64) {
	if b.isLate {
		for _, pack := range p.packer.Take() {
			l.late = append(l.late, silver.Batch{Pack: pack})
		}
		return
	}

	// The value of this progress key is the partition's next offset.
	batch := silver.Batch{ProgressKey: progress.AppendedKey(b.writer.opts.Topic, b.partition), Version: end}
	l.batches = append(l.batches, batch) // it moves the offset even if there is no pack
	for _, pack := range p.packer.Take() {
		batch.Pack = pack
		l.batches = append(l.batches, batch)
	}

	if p.encoder != nil {
		l.encoders = append(l.encoders, p.encoder)
		l.times = append(l.times, p.encoder.Times()...)
	}
}

// forEach calls do for all loads at once, and returns the path and the error of the first one that fails. It lets the others finish,
// since a cancelled commit has an unknown outcome.
func forEach(loads []*load, do func(*load) error) (path string, err error) {
	for i, err := range guard.Each(loads, tablesAtOnce, do) {
		if err != nil {
			return loads[i].path, err
		}
	}
	return "", nil
}

// Upload implements bronze.Delivery.
func (d *delivery) Upload(ctx context.Context) error {
	for loads := range slices.Chunk(d.loads, tablesAtOnce) {
		if _, err := forEach(loads, func(l *load) error { return l.encoded.Upload(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// Commit implements bronze.Delivery.
//
// Each table has its own commit. If clicks has committed and views cannot, bronze.ErrReseek makes the partitions read the chunk's
// records again. That adds no duplicates to clicks, which has stored its own offsets with its rows.
func (d *delivery) Commit(ctx context.Context) (receipt bronze.Receipt, err error) {
	w := d.writer
	if err := w.lock(ctx); err != nil {
		return receipt, err
	}
	defer w.unlock()

	w.turn++
	// While one table cannot take rows, as during some rebuilds, the records of the whole topic wait in Kafka.
	if w.obstacle != nil {
		return receipt, d.refuse()
	}

	for loads := range slices.Chunk(d.loads, tablesAtOnce) {
		path, err := w.mergeAll(ctx, loads)
		if w.noteObstacle(path, err) || errors.Is(err, silver.ErrOutdated) {
			return receipt, d.refuse()
		}
		if err != nil {
			return receipt, classify(err, w.opts.Config)
		}
	}

	if err := d.noteDroppedTables(ctx); err != nil {
		return receipt, err
	}

	for _, l := range d.loads {
		receipt.Bytes += l.written

		// A topic's only table stores the offsets for the reader. Several tables leave that to the offsets table, which also lists them.
		receipt.HasOffsets = l.exists && w.only != ""
		if l.exists && w.only == "" {
			receipt.Marks = append(receipt.Marks, w.opts.Mark(l.path))
		}
	}

	for path, t := range w.tables {
		if idle := w.turn - t.usedIn; idle > keptTurns || (idle > 0 && len(w.tables) > maxOpenTables) {
			w.close(path)
		}
	}
	return receipt, nil
}

// noteDroppedTables precedes the commit of the offsets. It tells an unfinished rebuild if a filter has dropped events of a new table.
func (d *delivery) noteDroppedTables(ctx context.Context) error {
	if !d.hasDroppedTable {
		return nil
	}

	err := d.writer.opts.Deferred.NoteDroppedTable(ctx)
	if errors.Is(err, deferral.ErrEnded) {
		delay.Sleep(ctx, time.Second) // The readers would otherwise repeat the chunk without a pause, until their tasks start over.
		return d.refuse()
	}
	return err
}

// refuse returns bronze.ErrReseek. A rebuild or an undo changes many tables, so it also forgets the layouts of those that this delivery has
// not read. They would otherwise refuse the next attempts, one after the other.
func (d *delivery) refuse() error {
	w := d.writer
	for path, t := range w.tables {
		if t.usedIn < w.turn && w.only == "" {
			w.layouts.Delete(path)
		}
	}

	if w.opts.Refused != nil {
		w.opts.Refused()
	}
	return bronze.ErrReseek
}

// mergeAll merges some loads at once, and returns the path of a table that has failed. It reads all tables first: a rebuild stops the
// writers of its tables one by one, and the others should not get ahead in the meantime.
func (w *Writer) mergeAll(ctx context.Context, loads []*load) (path string, err error) {
	if len(loads) > 1 {
		if path, err := forEach(loads, func(l *load) error { return w.checkNotStopped(ctx, l.path) }); err != nil {
			w.doubt(loads)
			return path, err
		}
	}
	return forEach(loads, func(l *load) error { return w.merge(ctx, l) })
}

// doubt makes the next merges of some tables read them again, since those may come much later.
func (w *Writer) doubt(loads []*load) {
	for _, l := range loads {
		if t := w.opened(l.path); t != nil {
			t.isFresh = false
		}
	}
}

// checkNotStopped reads a table, and returns silver.ErrRebuilding if its writers must wait.
func (w *Writer) checkNotStopped(ctx context.Context, path string) error {
	t, err := w.read(ctx, path)
	if err != nil {
		return err
	}
	if t.snapshot != nil && silver.IsBeingRebuilt(t.snapshot) {
		return silver.ErrRebuilding
	}
	return nil
}

// merge adds a load to its table. The caller holds w.mu, but may merge other tables at the same time.
func (w *Writer) merge(ctx context.Context, l *load) (err error) {
	var result silver.Result
	for range mergeAttempts {
		result, l.exists, err = w.tryMerge(ctx, l)
		if !l.exists { // The Merger may have failed, or counts records as merged that no table has.
			w.close(l.path)
		}
		// Another attempt helps only if somebody else has created, replaced, set back or taken over the table.
		if !isOvertaken(err) {
			break
		}
	}

	l.written = result.Bytes
	return err
}

func (w *Writer) tryMerge(ctx context.Context, l *load) (result silver.Result, exists bool, err error) {
	// The version after the known one is usually taken by another node, and reading the log is cheaper than a failed write.
	t := w.opened(l.path)
	if t == nil || !t.isFresh {
		t, err = w.read(ctx, l.path)
		if err != nil {
			return result, false, err
		}
	}
	t.isFresh, t.usedIn = false, w.turn

	if t.Stats().Version < 0 {
		if err := w.opts.Creating(ctx, l.path); err != nil {
			return result, false, err
		}
	}

	identity, err := w.identify(t, l)
	if err != nil {
		return result, false, err
	}

	if len(l.batches) > 0 {
		result, err = t.Append(ctx, append(identity, l.batches...), l.encoded)
		if err != nil {
			return result, false, err
		}
		w.count(result)
		w.opts.Merged(ctx, Merge{Path: l.path, Result: result, Batches: l.batches, Times: l.times})
	}

	if err := w.mergeLate(ctx, t, l.late); err != nil {
		return result, false, err
	}

	exists, err = w.publishLayout(ctx, l.path, t)
	return result, exists, err
}

// identify returns the batch that records in a table which topic its offsets belong to. It fails if they belong to another topic of the
// same name. For example, a table has reached offset 500 when its topic is recreated. It would mistake the first 500 new records for those
// that it has. The offsets table cannot detect that if it was created after the new topic.
func (w *Writer) identify(t *silverTable, l *load) ([]silver.Batch, error) {
	topic := w.opts.Topic
	if w.opts.TopicID == "" {
		return nil, nil
	}

	number := bronze.TopicNumber(w.opts.TopicID)
	if t.IsOfOtherTopic(topic, l.base, number) {
		return nil, tableio.Permanent(fmt.Errorf("%s has the offsets of another topic with the name %s, which was deleted or is in another "+
			"Kafka cluster: give the connector another silver.path, or drop the table with `sluice table drop`", l.path, topic))
	}
	return []silver.Batch{{ProgressKey: progress.IdentityKey(topic, l.base), Version: number}}, nil
}

// mergeLate adds those of some records below the table's offsets that it lacks, which the Merger finds out from its rows.
//
// Their commit moves no offset, so it moves a counter instead. Without that, two owners could both find a record missing and add it (D2).
// If another node has moved the counter, the merge takes the batches for merged, and is repeated with the next value.
func (w *Writer) mergeLate(ctx context.Context, t *silverTable, batches []silver.Batch) error {
	progressKey := progress.RefetchedKey(w.opts.Topic)
	for len(batches) > 0 {
		for i := range batches {
			batches[i].ProgressKey, batches[i].Version = progressKey, max(t.Progress(progressKey), 0)+1
		}

		result, err := t.Append(ctx, batches, nil)
		if err != nil {
			return err
		}
		w.count(result)

		// An inferred commit may be that of another node, so it proves nothing. A negative version means that there is no table.
		if (result.Committed && !result.Inferred) || t.Stats().Version < 0 {
			return nil
		}
	}

	return nil
}

// publishLayout lets the partition readers use the columns that a merge has left, and reports whether the table exists.
func (w *Writer) publishLayout(ctx context.Context, path string, t *silverTable) (exists bool, err error) {
	if layout := t.Layout(w.opts.Topic); layout != nil {
		w.layouts.Store(path, layout)
		return true, nil
	}

	t, err = w.read(ctx, path) // the commit may have followed one of another writer
	if err != nil {
		return false, err
	}
	t.isFresh = false
	return t.snapshot != nil, nil
}
