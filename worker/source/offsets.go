package source

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/class"
)

// Offsets returns the stored position of a source, or nil if it has none.
func Offsets(ctx context.Context, c Config) (map[string]any, error) {
	p, err := c.readProgress(ctx)
	if err != nil || p.head.Position == nil {
		return nil, err
	}

	at := p.head.Position
	return map[string]any{
		"log":    strconv.FormatUint(p.head.Log, 10),
		"commit": strconv.FormatUint(at.Commit, 10),
		"resume": at.Resume,
		"text":   at.Text,
	}, nil
}

// ClearOffsets makes the source start as a new one. Its task must not run.
func ClearOffsets(ctx context.Context, c Config) error {
	w, p, err := c.takeOver(ctx)
	if err != nil {
		return err
	}
	defer w.Close()
	return save(ctx, w, c.Options.Name, replace(p, head{Log: p.head.Log})...)
}

// replace returns the records that replace all progress by a head.
func replace(p *progress, h head) (records []connectors.Record) {
	for id, t := range p.tables {
		records = append(records, tableRecord(id, &tableState{Topic: t.Topic, Gone: t.Gone, Reset: true, ancestry: t.ancestry}))
	}
	return append(records, headRecord(h))
}

// SetOffsets makes the source go on from an offset, which is one of Offsets or one of a Debezium connector. Tables with a key are not
// copied. Its task must not run.
func SetOffsets(ctx context.Context, c Config, offset map[string]any) error {
	at, log, err := positionOf(ctx, c, offset)
	if err != nil {
		return err
	}
	w, p, err := c.takeOver(ctx)
	if err != nil {
		return err
	}
	defer w.Close()

	if p.head.Position != nil && log == p.head.Log {
		p.head.Position = &at
		return save(ctx, w, c.Options.Name, headRecord(p.head))
	}
	h := head{Log: max(p.head.Log, log), Position: &at, Adopt: true}
	h.renumber()
	return save(ctx, w, c.Options.Name, replace(p, h)...)
}

// positionOf returns the position of an offset, and the id of its log if it is one of ours.
func positionOf(ctx context.Context, c Config, offset map[string]any) (at capture.Position, log uint64, err error) {
	text, err := json.Marshal(offset)
	if err != nil {
		return at, 0, class.Invalidf("the offset is not JSON: %v", err)
	}

	if _, ours := offset["commit"]; ours {
		var o struct {
			capture.Position
			Log uint64 `json:"log,string"`
		}
		if err := json.Unmarshal(text, &o); err != nil || o.Log == 0 || o.Log >= 1<<40 {
			return at, 0, class.Invalidf(`this is not a source offset: pass the "offset" field from GET /connectors/%s/offsets unchanged`,
				c.Options.Name)
		}
		return o.Position, o.Log, nil
	}

	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var numbers map[string]any
	if err := d.Decode(&numbers); err != nil {
		return at, 0, err
	}

	db, err := c.connect(ctx)
	if err != nil {
		return at, 0, err
	}
	defer db.Close()

	at, err = timed(ctx, func(ctx context.Context) (capture.Position, error) { return db.FromDebezium(ctx, numbers) })
	if err != nil {
		return at, 0, class.Invalidf("%v", err)
	}
	return at, 0, nil
}

// Check returns everything that a source lacks in its database and, if c has a client, in Kafka. It changes nothing.
func Check(ctx context.Context, c Config) (findings []capture.Finding) {
	add := func(err error) {
		if f, ok := errors.AsType[*capture.Finding](err); ok {
			findings = append(findings, *f)
		} else if err != nil {
			findings = append(findings, capture.Finding{Text: err.Error()})
		}
	}

	r := dryRun(ctx, c)
	db, err := r.connect(ctx)
	if err == nil {
		r.db = db
		findings, err = timed(ctx, db.Check)
		blocks := func(f capture.Finding) bool { return !f.Warning && f.Table == capture.TableID{} }
		if err == nil && !slices.ContainsFunc(findings, blocks) {
			findings = append(findings, r.checkHiding(ctx)...)
			r.preferHiding(ctx, findings)
			findings = append(findings, c.checkNumbers(ctx, db)...)
		} else if err == nil {
			findings = append(findings, r.checkExcludedTables(ctx)...)
		}

		db.Close()
	}

	add(err)
	if c.Kafka == nil {
		return findings
	}
	topic := ProgressTopic(c.Options.Name)
	faults, err := timed(ctx, func(ctx context.Context) ([]string, error) { return c.Kafka.CheckProgress(ctx, topic) })
	if !errors.Is(err, kafka.ErrUnknownTopic) && !errors.Is(err, kafka.ErrAuthorization) { // a source runs without DescribeConfigs
		add(err)
	}

	for _, text := range faults {
		findings = append(findings, capture.Finding{Text: text, Warning: true})
	}
	_, err = timed(ctx, func(ctx context.Context) (any, error) { return nil, c.Kafka.CheckWriter(ctx, topic) })
	add(err)
	return findings
}

// Drop removes what a source has created in its database, and returns a sentence for each thing. Its task must not run.
func Drop(ctx context.Context, c Config) ([]string, error) {
	db, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	return timed(ctx, db.Drop)
}

// Retained returns how much log the database keeps for a source whose task does not run, and raises or clears the notice about it.
func Retained(ctx context.Context, c Config) (capture.Retention, error) {
	var at capture.Position
	if c.Kafka != nil || c.Direct != nil {
		// The database knows what it keeps even if Kafka is away.
		p, err := timed(ctx, c.readProgress)
		if err == nil && p.head.Position != nil {
			at = *p.head.Position
		}
	}
	return New(c).connectAndMeasure(ctx, at)
}
