package eventmodel

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
)

// The personal members of an event's data are encrypted with a key of its aggregate. Events are stored forever, but the
// key is not: deleting it erases the personal data in all copies of the aggregate's events.

// ErasedType is the type of the event that records the erasure of an aggregate's personal data. No later event changes
// a personal column of the row.
const ErasedType = "PersonalDataErased"

// ErrErased: there is no key any more, since the personal data of the aggregate was erased.
var ErrErased = errors.New("the personal data was erased")

// Erases reports whether an event is the one that Erase has made. A store whose model names nothing personal may have events of its own of
// that name.
func (m *Model) Erases(e *Event) bool {
	t := m.of(e.AggregateType)
	return t != nil && e.Type == ErasedType && t.events[e.Type] == nil
}

// Keys has the keys of aggregates, which are named as in Key.
type Keys interface {
	// Key returns a key of an aggregate. ErrErased: it is gone for good; other errors may pass.
	Key(aggregate string, id KeyID) ([]byte, error)
	// Erased reports whether the personal data of an aggregate was erased.
	Erased(aggregate string) (bool, error)
}

// Sealed names the encrypted members of an event's data, and their key.
type Sealed struct {
	Version int      `json:"version"`
	Key     KeyID    `json:"key"`
	Members []string `json:"members"`
}

// sealedVersion is the format of encrypted members: sealedMark, followed by the output of a Cipher in base64.
// sealedPaths is the same, but Sealed.Members are paths. Only events with an encrypted inner member have it.
const (
	sealedVersion = 1
	sealedPaths   = 2
	sealedMark    = "sealed:"
)

// Personal returns the aggregate types of which some data is personal.
func (m *Model) Personal() []string {
	return slices.DeleteFunc(m.Types(), func(name string) bool { return len(m.types[name].personal) == 0 })
}

func (m *Model) personalOf(aggregateType string) []string {
	if t := m.of(aggregateType); t != nil {
		return t.personal
	}
	return nil
}

// Seal returns an event with its personal members encrypted. key returns the key of its aggregate. It is called only if
// a key is needed.
func (m *Model) Seal(e *Event, key func() (KeyID, []byte, error)) (*Event, error) {
	paths := m.personalOf(e.AggregateType)
	if len(paths) == 0 || e.Type == ErasedType { // who erased the data, and when, outlives the key
		return e, nil
	}
	data, err := membersOf(e.Data)
	if err != nil {
		return nil, fmt.Errorf("the data of %s: %w", e.Type, err)
	}

	sealed := &Sealed{Version: sealedVersion}
	cipher := sync.OnceValues(func() (Cipher, error) {
		id, by, err := key()
		sealed.Key = id
		if err != nil {
			return Cipher{}, err
		}
		return NewCipher(by)
	})

	for _, path := range paths {
		found, nested, err := data.replace(path, func(v json.RawMessage) (json.RawMessage, error) {
			c, err := cipher()
			if err != nil {
				return nil, err
			}
			text := encoding.EncodeToString(c.Encrypt(v, e.about(path)...))
			return json.RawMessage(`"` + sealedMark + text + `"`), nil // which has no sign that JSON escapes
		})
		if err != nil {
			return nil, err
		}

		if found {
			sealed.Members = append(sealed.Members, path)
		}
		if nested {
			sealed.Version = sealedPaths
		}
	}

	if len(sealed.Members) == 0 {
		return e, nil
	}
	out := *e
	out.Sealed = sealed
	out.Data, err = data.encode()
	return &out, err
}

// about identifies the owner of an encrypted member, which cannot be decrypted for any other.
func (e *Event) about(member string) []string {
	return []string{"event", e.AggregateType, e.AggregateID, e.ID, member}
}

// Open decrypts an event. Erased members become null and are listed in Erased. Without keys that applies to all
// encrypted members.
func (m *Model) Open(e *Event, keys Keys) error {
	aggregate := Key(e.AggregateType, e.AggregateID)
	if e.Sealed == nil { // it may have been written before the model declared members as personal
		names := m.personalOf(e.AggregateType)
		if len(names) == 0 || keys == nil || e.Type == ErasedType {
			return nil
		}
		if gone, err := keys.Erased(aggregate); err != nil || !gone {
			return err
		}

		err := e.blank(names)
		e.Plain = len(e.Erased) > 0
		return err
	}

	sealed := e.Sealed
	paths := sealed.Version == sealedPaths && slices.ContainsFunc(sealed.Members, isPath)
	if sealed.Version != sealedVersion && !paths {
		return fmt.Errorf("event %s of %s was encrypted by a newer release of Sluice", e.ID, aggregate)
	}
	key, err := []byte(nil), ErrErased
	if keys != nil {
		key, err = keys.Key(aggregate, sealed.Key)
	}

	if errors.Is(err, ErrErased) {
		e.Sealed = nil
		if err := e.blank(sealed.Members); err != nil {
			return err
		}
		n := len(e.Erased)
		err := e.blank(m.personalOf(e.AggregateType)) // the model may have declared more since
		e.Plain = len(e.Erased) > n
		return err
	}

	if err != nil {
		return err
	}
	c, err := NewCipher(key)
	if err != nil {
		return err
	}

	data, err := membersOf(e.Data)
	if err != nil {
		return err
	}

	for _, name := range slices.Backward(sealed.Members) {
		decrypt := func(v json.RawMessage) (json.RawMessage, error) {
			var text string
			if err := json.Unmarshal(v, &text); err != nil {
				return nil, err
			}
			raw, err := encoding.DecodeString(strings.TrimPrefix(text, sealedMark))
			if err != nil {
				return nil, err
			}
			return c.Decrypt(raw, e.about(name)...)
		}

		var found bool
		if paths {
			found, _, err = data.replace(name, decrypt)
		} else {
			found, err = data.replaceMember(name, decrypt)
		}

		if err == nil && !found {
			err = errors.New("it is missing")
		}
		if err != nil {
			return fmt.Errorf("%s of event %s of %s cannot be decrypted; it differs from what the event store wrote: %w", name, e.ID,
				aggregate, err)
		}
	}

	e.Sealed, e.key = nil, sealed.Key
	e.Data, err = data.encode()
	return err
}

// blank sets members to null, unless they already are.
func (e *Event) blank(names []string) error {
	data, err := membersOf(e.Data)
	if err != nil {
		return err
	}
	names, err = data.blank(names)
	if len(names) == 0 {
		return err
	}

	for _, name := range names {
		if !slices.Contains(e.Erased, name) {
			e.Erased = append(e.Erased, name)
		}
	}

	e.Data, err = data.encode()
	return err
}

// erasure is the data of an event of ErasedType.
type erasure struct {
	// By is the name of the caller, if it is known.
	By string `json:"by,omitempty"`
	// Deleted means that the aggregate had no row, and this event does not create one.
	Deleted bool `json:"deleted,omitempty"`
}

// Erase returns the event that records the erasure of an aggregate's personal data, and the aggregate after it. It
// returns no event if the data was erased before. The keys must be deleted after the event is stored. by is the name of
// the caller, and may be empty.
func (m *Model) Erase(a Aggregate, c *Command, by string) ([]Event, Aggregate, error) {
	t, err := m.find(a.Type)
	switch {
	case m == nil || (err == nil && len(t.personal) == 0):
		return nil, a, refuse(Rule, "the model of the event store declares no personal data for %s, so nothing can be erased; "+
			"add personal: [name] under the aggregate type; events that were stored without it stay unencrypted", a.Type)
	case err != nil:
		return nil, a, err
	case a.Version == 0:
		return nil, a, refuse(Unknown, "there is no %s %s", a.Type, a.ID)
	case !a.ErasedAt.IsZero():
		return nil, a, nil
	}

	data, err := json.Marshal(erasure{By: by, Deleted: !a.Exists()})
	if err != nil {
		return nil, a, err
	}
	list := []Event{{Type: ErasedType, Data: data, Metadata: object(c.Metadata)}}
	a.next(c, list)
	after, err := m.Evolve(a, &list[0])
	return list, after, err
}

// forgotten applies an earlier erasure to a new event: personal data of the aggregate is not accepted any more.
func (t *aggregateType) forgotten(a *Aggregate, c *Command, e *Event) error {
	if t == nil || a.ErasedAt.IsZero() || len(t.personal) == 0 {
		return nil
	}
	data, err := membersOf(e.Data)
	if err != nil {
		return refuse(Invalid, "the data of %s: %v", e.Type, err)
	}

	names, err := data.blank(t.personal)
	if len(names) == 0 {
		return err
	}
	if c.Forgets {
		return e.blank(names)
	}

	return refuse(Rule, "the personal data of %s %s was erased on %s, and no more can be stored, including %s of %s: use a new id for a "+
		"person who returns",
		a.Type, a.ID, a.ErasedAt.Format(time.DateOnly), strings.Join(names, ", "), e.Type)
}

// erased returns the columns that an event of ErasedType sets.
func (t *aggregateType) erased(partial connectors.Row, data map[string]any) (_ connectors.Row, gone bool) {
	if data["deleted"] == true {
		return connectors.Row{}, true
	}

	for _, e := range t.events {
		for _, set := range e.set {
			if set.personal {
				partial.Values[set.at] = connectors.NullValue()
			}
		}
	}

	return partial, false
}
