package snapshots

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/task/lease"
)

// phase says how far the snapshot of a table is. Its values are stored.
type phase string

const (
	idle      phase = ""
	queued    phase = "queued"    // a command or a repeat waits for its turn
	signalled phase = "signalled" // Debezium has yet to read the table
	counting  phase = "counting"  // its rows are on their way to bronze
	replacing phase = "replacing" // the table's task has the offer
	failed    phase = "failed"
)

// offsets has an offset in Kafka for each partition of a topic.
type offsets = map[int32]int64

// target is a table of the database, with its places in Kafka and in the lake.
type target struct {
	// Name is the name in Debezium's signals, such as public.orders.
	Name  string `json:"name"`
	Topic string `json:"topic"`
	// Path is that of the silver table, or empty if there is none yet.
	Path string `json:"path,omitempty"`
}

// entry is what a sink remembers about the snapshots of one table. Fields are only added.
type entry struct {
	target
	Phase phase `json:"phase,omitempty"`
	// Attempts counts the signals of the present request.
	Attempts int     `json:"attempts,omitempty"`
	Attempt  attempt `json:"attempt,omitzero"`
	// Scan is the last one that Debezium has completed.
	Scan scan `json:"scan,omitzero"`
	// Failure is a clause about the last attempt that went wrong.
	Failure string `json:"failure,omitempty"`

	// EndedMs is when the last request ended in any way.
	EndedMs int64 `json:"ended_ms,omitempty"`
	// AutomaticMs has the times of the automatic requests of the last day.
	AutomaticMs []int64 `json:"automatic_ms,omitempty"`
}

// attempt is one signal for a table, with the ends of the topics from before it was sent.
type attempt struct {
	ID string `json:"id"`
	Ms int64  `json:"ms"`
	// IsSent means that the signal is known to be in its topic.
	IsSent        bool    `json:"sent,omitempty"`
	Notifications offsets `json:"notifications,omitempty"`
	Records       offsets `json:"records,omitempty"`
}

func (e *entry) isActive() bool { return e.Phase != idle && e.Phase != failed }

// maxAttempts is the first signal and two repeats.
const maxAttempts = 3

// retry ends an attempt after which another one may succeed.
func (e *entry) retry(reason string) {
	e.Phase = queued
	e.Failure = reason
	if e.Attempts >= maxAttempts {
		e.fail(fmt.Sprintf("%s, and %d attempts have failed", reason, e.Attempts))
	}
}

func (e *entry) fail(reason string) {
	e.Phase = failed
	e.Failure = reason
	e.EndedMs = time.Now().UnixMilli()
}

func (e *entry) succeed() {
	e.Phase = idle
	e.Failure = ""
	e.EndedMs = time.Now().UnixMilli()
}

// registry has the entries of a sink. It is one object in the lake.
type registry struct {
	Version int      `json:"version"`
	Tables  []*entry `json:"tables"`

	lake  objstore.Bucket
	key   string
	saved []byte
}

func loadRegistry(ctx context.Context, lake objstore.Bucket, sink string) (*registry, error) {
	key := lakeformat.Snapshots + lakeformat.ConnectorDirectory(sink) + ".json"
	b, err := lakejson.Value[registry](ctx, lakejson.Snapshots, lake, key)
	if err != nil {
		return nil, err
	}

	b.Version = lakejson.Snapshots.Version
	b.lake, b.key = lake, key
	b.saved, err = json.Marshal(b)
	return &b, err
}

// save stores the registry if it has changed.
func (b *registry) save(ctx context.Context) error {
	text, err := json.Marshal(b)
	switch {
	case err != nil:
		return err
	case bytes.Equal(text, b.saved):
		return nil
	case !lease.Held(ctx): // Another node may have the task by now.
		return lease.ErrMissing
	}

	if err := b.lake.Put(ctx, b.key, text); err != nil {
		return fmt.Errorf("store the requests for snapshots: %w", err)
	}
	b.saved = text
	return nil
}

// find returns the entry of a table. If the registry has none, the result is an idle one that is not in it.
func (b *registry) find(name string) *entry {
	if i := slices.IndexFunc(b.Tables, func(e *entry) bool { return e.Name == name }); i >= 0 {
		return b.Tables[i]
	}
	return &entry{}
}

// enqueue begins a new request for a table.
func (b *registry) enqueue(t target) *entry {
	e := b.find(t.Name)
	if e.Name == "" {
		b.Tables = append(b.Tables, e)
	}

	e.target = t
	e.Phase = queued
	e.Attempts = 0
	e.Failure = ""
	return e
}

// in returns the entries that are in a phase.
func (b *registry) in(p phase) []*entry {
	return slices.DeleteFunc(slices.Clone(b.Tables), func(e *entry) bool { return e.Phase != p })
}
