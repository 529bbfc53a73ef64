package silver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/internal/text/usertime"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/replay"
)

// Question asks about a row of a table.
type Question struct {
	// Key holds the value of each key column, as text.
	Key map[string]string
	// At is a time or an _event_id as of which to report the row. Empty means now.
	At string
	// SilverOnly limits the story to what the table takes from events, for somebody who may not read bronze.
	SilverOnly bool
}

// ErrQuestion reports that a Question is invalid for the table.
var ErrQuestion = errors.New("invalid question")

// questionError says what is wrong with a question. It is an ErrQuestion.
type questionError string

func (e questionError) Error() string        { return string(e) }
func (e questionError) Is(target error) bool { return target == ErrQuestion }

func badQuestion(format string, args ...any) error {
	return questionError(fmt.Sprintf(format, args...))
}

// Story explains how a row came about.
type Story struct {
	Table   string          `json:"table"`
	Version int64           `json:"version"`
	Key     json.RawMessage `json:"key"`
	// Events holds the events of the key, in source order.
	Events []StoryEvent `json:"events"`
	// Row is the row that the events produce, now or as of At. It is null if there is none.
	Row json.RawMessage `json:"row"`
	At  string          `json:"at,omitempty"`
	// InTable is the table's current row, or null. Agrees reports whether it equals Row, and is omitted if At is set or events have expired.
	// Differs holds the columns that differ.
	InTable json.RawMessage       `json:"in_table"`
	Agrees  *bool                 `json:"agrees,omitempty"`
	Differs map[string]Difference `json:"differs,omitempty"`
	// Note explains a difference.
	Note string `json:"note,omitempty"`
	// Begins says where bronze begins, if retention has deleted events.
	Begins string `json:"bronze_begins,omitempty"`
}

// Difference holds a column's value according to the events and according to the table.
type Difference struct {
	Events json.RawMessage `json:"events"`
	Table  json.RawMessage `json:"table"`
}

// Values of StoryEvent.Did.
const (
	DidApply     = "applied"    // it produced the current row
	DidSupersede = "superseded" // a later event replaced or removed its row
	DidDelete    = "deleted"    // it removed the row
	DidNothing   = "nothing"    // it found no row to remove
	DidRepeat    = "repeat"     // it repeats an earlier event
	DidLeave     = "left out"   // the connector's transforms drop it
	DidRefuse    = "refused"    // it is a dead letter
	DidWait      = "waiting"    // it is not merged yet
)

// StoryEvent is an event of a row, and what it did.
type StoryEvent struct {
	Event     string    `json:"event"` // its _event_id
	Time      time.Time `json:"time"`
	Operation string    `json:"operation"`
	Did       string    `json:"did"`
	// By is the event that superseded it, whose row it deleted, or that it repeats.
	By string `json:"by,omitempty"`
	// Late is set if a newer event of the row arrived before it.
	Late bool `json:"late,omitempty"`
	// FromKey and ToKey are the old and the new key in a key change.
	FromKey json.RawMessage `json:"from_key,omitempty"`
	ToKey   json.RawMessage `json:"to_key,omitempty"`
	// Carried maps each omitted column to the event that supplied its value, or to "" if none did.
	Carried map[string]string `json:"carried,omitempty"`
	// Values holds the values that the event supplies.
	Values json.RawMessage `json:"values,omitempty"`
	Reason string          `json:"reason,omitempty"`
}

// redact removes everything that quotes the record.
func (x *StoryEvent) redact() {
	x.Values = nil
	x.FromKey = nil
	x.ToKey = nil
	x.Reason = ""
}

// shortPast is a Past that may have lost its oldest events.
type shortPast interface {
	// Begins says where it begins, or returns "" if it has all events.
	Begins(ctx context.Context) (string, error)
}

// Explain reports what each event of a row did, using the same replay as the merge. o is as for Open and determines how events are read.
// Explain writes nothing.
func Explain(ctx context.Context, o Options, past Past, q Question) (*Story, error) {
	m, err := openView(ctx, o)
	if err != nil {
		return nil, err
	}
	h, key, err := m.parseKey(q.Key)
	if err != nil {
		return nil, err
	}

	h, err = m.identityOf(ctx, key, h)
	if err != nil {
		return nil, err
	}

	c, err := m.chronicle(ctx, past, math.MaxInt64, h)
	if err != nil {
		return nil, fmt.Errorf("read the events of %s: %w", m.options.Path, err)
	}

	s := &Story{Table: m.options.Path, Version: m.Snap.Version, Key: m.jsonRow(nil, m.Keys, key), Events: []StoryEvent{}, At: q.At}
	t := &explainer{m: m, c: c, h: h, past: past, silverOnly: q.SilverOnly, merged: past.Merged(ctx, m.progress.Bronze())}
	there, event, err := m.stored(ctx, key, h)
	if err != nil {
		return nil, err
	}

	t.play(event)
	s.Events = t.events()
	row, err := t.rowAt(q.At)
	if err != nil {
		return nil, err
	}

	s.Row = m.jsonOf(row)
	if short, ok := past.(shortPast); ok {
		s.Begins, err = short.Begins(ctx)
		if err != nil {
			return nil, err
		}
	}

	if there == nil && len(s.Events) == 0 && s.Begins != "" {
		return nil, badQuestion("%s has no row with the key %s, and bronze has no event for it from where bronze.retention.ms lets it begin: %s",
			m.options.Path, s.Key, s.Begins)
	}
	if there == nil && len(s.Events) == 0 && keyhash.In(m.Snap.Schema()) {
		return nil, badQuestion("%s has no row with the key %s. Its key columns differ from the keys of its records, so to explain a deleted "+
			"row, give the values of its record's key", m.options.Path, s.Key)
	}

	if there == nil && len(s.Events) == 0 {
		return nil, badQuestion("%s has no row with the key %s, and bronze has no event for it: nothing with this key ever arrived, or it "+
			"was erased. Is the key written as the table shows it (`sluice table cat`)?%s", m.options.Path, s.Key, t.lettersHint())
	}

	s.InTable = m.jsonOf(there)
	if q.At == "" {
		t.compare(s, row, there, event)
	}
	return s, nil
}

// parseKey returns the hash and values of the key in a Question.
func (m *Merger) parseKey(texts map[string]string) (h fold.Hash, key []connectors.Value, err error) {
	if !m.Keyed() {
		return h, nil, badQuestion("%s has no key, so events cannot be attributed to a row; `sluice table cat --where` finds rows, and their "+
			"_event_id names the event that produced each", m.options.Path)
	}

	want := strings.Join(m.Keys, ", ")
	byColumn := map[string]string{}
	for name, text := range texts {
		column := name
		if !slices.Contains(m.Keys, column) {
			column = spelling.Unescaped(name)
		}
		if !slices.Contains(m.Keys, column) {
			return h, nil, badQuestion("%q is not a key column; the key of %s is (%s)", name, m.options.Path, want)
		}
		if _, isRepeated := byColumn[column]; isRepeated {
			return h, nil, badQuestion("the key column %q is given in two spellings: remove one of them", column)
		}
		byColumn[column] = text
	}

	var b []byte
	for i, name := range m.Keys {
		text, ok := byColumn[name]
		if !ok {
			return h, nil, badQuestion("the value of %q is missing; the key of %s is (%s)", name, m.options.Path, want)
		}
		typ := schema.Of(schema.String)
		if k := m.KeyCol(i); k >= 0 {
			typ = m.Columns.Source[k].Type
			text = paddedKey(text, m.Columns.Schema.Fields[m.Columns.Source[k].At])
		}

		v, ok := parseKeyValue(text, typ)
		if !ok {
			return h, nil, badQuestion("%q is not a valid value for the key column %q, which is %s", text, name, typ)
		}
		key = append(key, v)
		b = fold.AppendCanonical(b, &v)
	}

	return fold.Sum(b), key, nil
}

// explainer turns the result of a replay into a Story.
type explainer struct {
	m      *Merger
	c      *chronicle
	h      fold.Hash
	past   Past
	merged func(*connectors.Record) bool

	silverOnly bool

	rows  []*replay.Row
	of    map[*replay.Event]*connectors.Change
	names map[fold.Seq]string // event names by sequence
}

// play replays the events. stored is the ID of the event that the row in the table comes from, if there is one.
func (t *explainer) play(stored string) {
	t.of, t.names = map[*replay.Event]*connectors.Change{}, map[fold.Seq]string{}
	var events []*replay.Event
	if t.m.Config.Appends() {
		events, t.rows = t.c.replayAppends(t.merged, stored, t.m.Retention(t.m.now().UnixMilli()))
	} else {
		events, t.rows = t.c.replay(t.merged)
	}

	for _, e := range events {
		if !e.Snapshot {
			t.of[e] = &t.c.changes[e.Ref]
		}
		t.names[e.Stamp.Seq()] = t.name(e)
	}
}

// name returns the name of an event in a Story.
func (t *explainer) name(e *replay.Event) string {
	if c := t.of[e]; c != nil {
		return c.Record.EventID()
	}
	if e != nil && e.Snapshot {
		return "a complete snapshot"
	}
	return ""
}

// events reports what each event of the key did, in the order of the source.
func (t *explainer) events() []StoryEvent {
	made, took := map[*replay.Event]*replay.Row{}, map[*replay.Event]*replay.Row{}
	for _, r := range t.rows {
		made[r.By] = r
		if r.EndBy != nil && (r.Key == t.h || r.EndBy.Key == t.h) {
			took[r.EndBy] = r
		}
	}

	type placed struct {
		at fold.Stamp
		StoryEvent
	}

	var all []placed
	for e, c := range t.of {
		if e.Key != t.h && e.Op != connectors.Truncate {
			continue
		}

		x := t.event(c)
		switch first := e.Again; {
		case first != nil:
			x.Did, x.By = DidRepeat, t.name(first)
		case e.Op == connectors.Truncate:
			r := took[e]
			if r == nil || r.Key != t.h {
				continue
			}
			x.Did, x.By = DidDelete, t.name(r.By)
		case e.Op == connectors.Delete:
			x.Did = DidNothing
			if r := took[e]; r != nil {
				x.Did, x.By = DidDelete, t.name(r.By)
			}
		default:
			r := made[e]
			x.Did = DidApply
			if r.EndBy != nil {
				x.Did, x.By = DidSupersede, t.name(r.EndBy)
			}
			t.carried(&x, r)
		}

		all = append(all, placed{e.Stamp, x})
	}

	rest := func(c *connectors.Change, did, reason string) {
		x := t.event(c)
		x.Did = did
		x.Reason = reason
		if t.silverOnly { // the table has nothing of this event, and reasons quote records
			x.redact()
		}
		all = append(all, placed{fold.StampOf(c, fold.FirstEpoch, 1), x})
	}

	for _, e := range t.c.events {
		if c := &t.c.changes[e.Ref]; e.Key == t.h && !t.merged(c.Record) {
			x := t.event(c)
			x.Did = DidWait
			all = append(all, placed{e.Stamp, x})
		}
	}

	for i := range t.c.left {
		rest(&t.c.left[i], DidLeave, "")
	}
	for _, l := range t.c.letters {
		if t.isOfKey(l.Record) {
			rest(&connectors.Change{Record: l.Record}, DidRefuse, l.Reason)
		}
	}

	slices.SortStableFunc(all, func(a, b placed) int {
		return cmp.Or(fold.Compare(a.at, b.at), cmp.Compare(a.at.Part, b.at.Part), cmp.Compare(a.at.Off, b.at.Off))
	})
	out := make([]StoryEvent, len(all))
	first := map[uint32]int64{} // the lowest offset of newer events, by partition
	for i, x := range slices.Backward(all) {
		off, ok := first[x.at.Part&fold.PartitionMask]
		x.Late = ok && off < x.at.Off && x.Did != DidRepeat
		if !ok || x.at.Off < off {
			first[x.at.Part&fold.PartitionMask] = x.at.Off
		}
		out[i] = x.StoryEvent
	}

	return out
}

var operations = map[string]string{"c": "insert", "u": "update", "d": "delete", "r": "snapshot", "t": "truncate", "tombstone": "delete"}

// event returns the parts of a StoryEvent that depend only on the change.
func (t *explainer) event(c *connectors.Change) StoryEvent {
	x := StoryEvent{Event: c.Record.EventID(), Operation: cmp.Or(operations[c.OpText], c.OpText), Time: time.UnixMicro(gather.Micros(c)).UTC()}
	if k := c.OldKey(); k.Shape != nil && c.Op != connectors.Delete {
		x.FromKey = t.m.jsonRow(k.Shape, k.Shape.Names, k.Values)
	}
	if k := c.NewKey(); k.Shape != nil && c.Op == connectors.Delete {
		x.ToKey = t.m.jsonRow(k.Shape, k.Shape.Names, k.Values)
	}

	if !c.After.IsZero() && c.Op != connectors.Delete {
		names, values := t.shown(withRescuedTexts(c.After))
		x.Values = t.m.jsonRow(c.After.Shape, names, values)
	}
	if c.Filtered {
		x.Reason = "filtered out by silver.filter"
	}
	return x
}

// withRescuedTexts returns a row in which a value that is NULL only because its type cannot hold it has the text that the event had.
func withRescuedTexts(row connectors.Row) connectors.Row {
	row.Values = slices.Clone(row.Values)
	for _, r := range row.Rescued() {
		if r.Column < len(row.Values) && row.Values[r.Column].State != connectors.Present {
			row.Values[r.Column] = connectors.Text(r.Text)
		}
	}

	return row
}

// shown returns the columns of an event's row that belong in the story.
func (t *explainer) shown(row connectors.Row) (names []string, values []connectors.Value) {
	if !t.silverOnly {
		return row.Shape.Names, row.Values
	}
	stored := t.m.Snap.Schema()
	for col, i := range t.m.Columns.Plan(row).Src {
		if i >= 0 && stored.Index(t.m.Columns.Source[col].Name) >= 0 {
			names, values = append(names, row.Shape.Names[i]), append(values, row.Values[i])
		}
	}

	return names, values
}

// carried sets x.Carried from the carried values of r.
func (t *explainer) carried(x *StoryEvent, r *replay.Row) {
	for col, from := range r.Image.From {
		if x.Carried == nil {
			x.Carried = map[string]string{}
		}
		x.Carried[t.m.Columns.Source[col].Name] = t.names[from.Seq()]
	}
}

// rowAt returns the current row, or the row at a time or after an event. It returns nil if there is none.
func (t *explainer) rowAt(at string) ([]connectors.Value, error) {
	there := func(r *replay.Row) bool { return r.EndBy == nil }
	if when, err := usertime.Parse(at); err == nil {
		us := when.UnixMicro()
		there = func(r *replay.Row) bool { return r.FromUs <= us && (r.EndBy == nil || r.EndUs > us) }
	} else if at != "" {
		var place *fold.Stamp
		for e, c := range t.of {
			if c.Record.EventID() == at && e.Op != connectors.Truncate {
				place = &e.Stamp
			}
		}

		if place == nil {
			return nil, badQuestion("%v. You can also name an event of this row, such as %s", err, t.someEvent())
		}
		there = func(r *replay.Row) bool {
			return fold.Compare(r.Image.Stamp, *place) <= 0 && (r.EndBy == nil || fold.Compare(r.EndBy.Stamp, *place) > 0)
		}
	}

	var out []connectors.Value
	for _, r := range t.rows {
		if r.Key == t.h && there(r) {
			out = r.Image.Vals
		}
	}
	return out, nil
}

func (t *explainer) someEvent() string {
	for e, c := range t.of {
		if e.Key == t.h {
			return c.Record.EventID()
		}
	}
	return "orders-0-17"
}

// jsonOf encodes a row of the table as JSON. A nil row is null.
func (m *Merger) jsonOf(row []connectors.Value) json.RawMessage {
	if row == nil {
		return json.RawMessage("null")
	}
	b := []byte{'{'}
	for i := range m.Columns.Source {
		b = appendMember(b, m.Columns.Source[i].Name, row[i], m.Columns.Source[i].Type)
	}
	return append(b, '}')
}

// typeOf returns the type of a column, which has the names of a struct's members. It prefers the type of an event's shape, which may be
// nil, since the table may have gained members.
func (m *Merger) typeOf(shape *connectors.Shape, name string) schema.Type {
	if shape != nil && shape.Types != nil {
		return shape.Types[slices.Index(shape.Names, name)]
	}

	for i := range m.Columns.Source {
		if m.Columns.Source[i].Name == name {
			return m.Columns.Source[i].Type
		}
	}
	return schema.Type{}
}

// jsonRow encodes named values of a shape as JSON, skipping omitted ones.
func (m *Merger) jsonRow(shape *connectors.Shape, names []string, values []connectors.Value) json.RawMessage {
	b := []byte{'{'}
	for i, v := range values {
		if !fold.Unknown(&v) {
			b = appendMember(b, names[i], v, m.typeOf(shape, names[i]))
		}
	}
	return append(b, '}')
}

func appendMember(b []byte, name string, v connectors.Value, t schema.Type) []byte {
	if len(b) > 1 {
		b = append(b, ',')
	}
	quoted, err := json.Marshal(name)
	if err != nil {
		quoted = []byte(`""`)
	}

	b = append(append(b, quoted...), ':')
	if v.State != connectors.Present {
		return append(b, "null"...)
	}
	return columnar.AppendTypedJSON(b, v, t)
}
