package sink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/layout"
)

// With a path such as silver/${table}, any topic may have rows for any table, so one task must merge them all. This file warns of that.

// sharedTaskWarnings returns a warning for each such task with several topics. Only a full validation repeats it for a task that exists.
func (r *review) sharedTaskWarnings(ctx context.Context) (warnings []config.Problem) {
	for _, path := range slices.Sorted(maps.Keys(r.byPath)) {
		topics := slices.DeleteFunc(slices.Clone(r.byPath[path]), func(topic string) bool {
			of := layout.Of(r.Sink, topic) // Without bronze, the partition tasks write the rows, on all nodes.
			return !of.HasManyTables() || !of.HasRawRecords() || r.Debezium.IsControlTopic(topic)
		})

		isGrowing := slices.ContainsFunc(topics, func(topic string) bool { return !r.hasWritten(topic) })
		if len(topics) > 1 && (isGrowing || config.MayConnect(ctx)) {
			text := fmt.Sprintf("%d topics share one task, and so one node, because each record chooses its table in %s.", len(topics), path)
			warnings = append(warnings, warning(apitypes.EffectSharedTask, text+r.sharedTaskAdvice(ctx, path)))
		}
	}

	return warnings
}

// sharedTaskAdvice returns the sentences to append that say how the tables of a path can get their own tasks, if they can.
func (r *review) sharedTaskAdvice(ctx context.Context, path string) string {
	if r.lake == nil || !slices.ContainsFunc(r.byPath[path], r.isFromDebezium) {
		return ""
	}

	fed, err := r.fedTables(ctx, r.byPath[path])
	switch {
	case err != nil:
		return " Their tables could not be listed in time. If a table has a Debezium topic of its own, " +
			config.OverrideKey("TOPIC", "silver.path") + "=EXISTING_PATH gives it a task."
	case r.old == nil && len(fed) == 0:
		return r.routerAdvice(path)
	}
	return r.overrideAdvice(path, fed)
}

// isFromDebezium reports whether a topic is declared as Debezium's, or has a name like PREFIX.SCHEMA.TABLE while its format is detected.
func (r *review) isFromDebezium(topic string) bool {
	own := r.For(topic)
	return !own.Upserts() && (own.Format == "debezium" || (own.Format == "auto" && strings.Count(topic, ".") >= 2))
}

// fedTables returns the tables of those among some topics that have fed any.
func (r *review) fedTables(ctx context.Context, topics []string) (map[string][]string, error) {
	var mu sync.Mutex
	fed := map[string][]string{}
	errs := guard.Each(topics, layout.TablesAtOnce, func(topic string) error {
		progress, err := layout.Through(ctx, r.lake, r.progress.Open)(r.ProgressTable(topic))

		mu.Lock()
		defer mu.Unlock()
		if tables := layout.Of(r.Sink, topic).PossibleTablesIn(progress); len(tables) > 0 {
			fed[topic] = tables
		}
		return err
	})
	return fed, errors.Join(errs...)
}

// routerAdvice is for a new sink. The router comes last, so that the predicates of other transforms still see the names in Kafka.
func (r *review) routerAdvice(path string) string {
	const condition = " If each topic has one table and is named after it, "

	byTopic := strings.ReplaceAll(r.SilverPath, "${table}", "${topic}")
	isSpecial := func(topic string) bool {
		own := r.For(topic)
		seesTopic := strings.Contains(own.SilverFilter+own.SilverColumnsComputed, "topic")
		return seesTopic || own.SilverPath != r.SilverPath || r.SilverTopic(topic) != topic
	}
	if strings.Contains(byTopic, "${schema}") || strings.Contains(byTopic, "${database}") || len(r.byPath) > 1 ||
		slices.ContainsFunc(r.byPath[path], isSpecial) {
		return condition + "a silver.path with only ${topic} gives each table a task, but another name."
	}

	transforms := strings.Join(append(approval.Entries(r.Raw["transforms"]), "tableOfTopic"), ",")
	return condition + "create the sink with these properties, which give the same names and a task for each table: `" +
		notice.Command("silver.path="+byTopic, "transforms="+transforms, "transforms.tableOfTopic.type=RegexRouter",
			`transforms.tableOfTopic.regex=.*[.]([^.]+)`, "transforms.tableOfTopic.replacement=$1") + "`"
}

// overrideAdvice is for existing tables. A table can leave the task only with all its topics, and only if these will feed no other one.
func (r *review) overrideAdvice(path string, fed map[string][]string) string {
	mustStay := map[string]bool{}
	for topic, tables := range fed {
		namesake := strings.ReplaceAll(path, "${table}", topic[strings.LastIndexByte(topic, '.')+1:])
		for _, table := range tables {
			mustStay[table] = mustStay[table] || len(tables) > 1 || !r.isFromDebezium(topic) || !config.PathMatches(namesake, table)
		}
	}

	var words []string
	for _, topic := range slices.Sorted(maps.Keys(fed)) {
		if table := fed[topic][0]; !mustStay[table] {
			words = append(words, config.OverrideKey(topic, "silver.path")+"="+table)
		}
	}

	if len(words) == 0 {
		return ""
	}
	return " To give the topics that have fed one table their own tasks, without a rebuild, run `" +
		notice.Command(append([]string{"sluice", "connector", "put", r.Name, "--patch"}, words...)...) + "`"
}
