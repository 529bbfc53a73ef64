package dbcheck

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// state is what a sink knows about the tables of its database. It is stored in the lake.
type state struct {
	Version int    `json:"version"`
	Sink    string `json:"sink"`
	// RestUntilMs is the end of the pause that keeps comparisons within their share of the time.
	RestUntilMs int64 `json:"rest_until_ms,omitempty"`
	// Tables has the records by SCHEMA.TABLE.
	Tables map[string]*record `json:"tables"`
	// Routes has the table of each topic if Debezium has a router. It outlasts the table, so that its end can be reported.
	Routes map[string]capture.TableID `json:"routes,omitempty"`
	// Names has the names that each table of PostgreSQL has had, by its identity.
	Names map[string][]string `json:"names,omitempty"`
	// SendsUnknownTypes is Debezium's include.unknown.datatypes at the last survey.
	SendsUnknownTypes bool `json:"sends_unknown_types,omitempty"`

	saved []byte
}

// record is the state of one table.
type record struct {
	// Stamp, OpaqueStamp, Key and Created are those of the last survey.
	Stamp       string   `json:"stamp"`
	OpaqueStamp string   `json:"opaque_stamp,omitempty"`
	Key         []string `json:"key,omitempty"`
	Created     int64    `json:"created,omitempty"`
	// ComparedMs is when the rows were last compared, or else when the table was first seen.
	ComparedMs int64       `json:"compared_ms"`
	Doubt      doubt       `json:"doubt,omitzero"`
	Difference difference  `json:"difference,omitzero"`
	Opaque     opaqueDoubt `json:"opaque,omitzero"`
	Nulls      nullTrial   `json:"nulls,omitzero"`

	failure failure
	// snapshotAt is when rows of a snapshot last arrived, while the table differed or could not be compared.
	snapshotAt time.Time
	// comparedEnds are the ends of the topic in the last comparison of this run.
	comparedEnds map[int32]int64
	// progress identifies what the topic and the silver table contain, and triedProgress what they did at triedAt, the last attempt.
	progress, triedProgress string
	triedAt                 time.Time
}

// doubt is a request to compare a table.
type doubt struct {
	// FirstMs and LastMs are the times of the causes that no comparison has followed yet.
	FirstMs int64 `json:"first_ms"`
	LastMs  int64 `json:"last_ms"`
	// Reason says why rows may have changed without events. It is empty for a mere precaution.
	Reason string `json:"reason,omitempty"`
	// AlteredMs is the time of the last cause that was a change in the catalog, or 0.
	AlteredMs int64 `json:"altered_ms,omitempty"`
}

// difference is what the last comparison has found.
type difference struct {
	// SinceMs is the time of its cause. A snapshot that was requested later has not helped, so another one would not either.
	SinceMs int64 `json:"since_ms"`
	// Detail contains no values of rows.
	Detail string `json:"detail"`
	// Obstacle says why a snapshot is useless or unwanted, if it is.
	Obstacle string `json:"obstacle,omitempty"`
	// OnlyLayout means that all values are right, and that only a replacement would change the table.
	OnlyLayout bool `json:"only_layout,omitempty"`
	// HasAllRows means that silver is known to miss no row of the database.
	HasAllRows bool `json:"has_all_rows,omitempty"`
	// Unconfirmed is as in a verdict. Without a known cause, such a difference is Tentative, and is only reported if it lasts.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	Tentative   bool `json:"tentative,omitempty"`
}

func (d difference) stands() bool { return d.Detail != "" && !d.Tentative }

// failure describes the attempts to compare a table that have failed in a row.
type failure struct {
	count int
	since time.Time
	text  string
}

func (f *failure) add(text string) {
	if f.count == 0 {
		f.since = time.Now()
	}
	f.count++
	f.text = text
}

// suspect requests a comparison.
func (r *record) suspect(reason string) {
	r.Doubt.LastMs = max(time.Now().UnixMilli(), r.Doubt.LastMs+1)
	r.Doubt.FirstMs = cmp.Or(r.Doubt.FirstMs, r.Doubt.LastMs)
	r.Doubt.Reason = cmp.Or(reason, r.Doubt.Reason)
}

// suspectAltered is suspect for a table that is new or was altered.
func (r *record) suspectAltered(reason string) {
	r.suspect(reason)
	r.Doubt.AlteredMs = r.Doubt.LastMs
}

// resolve ends the doubt with which a comparison began. A cause that has come since needs another one.
func (r *record) resolve(answered doubt) {
	if r.Doubt == answered {
		r.Doubt = doubt{}
	} else {
		r.Doubt.FirstMs = r.Doubt.LastMs
	}

	if r.Doubt.AlteredMs == answered.AlteredMs {
		r.Doubt.AlteredMs = 0
	}
}

func (r *record) hasMoved() bool { return r.progress != r.triedProgress }

// stateKey returns the name of the object. It has a hash, since the names of connectors may contain any character.
func stateKey(sink string) string {
	sum := sha256.Sum256([]byte(sink))
	return fmt.Sprintf("%ssink-%x.json", lakeformat.Verified, sum[:8])
}

// loadState reads the state of a sink. A damaged one counts as missing, so that all tables are compared again.
func loadState(ctx context.Context, lake objstore.Bucket, sink string) (*state, error) {
	data, err := lake.Get(ctx, stateKey(sink))
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("read %s: %w", stateKey(sink), err)
	}

	stored, err := lakejson.Decode[state](lakejson.DatabaseChecks, stateKey(sink), data)
	if err != nil {
		return nil, err
	}
	if stored == nil || stored.Tables == nil {
		return &state{Version: lakejson.DatabaseChecks.Version, Sink: sink, Tables: map[string]*record{}}, nil
	}

	stored.saved = data
	maps.DeleteFunc(stored.Tables, func(_ string, r *record) bool { return r == nil })
	return stored, nil
}

// save writes the state if it has changed.
func (c *Checker) save(ctx context.Context) error {
	c.saving.Lock()
	defer c.saving.Unlock()

	var data []byte
	c.update(func() { data, _ = json.Marshal(c.state) }) // It has only texts and numbers.
	if bytes.Equal(data, c.state.saved) {
		return nil
	}

	if err := c.Lake.Put(ctx, stateKey(c.Sink.Name), data); err != nil {
		return fmt.Errorf("write %s: %w", stateKey(c.Sink.Name), err)
	}
	c.state.saved = data
	return nil
}
