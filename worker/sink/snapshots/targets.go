package snapshots

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
)

// This file relates the tables of the database to topics and silver tables.

// nameOf returns the name of a table in signals and notifications. MySQL has no schemas.
func nameOf(database, schema, table string) string { return cmp.Or(schema, database) + "." + table }

// targetsIn returns the tables of the Debezium connector that a topic has delivered.
func (l *Loop) targetsIn(ctx context.Context, topic string) (found []target, err error) {
	if cached, ok := l.targets[topic]; ok {
		return cached, nil
	}

	records, err := l.progressTable(ctx, topic)
	if err != nil {
		return nil, err
	}

	for _, path := range layout.Of(l.Sink, topic).TablesIn(records) {
		names, err := l.sourcesOf(ctx, path, topic)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			found = append(found, target{Name: name, Topic: topic, Path: path})
		}
	}

	l.targets[topic] = found
	return found, nil
}

// sourcesOf returns the names of the tables whose rows a silver table gets from a topic.
func (l *Loop) sourcesOf(ctx context.Context, path, topic string) (names []string, err error) {
	table, err := layout.In(ctx, l.Lake)(path)
	var keys []string
	if table != nil {
		keys, err = admin.SourceTables(ctx, table)
	}
	if err != nil {
		return nil, err
	}

	for _, key := range keys {
		parts := strings.Split(key, "\x00") // as record.TableKey joins them
		if len(parts) != 4 || parts[0] != l.debezium.TopicPrefix || parts[3] == topic {
			continue
		}
		if name := nameOf(parts[1], parts[2], parts[3]); len(keys) == 1 || l.debezium.Topic(name) == topic {
			names = append(names, name)
		}
	}

	// A table without rows does not know its source, nor does one with flattened events. But the name of the topic usually shows it.
	isFlattened := len(keys) == 1 && len(names) == 0 && len(l.debezium.Flatteners()) > 0 && l.debezium.UnknownTransform() == ""
	if schema, name, ok := l.debezium.TableIn(topic); ok && (len(keys) == 0 || isFlattened) {
		names = append(names, schema+"."+name)
	}
	return names, nil
}

// targetsAt returns the tables behind a topic, or behind the path of a table in the lake.
func (l *Loop) targetsAt(ctx context.Context, place string) (found []target, err error) {
	for _, topic := range l.topics() {
		isWholeTopic := place == topic || place == l.Sink.ProgressTable(topic) || place == l.Sink.SilverTable(topic)
		if !isWholeTopic && !config.PathMatches(l.Sink.SilverTable(topic), place) {
			continue
		}

		all, err := l.targetsIn(ctx, topic)
		if err != nil {
			return nil, err
		}
		for _, t := range all {
			if isWholeTopic || t.Path == place {
				found = append(found, t)
			}
		}
	}

	return found, nil
}

// targetsNamed returns the table with a name, or nothing if the sink would not get its rows.
func (l *Loop) targetsNamed(ctx context.Context, name string) ([]target, error) {
	usual := l.debezium.Topic(name)
	topics := l.topics()
	if slices.Contains(topics, usual) {
		topics = []string{usual}
	}

	for _, topic := range topics {
		all, err := l.targetsIn(ctx, topic)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, func(t target) bool { return t.Name == name }); i >= 0 {
			return all[i : i+1], nil
		}
	}

	if l.Sink.Reads(usual) && strings.Contains(name, ".") {
		return []target{{Name: name, Topic: usual}}, nil
	}
	return nil, nil
}

// topics returns the names of the sink's topics that exist.
func (l *Loop) topics() (names []string) {
	for _, t := range l.Cluster.Topics(l.Sink.Name) {
		names = append(names, t.Name)
	}
	return names
}

// hasOwnTopic reports whether the topic alone shows that the rows of a snapshot reach a table. Under load, those from MySQL can have the
// name of another table.
func (l *Loop) hasOwnTopic(t target) bool {
	return l.debezium.Router == nil && t.Topic == l.debezium.Topic(t.Name) && !layout.Of(l.Sink, t.Topic).HasManyTables()
}

// withPath looks for the silver table of a target that had none when it was found. An earlier snapshot may have created it since.
func (l *Loop) withPath(ctx context.Context, t target) (target, error) {
	if t.Path != "" {
		return t, nil
	}

	found, err := l.targetsNamed(ctx, t.Name)
	if len(found) == 0 {
		return t, err
	}
	return found[0], nil
}
