package silver

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/worker/silver/fold"
	"sluice.io/sluice/worker/silver/gather"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/progress"
	"sluice.io/sluice/worker/silver/replay"
	"sluice.io/sluice/worker/silver/table"
)

// Past provides the earlier changes of a table from bronze.
type Past interface {
	// Changes yields, in pieces, the changes of all records that have no key or a key that want accepts. It may yield others too. The
	// records of a partition are in order.
	Changes(ctx context.Context, want func(key connectors.Row) bool) iter.Seq2[PastPiece, error]
	// Merged returns a function that reports whether a record is in the bronze tables at the given versions, which are keyed by path.
	Merged(ctx context.Context, versions map[string]int64) func(*connectors.Record) bool
}

// PastPiece is one piece of the result of Past.Changes.
type PastPiece struct {
	Changes []connectors.Change
	Letters []connectors.DeadLetter // records that cannot be decoded
}

const (
	// maxRelated limits the length of the chains of key changes that are followed.
	maxRelated = 16
	// maxLetters limits the dead letters in a chronicle.
	maxLetters = 1000
)

// chronicle holds all events, with their stamps, of some keys and of the keys they exchanged rows with.
type chronicle struct {
	events  []*replay.Event
	changes []connectors.Change // by Event.Ref
	letters []connectors.DeadLetter
	left    []connectors.Change // changes that the connector's transforms drop
}

// chronicle reads the events of the given keys from past.
func (m *Merger) chronicle(ctx context.Context, past Past, keys ...fold.Hash) (*chronicle, error) {
	c := &chronicle{}
	known, wanted := map[fold.Hash]bool{}, map[fold.Hash]bool{}
	for _, h := range keys {
		wanted[h] = true
	}
	for round := 0; len(wanted) > 0 && round < maxRelated; round++ {
		related, err := c.search(ctx, m, past, wanted, round == 0)
		if err != nil {
			return nil, err
		}
		maps.Copy(known, wanted)
		wanted = related
		maps.DeleteFunc(wanted, func(h fold.Hash, _ bool) bool { return known[h] })
	}
	return c, nil
}

// search adds the events of the wanted keys and returns the other keys of their key changes. If first is set, it also adds truncates,
// dropped changes and dead letters.
func (c *chronicle) search(ctx context.Context, m *Merger, past Past, wanted map[fold.Hash]bool, first bool) (map[fold.Hash]bool, error) {
	w := gather.New(&m.Table, m.now())
	w.Merged = true
	hash := func(key connectors.Row) (fold.Hash, bool) {
		key, _ = m.Columns.Typed(key)
		h, why := w.KeyHash(nil, key)
		return h, why == ""
	}
	want := func(key connectors.Row) bool {
		h, ok := hash(key)
		return !ok || wanted[h]
	}
	related := map[fold.Hash]bool{}
	for piece, err := range past.Changes(ctx, want) {
		if err != nil {
			return nil, err
		}
		w.Add(piece.Changes)
		for i := range w.Events {
			e := &w.Events[i]
			if !wanted[e.Hash] {
				continue
			}
			e.Change, e.Stamp.Pos = e.Change.Own(), strings.Clone(e.Stamp.Pos) // copy, or each would pin thousands of bronze rows
			x := pastEvent(&w, e)
			for _, k := range []fold.Hash{x.From, x.To} {
				if !k.IsZero() {
					related[k] = true
				}
			}
			c.add(x, e.Change)
		}
		for i := range w.Truncates {
			if t := &w.Truncates[i]; first {
				c.add(&replay.Event{Event: fold.Event{Stamp: t.Stamp, Op: connectors.Truncate, TsUs: gather.Micros(t.Change)}}, t.Change.Own())
			}
		}
		for i := range piece.Changes {
			if x := &piece.Changes[i]; first && x.Kind == connectors.Control && x.OpText != "" && !x.Key.IsZero() {
				if h, ok := hash(x.Key); ok && wanted[h] {
					c.left = append(c.left, *x.Own())
				}
			}
		}
		if first {
			for _, l := range append(piece.Letters, w.Letters...) {
				if len(c.letters) < maxLetters {
					l.Record = l.Record.Own()
					c.letters = append(c.letters, l)
				}
			}
		}
		w.Events, w.Truncates, w.Letters = w.Events[:0], w.Truncates[:0], nil
	}
	return related, nil
}

func (c *chronicle) add(e *replay.Event, of *connectors.Change) {
	e.Ref = len(c.changes)
	c.events, c.changes = append(c.events, e), append(c.changes, *of)
}

// merged returns the events whose records are merged.
func (c *chronicle) merged(is func(*connectors.Record) bool) (events []*replay.Event) {
	for _, e := range c.events {
		if is(c.changes[e.Ref].Record) {
			events = append(events, e)
		}
	}
	return events
}

// rules returns the rules for replaying the chronicle.
func (c *chronicle) rules(m *Merger) replay.Rules {
	behind := func(x connectors.Change) bool { return x.Source != nil && !gather.CommitOrdered(x.Source) }
	return replay.Rules{Columns: m.Sequenced(), Behind: !m.Sequenced() && slices.ContainsFunc(c.changes, behind)}
}

// pastEvent converts an event for package replay.
func pastEvent(w *gather.Gatherer, e *gather.Event) *replay.Event {
	out := &replay.Event{Key: e.Hash, Event: w.FoldEvent(e)}
	if e.Change.Op == connectors.Read || e.Stamp.Pos == "" || w.Table.Sequenced() {
		out.Tx = ""
	}
	return out
}

// openReadOnly opens a table and its state without building the key index. The result cannot merge.
func openReadOnly(ctx context.Context, o Options) (*Merger, error) {
	m := newMerger(o)
	t, err := delta.Open(ctx, m.opt.Bucket, m.opt.Path, delta.WithLogger(m.Log))
	if err != nil {
		return nil, err
	}
	m.Delta = t
	if m.Snap, err = t.Snapshot(ctx); err != nil {
		return nil, err
	}
	text, ok := m.Snap.Property(table.PropKeys)
	if !ok {
		return nil, ErrNotSilver
	}
	if m.Keys, err = table.DecodeKeys(text); err != nil {
		return nil, err
	}
	m.Decided, m.Index = m.Keys != nil, index.New(m.Snap.Version)
	m.loadColumns(m.Snap)
	m.done = progress.Of(m.Snap, o.Connector)
	at, ok := m.Snap.Txn(m.done.StateID())
	if !ok {
		at = -1
	}
	if m.State, err = m.Store.Peek(ctx, at); err != nil {
		return nil, fmt.Errorf("open silver table %s: %w", m.opt.Path, err)
	}
	m.StateNumber = at
	return m, nil
}

// ErrNotSilver reports that a table is not one that Sluice merges changes into.
var ErrNotSilver = errors.New("this is no silver table of Sluice")

// Feeds returns the connector that writes a silver table, and the merged version of each bronze table that feeds it.
func Feeds(s *delta.Snapshot) (connector string, feeds map[string]int64, err error) {
	if _, ok := s.Property(table.PropKeys); !ok {
		return "", nil, ErrNotSilver
	}
	p := progress.Of(s, "")
	return p.Writer, p.Bronze(), nil
}
