package sinktask

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/scrub"
)

// letterBoxes holds the dead-letter boxes of connectors.
type letterBoxes struct {
	rt      *Runner
	health  *healths
	Indexes deadletter.Indexes
}

func newLetterBoxes(rt *Runner) *letterBoxes { return &letterBoxes{rt: rt, health: newHealths()} }

// Box returns the box for records that cannot be applied to a table. If table is empty, it is the one for records that
// cannot be decoded.
func (l *letterBoxes) Box(lake objstore.Bucket, cfg *config.Sink, table string, reporter notice.Reporter) *deadletter.Box {
	return deadletter.New(deadletter.Options{
		Kept: func(kept []connectors.DeadLetter) {
			l.health.kept(l.rt.Statistics.merger(cfg.Name, table), kept)
			raiseLetters(reporter, cfg, table, kept)
		},
		Connector:   cfg.Name,
		Scope:       table,
		Bucket:      lake,
		Tables:      l.rt.Tables,
		Topic:       cfg.DLQTopic,
		Headers:     cfg.DLQHeaders,
		Producer:    &dlqProducer{rt: l.rt, cfg: cfg},
		Log:         cfg.ErrorsLog,
		LogPlace:    cfg.ErrorsLogDetails,
		Logger:      l.rt.log,
		KafkaOffset: func(r *connectors.Record) int64 { return l.rt.kafkaOffset(lake, cfg, r) },
	})
}

// raiseLetters raises the notice that records are missing in a table, or in the tables of their topics if table is empty.
func raiseLetters(reporter notice.Reporter, cfg *config.Sink, table string, kept []connectors.DeadLetter) {
	by := map[string]deadletter.Set{}
	isWithheld := map[string]bool{}
	for i := range kept {
		of := cmp.Or(table, kept[i].Record.Topic)
		if by[of] == nil {
			by[of] = deadletter.Set{}
		}
		by[of].Add(deadletter.PlaceOf(kept[i].Record))
		isWithheld[of] = isWithheld[of] || scrub.IsRemoved(kept[i].Record)
	}

	for of, records := range by {
		n := deadletter.OpenNotice(cfg.Name, of, records.Topics(), records.Len())
		if cfg.ErrorsTolerance == "none" {
			n.Repair = deadletter.StopRepair(cfg.Name, records.Topics())
		}
		if isWithheld[of] {
			n.Text = strings.TrimSuffix(n.Text, apitypes.GeneralDeadLetterAdvice) +
				"Kafka has the only copy of those that may contain erased or excluded data, so retry before Kafka deletes them."
		}
		reporter.Raise(n)
	}
}

// Begin starts counting the letters of a run at zero.
func (r *Runner) Begin(t cluster.Task) {
	records, bad := r.counters(t.ID)
	r.Letters.health.begin(t, records, bad)
}

// MeasureWith makes a run provide its measurements itself.
func (r *Runner) MeasureWith(id cluster.TaskID, measure func(*cluster.TaskFigures)) {
	r.Letters.health.mu.Lock()
	defer r.Letters.health.mu.Unlock()
	if h := r.Letters.health.tasks[id]; h != nil {
		h.measure = measure
	}
}

// Assess returns the text for a run whose records become dead letters, and logs it once.
func (r *Runner) Assess(id cluster.TaskID, log *slog.Logger) string {
	records, bad := r.counters(id)
	text, fresh := r.Letters.health.assess(id, records, bad)
	if fresh {
		log.Warn(text)
	}

	// A retry may resolve the letters while the task goes on, and a quiet topic has no newer records by which to judge it.
	if text != "" && !r.mayHaveOpenLetters(id.Connector) {
		return ""
	}
	return text
}

func (r *Runner) mayHaveOpenLetters(connector string) bool {
	stored, _ := r.reporters.Load(connector)
	reporter, isKnown := stored.(notice.Reporter)
	return !isKnown || len(reporter.Keys(deadletter.KindOpen)) > 0
}

// dlqProducer writes to the dead-letter topic, which it creates if necessary.
type dlqProducer struct {
	rt   *Runner
	cfg  *config.Sink
	mu   sync.Mutex
	made bool
}

// Produce implements deadletter.Producer.
func (p *dlqProducer) Produce(ctx context.Context, records []connectors.Record) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if err := p.makeTopic(ctx); err != nil {
		return err
	}
	client, release, err := p.rt.Host.Kafka(ctx, p.cfg.ProducerOverride)
	if err != nil {
		return err
	}
	defer release()
	return client.Produce(ctx, records)
}

// makeTopic creates the topic if it does not exist. The caller holds p.mu.
func (p *dlqProducer) makeTopic(ctx context.Context) error {
	if p.made {
		return nil
	}
	admin, release, err := p.rt.Host.Kafka(ctx, p.cfg.AdminOverride)
	if err != nil {
		return err
	}
	defer release()

	found, err := admin.Topics(ctx, p.cfg.DLQTopic)
	if err != nil {
		return err
	}

	if len(found) == 0 {
		err := admin.CreateTopic(ctx, p.cfg.DLQTopic, 1, p.cfg.DLQReplication)
		if err != nil && !errors.Is(err, kafka.ErrTopicExists) {
			return err
		}
	}

	p.made = true
	return nil
}

// kafkaOffset returns the offset that a record has in Kafka. Whoever has read the record has opened its bronze table, if there is one.
func (r *Runner) kafkaOffset(lake objstore.Bucket, cfg *config.Sink, rec *connectors.Record) int64 {
	t := r.Tables.Opened(lake, cfg.ProgressTable(rec.Topic))
	if t == nil {
		return rec.Offset
	}
	return rec.Offset - bronze.BaseAt(bronze.Generations(t.Cached(), rec.Topic), rec.Offset)
}
