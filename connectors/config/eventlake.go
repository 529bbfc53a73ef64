package config

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/cluster/lineage"
)

// The read models of an event store: the rows as they are, and as they were.
const (
	readModels = "silver/${connector}.${table}"
	histories  = "history/${connector}.${table}"
)

// ReadModels returns the paths of the store's read models in the names of tasks. One path covers all aggregate types,
// since it depends on the event. A store without a model has none.
func (s *EventStore) ReadModels() []string {
	if s.Model == nil {
		return nil
	}
	paths := []string{ResolvePath(readModels, s.Topic, nil, s.Name)}
	if s.History {
		paths = append(paths, ResolvePath(histories, s.Topic, nil, s.Name))
	}
	return paths
}

// Sink returns the configuration for writing the events to the lake: that of a connector that reads the store's topic.
// own is the configuration of the store, and task the path of the task. Tasks of ReadModels have their own way to
// merge.
func (s *EventStore) Sink(own map[string]string, task string, d Defaults) (*Sink, error) {
	given := make(map[string]*string, len(own))
	for k, v := range own {
		given[k] = &v
	}

	model := evaluate(d.registry().Connector(EventStoreClass), given, d).get("events.model").text
	props := map[string]string{
		"name":            s.Name,
		"connector.class": LakehouseClass,
		"topics":          s.Topic,
		"lake.url":        s.LakeURL,
		"silver.path":     readModels,
	}
	if task == ResolvePath(histories, s.Topic, nil, s.Name) {
		props["silver.path"], props["silver.scd.type"] = histories, "2"
	}

	for _, def := range commitDefs(d) {
		if value, ok := own[def.Name]; ok {
			props[def.Name] = value
		}
	}

	sink, err := Parse(props, d)
	if err != nil {
		return nil, err
	}

	// What follows is no user's choice: records are as the store writes them, whatever converters the node has.
	sink.Format, sink.Raw = "events", map[string]string{"events.model": model}
	sink.KeyConverter = Converter{}
	sink.ValueConverter = Converter{}
	sink.ConsumerOverride = s.Kafka
	sink.OfEventStore = true
	sink.EventKeys = s.Keys
	sink.Versions = s.Versions
	sink.Views = map[string]string{}
	for _, name := range s.Model.Views() {
		sink.Views[ResolvePath(sink.SilverPath, s.Topic, &connectors.Source{Table: name}, s.Name)] = s.Model.Hash(name)
	}
	return sink, nil
}

// Table is a table that a connector writes.
type Table struct {
	Path string
	Kind string // bronze, events, silver
}

// Tables returns the tables of the store, which are created with the first events. own is the configuration of the
// store.
func (s *EventStore) Tables(own map[string]string, d Defaults) []Table {
	out := []Table{{s.Path, "events"}}
	if sink, err := s.Sink(own, "", d); err == nil {
		out = append(out, Table{ResolvePath(sink.BronzePath, s.Topic, nil, s.Name), "bronze"})
	}
	for _, path := range s.ReadModels() {
		for _, name := range s.Model.Tables() {
			out = append(out, Table{ResolvePath(path, s.Topic, &connectors.Source{Table: name}, s.Name), "silver"})
		}
	}

	return out
}

// Claims returns the topic and the tables of the store. own is the configuration of the store.
func (s *EventStore) Claims(own map[string]string, d Defaults) []lineage.Claim {
	out := []lineage.Claim{{
		Path:   s.Topic,
		Kind:   lineage.TopicClaim,
		Key:    "events.topic",
		WayOut: "give events.topic another value",
		Held:   "event store " + s.Name + " already writes to topic " + s.Topic,
	}}

	tables := s.Tables(own, d)
	for _, path := range s.ReadModels() {
		tables = append(tables, Table{path, lineage.SilverClaim})
	}

	for _, t := range slices.Concat(tables[1:], tables[:1]) { // the event table is last: it gives way to the store's other tables
		c := lineage.Claim{
			Lake:   s.LakeURL,
			Path:   t.Path,
			Kind:   t.Kind,
			Key:    "name",
			WayOut: "read models are named after their event store, so give the event store a different name",
		}

		switch t.Kind {
		case lineage.EventsClaim:
			c.Key = "events.path"
			c.WayOut = "give events.path another value"
			c.Patch = "events.path=${connector}/" + s.Path
			c.Held = "event store " + s.Name + " already keeps its events in " + s.Path + " of this lake"
		case lineage.BronzeClaim:
			c.Key, c.WayOut = "events.topic", "the events would be stored twice: leave topic "+s.Topic+" out of its topics, "+
				"or give its bronze.path and silver.path another value"
		}

		out = append(out, c)
	}

	return out
}
