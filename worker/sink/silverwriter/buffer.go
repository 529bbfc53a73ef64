package silverwriter

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
)

// maxEncoders limits the tables for which one buffer encodes rows itself. The rows of further tables go through their Mergers.
const maxEncoders = 32

// Until a table exists, all its rows take a merge, which costs twice as much. So the first chunk of a backlog ends at hurryBytes of packed
// changes, and the partition readers wait for its commit. A buffer without the layout looks for it again after every retryBytes.
const hurryBytes, retryBytes = 1 << 20, 64 << 10

// buffer has the changes that one partition contributes to the next commit, by table. It belongs to the goroutine that reads the partition
// (its reader) until it is passed to Encode.
//
// A change takes one of two ways. If it fits the table's last known columns (its layout), the partition reader passes it at once to a row
// encoder. Otherwise it is copied to a pack, a compact list of changes that the table's Merger processes during the commit. In a table with
// the columns id and name, {"id": 1, "name": "a"} goes to the encoder, and {"id": 2, "age": 30} to a pack, since it needs a new column.
type buffer struct {
	writer    *Writer
	partition int32
	// isLate means that the records are read a second time after a reset of the offsets, so the tables may already have some of them.
	isLate   bool
	bytes    int64
	encoders int
	isUrgent bool
	parts    map[string]*part // by path
	only     *part            // of the topic's only table, or nil
	// routes caches the parts of changes, and touched has those of the current record.
	routes  map[route]*part
	touched []*part
	// dropped has the routes of which a filter has dropped a change.
	dropped map[route]bool
	// hasDroppedTable reports whether the table of such a route does not exist.
	hasDroppedTable bool
}

// route is what decides the table of a change.
type route struct {
	topic  string // a transform may have changed it
	source *connectors.Source
}

// part is what a buffer has for one table.
type part struct {
	path    string
	encoder *silver.RowEncoder // nil if all changes must be merged
	// retryAt is the size of the packs at which a part without an encoder tries again to get one.
	retryAt int64
	packer  packed.Packer
	// changes are those of the current record.
	changes []connectors.Change
}

// NewBuffer implements bronze.Output.
func (w *Writer) NewBuffer(partition int32, isLate bool) bronze.OutputBuffer {
	b := &buffer{writer: w, partition: partition, isLate: isLate, parts: map[string]*part{}, routes: map[route]*part{}}
	b.dropped = map[route]bool{}
	if w.only != "" {
		b.only = b.partAt(w.only)
	}
	return b
}

// Bytes implements bronze.OutputBuffer.
func (b *buffer) Bytes() int64 { return b.bytes }

// IsUrgent implements bronze.OutputBuffer. It is true only once.
func (b *buffer) IsUrgent() bool {
	is := b.isUrgent
	b.isUrgent = false
	return is
}

// Add implements bronze.OutputBuffer. It takes all changes of one record, or none of them and returns the reason for a dead letter.
func (b *buffer) Add(changes []connectors.Change) (reason string, err error) {
	if len(changes) == 0 {
		return "", nil
	}
	if b.only != nil {
		return "", b.addTo(b.only, changes)
	}

	// Check all changes before adding any, so that a record never becomes both rows and a dead letter.
	b.touched = b.touched[:0]
	for i := range changes {
		switch c := &changes[i]; {
		case c.Kind != connectors.RowChange:
		case c.Source == nil:
			return "silver.path is " + b.writer.opts.Config.SilverPath + ", but the event contains no table name", nil
		case b.partOf(c) == nil:
			return TooManyTables(b.writer.opts.Config.Raw[smt.TableFieldKey]), nil
		}
	}

	for i := range changes {
		if changes[i].Kind != connectors.RowChange && !b.reportsDrop(&changes[i]) {
			continue
		}

		p := b.partOf(&changes[i])
		if len(p.changes) == 0 {
			b.touched = append(b.touched, p)
		}
		p.changes = append(p.changes, changes[i])
	}

	for _, p := range b.touched {
		if err := b.addTo(p, p.changes); err != nil {
			return "", err
		}
		clear(p.changes)
		p.changes = p.changes[:0]
	}
	return "", nil
}

// reportsDrop reports whether a change is the buffer's first that a filter has kept from an existing table. The table gets that one, so
// that it can raise its notice if the filter is taken back.
func (b *buffer) reportsDrop(c *connectors.Change) bool {
	if !c.Filtered || c.Source == nil || b.isLate || b.dropped[route{c.Topic(), c.Source}] {
		return false
	}
	b.dropped[route{strings.Clone(c.Topic()), c.Source}] = true

	w := b.writer
	path := layout.Of(w.opts.Config, w.opts.Topic).TableOf(c)
	exists := w.layout(path) != nil || slices.Contains(w.opts.Existing(), path)
	b.hasDroppedTable = b.hasDroppedTable || !exists
	return exists && b.partOf(c) != nil
}

// addTo adds the changes that one record has for a table.
func (b *buffer) addTo(p *part, changes []connectors.Change) (err error) {
	if p.encoder == nil && p.packer.Bytes() >= p.retryAt {
		b.beginEncoder(p)
	}

	before := p.bytes()
	needsMerge := true
	if p.encoder != nil {
		needsMerge, err = p.encoder.Add(changes)
	}
	if needsMerge {
		p.packer.Add(changes)
	}

	b.bytes += p.bytes() - before
	return err
}

// beginEncoder gives a part a row encoder, if its table has a layout.
func (b *buffer) beginEncoder(p *part) {
	p.retryAt = p.packer.Bytes() + retryBytes
	if b.isLate || b.encoders == maxEncoders {
		return
	}

	// Without a layout, ask for an early commit, which creates the table. A Writer does that only once.
	if layout := b.writer.layout(p.path); layout != nil {
		p.encoder = layout.NewRowEncoder(b.partition)
		b.encoders++
	} else if b.bytes >= hurryBytes && !b.writer.hasHurried.Swap(true) {
		b.isUrgent = true
	}
}

func (p *part) bytes() int64 {
	if p.encoder == nil {
		return p.packer.Bytes()
	}
	return p.packer.Bytes() + p.encoder.Bytes()
}

// partOf returns the part for the table of a change, or nil if that table would exceed MaxFieldTables.
func (b *buffer) partOf(c *connectors.Change) *part {
	to := route{c.Topic(), c.Source}
	if p := b.routes[to]; p != nil {
		return p
	}

	cfg := b.writer.opts.Config
	path := layout.Of(cfg, b.writer.opts.Topic).TableOf(c)
	if cfg.Raw[smt.TableFieldKey] != "" && !b.writer.limit.admits(path) {
		return nil
	}

	p := b.partAt(path)
	to.topic = strings.Clone(to.topic) // it may be a part of the record
	b.routes[to] = p
	return p
}

func (b *buffer) partAt(path string) *part {
	if p := b.parts[path]; p != nil {
		return p
	}

	p := &part{path: path}
	b.parts[path] = p
	return p
}
