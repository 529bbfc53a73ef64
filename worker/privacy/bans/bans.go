// Package bans keeps erased and excluded values out of the records that a sink stores. Kafka may still have the records of an erasure, so
// that leaves a description of what it has erased in the lake, a ban. A partition passes each record through Guard.Admit.
//
//   - bans.go stores and loads the bans, and has those of rows;
//   - events.go removes values from a record, and withheld.go its whole value if they cannot be found;
//   - columns.go has the bans of columns, and emptied.go reports which columns have lost values;
//   - watch.go looks for other columns that may have the same values: in the same table (renames.go), or in a new one (tables.go);
//   - holds.go holds such a column until an operator has decided, and notices.go asks for that decision.
//
// The *scrubber* edits the bytes of a record.
package bans

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/privacy/scrub"
)

// Bans recognize the records of erased rows if they arrive late or again. Such a record gets a row that is marked as erased, and goes
// no further. Bans hold only hashes. They belong to a topic and not to a table, so they also apply to a connector that reads the topic
// from its beginning.
type Bans struct {
	keys   map[uint64][]keyBan
	events map[uint64]bool
	// columns do not keep records out, but some of their values.
	columns []*ColumnBan
	// lifted are the bans of columns that an operator has ended.
	lifted []*ColumnBan
	// selections keep out events, of which a record may have others.
	selections []selectionBan
}

// keyBan bans the changes of a record key up to a time. If that is 12:00, a change from 11:59 is kept out however late it arrives, but a
// row that is inserted with the same key at 12:01 is stored.
type keyBan struct {
	// Key is the hash of the record key.
	Key uint64 `json:"key"`
	// Table is the source table, if the topic has several.
	Table   string `json:"table,omitempty"`
	UntilMs int64  `json:"until_ms"`
}

// storedBans is the object that an erasure leaves for a topic.
type storedBans struct {
	Version int      `json:"version"`
	Keys    []keyBan `json:"keys,omitzero"`
	Events  []uint64 `json:"events,omitzero"`
	// In editingBanVersion, one of these is set instead.
	Column    *ColumnBan       `json:"column,omitempty"`
	Selection *scrub.Selection `json:"selection,omitempty"`
}

const bansVersion = 1

func bansFolder(topic string) string { return lakeformat.Erased + topic + "/" }

// New returns Bans that ban nothing.
func New() *Bans { return &Bans{keys: map[uint64][]keyBan{}, events: map[uint64]bool{}} }

// Len returns the number of banned keys and events.
func (b *Bans) Len() int { return len(b.keys) + len(b.events) }

// BanKey bans the changes with a record key that happen up to a time. table is their source table, or empty for any.
func (b *Bans) BanKey(key []byte, table string, until time.Time) {
	b.addKey(keyBan{xxh3.Hash(key), table, until.UnixMilli()})
}

func (b *Bans) addKey(k keyBan) {
	same := b.keys[k.Key]
	if i := slices.IndexFunc(same, func(x keyBan) bool { return x.Table == k.Table }); i >= 0 {
		same[i].UntilMs = max(same[i].UntilMs, k.UntilMs)
		return
	}
	b.keys[k.Key] = append(same, k)
}

// BanEvent bans the repeats of the event with a Fingerprint.
func (b *Bans) BanEvent(fingerprint uint64) { b.events[fingerprint] = true }

// Fingerprint returns a hash that an event has in common with its repeats. c is the record's first change, or nil if it cannot be decoded.
func Fingerprint(r *connectors.Record, c *connectors.Change) uint64 {
	h := xxh3.Hash(r.Key)
	if c == nil || (c.Raw.Before == "" && c.Raw.After == "") {
		return xxh3.HashSeed(r.WholeValue(), h)
	}
	// The value as a whole differs in a repeat, by the time at which it was sent.
	for _, part := range [...]string{string(c.Position), c.OpText, c.Raw.Before, c.Raw.After} {
		h = xxh3.HashStringSeed(part, h)
	}
	return h
}

// Has reports whether a record is banned. c is as for Fingerprint.
func (b *Bans) Has(r *connectors.Record, c *connectors.Change) bool {
	// The time in the source counts if it is known, since a record that is sent again may get a new Kafka timestamp.
	ms, table := r.TimestampMs, ""
	if c != nil && c.SourceTsNs != 0 {
		ms = time.Unix(0, c.SourceTsNs).UnixMilli()
	}
	if c != nil && c.Source != nil {
		table = c.Source.Table
	}

	for _, k := range b.keys[xxh3.Hash(r.Key)] {
		if ms <= k.UntilMs && (k.Table == "" || k.Table == table) {
			return true
		}
	}

	return len(b.events) > 0 && b.events[Fingerprint(r, c)]
}

// Save stores the bans of an erasure for a topic. Partitions that join an Appender afterwards apply them.
func (b *Bans) Save(ctx context.Context, lake objstore.Bucket, topic, name string) error {
	s := storedBans{Version: bansVersion, Keys: []keyBan{}, Events: []uint64{}}
	for _, same := range b.keys {
		s.Keys = append(s.Keys, same...)
	}
	for e := range b.events {
		s.Events = append(s.Events, e)
	}

	return lakejson.Bans.Write(ctx, lake, bansFolder(topic)+name+".json", s)
}

// banCache holds the bans of a topic for all partitions of an Appender.
type banCache struct {
	mu   sync.Mutex
	from []objstore.Info
	bans *Bans
}

// load returns the current bans of a topic, or nil if there are none.
func (c *banCache) load(ctx context.Context, lake objstore.Bucket, topic string) (*Bans, error) {
	var objects []objstore.Info
	for info, err := range lake.List(ctx, bansFolder(topic), "") {
		if errors.Is(err, objstore.ErrPermission) {
			return nil, fmt.Errorf("cannot list %s/%s, which keeps erased rows from returning: %w; allow this node to list and read the "+
				"lake's prefix _sluice/ (on S3: s3:ListBucket and s3:GetObject)", strings.TrimSuffix(lake.URL(), "/"), bansFolder(topic), err)
		}
		if err != nil {
			return nil, fmt.Errorf("look for what was erased from %s: %w", topic, err)
		}
		objects = append(objects, info)
	}

	if len(objects) == 0 {
		return nil, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	same := func(a, b objstore.Info) bool { return a.Key == b.Key && a.Size == b.Size && a.ModTime.Equal(b.ModTime) }
	if slices.EqualFunc(objects, c.from, same) {
		return c.bans, nil
	}

	bans := New()
	for _, info := range objects {
		data, err := lake.Get(ctx, info.Key)
		if err != nil {
			return nil, fmt.Errorf("read what was erased from %s: %w", topic, err)
		}
		if err := bans.addStored(info.Key, data); err != nil {
			return nil, err
		}
	}

	c.from, c.bans = objects, bans
	return bans, nil
}

var errNoBan = errors.New("it names nothing that was erased")

// addStored adds the bans in an object of the lake.
func (b *Bans) addStored(key string, data []byte) error {
	s, err := lakejson.Decode[storedBans](lakejson.Bans, key, data)
	if err != nil {
		return err
	}

	switch {
	case s.Version == bansVersion:
		for _, k := range s.Keys {
			b.addKey(k)
		}
		for _, e := range s.Events {
			b.BanEvent(e)
		}
	case s.Version == editingBanVersion && s.Column != nil:
		s.Column.object = key
		b.addColumn(s.Column)
	case s.Version == editingBanVersion && s.Selection != nil && len(s.Selection.UntilMs) > 0:
		b.addSelection(s.Selection)
	default:
		return lakejson.Bans.Damaged(key, errNoBan)
	}

	return nil
}

// banned reports whether a record must be stored as erased. made and poison are what decoding it has returned.
func (g *Guard) banned(r *connectors.Record, made []connectors.Change, poison *connectors.DecodeError) bool {
	if r.Value == nil { // a tombstone has no values, and goes with the delete before it
		banned := g.lastBanned
		g.lastBanned = false
		return banned
	}

	var c *connectors.Change
	// poison says why the record is a dead letter. If only a transform has refused it, its change was still decoded.
	if len(made) > 0 && (poison == nil || poison.Stage == connectors.StageTransform) {
		c = &made[0]
	}
	banned := g.bans.Has(r, c)
	g.lastBanned = banned && c != nil && c.After.IsZero()
	return banned
}

// MayBeErased reports whether records of a topic with a record key may have been erased from a lake. The empty key stands for any.
func MayBeErased(ctx context.Context, lake objstore.Bucket, topic, key string) (bool, error) {
	bans, err := new(banCache).load(ctx, lake, topic)

	// Bans of columns remove no records. Bans of events do not show their keys, so any key may be among them.
	if bans == nil || (bans.Len()+len(bans.selections) == 0 && len(bans.columns) > 0) {
		return false, err
	}
	return key == "" || len(bans.events)+len(bans.selections) > 0 || len(bans.keys[xxh3.HashString(key)]) > 0, nil
}
