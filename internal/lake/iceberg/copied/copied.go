// Package copied records in a lake where catalogs store copies of its tables, and has the messages with which an erasure reaches them.
//
// A record is written before the first file is copied. It outlasts the setting and the connector that have caused the copy.
package copied

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// Record says that a location may have copies of a table's files.
type Record struct {
	Version int `json:"version"`
	// Table is a path in the lake, and Entry its name in the catalog.
	Table    string `json:"table"`
	Entry    string `json:"entry"`
	Location string `json:"location"`
	// Publication is a digest of the catalog, the entry's name and the table's ID. Release 0.10 did not write it.
	Publication string `json:"publication,omitempty"`
}

// Key returns the key of the record in the lake.
func (r Record) Key() string {
	return lakeformat.Copies + hash(r.Table) + "-" + hash(r.Location) + ".json"
}

func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:12])
}

// Save stores the record unless it exists.
func (r Record) Save(ctx context.Context, lake objstore.Bucket) error {
	if _, err := lake.Stat(ctx, r.Key()); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}

	r.Version = lakejson.Copies.Version
	return lakejson.Copies.Write(ctx, lake, r.Key(), r)
}

// All returns the records of a lake.
func All(ctx context.Context, lake objstore.Bucket) ([]Record, error) {
	return list(ctx, lake, lakeformat.Copies)
}

// Of returns the records of the table at a path.
func Of(ctx context.Context, lake objstore.Bucket, table string) ([]Record, error) {
	return list(ctx, lake, lakeformat.Copies+hash(table))
}

func list(ctx context.Context, lake objstore.Bucket, prefix string) (records []Record, _ error) {
	for info, err := range lake.List(ctx, prefix, "") {
		if err != nil {
			return nil, err
		}

		r, err := lakejson.Find[Record](ctx, lakejson.Copies, lake, info.Key)
		if err != nil {
			return nil, err
		}
		if r != nil { // Otherwise its copies have just been deleted.
			records = append(records, *r)
		}
	}

	return records, nil
}

// Purge asks the publisher of a table to delete the copies of all versions before First. It is repeated until its Outcome is final.
type Purge struct {
	// Erasure is the ID of the erasure, and Lake the URL of the bucket.
	Erasure string `json:"erasure"`
	Lake    string `json:"lake"`
	Table   string `json:"table"`
	First   int64  `json:"first"`
}

// State says how far a Purge is. It is empty if no publisher has the table.
type State string

// A Purge is Working until it has Ended, and Failing while it is tried again.
const (
	Working State = "working"
	Failing State = "failing"
	Ended   State = "ended"
)

// Outcome is the answer to a Purge.
type Outcome struct {
	State State `json:"state,omitempty"`
	// Location is that of the table's present copies, if it has any. They are clean if the Purge has Ended without a Problem.
	Location string `json:"location,omitempty"`
	Problem  string `json:"problem,omitempty"`
	// KeepsSnapshots reports whether the catalog refuses to remove the entry's old snapshots.
	KeepsSnapshots bool `json:"keepsSnapshots,omitempty"`
}
