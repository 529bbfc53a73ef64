// Package takeover lets an appended table continue the table of another writer (silver.continue), such as Iceberg's sink for Kafka
// Connect.
//
// If that writer has stored a partition's records up to offset 499, Sluice copies its files into a new silver table, and reads Kafka from
// offset 500. This is called the switch. The new table records where it came from, and those offsets, in a lakeformat.Takeover. DESIGN.md
// lists the steps.
//
// Each new silver table stores an *origin*, which describes the old table and has the *starts*, the offsets at the switch.
package takeover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/layout"
)

// refusal is a reason not to continue a table that only the user can remove.
type refusal struct {
	reason string
	// needsOffsets means that it ends once the user has set the offsets, for which the connector must exist.
	needsOffsets bool
}

// Error implements error.
func (r *refusal) Error() string { return r.reason }

func refusef(format string, args ...any) error { return &refusal{reason: fmt.Sprintf(format, args...)} }

func isRefusal(err error) bool {
	_, refused := errors.AsType[*refusal](err)
	_, unsupported := errors.AsType[foreign.Unsupported](err)
	return refused || unsupported
}

// Sink is the configuration of a sink, and the node's limits for it.
type Sink struct {
	Config   *config.Sink
	Defaults config.Defaults
}

// handover is the switch from the old writer to the silver tables of one table task.
type handover struct {
	cfg    *config.Sink
	topics []string
	lake   objstore.Bucket
	kafka  *kafka.Client
	stores *openStores
	// moved tells the task's watchdog of progress.
	moved func()
}

func newHandover(s Sink, topics []string, lake objstore.Bucket, client *kafka.Client) *handover {
	stores := &openStores{lakeURL: s.Config.LakeURL, defaults: s.Defaults}
	return &handover{cfg: s.Config.ForTopics(topics...), topics: topics, lake: lake, kafka: client, stores: stores, moved: func() {}}
}

// progress says how far a switch has come. Its only state is the silver tables, each of which appears with all its rows in one commit.
//
// For example, a task that continues clicks and views is killed after it has created clicks. The origin of clicks lists both tables, so the
// next task finds views pending, and knows the offsets that it must match.
type progress struct {
	// origin is that of a table which was created. It is nil if there is none.
	origin *lakeformat.Takeover
	// pending has the paths of the tables that may remain to be created, and taken those that Sluice has created without an old table.
	pending, taken []string
}

func (p progress) isComplete() bool { return p.origin != nil && len(p.pending) == 0 }

// describe returns sentences about the tables that were created. They must suit both a new connector and the one that has made the copy,
// because sluice connector create asks for them when its connector already exists.
func (p progress) describe() string {
	copied := slices.DeleteFunc(slices.Clone(p.origin.Tables), func(path string) bool { return slices.Contains(p.pending, path) })
	return fmt.Sprintf("The old rows have already been copied to %s, at the offsets %s. The connector goes on with that copy, and does not "+
		"copy them again. If you want a new copy, first take all steps in docs/migrating.md#undo-the-cutover, including sluice table drop.",
		strings.Join(copied, ", "), offsets{topics: p.origin.Topics})
}

// tablesOf returns the paths of the silver tables of a topic that may continue others.
func tablesOf(cfg *config.Sink, topic string) []string {
	paths := cfg.IcebergTables()
	if len(paths) == 0 {
		paths = layout.Of(cfg, topic).TablesIn(nil)
	}
	return paths
}

// readProgress reads the progress of the switch in which a topic takes part.
func readProgress(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic string) (p progress, _ error) {
	for _, path := range tablesOf(cfg, topic) {
		t, err := delta.Open(ctx, lake, path)
		if errors.Is(err, delta.ErrNotTable) {
			p.pending = append(p.pending, path)
			continue
		}
		if err != nil {
			return p, err
		}

		origin, err := lakeformat.TakeoverOf(t.Cached().Metadata.Configuration)
		if err != nil {
			return p, fmt.Errorf("%s: %w", path, err)
		}
		if origin == nil {
			p.taken = append(p.taken, path)
		} else {
			p.origin = origin
		}
	}

	if p.origin != nil { // The others had no old table, or were added to the configuration later.
		p.pending = slices.DeleteFunc(p.pending, func(path string) bool { return !slices.Contains(p.origin.Tables, path) })
	}
	return p, nil
}

// Starts returns the offsets at which the old writer of a topic has stopped, or nil if no table continues it yet. Earlier records must not
// be read, since their rows cannot be told from new ones.
func Starts(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic string) (map[int32]int64, error) {
	p, err := readProgress(ctx, lake, cfg, topic)
	if err != nil {
		return nil, err
	}
	if p.origin == nil {
		return nil, nil
	}
	return p.origin.Topics[topic].Offsets, nil
}

// Check returns what would happen to the tables that some topics feed, and any reason to refuse. It changes nothing. What it cannot check
// before ctx ends is left to the task.
func (s Sink) Check(ctx context.Context, lake objstore.Bucket, client *kafka.Client, topics []string) (out []config.Problem) {
	h := newHandover(s, topics, lake, client)
	defer h.stores.close()

	cfg := h.cfg
	add := func(text string, isNote bool) {
		out = append(out, config.Problem{Key: cfg.KeyName(config.ContinueKey), Reason: cfg.Reword(text), Note: isNote})
	}

	p, err := readProgress(ctx, lake, cfg, topics[0])
	if err != nil { // A lake that is down must not prevent changes.
		add("The tables of "+topics[0]+" could not be read, or not in time. Their task checks them before it changes anything.", true)
		return out
	}

	if p.origin != nil {
		add(p.describe(), true)
	}
	if p.isComplete() {
		return out
	}

	plan, err := h.survey(ctx, p)
	problems := reasonsIn(err)
	if err := h.checkFiles(ctx, plan.tables); err != nil {
		problems = append(problems, err)
	}

	if len(plan.tables) > 0 {
		add(plan.describe(), true)
	}

	// A note does not reject the configuration. Missing offsets must be a note, since they can be set only once the connector exists.
	isLate := false
	for _, err := range problems {
		r, _ := errors.AsType[*refusal](err)
		switch {
		case r != nil && r.needsOffsets:
			add("The connector will not start yet, because "+err.Error()+".", true)
		case ctx.Err() != nil && !isRefusal(err):
			isLate = true
		default:
			add(err.Error(), false)
		}
	}

	if isLate {
		add("Not everything could be checked in time. The table's task checks the rest before it changes anything.", true)
	}
	return out
}

// reasonsIn returns the errors that a survey has joined.
func reasonsIn(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	if err == nil {
		return nil
	}
	return []error{err}
}

// describe returns sentences about the files to copy, and about the offsets if they are known.
func (p plan) describe() string {
	var sentences []string
	for _, t := range p.tables {
		var size int64
		for _, f := range t.files {
			size += f.Size
		}
		sentences = append(sentences, fmt.Sprintf("Sluice copies %d files (%d bytes) of %s to %s.", len(t.files), size, t.name, t.path))
		if batch, isOfSpark := t.sparkBatch(); isOfSpark {
			sentences = append(sentences, fmt.Sprintf("They end with Spark's batch %d.", batch))
		}
		sentences = append(sentences, t.differences()...)
	}

	if p.offsets.topics != nil {
		sentences = append(sentences, fmt.Sprintf("It continues at %s: %s.", p.offsets.source, p.offsets))
	}
	return strings.Join(sentences, " ")
}

// differences returns sentences about what goes beyond a copy of the files under the configured settings.
func (t *oldTable) differences() (sentences []string) {
	if n := t.rewrites.Load(); n > 0 {
		sentences = append(sentences, fmt.Sprintf("It rewrites %d of them, which have earlier columns, names, types or partitions. If a column "+
			"was dropped, its values are left out.", n))
	}
	if t.iceberg != nil {
		sentences = append(sentences, t.iceberg.Differences...)
	}

	if entries := t.origin.Inherited.Partitions; len(entries) > 0 {
		sentences = append(sentences, "The table stays partitioned by "+strings.Join(entries, ", ")+".")
	}
	if entries := t.origin.Inherited.SortBy; len(entries) > 0 {
		sentences = append(sentences, "The table keeps the sort order "+strings.Join(entries, ", ")+", which Sluice applies in the background.")
	}

	for _, g := range t.origin.Inherited.Generated {
		sentences = append(sentences, fmt.Sprintf("The generated column %s is computed from %s, with UTC as the time zone.", g.Column, g.Source))
	}
	return sentences
}
