package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
)

// scope holds the tables that the events of an erasure may have reached. It is found in the lake and not in configurations, so it includes
// tables whose connector is gone or writes elsewhere.
type scope struct {
	topics  []string
	bronze  []*delta.Table
	letters *delta.Table // nil if there is none
	silver  []*delta.Table
	gold    []*delta.Table // each after its sources
	// siblings are the silver tables that are left out because they have other events of the topics.
	siblings []*delta.Table
	// otherNames are the tables that may have the same rows, because the source table was renamed.
	otherNames []otherName
	// lookalikes are the tables for which only their rows can show that.
	lookalikes []otherName
	// otherTables are the remaining silver tables. Only the erasure of a column has them.
	otherTables []fedTable
	// offsets are the lake's tables without rows, which sinks without bronze have in its place.
	offsets []*delta.Table
	// unread are the tables that the erasure cannot open or cannot clean completely, with the reasons.
	unread []string
	// allTopics has the bronze tables of all topics in the lake.
	allTopics map[string][]*delta.Table
}

// findScope finds the tables of the job's order.
func (j *job) findScope(ctx context.Context) (*scope, error) {
	sc := &scope{allTopics: map[string][]*delta.Table{}}
	all, err := sc.open(ctx, j)
	if err != nil {
		return nil, err
	}

	own := all[j.receipt.Table]
	if !j.receipt.tidies() {
		err = sc.addFed(ctx, j, all)
	} else if own != nil {
		sc.silver = append(sc.silver, own)
	}

	if err == nil && !j.receipt.byKey() && !j.receipt.tidies() {
		err = sc.keepOwnTopics(ctx, j.Node, own)
	}
	if err != nil {
		return nil, err
	}
	if j.receipt.Column != "" {
		sc.otherTables = sc.findOtherTables(all)
	}

	sc.addGold(all)
	return sc, nil
}

// open opens the tables of the lake, except those that are built beside another.
func (sc *scope) open(ctx context.Context, j *job) (map[string]*delta.Table, error) {
	paths, closed, err := delta.Find(ctx, j.lake, "")
	if err != nil {
		return nil, fmt.Errorf("look for the tables of %s: %w", j.lake.URL(), err)
	}
	for _, folder := range closed {
		sc.unread = append(sc.unread, folder+", which this node has no permission to read")
	}

	all := map[string]*delta.Table{}
	for _, path := range paths {
		if isBeside(path[strings.LastIndexByte(path, '/')+1:]) && slices.Contains(paths, path[:max(strings.LastIndexByte(path, '/'), 0)]) {
			continue
		}

		t, err := delta.Open(ctx, j.lake, path)
		_, corrupt := errors.AsType[*delta.CorruptError](err)
		_, unsupported := errors.AsType[*delta.UnsupportedError](err)
		switch {
		case errors.Is(err, delta.ErrNotTable):
		case corrupt, unsupported, errors.Is(err, delta.ErrGap):
			sc.unread = append(sc.unread, path+", whose log cannot be read")
		case err != nil:
			return nil, err
		case lakeformat.IsOffsets(path):
			sc.offsets = append(sc.offsets, t)
		default:
			all[path] = t
			for _, topic := range bronze.Topics(t.Cached()) {
				sc.allTopics[topic] = append(sc.allTopics[topic], t)
			}
		}
	}

	return all, nil
}

// isBeside reports whether a folder in that of a silver table is for a rebuild or a preview.
func isBeside(folder string) bool {
	_, isRebuild := lakeformat.RebuildID(folder)
	return isRebuild || strings.HasPrefix(folder, "preview-")
}

// addFed adds the bronze tables of the topics of the job's table, the dead letters, and the silver tables of these topics.
func (sc *scope) addFed(ctx context.Context, j *job, all map[string]*delta.Table) error {
	own := all[j.receipt.Table]
	if own == nil && j.order.Found == nil {
		return refusal{fmt.Errorf("there is no longer a table %s", j.receipt.Table)}
	}
	var inputs map[string]int64
	if own != nil {
		_, inputs, _ = silver.MergedVersions(own.Cached())
		sc.topics = directTopics(own)
	}

	var err error
	sc.otherNames, err = findOtherNames(ctx, j.lake, all, own)
	if err != nil {
		return err
	}

	inputs = maps.Clone(inputs)
	for _, name := range sc.otherNames {
		if name.followed {
			inputs[name.bronze.Path()] = 0
		}
	}

	var numbers []int64
	var compared []*delta.Snapshot // records are known by their offsets, so these must mean the same in all bronze tables
	for path := range inputs {
		if t := all[path]; t != nil {
			sc.topics, numbers = append(sc.topics, bronze.Topics(t.Cached())...), append(numbers, bronze.TopicNumbers(t.Cached())...)
			compared = append(compared, t.Cached())
		}
	}

	if j.order.Found != nil {
		sc.topics = slices.AppendSeq(sc.topics, maps.Keys(j.order.Found.Ends))
	}

	slices.Sort(sc.topics)
	sc.topics = slices.Compact(sc.topics)
	paths, fed := slices.Sorted(maps.Keys(all)), map[string]bool{}
	for _, path := range paths {
		s := all[path].Cached()
		if _, isGold := gold.Writer(s); isGold || !overlap(bronze.Topics(s), sc.topics) {
			continue
		}
		if theirs := bronze.TopicNumbers(s); len(theirs) > 0 && len(numbers) > 0 && !overlap(theirs, numbers) {
			sc.unread = append(sc.unread, path+", which comes from a different topic with the same name")
			continue
		}
		if !has(inputs, path) && slices.ContainsFunc(compared, func(other *delta.Snapshot) bool { return !bronze.SameGenerations(s, other) }) {
			sc.unread = append(sc.unread, path+", which now reads a different topic with the same name")
			continue
		}

		compared = append(compared, s)
		sc.bronze, fed[path] = append(sc.bronze, all[path]), true
	}

	for _, path := range paths {
		_, from, _ := silver.MergedVersions(all[path].Cached())
		isFed := slices.ContainsFunc(slices.Collect(maps.Keys(from)), func(f string) bool { return fed[f] || has(inputs, f) })
		if all[path] == own || isFed || overlap(directTopics(all[path]), sc.topics) {
			sc.silver = append(sc.silver, all[path])
		}
	}

	if own != nil {
		sc.lookalikes = sc.findLookalikes(all, own)
	}
	sc.letters = all[deadletter.Path]
	return sc.dropUnrelated(ctx, j.Node, own)
}

// addGold adds the gold tables that read tables of the scope, or once did.
func (sc *scope) addGold(all map[string]*delta.Table) {
	reached := slices.Concat(sc.bronze, sc.silver)
	if sc.letters != nil {
		reached = append(reached, sc.letters)
	}
	reads := func(g, source *delta.Table) bool {
		writer, ok := gold.Writer(g.Cached())
		_, read := g.Cached().Txn(gold.AppID(writer, source.Path()))
		return ok && read
	}

	var left []*delta.Table
	for i := 0; i < len(reached); i++ {
		for _, path := range slices.Sorted(maps.Keys(all)) {
			if g := all[path]; reads(g, reached[i]) && !slices.Contains(reached, g) {
				reached, left = append(reached, g), append(left, g)
			}
		}
	}

	for len(left) > 0 {
		i := slices.IndexFunc(left, func(g *delta.Table) bool {
			return !slices.ContainsFunc(left, func(source *delta.Table) bool { return has(gold.Sources(g.Cached()), source.Path()) })
		})
		i = max(i, 0) // tables that read each other have no order
		sc.gold, left = append(sc.gold, left[i]), slices.Delete(left, i, i+1)
	}
}

// hasExpiredBronze reports whether retention has removed records of the scope's topics.
func (sc *scope) hasExpiredBronze() bool {
	return slices.ContainsFunc(sc.bronze, func(t *delta.Table) bool {
		return slices.ContainsFunc(sc.topics, func(topic string) bool { return len(bronze.Begins(t.Cached(), topic)) > 0 })
	})
}

func overlap[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(x T) bool { return slices.Contains(b, x) })
}

func has[K comparable, V any](m map[K]V, k K) bool {
	_, ok := m[k]
	return ok
}

// keepOwnTopics leaves out the topics that only share a bronze table or a task with those of a silver table, and the tables that are
// made of them. Their events may have columns with the same names.
func (sc *scope) keepOwnTopics(ctx context.Context, node Node, own *delta.Table) error {
	if own == nil {
		return nil
	}
	all := sc.topics
	ours, err := madeOf(ctx, own)
	if err != nil || len(ours) == 0 || !isSubset(ours, all) {
		return err
	}

	cfg, _, err := node.Reading(own.Cached())
	if err != nil {
		return err
	}

	sc.topics = slices.DeleteFunc(slices.Clone(all), func(topic string) bool {
		willFeed := cfg.Reads(topic) && cfg.SilverTable(topic) == own.Path()
		return !slices.Contains(ours, topic) && !sc.isFormerTopic(topic) && !willFeed
	})

	sc.bronze = slices.DeleteFunc(sc.bronze, func(t *delta.Table) bool { return !overlap(bronze.Topics(t.Cached()), sc.topics) })
	var related []*delta.Table
	for _, t := range sc.silver {
		theirs, err := madeOf(ctx, t)
		if err != nil {
			return err
		}
		if len(theirs) == 0 || overlap(theirs, sc.topics) {
			related = append(related, t)
		}
	}

	sc.silver = related
	return nil
}
