package mongo

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"sluice.io/sluice/connectors/capture"
)

const (
	idleAfter = 100 * time.Millisecond
	// batchTimeout bounds the request for a batch, for which the server may have to pass over much of the oplog.
	batchTimeout = 5 * time.Minute
)

// log implements capture.Log.
type log struct {
	db     *database
	scope  string
	stream *driver.ChangeStream
	// cursor is the id of the stream's cursor, which changes when the driver reconnects by itself.
	cursor int64
	tables map[capture.TableID]*capture.Table

	start, position uint64
	commit, ordinal uint64
	// anchor belongs to the position, and latest is that of the last commit with a selected change.
	anchor, latest anchor
	arrivals       arrivals
	// held is the first change after a boundary that Next has returned in its place.
	held bson.Raw

	event                                   capture.Event
	row                                     document
	members, transaction, description, text []byte
}

// tokenTime returns the cluster time of a resume token's data, which is hex: a byte that marks a timestamp, and its eight bytes.
func tokenTime(data string) (uint64, bool) {
	if len(data) < 18 || data[:2] != "82" {
		return 0, false
	}
	commit, err := strconv.ParseUint(data[2:18], 16, 64)
	return commit, err == nil
}

func (d *database) Open(ctx context.Context, from capture.Position, _ map[capture.TableID][]string) (capture.Log, error) {
	now, err := d.now(ctx)
	if err != nil {
		return nil, err
	}
	last := parseAnchor(from.Resume)
	if err := d.checkHistory(ctx, from.Commit, now, last); err != nil {
		return nil, err
	}

	l := &log{db: d, start: from.Commit, position: from.Commit, anchor: last, latest: last, tables: map[capture.TableID]*capture.Table{}}
	l.scope, err = d.scope(ctx)
	if err != nil {
		return nil, err
	}

	// The first token has the time at which the stream starts. So that must be one that has been dealt with: see drained.
	start := timestamp(from.Commit - 1)
	if err = l.watch(ctx, options.ChangeStream().SetStartAtOperationTime(&start)); hasCode(err, codeHistoryLost) {
		return nil, &capture.GapError{Text: fmt.Sprintf("the source must resume at %s, but the oplog of %s %s: make it larger with "+
			"replSetResizeOplog", position(from.Commit).Text, d.server, d.oplogStart(ctx, now))}
	} else if err != nil {
		return nil, d.explain(err, "read the changes", l.scope)
	}
	return l, nil
}

// oplogStart says where the oplog starts, if the user may read it.
func (d *database) oplogStart(ctx context.Context, now uint64) string {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	first, _ := d.client.Database("local").Collection("oplog.rs").FindOne(ctx, bson.D{}).Raw()
	if seconds, increment, ok := first.Lookup("ts").TimestampOK(); ok {
		return "starts at " + position(commitOf(seconds, increment)).Text
	}
	return "starts later, and ends at " + position(now).Text
}

func (l *log) watch(ctx context.Context, o *options.ChangeStreamOptionsBuilder) error {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()

	watch := l.db.client.Watch
	if l.scope != "" {
		watch = l.db.client.Database(l.scope).Watch
	}

	stream, err := watch(ctx, pipeline(l.db.options, l.scope), o.SetFullDocument(options.WhenAvailable).SetMaxAwaitTime(idleAfter))
	if err == nil {
		l.Close()
		l.stream = stream
		l.cursor = stream.ID()
	}

	return err
}

func (l *log) Next(ctx context.Context) (*capture.Event, error) {
	for {
		change := l.held
		l.held = nil

		if change == nil {
			var err error
			change, err = l.receive(ctx)
			if err == nil {
				err = l.checkReconnect(ctx)
			}

			if err != nil {
				return nil, fmt.Errorf("reading the changes of %s: %w", l.db.server, err)
			} else if change == nil {
				return l.drained()
			}
		}

		seconds, increment, ok := change.Lookup("clusterTime").TimestampOK()
		switch commit := commitOf(seconds, increment); {
		case !ok:
			return nil, fmt.Errorf("%s has sent a change without a cluster time", l.db.server)
		case commit > l.position:
			l.held = change
			return l.boundary(commit), nil
		case commit != l.commit:
			l.commit, l.ordinal = commit, 0
			l.arrivals = nil
		}

		l.ordinal++
		if event, err := l.decode(ctx, change); event != nil || err != nil {
			return event, err
		}
	}
}

// receive returns the next change with all its fragments, or nil if there is none for now.
func (l *log) receive(ctx context.Context) (bson.Raw, error) {
	if l.stream.RemainingBatchLength() == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, batchTimeout)
		defer cancel()
	}

	if !l.stream.TryNext(ctx) {
		if l.stream.Err() == nil && l.stream.ID() == 0 {
			return nil, errors.New("the server has closed the change stream")
		}
		return nil, l.stream.Err()
	}

	fragments, split := l.stream.Current.Lookup("splitEvent", "of").AsInt64OK()
	if !split {
		return l.stream.Current, nil
	}
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()

	whole := make([]byte, 4) // the length, then the members of all fragments
	for n := int64(1); ; n++ {
		part := l.stream.Current
		whole = append(whole, part[4:len(part)-1]...)
		if n == fragments {
			whole = append(whole, 0)
			binary.LittleEndian.PutUint32(whole, uint32(len(whole)))
			return whole, nil
		}

		if !l.stream.Next(ctx) {
			return nil, cmp.Or(l.stream.Err(), errors.New("the server has closed the change stream within a change"))
		}
	}
}

// checkReconnect repeats the check of Open if the driver has resumed the stream, since the server may have been restored meanwhile.
func (l *log) checkReconnect(ctx context.Context) error {
	cursor := l.stream.ID()
	if cursor == l.cursor || cursor == 0 {
		return nil
	}

	l.cursor = cursor
	now, err := l.db.now(ctx)
	if err != nil {
		return err
	}
	return l.db.checkHistory(ctx, l.position, now, l.latest)
}

// drained returns the event for an empty batch. Its token has the time of the last entry of the oplog that the server has looked at,
// also if that is not for us. In a sharded cluster another shard may still have a change with that time.
func (l *log) drained() (*capture.Event, error) {
	data, _ := l.stream.ResumeToken().Lookup("_data").StringValueOK()
	seen, ok := tokenTime(data)
	if !ok {
		return nil, fmt.Errorf("%s has sent the resume token %q, which has no cluster time", l.db.server, data)
	}
	if !l.db.sharded {
		seen++
	}
	if seen > l.position {
		return l.boundary(seen), nil
	}

	l.event = capture.Event{Kind: capture.Idle}
	return &l.event, nil
}

func (l *log) boundary(commit uint64) *capture.Event {
	l.position = commit
	l.anchor = l.latest
	l.event = capture.Event{Kind: capture.Boundary, Commit: commit}
	return &l.event
}

func namespace(change bson.Raw, key string) (id capture.TableID) {
	ns, _ := change.Lookup(key).DocumentOK()
	id.Schema, _ = ns.Lookup("db").StringValueOK()
	id.Name, _ = ns.Lookup("coll").StringValueOK()
	return id
}

// decode returns the event for a change, or nil if it has none.
func (l *log) decode(ctx context.Context, change bson.Raw) (*capture.Event, error) {
	operation, _ := change.Lookup("operationType").StringValueOK()
	id := namespace(change, "ns")
	l.event = capture.Event{Kind: capture.Altered, Commit: l.commit, Ordinal: l.ordinal}

	e := &l.event
	switch operation {
	case "insert":
		e.Kind, e.After = capture.Insert, &l.row.Row
	case "update", "replace":
		e.Kind, e.After = capture.Update, &l.row.Row
	case "delete":
		e.Kind, e.Before = capture.Delete, &l.row.Row
	case "rename":
		e.ID, e.Reason = namespace(change, "to"), "a collection was renamed to it"
		return e, nil
	case "invalidate": // the watched database was dropped
		return e, l.watch(ctx, options.ChangeStream().SetStartAfter(l.stream.ResumeToken()))
	default:
		return e, nil
	}

	table, known := l.tables[id]
	if !known {
		if selects(l.db.options, id) {
			table = newTable(id)
		}
		l.tables[id] = table
	}

	if table == nil || l.commit < l.start {
		return nil, nil
	}
	if l.latest.commit != l.commit {
		l.latest = anchorOf(l.commit, table.ID, change)
	}

	whole, _ := change.Lookup("fullDocument").DocumentOK()
	switch {
	case whole == nil && e.Kind == capture.Update:
		var err error
		whole, err = l.lookUp(ctx, id, change)
		if whole == nil {
			return nil, err // without an error the document has been deleted since, and that change follows
		}
	case l.db.sharded && l.arrivals.movedAway(e.Kind, id, change):
		var err error
		whole, err = l.findVersion(ctx, id, object("_id", change.Lookup("documentKey", "_id")))
		if err != nil {
			return nil, err
		}
		if whole != nil {
			e.Kind = capture.Update
			e.Before, e.After = nil, &l.row.Row
		}
	}

	e.Table = table
	excluded := l.db.options.ExcludedFieldsOf(id)
	if len(excluded) == 0 { // the description repeats the changed values, under paths of its own
		e.Description = l.describe(change)
	}
	l.origin(e, change)
	return e, l.row.fill(change.Lookup("documentKey", "_id"), withoutFields(whole, excluded))
}

func (l *log) origin(e *capture.Event, change bson.Raw) {
	millis, ok := change.Lookup("wallTime").DateTimeOK()
	if !ok {
		millis = int64(l.commit>>32) * 1000
	}
	b := appendMembers(l.members[:0], e.Table.ID, l.commit)

	if number, ok := change.Lookup("txnNumber").AsInt64OK(); ok {
		l.transaction = appendValue(l.transaction[:0], change.Lookup("lsid"))
		b = strconv.AppendInt(append(capture.AppendString(b, l.transaction), `,"txnNumber":`...), number, 10)
		l.transaction = strconv.AppendInt(append(l.transaction, ':'), number, 10)
		e.Transaction = l.transaction
	} else {
		b = append(b, `null,"txnNumber":null`...)
	}

	l.members = strconv.AppendInt(append(b, `,"wallTime":`...), millis, 10)
	e.Origin = capture.Origin{Micros: millis * 1000, Members: l.members}
}

// appendMembers appends the start of Origin.Members, up to the value of lsid.
func appendMembers(b []byte, id capture.TableID, commit uint64) []byte {
	b = capture.AppendString(append(b, `"collection":`...), []byte(id.Name))
	return append(strconv.AppendInt(append(b, `,"ord":`...), int64(int32(commit)), 10), `,"lsid":`...)
}

// describe returns the member updateDescription, in which empty lists are null.
func (l *log) describe(change bson.Raw) []byte {
	description, ok := change.Lookup("updateDescription").DocumentOK()
	if !ok {
		return nil
	}

	b := appendFilled(append(l.description[:0], `{"removedFields":`...), description.Lookup("removedFields"))
	l.text = appendValue(l.text[:0], description.Lookup("updatedFields"))
	b = append(capture.AppendString(append(b, `,"updatedFields":`...), l.text), `,"truncatedArrays":`...)
	arrays, _ := description.Lookup("truncatedArrays").ArrayOK()
	values, _ := arrays.Values()
	for i, v := range values {
		array, _ := v.DocumentOK()
		b = appendValue(append(append(b, "[,"[min(i, 1)]), `{"field":`...), array.Lookup("field"))
		size, _ := array.Lookup("newSize").AsInt64OK()
		b = append(strconv.AppendInt(append(b, `,"size":`...), size, 10), '}')
	}

	l.description = append(b, "]}"...)
	if len(values) == 0 {
		l.description = append(b, "null}"...)
	}
	return l.description
}

func appendFilled(b []byte, array bson.RawValue) []byte {
	if len(array.Value) <= emptySize {
		return append(b, "null"...)
	}
	return appendValue(b, array)
}

func (l *log) Position() capture.Position {
	p := position(l.position)
	p.Resume = l.anchor.String()
	return p
}

// Renumbered is never true: all members of a set have the same cluster times.
func (l *log) Renumbered() bool { return false }

// Expect does nothing, since each empty batch says how far the server is.
func (l *log) Expect(uint64) {}

func (l *log) Confirm(capture.Position) {}

func (l *log) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if l.stream != nil {
		_ = l.stream.Close(ctx) // the server ends an unused cursor by itself
	}
}
