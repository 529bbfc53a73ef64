package tabletask

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/reveal"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink"
)

// A name in a setting need only match a column of one of the connector's tables, and any node may merge that table. So a task that finds
// the column leaves an empty object in the lake, and one that finds neither the column nor the object raises a notice. It also
// leaves the columns that it has instead, so that the notice is about all tables, whichever task raises it.
const (
	kindUnknownName  = "column-unknown"
	otherTablesGrace = 3 * time.Second  // how long other tables may take to show the column
	foundPoll        = 30 * time.Second // how often the object is looked for while the notice stands
)

// columnNames is the hook that finds the names in a connector's settings that match no column.
// It costs nothing once each has matched.
type columnNames struct {
	run      *tableRun
	reporter notice.Reporter
	open     []*columnName
	// table and topic are those of the change that is being checked.
	table, topic string
	keys         []string // the columns of its key
	// probe decodes a record again to show what the transforms see. It is nil if they name no column.
	probe  connectors.Decoder
	shapes map[topicShapes]bool // of the rows and keys that were looked at
	// recallAt is when to look for the names that an earlier run has missed. It is zero afterwards.
	recallAt time.Time
}

type topicShapes struct {
	topic    string
	source   *connectors.Source // Rows of one shape may go to several tables, which a repair must all name.
	row, key *connectors.Shape
	skipped  bool // Rows of one shape may differ in whether they have a nested route field.
	// deleted is the row of a delete under the Iceberg sink's class. Other records may lack the field with the operation.
	deleted *connectors.Shape
}

type columnName struct {
	smt.Named
	transform bool
	// cfg has the setting, which name is the key of. They are those of a topic if that has its own value.
	cfg  *config.Sink
	name string
	// topics are those of the task that it applies to.
	topics  []string
	found   bool
	foundIn string // a topic
	// removedTopic is a topic in which it has matched, and that the connector no longer reads.
	removedTopic string
	// among holds, by table, the columns among which it was missed, until they are in the lake.
	among  map[string]missedIn
	missed bool      // in this run or an earlier one
	due    time.Time // when to look for the object
	raised int
	// graceEnds is the time until which other tables may show the column before the notice is raised.
	graceEnds time.Time
}

func (run *tableRun) columnNames() (*columnNames, error) {
	n := &columnNames{run: run, reporter: notice.Or(run.env.Notices), shapes: map[topicShapes]bool{}}
	n.recallAt = time.Now().Add(otherTablesGrace)
	chain, err := run.cfg.Chain()
	if err != nil {
		return nil, err
	}
	for _, named := range chain.Watch(n.see) {
		n.open = append(n.open, &columnName{Named: named, transform: true, cfg: run.cfg, name: named.Setting, topics: run.env.Task.Topics})
	}

	if len(n.open) > 0 {
		n.probe, err = run.env.Runner.DecoderWith(run.cfg, chain, nil)
		if err != nil {
			return nil, err
		}
	}

	if !run.hasManyTables() || len(run.cfg.Overridden()) == 0 {
		n.add(run.cfg, run.env.Task.Topics...)
	} else {
		for _, topic := range run.env.Task.Topics {
			n.add(run.cfg.ForTopics(topic), topic)
		}
	}
	n.resume()
	return n, nil
}

// beforeMerge records the matches before any row hides a value under their names. Validation would otherwise take such a name for a
// misspelt one, and not warn if its mask is removed. If the store fails, the rows do not wait for that.
func (n *columnNames) beforeMerge(ctx context.Context, batches []silver.Batch) {
	n.checkNewShapes(batches)
	n.reportIf(ctx, func(x *columnName) bool { return x.found })
}

// afterMerge raises the notices. They come later, since their repairs name the tables.
func (n *columnNames) afterMerge(ctx context.Context, _ []silver.Batch) error {
	n.report(ctx)
	return nil
}

func (n *columnNames) whenIdle(ctx context.Context, quiet []*silverTable) error {
	for _, table := range quiet {
		for _, hold := range table.holds {
			n.seeHeld(hold)
		}
	}

	n.recall(ctx)
	n.report(ctx)
	return nil
}

// seeHeld notes that a table has held a column. Excluding that needs no rebuild, so no change may ever show the name.
func (n *columnNames) seeHeld(hold hiding.Hold) {
	n.topic = hold.Topic
	for _, x := range n.open {
		isHeld := x.Column == hold.Column || slices.Contains(hold.Paths, x.Column)
		if isHeld && x.hides() && !x.transform && x.appliesTo(hold.Topic) {
			n.note(x, true, nil)
		}
	}
}

func listsColumn(c *config.Sink, setting, column string) bool {
	return slices.Contains(sink.ColumnSettings(c)[setting], column)
}

// originOf returns the configuration in which a name of c is checked. An override that extends the connector's list repeats names that
// are meant for other tables, so these are checked in the connector's.
func originOf(c *config.Sink, setting, column string) *config.Sink {
	if common := c.For(""); c.KeyName(setting) != setting && listsColumn(common, setting, column) {
		return common
	}
	return c
}

// add looks for the names in the settings of some topics.
func (n *columnNames) add(c *config.Sink, topics ...string) {
	for setting, columns := range sink.ColumnSettings(c) {
		if c.Raw[setting] == "" || c.EventKeys != nil || len(c.Views) > 0 { // an event store sets them itself
			continue
		}

		for _, column := range columns {
			origin := originOf(c, setting, column)
			x := &columnName{Setting: setting, Column: column, cfg: origin, name: origin.KeyName(setting)}
			if i := slices.IndexFunc(n.open, func(o *columnName) bool { return o.key() == x.key() }); i >= 0 {
				x = n.open[i]
			} else {
				n.open = append(n.open, x)
			}
			x.topics = append(x.topics, topics...)
		}
	}
}

// resume takes over the notices of earlier runs, and ends those about names that the configuration does not have.
func (n *columnNames) resume() {
	notice.ClearIf(n.reporter, kindUnknownName, func(k notice.Key) bool {
		if i := slices.IndexFunc(n.open, func(x *columnName) bool { return x.key() == k }); i >= 0 {
			n.open[i].missed = true
			return false
		}
		name, column, _ := strings.Cut(k.Subject, "=") // it may be for the tables of other tasks
		topic, _, _ := config.SplitOverride(name)
		c, setting := n.run.cfg.ForTopics(topic), config.PlainKey(name)
		return originOf(c, setting, column).KeyName(setting) != name || !listsColumn(c, setting, column) || isOverridden(c, setting, column)
	})
}

// isOverridden reports whether every topic of a connector has its own value of a setting, without a column.
func isOverridden(c *config.Sink, setting, column string) bool {
	lists := func(topic string) bool { return listsColumn(c.For(topic), setting, column) }
	return len(c.Topics) > 0 && !slices.ContainsFunc(c.Topics, lists)
}

func (name *columnName) key() notice.Key {
	return notice.Key{Kind: kindUnknownName, Subject: name.name + "=" + name.Column}
}

// written returns the name of the setting as the user has written it.
func (name *columnName) written() string {
	if name.name != name.Setting {
		return name.name
	}
	return name.cfg.WrittenKey(name.Setting)
}

// see notes whether a shape has a named column.
func (n *columnNames) see(named smt.Named, s *connectors.Shape) {
	for _, x := range n.open {
		if x.Named == named && x.appliesTo(n.topic) {
			n.note(x, spelling.Index(s.Names, x.Column) >= 0 || hasMember(s, x.Column), s.Names)
		}
	}
}

func (name *columnName) appliesTo(topic string) bool {
	return len(name.topics) == 0 || slices.Contains(name.topics, topic)
}

// note records that the change that is being checked has a name, or that it has some other columns instead.
func (n *columnNames) note(x *columnName, isFound bool, columns []string) {
	if isFound {
		x.found = true
		x.foundIn = n.topic
		x.due = time.Time{}
		return
	}
	if x.found || x.among[n.table].Version != 0 {
		return
	}

	if x.among == nil {
		x.among = map[string]missedIn{}
	}

	x.among[n.table] = missedIn{Version: 1, Table: n.table, Columns: append([]string{}, columns...), Keys: n.keys}
	hasOtherTables := (len(n.run.cfg.Topics) != 1 && x.name == x.Setting) || layout.SharesTopics(n.run.cfg)
	if hasOtherTables && !x.missed {
		x.graceEnds = time.Now().Add(otherTablesGrace)
	}

	x.missed = true
	x.raised = 0
	x.due = time.Time{}
}

// hasMember reports whether a path in a list of columns has matched a nested member in rows of a shape.
func hasMember(s *connectors.Shape, path string) bool {
	return slices.ContainsFunc(s.Names, func(column string) bool {
		return slices.ContainsFunc(s.Declared[column].Members, func(m connectors.Member) bool { return m.Path == path })
	})
}

// inspect checks some batches, and reports the result.
func (n *columnNames) inspect(ctx context.Context, batches []silver.Batch) {
	n.checkNewShapes(batches)
	n.report(ctx)
}

// checkNewShapes checks one change of each new shape.
func (n *columnNames) checkNewShapes(batches []silver.Batch) {
	if len(n.open) == 0 {
		return
	}

	var last topicShapes
	for _, b := range batches {
		for c := range b.Pack.Samples() {
			shapes := topicShapes{c.Record.Topic, c.Source, c.After.Shape, c.Key.Shape, c.Kind == connectors.Control, nil}
			if c.After.IsZero() && n.run.cfg.Upserts() {
				shapes.deleted = c.Before.Shape
			}
			if shapes == last || (shapes.row == nil && shapes.deleted == nil) {
				continue
			}

			last = shapes
			if n.shapes[shapes] {
				continue
			}
			if len(n.shapes) > 4096 {
				clear(n.shapes)
			}
			n.shapes[shapes] = true
			n.check(c)
		}
	}
}

func (n *columnNames) check(c *connectors.Change) {
	probed := false
	n.topic = c.Record.Topic
	n.keys = slices.Clone(n.run.cfg.For(n.topic).SilverKeys)
	if !c.Key.IsZero() {
		n.keys = append(n.keys, c.Key.Shape.Names...)
	}

	n.table = n.run.env.Task.ID.Table
	if n.run.hasManyTables() && c.Source != nil {
		n.table = layout.Of(n.run.cfg, n.topic).TableOf(c)
	}

	for _, x := range n.open {
		switch {
		case x.found:
		case x.Setting == config.AppendSplitKey:
			n.checkSplit(x, c.Record)
		case x.Setting == config.BronzeExcludeKey && n.isInRecord(x, c.Record):
			n.note(x, true, nil)
		case x.transform && !probed:
			_, _ = n.probe.Decode(nil, c.Record.Clone()) // a record that fails is a dead letter already
			probed = true
		case !x.transform && c.Kind == connectors.RowChange && !c.After.IsZero():
			n.see(x.Named, c.After.Shape)
			if !c.Key.IsZero() {
				n.see(x.Named, c.Key.Shape)
			}
		}
	}
}

func (n *columnNames) raise(ctx context.Context, x *columnName) error {
	tables, err := n.tablesWithout(ctx, x)
	if len(tables) == 0 {
		return err // a notice from before other topics or transforms were configured stays as it is
	}
	var among []string
	for _, t := range tables {
		among = append(among, t.Columns...)
	}

	among = slices.Compact(slices.Sorted(slices.Values(among)))
	corrections := n.corrections(ctx, x, tables)
	if x.hides() && x.removedTopic != "" && len(corrections[x.Column]) == 0 { // A similar column may have the same values.
		text := fmt.Sprintf("%s refers to the column %q, which only the removed topic %s has had. Keep the name if that topic may return.",
			x.written(), x.Column, x.removedTopic)
		n.reporter.Raise(notice.Notice{Key: x.key(), Standing: true, Information: true, Text: text})
		return nil
	}

	of, effect := "connector", "that name has no effect"
	if x.name != x.Setting {
		of = "topic"
	}
	if x.Setting == "silver.columns.mask" || strings.HasSuffix(x.Setting, ".fields") {
		effect = "nothing is masked for that name"
	}
	if x.Setting == "silver.keys" {
		effect = "no record has a complete key"
	}
	if x.Setting == "silver.partition.by" {
		effect = "it does not divide the rows into partitions"
	}

	text := fmt.Sprintf("%s refers to the column %q, which has not appeared in any table of the %s so far, so %s.",
		x.written(), x.Column, of, effect)
	advice := "Correct the name, then rebuild the tables that have the column to apply the setting to their existing rows."

	hasBronze := slices.ContainsFunc(x.topics, func(topic string) bool { return layout.Of(n.run.cfg, topic).HasRawRecords() })
	if hasBronze && x.hides() && x.Setting != config.BronzeExcludeKey && sink.HasProtobufFile(x.cfg) {
		advice += " If only the Protobuf file lacks the field, bronze stores its values. To remove them, add the field and erase the column."
	}

	if strings.HasSuffix(x.Setting, ".route-field") {
		text = fmt.Sprintf("%s refers to the field %q, which no record has had so far, so all records are skipped.", x.name, x.Column)
		if n.run.hasManyTables() { // No table exists yet.
			advice = "Correct the name. The tables then get the earlier records too."
			tables = nil
		}
	}

	if x.Setting == sortorder.Key {
		advice = "Correct the name. The existing rows are then sorted without a rebuild."
		tables = nil
	}

	if x.Setting == smt.TableFieldKey {
		text = fmt.Sprintf("%s refers to the field %q, which no event has had so far, so it has chosen no table.", x.name, x.Column)
		advice = "Correct the name. The new tables then get the earlier events too, and the existing ones keep their rows."
		tables = nil
	}

	if x.Setting == config.AppendSplitKey {
		text = fmt.Sprintf("%s refers to the field %q, in which no record has had an array so far, so each record is a single row.",
			x.name, x.Column)
		advice = "Correct the name, then rebuild the table to split the earlier records too."
	}

	choosesTable := strings.HasSuffix(x.Setting, ".route-field") || x.Setting == smt.TableFieldKey
	switch {
	case choosesTable && n.run.isShared():
		advice = "Correct the name. To give the tables the earlier records too, then move the offsets back with `sluice connector offsets set`."
	case x.Setting == config.AppendSplitKey && n.run.isShared():
		advice = "Correct the name. The earlier records stay single rows, because the table has no raw records."
		tables = nil
	}

	if strings.HasSuffix(x.Setting, ".cdc-field") {
		text = fmt.Sprintf("%s refers to the field %q, which no record has had so far, so it has marked no record as a delete.", x.name, x.Column)
		advice = "Correct the name, then rebuild the tables to remove the deleted rows."
		if slices.Contains(among, "_cdc") {
			advice = "DebeziumTransform and DmsTransform store the operation in _cdc.op, and their deletes are applied even without this property."
			corrections[x.Column], tables = []string{"_cdc.op"}, nil
		}
	}

	meant := slices.DeleteFunc(slices.Clone(among), func(c string) bool { return !strings.EqualFold(c, x.Column) })
	if len(meant) > 1 {
		text = fmt.Sprintf("%s refers to the column %q, which is ambiguous: it may mean %s.", x.written(), x.Column, strings.Join(meant, " or "))
	} else {
		text += " The columns include " + strings.Join(among[:min(len(among), 60)], ", ") + "."
	}
	repair := notice.Advise(n.repair(x, corrections, tables), advice)
	n.reporter.Raise(notice.Notice{Key: x.key(), Standing: true, Text: text, Repair: repair})
	return nil
}

// hides reports whether the setting masks or removes the column.
func (name *columnName) hides() bool {
	option := name.Setting[strings.LastIndexByte(name.Setting, '.')+1:]
	return slices.Contains([]string{"mask", "exclude", "blacklist", "fields"}, option)
}

// guess returns the columns of some tables that a name probably means. It never proposes to hide a column of a key.
func (name *columnName) guess(tables []missedIn) []string {
	var among, keys []string
	for _, t := range tables {
		among = append(among, t.Columns...)
		keys = append(keys, t.Keys...)
	}

	among = slices.Compact(slices.Sorted(slices.Values(among)))
	meant := slices.DeleteFunc(slices.Clone(among), func(c string) bool { return !strings.EqualFold(c, name.Column) })
	if nearest := sink.SimilarColumn(name.Column, among); len(meant) == 0 && nearest != "" {
		meant = []string{nearest}
	}
	return slices.DeleteFunc(meant, func(c string) bool { return name.hides() && spelling.Index(keys, c) >= 0 })
}

// corrections returns the guesses for all unknown names in the setting of x. A repair replaces the whole list, so one that corrected only
// its own name would undo the others.
func (n *columnNames) corrections(ctx context.Context, x *columnName, tables []missedIn) map[string][]string {
	meant := map[string][]string{x.Column: x.guess(tables)}
	for _, other := range n.open {
		isMissedSibling := other != x && other.name == x.name && other.missed && !other.found
		if !isMissedSibling {
			continue
		}
		if guess := other.guess(tables); len(guess) > 0 && errors.Is(n.foundElsewhere(ctx, other), objstore.ErrNotFound) {
			meant[other.Column] = guess
		}
	}

	return meant
}

// maxRebuilds limits the tables that one repair names.
const maxRebuilds = 10

// repair returns the commands that replace a name by those that it probably means, and rebuild the tables that have them. Without a
// guess the commands are comments.
func (n *columnNames) repair(x *columnName, corrections map[string][]string, tables []missedIn) string {
	meant := corrections[x.Column]
	replacement := func(unknown string) string { return cmp.Or(strings.Join(corrections[unknown], ","), "COLUMN") }
	values := strings.Split(x.cfg.Raw[x.Setting], ",")
	for i, v := range values {
		entry := strings.TrimSpace(v)
		from, to, _ := strings.Cut(entry, ":")
		timeColumn, _ := period.Source(entry)
		sorted := sortorder.ParseEntry(entry).Name

		if _, unknown := corrections[entry]; unknown {
			values[i] = replacement(entry)
		} else if _, unknown := corrections[timeColumn]; unknown {
			values[i] = strings.Replace(entry, "("+timeColumn, "("+replacement(timeColumn), 1)
		} else if _, unknown := corrections[from]; unknown {
			values[i] = replacement(from) + ":" + to
		} else if _, unknown := corrections[sorted]; unknown && x.Setting == sortorder.Key {
			values[i] = replacement(sorted) + entry[len(sorted):]
		}
	}

	settings := []string{x.written() + "=" + strings.Join(values, ",")}
	if x.name != x.Setting {
		settings = x.cfg.Settings(x.Setting, strings.Join(values, ","))
	}
	if config.HidingOf(x.Setting) != config.HidesListed { // A hidden name that has never matched can be replaced without a confirmation.
		settings = reveal.Confirmed(x.cfg.Raw, settings...)
	}

	lines := []string{notice.Command(append([]string{"sluice", "connector", "put", n.run.cfg.Name, "--patch"}, settings...)...)}
	for _, t := range tables {
		has := slices.ContainsFunc(meant, func(c string) bool { return slices.Contains(t.Columns, c) })
		if (has || len(meant) == 0) && len(lines) <= maxRebuilds {
			lines = append(lines, notice.Rebuild(n.run.lake.URL(), t.Table, n.run.cfg.Name))
		}
	}

	if len(meant) == 0 && len(tables) == 0 {
		return "# Replace COLUMN with the correct name:\n# " + lines[0]
	}
	if len(meant) == 0 {
		return "# Replace COLUMN with the correct name, and rebuild the table that has it:\n# " + strings.Join(lines, "\n# ")
	}
	return strings.Join(lines, "\n")
}
