package mongo

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"sluice.io/sluice/connectors/capture"
)

// lookUp returns a document for which the server has no post-image, or nil if it has been deleted.
//
// In a sharded collection the key of a change also contains the shard key, which leads the query to one shard. That is the old shard
// key if the update has changed it, so a document that is not found by it is looked up on all shards.
func (l *log) lookUp(ctx context.Context, id capture.TableID, change bson.Raw) (bson.Raw, error) {
	key, _ := change.Lookup("documentKey").DocumentOK()
	found, err := l.findVersion(ctx, id, key)
	members, _ := key.Elements() // The driver has validated the change.
	if found != nil || err != nil || len(members) <= 1 {
		return found, err
	}
	return l.findVersion(ctx, id, object("_id", key.Lookup("_id")))
}

// findVersion returns the document that matches a filter, or nil. That is its version after this commit for as long as the server keeps
// snapshots, and later the current one.
func (l *log) findVersion(ctx context.Context, id capture.TableID, filter any) (found bson.Raw, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	for _, concern := range []bson.D{snapshotAt(l.commit), {{Key: "level", Value: "majority"}}} {
		err = find(ctx, l.db.client, id, bson.D{{Key: "filter", Value: filter}, {Key: "limit", Value: 1}, {Key: "readConcern", Value: concern}},
			func(document bson.Raw) error {
				found = slices.Clone(document)
				return nil
			})
		if !hasCode(err, codeSnapshotTooOld, codeSnapshotUnavailable) {
			break
		}
	}

	if err != nil {
		return nil, fmt.Errorf("reading an updated document of %s: %w", id, err)
	}
	return found, nil
}

// documentID identifies a document by its collection and the bytes of its _id.
type documentID struct {
	table capture.TableID
	id    string
}

// arrivals has the keys of the documents that the current transaction has inserted into a sharded cluster.
//
// An update that moves a document to another shard is a transaction with a delete on one shard and an insert on the other. The stream
// merges the shards in an order of its own, so the delete may come last although the document exists.
type arrivals map[documentID][]byte

// movedAway records an insert, and reports whether a change deletes a document that the transaction has inserted under another shard key.
func (a *arrivals) movedAway(kind capture.Kind, table capture.TableID, change bson.Raw) bool {
	if kind == capture.Update || change.Lookup("txnNumber").IsZero() {
		return false
	}

	id := documentID{table, string(change.Lookup("documentKey", "_id").Value)}
	key := change.Lookup("documentKey").Value
	if kind == capture.Delete {
		inserted, ok := (*a)[id]
		return ok && !bytes.Equal(inserted, key)
	}
	if *a == nil {
		*a = arrivals{}
	}

	(*a)[id] = slices.Clone(key)
	return false
}
