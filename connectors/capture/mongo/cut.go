package mongo

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"

	"sluice.io/sluice/connectors/capture"
)

const (
	// rangeTimeout bounds the reading of a range, including the time that its documents wait for Kafka.
	rangeTimeout = 15 * time.Minute
	// batchSize keeps the batches of usual documents well below the server's limit of 16 MB.
	batchSize = 2000
)

// cut implements capture.Cut. It holds nothing in the server, which keeps snapshots for minSnapshotHistoryWindowInSeconds.
type cut struct {
	db *database
	// client is the cut's own, since it may outlive the Database.
	client *driver.Client
	commit uint64
	micros int64
}

func (d *database) Cut(ctx context.Context, _ []capture.TableID, _ int, _ time.Duration) (capture.Cut, error) {
	commit, err := d.now(ctx)
	if err != nil {
		return nil, err
	}
	client, err := driver.Connect(d.config)
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", d.server, err)
	}
	return &cut{db: d, client: client, commit: commit, micros: time.Now().UnixMicro()}, nil
}

func (c *cut) Commit() uint64 { return c.commit }
func (c *cut) Close()         { disconnect(c.client) }

func snapshotAt(commit uint64) bson.D {
	return bson.D{{Key: "level", Value: "snapshot"}, {Key: "atClusterTime", Value: timestamp(commit)}}
}

// find runs the command of that name, and passes on its documents.
func find(ctx context.Context, client *driver.Client, id capture.TableID, arguments bson.D, each func(bson.Raw) error) error {
	cursor, err := client.Database(id.Schema).RunCommandCursor(ctx, append(bson.D{{Key: "find", Value: id.Name}}, arguments...))
	if err != nil {
		return err
	}
	defer cursor.Close(ctx) //nolint:errcheck // the server ends an unused cursor by itself

	for cursor.SetBatchSize(batchSize); cursor.Next(ctx); {
		if err := each(cursor.Current); err != nil {
			return err
		}
	}
	return cursor.Err()
}

// scan implements capture.Scan. Its ranges are bounds in the index of _id, because a filter with $gt finds values of one type only.
type scan struct {
	cut   *cut
	table *capture.Table
	uuid  string
	// next is the lower bound of the next range, or nil at the start.
	next            bson.Raw
	done, restarted bool
}

// bounds is a capture.Range. Each is a document with only _id, or nil for none. The upper one is not in the range.
type bounds struct{ from, to bson.Raw }

// atEnd is in a cursor in place of a bound. It is not base64.
const atEnd = "."

func (c *cut) Scan(ctx context.Context, _ int, id capture.TableID, cursor string) (capture.Scan, error) {
	found, err := c.db.list(ctx, c.client, id.Schema, bson.D{{Key: "name", Value: id.Name}})
	if err != nil {
		return nil, err
	}
	if len(found) == 0 || !selects(c.db.options, id) {
		return nil, fmt.Errorf("collection %s is gone: %w", id, capture.ErrVoid)
	}

	s := &scan{cut: c, table: newTable(id), uuid: found[0].uuid}
	uuid, bound, _ := strings.Cut(cursor, " ")
	next, err := base64.StdEncoding.DecodeString(bound)
	switch {
	case uuid != s.uuid || (err != nil && bound != atEnd):
		s.restarted = cursor != ""
	case bound == atEnd:
		s.done = true
	case len(next) > 0:
		s.next = next
	}

	return s, nil
}

func (s *scan) Table() *capture.Table { return s.table }
func (s *scan) Restarted() bool       { return s.restarted }

func (s *scan) Origin() capture.Origin {
	return capture.Origin{
		Micros:  s.cut.micros,
		Members: append(appendMembers(nil, s.table.ID, s.cut.commit-1), `null,"txnNumber":null,"wallTime":null`...),
	}
}

func (s *scan) Cursor() string {
	if s.done {
		return s.uuid + " " + atEnd
	}
	return s.uuid + " " + base64.StdEncoding.EncodeToString(s.next)
}

func (s *scan) find(ctx context.Context, b bounds, arguments bson.D, each func(bson.Raw) error) error {
	ctx, cancel := context.WithTimeout(ctx, rangeTimeout)
	defer cancel()

	arguments = append(arguments, bson.E{Key: "hint", Value: byID}, bson.E{Key: "readConcern", Value: snapshotAt(s.cut.commit - 1)})
	if b.from != nil {
		arguments = append(arguments, bson.E{Key: "min", Value: b.from})
	}
	if b.to != nil {
		arguments = append(arguments, bson.E{Key: "max", Value: b.to})
	}

	switch err := find(ctx, s.cut.client, s.table.ID, arguments, each); {
	case hasCode(err, codeSnapshotTooOld, codeSnapshotUnavailable, codeQueryPlanKilled, codeNamespaceNotFound):
		return fmt.Errorf("copying collection %s (%w): %w", s.table.ID, err, capture.ErrVoid)
	case hasCode(err, codeUnauthorized):
		return s.cut.db.explain(err, "read collection "+s.table.ID.String(), s.table.ID.Schema)
	default:
		return err
	}
}

var byID = bson.D{{Key: "_id", Value: 1}}

func (s *scan) Next(ctx context.Context, _ int) (capture.Range, error) {
	if s.done {
		return nil, nil
	}

	b := bounds{from: s.next}
	err := s.find(ctx, b, bson.D{{Key: "projection", Value: byID}, {Key: "sort", Value: byID},
		{Key: "skip", Value: max(s.cut.db.options.RangeRows, 1)}, {Key: "limit", Value: 1}}, func(id bson.Raw) error {
		b.to = slices.Clone(id)
		return nil
	})
	if err != nil {
		return nil, err
	}

	s.next, s.done = b.to, b.to == nil
	return b, nil
}

func (s *scan) Read(ctx context.Context, _ int, r capture.Range, each func(*capture.Row) error) error {
	var row document
	excluded := s.cut.db.options.ExcludedFieldsOf(s.table.ID)
	return s.find(ctx, r.(bounds), nil, func(whole bson.Raw) error {
		if err := row.fill(whole.Lookup("_id"), withoutFields(whole, excluded)); err != nil {
			return err
		}
		return each(&row.Row)
	})
}

// ReadRefs has nothing to read, since no change omits a value.
func (s *scan) ReadRefs(context.Context, int, []string, func(*capture.Row) error) error { return nil }
