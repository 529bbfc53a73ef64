package eventmodel

import (
	"fmt"
	"slices"
	"time"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/text/uuidv5"
)

// Aggregate is the state that results from the events of one aggregate. It is a value: functions that change it return
// a new one and never write to slices of the old one, so a batch that does not reach the log has no effect.
type Aggregate struct {
	Type, ID string
	// Version is the version of the last event, or 0 if there is none.
	Version int64
	// FirstAt and LastAt are the times of the first and the last event.
	FirstAt, LastAt time.Time
	// Row has the columns of the read model, with the shape that Model.Shape returns. It is zero if the aggregate has
	// no row.
	Row connectors.Row
	// Seen are the last commands.
	Seen Seen
	// Key is the key that encrypts personal data. It is zero if there was none yet, or if it was erased.
	Key KeyID
	// ErasedAt is when the personal data was erased; zero: it was not.
	ErasedAt time.Time

	losses []loss // at most one for each column
}

// Exists reports whether the aggregate has a row.
func (a *Aggregate) Exists() bool { return !a.Row.IsZero() }

// next completes events as the next ones of the aggregate, with id, aggregate, version and time. Even if the clock was
// set back, an event is never older than the one before it.
func (a *Aggregate) next(c *Command, list []Event) {
	at := c.Now.UTC().Truncate(time.Microsecond)
	if after := a.LastAt.Add(time.Microsecond); a.Version > 0 && at.Before(after) {
		at = after
	}

	for i := range list {
		e := &list[i]
		e.ID = c.ID.EventID(i)
		e.AggregateType, e.AggregateID = a.Type, a.ID
		e.Version = a.Version + 1 + int64(i)
		e.CreatedAt = at.Add(time.Duration(i) * time.Microsecond)
	}
}

// CommandID identifies a command forever, so that one that is sent twice has an effect only once.
type CommandID [16]byte

// urlNamespace is the namespace that RFC 9562 assigns to URLs.
var urlNamespace = uuid.MustParse("6ba7b811-9dad-11d1-80b4-00c04fd430c8")

// NewCommandID returns the id of the command that a client sent to an aggregate with a key (Idempotency-Key). The same
// key identifies another command if it is sent to another aggregate.
func NewCommandID(aggregateType, aggregateID, key string) CommandID {
	return CommandID(uuidv5.New(urlNamespace, fmt.Appendf(nil, "sluice:%q/%q/%s", aggregateType, aggregateID, key)))
}

// EventID is the id of the command's event number i, from 0.
func (c CommandID) EventID(i int) string {
	return uuidv5.New(uuid.UUID(c), fmt.Appendf(nil, "%d", i)).String()
}

// maxSeen is the number of commands that an aggregate remembers.
const maxSeen = 8

// Seen are the ids of an aggregate's last commands, the oldest first.
type Seen []CommandID

// With returns the ids with c added, without the oldest ones if there are too many. It does not change s.
func (s Seen) With(c CommandID) Seen {
	if len(s) >= maxSeen {
		s = s[len(s)-maxSeen+1:]
	}
	return append(slices.Clone(s), c)
}

// Encode returns the value of the header HeaderSeen.
func (s Seen) Encode() []byte {
	b := make([]byte, 0, len(s)*len(CommandID{}))
	for i := range s {
		b = append(b, s[i][:]...)
	}
	return b
}

// DecodeSeen reads the value of the header HeaderSeen.
func DecodeSeen(b []byte) (Seen, error) {
	const size = len(CommandID{})
	if len(b)%size != 0 {
		return nil, fmt.Errorf("header %s has %d bytes, which is not a multiple of %d", HeaderSeen, len(b), size)
	}
	var s Seen
	for id := range slices.Chunk(b, size) {
		s = append(s, CommandID(id))
	}
	return s, nil
}
