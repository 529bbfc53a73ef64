package scrub

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/text/jsontext"
	"sluice.io/sluice/internal/text/spelling"
)

// The errors of a Scrubber. Like all its errors, they quote no value.
var (
	// ErrKey means that the column is part of the record's key.
	ErrKey = errors.New("the column is part of the record's key")
	// ErrNeeded means that the values cannot be removed, or that the record would have another meaning without them.
	ErrNeeded = errors.New("the record cannot be decoded in the same way without the column")
	// ErrShared means that some events of a record cannot be removed without the others.
	ErrShared = errors.New("the events of the record cannot be separated")
)

// removedValue replaces a value that may contain an erased column and cannot be edited. No format accepts it.
const removedValue = "(removed, because it contained erased values)"

// Removed returns a copy of a record without its value. The copy is a dead letter.
func Removed(rec *connectors.Record) *connectors.Record {
	out := *rec
	out.Value = []byte(removedValue)
	out.ValuePrefix = ""
	out.Schemas = keySchemaOf(rec)
	return &out
}

func keySchemaOf(rec *connectors.Record) *connectors.Schemas {
	if rec.Schemas == nil || rec.Schemas.Key == "" {
		return nil
	}
	return &connectors.Schemas{Key: rec.Schemas.Key}
}

// Scrubber edits the records of a connector. It needs no knowledge of their format, because it asks the format's decoder where the rows
// are, and decodes the result to prove that the values are gone. It is owned by one goroutine.
type Scrubber struct {
	dec connectors.Decoder
	// opener decodes the envelopes, if there are any.
	envelopes Envelopes
	opener    connectors.Decoder
	// converter turns data of a schema registry into JSON, with the schema that dec has added to the record.
	converter *serde.Converter
	// configured is the connector's own converter of values if that has a schema.file, and otherwise nil.
	configured cdc.Converter
	// isText means that the connector's values are JSON as they are.
	isText bool
	// beforePrefix is the result of beforePrefixOf.
	beforePrefix string
	// batchPath leads to the array of events in a value, if format.append.split names a member.
	batchPath []string
	// await, if it is set, reports whether a schema that is missing has arrived.
	await func(connectors.Awaited) bool
	// failures and guesses are the results of Failures and Guesses.
	failures, guesses int
	// changesRoom is memory for the change of the current record, and proofRoom for that of its edited copy.
	changesRoom, proofRoom [1]connectors.Change
}

// New returns a Scrubber for the records that a sink reads.
func New(formats *cdc.Registry, cfg *config.Sink) (*Scrubber, error) {
	return NewExtending(formats, cfg, ExtendAll)
}

// NewExtending is like New, with the given cdc.Options.MayExtend. An edited record keeps the fields that a newer schema has shown.
func NewExtending(formats *cdc.Registry, cfg *config.Sink, mayExtend func(*connectors.Record) (bool, error)) (*Scrubber, error) {
	o := cdc.OptionsOf(cfg)
	o.MayExtend = mayExtend
	o.Before = cdc.BeforeAlways
	dec, err := formats.New(cfg.Format, o)
	if err != nil {
		return nil, err
	}

	s := &Scrubber{
		dec:          dec,
		envelopes:    EnvelopesOf(cfg),
		converter:    serde.New(nil, false),
		beforePrefix: beforePrefixOf(cfg),
		batchPath:    config.SplitMember(cfg.Raw[config.AppendSplitKey]),
		isText:       cfg.ValueConverter.Class == "" || cfg.ValueConverter.Class == config.JSONConverter,
	}

	if cfg.ValueConverter.Options[config.SchemaFile] != "" {
		s.configured, err = formats.ValueConverter(o)
		if err != nil {
			return nil, err
		}
	}

	if s.envelopes.Exist() {
		s.opener, err = formats.New(s.envelopes.format, o)
	}
	return s, err
}

// registryTimeout limits the wait for a schema registry.
const registryTimeout = 10 * time.Second

// AwaitSchemas makes the Scrubber wait for missing schemas instead of returning a connectors.Awaited. Once a registry has not answered,
// the records that need it count as undecodable.
func (s *Scrubber) AwaitSchemas(ctx context.Context) {
	answers := true
	s.await = func(missing connectors.Awaited) bool {
		waiting, cancel := context.WithTimeout(ctx, registryTimeout)
		defer cancel()
		answers = answers && missing.Await(waiting, func(string) {}) == nil
		return answers
	}
}

// Decoder returns the decoder of the format, without the connector's transforms.
func (s *Scrubber) Decoder() connectors.Decoder { return s.dec }

// OpensEnvelopes reports whether the rows of that decoder are still in envelopes, which a transform opens.
func (s *Scrubber) OpensEnvelopes() bool { return s.envelopes.Exist() }

// Decode returns the changes of a record before the connector's transforms, or none if it is a dead letter. They are valid until the
// next call of Without or WithoutEvents.
func (s *Scrubber) Decode(rec *connectors.Record) ([]connectors.Change, error) {
	return s.decodeInto(nil, rec)
}

func (s *Scrubber) decodeInto(room []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	for {
		changes, err := s.dec.Decode(room[:0], rec)
		missing, isMissing := errors.AsType[connectors.Awaited](err)
		if isMissing && s.await != nil {
			if s.await(missing) {
				continue
			}
			return nil, nil
		}

		if _, isPoison := connectors.IsPoison(err); isPoison {
			s.failures++
			return nil, nil
		}
		return changes, err
	}
}

// IsOpaque reports whether the value of a record that cannot be decoded may contain columns without showing their names.
func IsOpaque(rec *connectors.Record) bool {
	isControl := func(r rune) bool { return r < '\t' }
	return !utf8.Valid(rec.Value) || bytes.ContainsFunc(rec.Value, isControl)
}

// Without returns a record without the values of a column, or rec itself if it has none. The result shares memory with rec. Data of a
// schema registry becomes JSON that carries its schema. Undeclared fields are removed too.
func (s *Scrubber) Without(rec *connectors.Record, c *Column) (*connectors.Record, error) {
	if s.lacks(rec, c) {
		return rec, nil
	}
	return s.without(rec, c, true)
}

// WithoutUnlessInKey is like Without, but also returns ErrKey if only the record's key names the column, as that of a tombstone does.
// It edits a record for its undeclared fields alone only if one of the names may mean such a field.
func (s *Scrubber) WithoutUnlessInKey(rec *connectors.Record, c *Column) (*connectors.Record, error) {
	if !c.IsNamedIn(jsontext.Text(rec.Key)) && s.lacks(rec, c) {
		return rec, nil
	}
	return s.without(rec, c, false)
}

// lacks reports whether the text of a record already shows that it needs no change.
func (s *Scrubber) lacks(rec *connectors.Record, c *Column) bool {
	return s.isText && rec.Schemas == nil && !c.mayBeIn(rec)
}

func (s *Scrubber) without(rec *connectors.Record, c *Column, isErasure bool) (*connectors.Record, error) {
	original, changes, err := s.begin(rec)
	if err != nil {
		return nil, err
	}

	if len(changes) > 0 && !slices.ContainsFunc(changes, c.appliesTo) && !slices.ContainsFunc(s.Open(changes), c.appliesTo) {
		if rec.Value == nil { // A tombstone record has no row, but it has the headers of its delete.
			return c.withoutHeaders(rec), nil
		}
		return rec, nil
	}

	if slices.ContainsFunc(changes, func(x connectors.Change) bool { return c.In(x.Key) }) {
		return nil, ErrKey
	}

	var out *connectors.Record
	if len(changes) == 0 {
		out = s.undecodableWithout(original, c)
	} else if out, err = s.decodedWithout(original, changes, s.inEnvelopes(c)); err != nil {
		return nil, err
	}

	if s.converter.HasUndeclared(out) && (isErasure || !slices.ContainsFunc(changes, c.isDeclaredIn)) {
		out = s.withoutUndeclared(out)
	}
	if bytes.Equal(out.Value, original.Value) && len(out.Headers) == len(original.Headers) {
		return rec, nil
	}
	return out, nil
}

// WithoutInKey returns a record without the column's values in its key, if that is JSON, or rec itself if it has none.
func (c *Column) WithoutInKey(rec *connectors.Record) *connectors.Record {
	key := string(rec.Key)
	if !c.IsNamedIn(key) || !json.Valid(rec.Key) {
		return rec
	}

	edited := editPayload(key, envelope{paths: c.paths()}.inRow)
	if edited == key {
		return rec
	}
	out := *rec
	out.Key = []byte(edited)
	return &out
}

// begin releases the memory of the previous record, and decodes a copy of the next, which then has its whole value and its schemas.
func (s *Scrubber) begin(rec *connectors.Record) (*connectors.Record, []connectors.Change, error) {
	connectors.Recycle(s.dec)
	s.converter.Recycle()
	original := *rec
	original.JoinValue()
	changes, err := s.decodeInto(s.changesRoom[:], &original)
	return &original, changes, err
}

func (c *Column) appliesTo(x connectors.Change) bool {
	return x.Kind == connectors.RowChange && (len(c.Tables) == 0 || x.Source == nil || slices.Contains(c.Tables, TableName(x.Source)))
}

// lastNames returns the name of the innermost member for each name of the column.
func (c *Column) lastNames() (names []string) {
	for _, name := range c.Names {
		for _, separator := range []string{".", cmp.Or(c.Separator, ".")} {
			for segment := range strings.SplitSeq(name, separator) {
				name = segment
			}
		}
		names = append(names, name)
		if inSource := spelling.Unescaped(name); inSource != name {
			names = append(names, inSource)
		}
	}

	return names
}

// IsNamedIn reports whether a text contains a name of the column.
func (c *Column) IsNamedIn(text string) bool {
	text = strings.ToLower(unescaped(text))
	return slices.ContainsFunc(c.lastNames(), func(name string) bool { return strings.Contains(text, strings.ToLower(name)) })
}

// mayBeIn reports whether a record of JSON may need a change. It spares the records of a column that the source excludes from being
// decoded twice.
func (c *Column) mayBeIn(rec *connectors.Record) bool {
	text := jsontext.Text(rec.Value)
	isIn := func(word string) bool { return strings.Contains(text, word) }
	// An escape may spell the column's name, and a statement may quote its value.
	return isIn(`\`) || slices.ContainsFunc(c.Names, isIn) || isIn(`query"`) || isIn(`"sql"`) || c.IsNamedIn(text) ||
		slices.ContainsFunc(rec.Headers, c.IsHeader)
}

// edited returns a copy of a record whose JSON is edited, and reports whether its value is JSON or can be converted to it. edit gets
// the text with the result of valuesOf.
func (s *Scrubber) edited(rec *connectors.Record, edit func(text string, values []part) string) (_ *connectors.Record, isJSON bool) {
	out := *rec
	if rec.Value == nil {
		return &out, true
	}
	converted, err := s.converter.Convert(rec, rec.Value)
	if err != nil {
		return &out, false
	}

	text := string(converted)
	values, isJSON := valuesOf(text)
	if !isJSON || (len(values) > 0 && !strings.Contains(`{["`, text[values[0].start:values[0].start+1])) {
		return &out, false
	}

	result := edit(text, values)
	if result == text {
		return &out, true
	}
	if document := s.converter.Schema(); document != "" {
		result, out.Schemas = selfContained(result, document, rec)
	}
	out.Value = []byte(result)
	return &out, true
}

// selfContained returns the result of the converter in a form that every process can read, and the schemas of a record with that value.
func selfContained(text, document string, rec *connectors.Record) (string, *connectors.Schemas) {
	const payload = `,"payload":`
	if strings.HasPrefix(text, `{"schema":{"sluice.schema":`) { // the number is only valid in this process
		_, rest, _ := strings.Cut(text, payload)
		return `{"schema":` + document + payload + rest, rec.Schemas
	}

	var d serde.Document
	if json.Unmarshal([]byte(document), &d) == nil && d.Skip+d.End == 0 && !d.Zlib {
		return text, rec.Schemas
	}
	return text, keySchemaOf(rec) // the document describes a frame that the text no longer has
}

// edit applies a function to the payload of each value in a record, and removes the headers that are named like the column.
func (s *Scrubber) edit(rec *connectors.Record, c *Column, f func(payload string) string) (_ *connectors.Record, isJSON bool) {
	out, isJSON := s.edited(rec, func(text string, values []part) string {
		return replaceParts(text, values, func(_, value string) string { return editPayload(value, f) })
	})
	return c.withoutHeaders(out), isJSON
}

// undecodableWithout is Without for a dead letter. Nothing says where its rows are, so every member with the column's name loses its value.
func (s *Scrubber) undecodableWithout(rec *connectors.Record, c *Column) *connectors.Record {
	wellFormed := true
	asRow := envelope{paths: c.paths()}
	out, isJSON := s.edit(rec, c, func(payload string) string {
		wellFormed = wellFormed && json.Valid([]byte(payload))
		edited := c.anywhere(withoutStatements(payload))
		if edited != asRow.inRow(payload) {
			s.guesses++
		}
		return edited
	})

	isNamed := c.IsNamedIn(string(rec.Value)) || (rec.Schemas != nil && c.IsNamedIn(rec.Schemas.Value))
	if isNamed && !(isJSON && wellFormed) {
		return Removed(out)
	}
	return out
}

// anywhere removes the values of all members that have the last name of a path of the column.
func (c *Column) anywhere(value string) string {
	for _, name := range c.Names {
		value = path{name[strings.LastIndexByte(name, '.')+1:], c.Separator}.anywhere(value)
	}
	return value
}

// decodedWithout is Without for a record with some changes.
func (s *Scrubber) decodedWithout(rec *connectors.Record, changes []connectors.Change, c *Column) (*connectors.Record, error) {
	e := envelope{paths: c.paths(), images: map[string]bool{}}
	for _, name := range c.Names {
		e.paths = append(e.paths, path{text: s.beforePrefix + name})
		if s.batchPath != nil {
			e.paths = append(e.paths, path{strings.Join(s.batchPath, ".") + "." + name, c.Separator})
		}
	}

	for i := range changes {
		e.images[changes[i].Raw.Before] = true
		e.images[changes[i].Raw.After] = true
	}

	delete(e.images, "")
	delete(e.images, null)
	if len(e.images) == 0 { // the payload is the row itself
		e.paths = append(e.paths, path{text: "__query"}, path{text: "__source_query"})
	}

	for out := range s.attempts(rec, c, e) {
		again, err := s.decodeInto(s.proofRoom[:], out)
		if err != nil {
			return nil, err
		}
		if slices.EqualFunc(changes, again, sameEvent) && !slices.ContainsFunc(again, c.inImages) {
			return out, nil
		}
	}

	return nil, ErrNeeded
}

// attempts returns edited copies of a record, beginning with the most precise one.
func (s *Scrubber) attempts(rec *connectors.Record, c *Column, e envelope) iter.Seq[*connectors.Record] {
	return func(yield func(*connectors.Record) bool) {
		// The shortcut compares objects with each image, so it is not for batches of events.
		if rec.Schemas == nil && len(e.images) <= 2 {
			value, ok := e.spliced(jsontext.Text(rec.Value))
			out := *rec
			out.Value = value
			if ok && !yield(c.withoutHeaders(&out)) {
				return
			}
		}

		// An event without images, such as a delete of MongoDB, is not a row if its own members have the column's name.
		thorough := func(payload string) string { return c.anywhere(e.inPayload(payload)) }
		for _, f := range []func(string) string{e.inPayload, e.inEnvelope, thorough} {
			if out, _ := s.edit(rec, c, f); !yield(out) {
				return
			}
		}
	}
}

func (c *Column) inImages(x connectors.Change) bool { return c.In(x.Before) || c.In(x.After) }

// sameEvent reports whether two changes do the same to the same row, apart from the values that they set.
func sameEvent(a, b connectors.Change) bool {
	sameSource := a.Source == b.Source || (a.Source != nil && b.Source != nil && *a.Source == *b.Source)
	sameKey := slices.EqualFunc(a.Key.Values, b.Key.Values, connectors.Value.Equal)
	return sameSource && sameKey && a.Kind == b.Kind && a.Op == b.Op && a.Position == b.Position && a.SourceTsNs == b.SourceTsNs
}

// envelope edits the rows in an event, and spares its metadata, whose members may have the column's name.
type envelope struct {
	paths []path
	// images are the texts that the decoder has read as rows.
	images map[string]bool
}

// rowMembers are the members in which tools send rows that a decoder may not read.
var rowMembers = []string{"before", "after", "old", "fullDocumentBeforeChange", "updatedFields", "$set"}

// inPayload edits an event, which is the row itself if it has no images.
func (e envelope) inPayload(payload string) string {
	if len(e.images) == 0 {
		return e.inRow(e.inUpdate(payload))
	}
	return e.inEnvelope(payload)
}

func (e envelope) inRow(row string) string {
	if strings.HasPrefix(row, "{") {
		return inObject(row, e.paths...)
	}

	for _, p := range e.paths {
		row = p.inJSON(row)
	}
	return row
}

func (e envelope) inEnvelope(value string) string {
	if e.images[value] {
		return e.inRow(value)
	}
	if !strings.HasPrefix(value, "{") {
		return editInner(value, e.inEnvelope)
	}

	return editMembers(value, e.inMember)
}

// inMember edits a member of an object that is not a row.
func (e envelope) inMember(name, member string) string {
	switch {
	case isStatement(name, member):
		return null
	case !strings.ContainsRune(member, '{'):
		return member
	case slices.Contains(rowMembers, name):
		return e.inRow(member)
	}

	return e.inEnvelope(member)
}

func describesUpdate(name string) bool { return name == "updateDescription" || name == "patch" }

// inUpdate edits the changed fields in an update of MongoDB that has no document.
func (e envelope) inUpdate(payload string) string {
	return editMembers(payload, func(name, member string) string {
		if describesUpdate(name) {
			return e.inEnvelope(member)
		}
		return member
	})
}

// isStatement reports whether a member of an event's metadata quotes the statement that caused it, and so may quote any value.
func isStatement(name, value string) bool {
	isText := strings.HasPrefix(value, `"`) && value != `""`
	return isText && (name == "query" || name == "sql" || name == "iodebeziumquery")
}

// withoutStatements removes the statements from an event. It spares the rows, which may have a column such as query.
func withoutStatements(value string) string {
	return editMembers(value, func(name, member string) string {
		if isStatement(name, member) {
			return null
		}
		if slices.Contains(rowMembers, name) || name == "data" || name == "fullDocument" {
			return member
		}
		return withoutStatements(member)
	})
}

// Wrap returns a decoder that decodes records as bronze stores them once a column is erased.
func (s *Scrubber) Wrap(inner connectors.Decoder, c *Column) connectors.Decoder {
	d := &scrubbing{inner, s, c}
	if r, ok := inner.(connectors.Rebuilder); ok {
		return struct {
			*scrubbing
			connectors.Rebuilder
		}{d, r}
	}
	return d
}

type scrubbing struct {
	inner    connectors.Decoder
	scrubber *Scrubber
	column   *Column
}

// Decode implements connectors.Decoder.
func (d *scrubbing) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	rec, err := d.scrubber.Without(rec, d.column)
	if err != nil {
		return dst, err
	}
	return d.inner.Decode(dst, rec)
}

// Recycle implements connectors.Recycler.
func (d *scrubbing) Recycle() bool { return connectors.Recycle(d.inner) }
