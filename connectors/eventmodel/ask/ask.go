// Package ask defines the requests to an event store, from clients and between nodes, and their answers.
package ask

import (
	"encoding/json"
	"fmt"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
)

// Request concerns one aggregate of a store. It appends Events, executes Command, or erases personal data. Otherwise it
// reads.
type Request struct {
	Store string `json:"store"`
	Type  string `json:"type"`
	ID    string `json:"id"`

	Events   []eventmodel.Event `json:"events,omitempty"` // only type, data and metadata are used
	Command  string             `json:"command,omitempty"`
	Data     json.RawMessage    `json:"data,omitempty"`
	Metadata json.RawMessage    `json:"metadata,omitempty"`
	// Import has events of another store, which are appended with their ids, versions and times.
	Import []eventmodel.Event `json:"import,omitempty"`
	// Erase erases the personal data of the aggregate. By is the name of the caller, and may be empty.
	Erase bool   `json:"erase,omitempty"`
	By    string `json:"by,omitempty"`
	// Forgets means that personal data in Events is omitted if that of the aggregate was erased. Otherwise the request
	// is refused.
	Forgets bool `json:"forgets,omitempty"`
	// Key identifies the request, so that it has an effect only once even if it is sent twice. Without a key each
	// request counts.
	Key string `json:"key,omitempty"`
	// Again means that the request may have been sent before, so a conflicting version may be its own result.
	Again bool `json:"again,omitempty"`
	// Asked is the Digest of the command for which a handler has decided on Events. A request that has it and does not write gets
	// the earlier answer if that command was carried out.
	Asked []byte `json:"asked,omitempty"`
	// Expected is the version that the aggregate must have: 0 if it must not exist yet, Existing for any other, and nil
	// if any is accepted.
	Expected *int64 `json:"expected,omitempty"`

	// From and Limit request the events of the versions from From on. Without a Limit only the state is returned.
	From  int64 `json:"from,omitempty"`
	Limit int   `json:"limit,omitempty"`
	// ForCommand means that a handler will decide a command on the state, so the request is refused if a command would be.
	ForCommand bool `json:"for_command,omitempty"`
	// AsOf and AsOfVersion request the state at an earlier time or version. If they are zero the current state is
	// returned.
	AsOf        time.Time `json:"as_of,omitzero"`
	AsOfVersion int64     `json:"as_of_version,omitempty"`

	// Together has requests that have an effect all together or not at all. Each is decided on the result of those
	// before it. Their aggregates must be in one partition. Of the enclosing request only Store, Key and Again are
	// used.
	Together []*Request `json:"together,omitempty"`
}

// Existing is the expectation that the aggregate has events.
const Existing = -1

// Fits reports whether the aggregate, which has a version, is as the request expects.
func (r *Request) Fits(version int64) bool {
	return r.Expected == nil || *r.Expected == version || (*r.Expected == Existing && version > 0)
}

// Writes reports whether the request is meant to produce events.
func (r *Request) Writes() bool {
	return r.Command != "" || len(r.Events) > 0 || len(r.Import) > 0 || len(r.Together) > 0 || r.Erase
}

// Tidy removes members that are null, which clients may send, and which nodes add when they forward requests.
func (r *Request) Tidy() {
	absent := func(data *json.RawMessage) {
		if string(*data) == "null" {
			*data = nil
		}
	}
	absent(&r.Data)
	absent(&r.Metadata)

	for i := range r.Events {
		absent(&r.Events[i].Data)
		absent(&r.Events[i].Metadata)
	}
	for _, one := range r.Together {
		one.Tidy()
	}
}

// Answer has the aggregate after the request, and the events that the request created or asked for.
type Answer struct {
	Version int64              `json:"version"`
	Events  []eventmodel.Event `json:"events,omitempty"`
	State   json.RawMessage    `json:"state,omitempty"`
	FirstAt time.Time          `json:"first_event_at,omitzero"`
	LastAt  time.Time          `json:"last_event_at,omitzero"`
	// ErasedAt is the time at which the personal data of the aggregate was erased, or zero.
	ErasedAt time.Time `json:"erased_at,omitzero"`
	// Plain is part of the answer to an erasure: the number of events with personal data in plain text, because they were
	// written before the model declared it as personal.
	Plain int `json:"plain,omitempty"`
	// Repeated means that the request was answered before, so nothing was written now.
	Repeated bool `json:"repeated,omitempty"`
	// Partition and Offset locate the last event of the aggregate.
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	// Together has the answer to each of the requests that were one.
	Together []*Answer `json:"together,omitempty"`
}

// Reason is the reason why a request was refused.
type Reason string

// The reasons.
const (
	Version     Reason = "version"     // the aggregate is not at the expected version
	Unknown     Reason = "unknown"     // the store, type, command or aggregate does not exist
	Invalid     Reason = "invalid"     // the request cannot be parsed, or its data does not match the schema
	Rule        Reason = "rule"        // a rule refuses the command
	TooLarge    Reason = "too_large"   // the broker does not accept batches of this size
	Unavailable Reason = "unavailable" // no node owns the partition at the moment, and nothing was written
	Doubt       Reason = "doubt"       // it is not known whether the events were written
	Lost        Reason = "lost"        // the topic no longer has events that were asked for
)

// Fault is the error of a request.
type Fault struct {
	Reason Reason `json:"reason"`
	Text   string `json:"text"`
	// Version of the aggregate, with the reason Version.
	Version int64 `json:"version,omitempty"`
	// Lasting means that the store stays unavailable until an operator acts, so that waiting for it is of no use.
	Lasting bool `json:"lasting,omitempty"`
}

// Error implements error.
func (f *Fault) Error() string { return f.Text }

// Faultf returns a Fault.
func Faultf(r Reason, format string, args ...any) *Fault {
	return &Fault{Reason: r, Text: fmt.Sprintf(format, args...)}
}

// PartitionOf returns the partition of a key. Like Kafka's Java clients it uses murmur2 modulo the number of
// partitions.
func PartitionOf(key string, partitions int32) int32 {
	return int32(connectors.PartitionOfKey([]byte(key), int(partitions)))
}
