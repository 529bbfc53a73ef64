package mongo

import (
	"context"
	"fmt"
	"hash/crc32"

	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"sluice.io/sluice/connectors/capture"
)

// anchor is the resume token of a position: it identifies the last change that was read before it. A server that was restored from an
// older copy of its files soon passes the position's cluster time again, but its oplog does not contain that change.
//
// The server's own tokens cannot show this. Those of an idle stream are accepted by any server, and those of a change are refused only
// once a later change arrives. Their bytes also depend on the server's version.
type anchor struct {
	commit uint64
	sum    uint32
	id     capture.TableID
}

// anchorFormat is the form of an anchor in capture.Position.Resume. It starts with its version.
const anchorFormat = "1 %d %x %q %q"

func anchorOf(commit uint64, id capture.TableID, change bson.Raw) anchor {
	sum := crc32.ChecksumIEEE(change.Lookup("documentKey", "_id").Value)
	sum = crc32.Update(sum, crc32.IEEETable, change.Lookup("wallTime").Value)
	return anchor{commit: commit, sum: sum, id: id}
}

// parseAnchor returns the zero anchor for a text that is empty or has another version.
func parseAnchor(text string) (a anchor) {
	if _, err := fmt.Sscanf(text, anchorFormat, &a.commit, &a.sum, &a.id.Schema, &a.id.Name); err != nil {
		return anchor{}
	}
	return a
}

func (a anchor) String() string {
	if a == (anchor{}) {
		return ""
	}
	return fmt.Sprintf(anchorFormat, a.commit, a.sum, a.id.Schema, a.id.Name)
}

// checkHistory returns a *capture.GapError if the server has lost changes that were read before a commit. now is the result of d.now.
func (d *database) checkHistory(ctx context.Context, commit, now uint64, last anchor) error {
	if now < commit {
		return &capture.GapError{Text: fmt.Sprintf("the source must resume at %s, but the oplog of %s ends at %s, possibly because of a restore",
			position(commit).Text, d.server, position(now).Text)}
	}
	if last == (anchor{}) {
		return nil
	}

	found, err := d.findAnchor(ctx, last)
	switch {
	case hasCode(err, codeHistoryLost, codeUnauthorized):
		// The selected collections have been quiet for longer than the oplog lasts, or this one may no longer be read.
		return nil
	case err != nil:
		return fmt.Errorf("looking for the last change that was read from %s: %w", d.server, err)
	case !found:
		return &capture.GapError{Text: fmt.Sprintf("the source has read a change of %s at %s that the oplog of %s does not contain, possibly "+
			"because of a restore", last.id, position(last.commit).Text, d.server)}
	}

	return nil
}

// findAnchor reports whether the oplog contains the change that an anchor identifies.
func (d *database) findAnchor(ctx context.Context, a anchor) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	start := timestamp(a.commit)
	members := bson.D{{Key: "clusterTime", Value: 1}, {Key: "documentKey", Value: 1}, {Key: "wallTime", Value: 1}}

	// With a larger batch, the server would search the rest of the oplog for more changes before it answers.
	stream, err := d.client.Database(a.id.Schema).Collection(a.id.Name).Watch(ctx, driver.Pipeline{object("$project", members)},
		options.ChangeStream().SetStartAtOperationTime(&start).SetBatchSize(1).SetMaxAwaitTime(idleAfter))
	if err != nil {
		return false, err
	}
	defer stream.Close(ctx) //nolint:errcheck // the server ends an unused cursor by itself

	for {
		if stream.TryNext(ctx) {
			seconds, increment, _ := stream.Current.Lookup("clusterTime").TimestampOK()
			if anchorOf(commitOf(seconds, increment), a.id, stream.Current) == a {
				return true, nil
			}
		} else if stream.Err() != nil || stream.ID() == 0 {
			return false, stream.Err()
		}

		data, _ := stream.ResumeToken().Lookup("_data").StringValueOK()
		if seen, _ := tokenTime(data); seen > a.commit {
			return false, nil
		}
	}
}
