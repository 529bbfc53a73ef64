package erase

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Values of Receipt.State.
const (
	Running = "running"
	Waiting = "waiting" // it is tried again; Problem says what it waits for
	Done    = "done"
	Refused = "refused" // nothing was changed; Problem says why
	// Incomplete means that it has ended, but that tables of the lake may still have the rows. Problem says which.
	Incomplete = "incomplete"
)

// Receipt describes an erasure. It has neither keys nor values of rows.
type Receipt struct {
	Version   int       `json:"version"`
	ID        string    `json:"id"`
	Table     string    `json:"table"`
	Connector string    `json:"connector"`
	By        string    `json:"by,omitempty"`
	Requested time.Time `json:"requested_at"`

	State   string `json:"state"`
	Problem string `json:"problem,omitempty"`
	// Step says what it does now, and Done how much of Total that has behind it, in bytes. Total is 0 if it is not known.
	Step  string `json:"step,omitempty"`
	Done  int64  `json:"step_done,omitempty"`
	Total int64  `json:"step_total,omitempty"`
	// Node is the node that worked on it last, and Updated is when.
	Node    string    `json:"node,omitempty"`
	Updated time.Time `json:"updated_at"`

	// Column is the column whose values are erased. It is empty if rows are erased.
	Column string `json:"column,omitempty"`
	// Where is the column by whose values events are erased. The values then count as keys.
	Where string `json:"where,omitempty"`
	// Keys counts the keys that were given, and NotFound those without a row or an event. Records counts the Kafka records of the rows.
	Keys     int `json:"keys"`
	NotFound int `json:"keys_not_found"`
	Records  int `json:"records"`
	// NotFoundAt has the places of those keys in the request, from 1.
	NotFoundAt []int `json:"keys_not_found_at,omitempty"`
	// Live counts the rows that silver still had, so that the source probably has them too.
	Live int `json:"live_rows,omitempty"`
	// Tables are those that are finished.
	Tables []Cleaned `json:"tables"`
	// NotReached names what may still have the values, and what to do about it.
	NotReached []string `json:"not_reached"`
	// Awaits has the columns whose erasures complete this one, if nothing else is missing. They are also the first entries of NotReached.
	Awaits []remainder `json:"awaits,omitempty"`
}

// Cleaned is what an erasure did to a table.
type Cleaned struct {
	Path string `json:"path"`
	Kind string `json:"kind"`
	// Rows counts the rows that were erased or deleted.
	Rows         int64 `json:"rows"`
	FilesDeleted int   `json:"files_deleted"`
	// FirstVersion is where time travel begins now.
	FirstVersion int64 `json:"first_version"`
}

// tidies reports whether the erasure only removes rows that are deleted already.
func (r *Receipt) tidies() bool { return r.Keys == 0 && r.Column == "" }

// byKey reports whether the erasure removes the rows with some keys.
func (r *Receipt) byKey() bool { return r.Keys > 0 && r.Where == "" }

func (r *Receipt) finished(path string) bool {
	return slices.ContainsFunc(r.Tables, func(c Cleaned) bool { return c.Path == path })
}

// firstVersion returns the first version of a table that is known to be without the erased rows. It is 0 if the table was not changed.
func (r *Receipt) firstVersion(path string) int64 {
	for _, c := range r.Tables {
		if c.Path == path {
			return c.FirstVersion
		}
	}
	return 0
}

// order is the work of an erasure. It exists until that is done.
type order struct {
	Version int `json:"version"`
	// Receipt is the first one.
	Receipt Receipt `json:"receipt"`
	// Keys are those of the rows to erase from Receipt.Table, as they were given. Without any, the Receipt says what to erase.
	// Once Found is set, they are the keys that identify these rows (shownkeys.go).
	Keys []fold.Hash `json:"keys,omitempty"`
	// Values are the hashes of the values of Receipt.Where, as they were given.
	Values []string `json:"values,omitempty"`
	// Masks has, for the hash of each mask that a table without bronze may store, the entry of Values that it stands for. It also has the
	// short spellings of times.
	Masks map[string]string `json:"masks,omitempty"`
	// Derived reports that such a table has made the Values from others, so that they do not identify any record.
	Derived bool `json:"derived,omitempty"`
	// Found is the result of the search. It is stored before anything is changed, since it cannot be found again.
	Found *found `json:"found,omitempty"`
	// Tallies has the rows that were erased so far, by the path of their table.
	Tallies map[string]tally `json:"tallies,omitempty"`
}

// found is what belongs to the keys of an order.
type found struct {
	Records bronze.Records `json:"records"`
	// Former are keys that the rows had earlier, and that other rows may have now.
	Former []fold.Hash `json:"former,omitempty"`
	// Ends are the offsets up to which the partitions were searched, by topic.
	Ends map[string]map[int32]int64 `json:"ends"`
	// SameKey are the silver tables in which the rows have the same keys. In others they are known by their events only.
	SameKey  []string `json:"same_key"`
	NotFound int      `json:"not_found"`
	// Unknown counts the dead letters whose key cannot be read.
	Unknown int `json:"unknown_letters"`
	// NotFoundAt and Live are those of the Receipt. Moved counts the keys whose row went on under a key that is not erased.
	NotFoundAt []int `json:"not_found_at,omitempty"`
	Live       int   `json:"live,omitempty"`
	Moved      int   `json:"moved,omitempty"`
	// Expired reports whether bronze has lost its oldest records to its retention, or a table is written without bronze.
	Expired bool `json:"expired,omitempty"`
	// Doubtful are the silver tables that have such keys, but whose events for them may have expired or been erased.
	Doubtful []string `json:"doubtful,omitempty"`
	// Missed describes the parts of the lake that may have the rows under another name or key.
	Missed []string `json:"missed,omitempty"`
	// Remainders are those parts in Missed that the erasure of another column reaches.
	Remainders []remainder `json:"remainders,omitempty"`
	// Repeat reports that earlier erasures have left nothing to do. Nodes that do not know this field go through all steps again.
	Repeat bool `json:"repeat,omitempty"`

	// Column is what the erasure of a column removes. Edited counts the records that lose a part of their content.
	Column *scrub.Column `json:"column,omitempty"`
	Edited int           `json:"edited,omitempty"`
	// Layouts, LayoutsMs, IDs, Source and Existing are those of bans.ColumnBan.
	Layouts   map[string][]string    `json:"layouts,omitempty"`
	LayoutsMs map[string]int64       `json:"layouts_ms,omitempty"`
	IDs       map[string]pgcolumn.ID `json:"ids,omitempty"`
	Source    string                 `json:"source,omitempty"`
	Existing  bans.Existing          `json:"existing,omitempty"`
	// Selection has the values of an erasure by value. Shared are the records that also have other events, and are not among Records.
	Selection *scrub.Selection `json:"selection,omitempty"`
	Shared    bronze.Records   `json:"shared,omitempty"`
	// Rebuild are the silver tables that lose the values by a rebuild.
	Rebuild []string `json:"rebuild,omitempty"`
}

const (
	formatVersion = 1
	// unkeyedVersion is that of an order that is not by key, which earlier releases would take for one that tidies a table.
	unkeyedVersion = 2

	receiptFolder = lakeformat.ErasureReceipts
	orderFolder   = lakeformat.ErasuresDue
	keysFolder    = lakeformat.ErasureKeys
)

// newID returns an id. Ids sort by time.
func newID(now time.Time) string {
	return now.UTC().Format("20060102-150405-") + strings.ToLower(rand.Text()[:6])
}

func put(ctx context.Context, lake objstore.Bucket, folder, id string, v any) error {
	return lakejson.Erasure.Write(ctx, lake, folder+id+".json", v)
}

func get[T any](ctx context.Context, lake objstore.Bucket, folder, id string) (*T, error) {
	return lakejson.Read[T](ctx, lakejson.Erasure, lake, folder+id+".json")
}

// ids returns the ids in a folder, oldest first.
func ids(ctx context.Context, lake objstore.Bucket, folder string) (out []string, err error) {
	for info, err := range lake.List(ctx, folder, "") {
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", folder, err)
		}
		if id, ok := strings.CutSuffix(strings.TrimPrefix(info.Key, folder), ".json"); ok {
			out = append(out, id)
		}
	}
	return out, nil
}

// ReadReceipt returns the receipt of an erasure, or an error that wraps objstore.ErrNotFound.
func ReadReceipt(ctx context.Context, lake objstore.Bucket, id string) (*Receipt, error) {
	if strings.Trim(id, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" || strings.ContainsAny(id, `/\.`) {
		return nil, objstore.ErrNotFound
	}
	return get[Receipt](ctx, lake, receiptFolder, id)
}

// Receipts returns the receipts of all erasures in a lake, oldest first.
func Receipts(ctx context.Context, lake objstore.Bucket) ([]*Receipt, error) {
	all, err := ids(ctx, lake, receiptFolder)
	if err != nil {
		return nil, err
	}

	out := make([]*Receipt, len(all))
	for i, id := range all {
		out[i], err = get[Receipt](ctx, lake, receiptFolder, id)
		if err != nil {
			return nil, err
		}
	}

	return out, nil
}

// putFirstReceipt writes a receipt, unless a node has begun the work and written a later one.
func putFirstReceipt(ctx context.Context, lake objstore.Bucket, r *Receipt) error {
	return lakejson.Erasure.Create(ctx, lake, receiptFolder+r.ID+".json", r)
}
