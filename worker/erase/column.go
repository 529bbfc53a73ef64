package erase

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table"
)

// RequestColumn stores the order to erase the values of a column of a silver table, which Run then carries out. It is like Request.
func (e *Eraser) RequestColumn(ctx context.Context, s *delta.Snapshot, column, by string) (*Receipt, error) {
	t := s.Table()
	if evolve.Reserved(column) && s.Schema().Index(evolve.EscapeName(column)) < 0 {
		return nil, class.Invalidf("%s is maintained by Sluice and cannot be erased: specify a column of the source", column)
	}

	cfg, _, err := e.Node.Reading(s)
	if err != nil {
		return nil, err
	}
	if err := checkUnused(s, cfg, &scrub.Column{Names: []string{column}}); err != nil {
		return nil, class.Invalidf("%w", err)
	}

	writer, _, err := silver.MergedVersions(s)
	if err != nil {
		return nil, err
	}

	o := &order{Receipt: Receipt{Table: t.Path(), Connector: writer, By: by, Column: column}}
	if err := o.place(ctx, t.Bucket()); err != nil {
		return nil, err
	}
	e.Wake()
	return &o.Receipt, nil
}

func keysOf(s *delta.Snapshot) []string {
	text, _ := s.Property(table.PropKeys)
	keys, _ := table.DecodeKeys(text) // a table without the property has no key
	return keys
}

// checkUnused returns an error if a silver table or its configuration needs the values of a column.
func checkUnused(s *delta.Snapshot, cfg *config.Sink, c *scrub.Column) error {
	path, keys := s.Table().Path(), keysOf(s)
	if i := slices.IndexFunc(keys, func(key string) bool { return c.Touches(key, nil) }); i >= 0 {
		return fmt.Errorf("%s is part of the key of %s, so its rows could not be told apart without it; nothing was erased. Erase the rows "+
			"with --key, or give the table another key with silver.keys and rebuild it first", keys[i], path)
	}

	for _, name := range c.Names {
		last := name[strings.LastIndexByte(name, '.')+1:] // an expression can spell a path in several ways
		uses := []struct{ property, value, word string }{
			{"silver.partition.by", strings.Join(slices.Concat(cfg.SilverPartitionBy, s.Metadata.PartitionColumns), ","), name},
			{"silver.keys", strings.Join(cfg.SilverKeys, ","), name},
			{"silver.sequence.by", strings.Join(cfg.SilverSequenceBy, ","), name},
			{"silver.retention.column", cfg.Raw["silver.retention.column"], name},
			{"silver.filter", cfg.SilverFilter, last},
			{"silver.columns.computed", cfg.SilverColumnsComputed, last},
		}

		for _, use := range uses {
			word := regexp.MustCompile(`(?i)(^|[^\pL\d_])` + regexp.QuoteMeta(strings.ToValidUTF8(use.word, "")) + `($|[^\pL\d_])`)
			if word.MatchString(use.value) {
				return fmt.Errorf("%s of %s uses %s, which would be NULL; nothing was erased. Change that property of the connector %s and "+
					"rebuild the table first", use.property, path, name, cfg.Name)
			}
		}
	}

	return nil
}

// banColumn keeps the column out of new records. When it returns, no appender can commit a value any more.
func (j *job) banColumn(ctx context.Context, sc *scope) error {
	if len(j.receipt.Tables) > 0 {
		return nil
	}
	j.step("keeping %s out of new records", j.receipt.Column)
	if err := j.saveColumnBans(ctx, sc, false); err != nil {
		return err
	}
	j.Crash("erase-banned")
	return j.restartAppenders(ctx, sc)
}

func (j *job) saveColumnBans(ctx context.Context, sc *scope, finished bool) error {
	found := j.order.Found
	ban := bans.ColumnBan{
		Column:    *found.Column,
		Table:     j.receipt.Table,
		Layouts:   found.Layouts,
		LayoutsMs: found.LayoutsMs,
		IDs:       found.IDs,
		Source:    found.Source,
		Existing:  found.Existing,
	}

	save := ban.Save
	if finished {
		save = ban.Finish
	}
	for _, topic := range sc.topics {
		if err := save(ctx, j.lake, topic, j.id); err != nil {
			return err
		}
	}

	return nil
}

// newScrubber returns the Scrubber for the records of a scope.
func (j *job) newScrubber(ctx context.Context, sc *scope) (*scrub.Scrubber, error) {
	if len(sc.silver) == 0 {
		return nil, fmt.Errorf("there is no longer a table %s, whose connector says how to read its records: create the connector again",
			j.receipt.Table)
	}
	own := max(0, slices.IndexFunc(sc.silver, func(t *delta.Table) bool { return t.Path() == j.receipt.Table }))
	cfg, _, err := j.Node.Reading(sc.silver[own].Cached())
	if err != nil {
		return nil, err
	}

	mayExtend := scrub.ExtendAll
	if j.receipt.Column != "" { // An edit makes the new fields part of a record, where an earlier erasure no longer keeps them hidden.
		mayExtend = bans.ExtendUnerased(ctx, func() (objstore.Bucket, error) { return j.lake, nil }, j.id)
	}

	s, err := scrub.NewExtending(j.Formats, cfg, mayExtend)
	if err != nil {
		return nil, err
	}
	s.AwaitSchemas(ctx)
	return s, nil
}

// withoutColumn returns the edit that removes the column from records.
func (j *job) withoutColumn(s *scrub.Scrubber) bronze.RecordEdit {
	return func(r *connectors.Record, _ bool) (*connectors.Record, error) {
		out, err := s.Without(r, j.order.Found.Column)
		if errors.Is(err, scrub.ErrKey) || errors.Is(err, scrub.ErrNeeded) { // it has arrived since the search, and stays in Kafka
			return scrub.Removed(r), nil
		}
		return out, err
	}
}

// removedReason replaces the reason of a dead letter, which may quote the values.
const removedReason = "the reason was removed, because it may have quoted erased values"

// editLetters returns an Eraser for the dead letters that passes the records of some topics to edit.
func editLetters(topics []string, edit bronze.RecordEdit) *bronze.Eraser {
	e := lettersEraser(nil)
	e.EditRows(deadletter.Schema(), func(at func(string) connectors.Value) (map[string]connectors.Value, error) {
		if !slices.Contains(topics, at("topic").Str) || at("kafka_value").State != connectors.Present {
			return nil, nil
		}

		old := deadletter.RecordOf(at)
		now, err := edit(old, false)
		switch {
		case err != nil || now == old:
			return nil, err
		case now == nil:
			return e.Erased(), nil
		}

		return letterValues(now), nil
	})
	return e
}

// letterValues returns the columns of a dead letter whose record was edited.
func letterValues(r *connectors.Record) map[string]connectors.Value {
	var headers []connectors.Value
	for _, h := range r.Headers {
		value := connectors.NullValue()
		if h.Value != nil {
			value = connectors.Bytes(string(h.Value))
		}
		headers = append(headers, connectors.Nested(schema.Struct, []connectors.Value{connectors.Text(h.Key), value}))
	}

	values := map[string]connectors.Value{
		"kafka_value": connectors.Bytes(string(r.Value)),
		"reason":      connectors.Text(removedReason),
		"headers":     connectors.Nested(schema.Array, headers),
	}
	if r.Key == nil {
		values["kafka_key"] = connectors.NullValue()
	}
	return values
}

// letterWithoutColumn is withoutColumn for dead letters. They are stored without their schemas, so binary data that the registry does not
// explain any more is removed. Bronze has the record too.
func (j *job) letterWithoutColumn(s *scrub.Scrubber) bronze.RecordEdit {
	edit := j.withoutColumn(s)
	return func(r *connectors.Record, _ bool) (*connectors.Record, error) {
		changes, err := s.Decode(r)
		if err != nil {
			return nil, err
		}
		if len(changes) == 0 && scrub.IsOpaque(r) {
			return scrub.Removed(r), nil
		}
		return edit(r, false)
	}
}

// maxRounds limits how often a table is searched again because its owner has moved values between rows and pending events.
const maxRounds = 10

// eraseColumn removes the column's values from a silver table and its state.
func (j *job) eraseColumn(ctx context.Context, t *delta.Table) error {
	if err := j.renewOwner(ctx, t); err != nil {
		return err
	}
	if err := j.rebuild(ctx, t); err != nil {
		return err
	}

	j.step("rewriting %s", t.Path())
	e := admin.ColumnEraser{Table: t, Column: j.order.Found.Column, Progress: j.progress}
	for round := range maxRounds {
		inRows := false
		err := j.countRows(ctx, t, func() (int64, error) {
			n, err := e.Rows(ctx)
			inRows = n > 0
			return n, err
		})
		if err != nil {
			return fmt.Errorf("erase the column from %s: %w", t.URL(), err)
		}

		inState, err := e.State(ctx)
		if err != nil {
			return fmt.Errorf("erase the column from the state of %s: %w", t.URL(), err)
		}
		if round > 0 && !inRows && !inState {
			return nil
		}
		if err := j.restartWriters(ctx, t); err != nil { // it may have values in memory, or in a compaction
			return err
		}
	}

	return fmt.Errorf("the owner of %s has stored values of the column again %d times in a row", t.URL(), maxRounds)
}

// rebuild has a table rebuilt from bronze if the search has found that necessary.
func (j *job) rebuild(ctx context.Context, t *delta.Table) error {
	if !slices.Contains(j.order.Found.Rebuild, t.Path()) {
		return nil
	}
	cfg, _, err := j.Node.Reading(t.Cached())
	if err != nil {
		return err
	}

	err = j.checkWriter(ctx, cfg.Name, t)
	if errors.Is(err, errNoWriter) && j.receipt.Column != "" {
		return nil // without merges, its rows can be edited
	}
	if err != nil {
		return err
	}
	if err := lifecycle.Submit(ctx, j.lake, t.Path(), lifecycle.Rebuild); err != nil {
		return err
	}
	if err := j.restartWriters(ctx, t); err != nil {
		return err
	}
	return j.awaitRebuild(ctx, cfg.Name, t)
}
