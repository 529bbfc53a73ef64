package dbcheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/source/rowdiff"
)

const reasonUnlogged = "Debezium did not get its changes for a time"

// table is a table that Debezium captures and the sink merges.
type table struct {
	capture.Observed
	silver rowdiff.Table
	// masked names the columns that Debezium masks or truncates.
	masked []string
	record *record // guarded by Checker.mu
}

func (t table) name() string { return t.ID.String() }

// obstacle returns why the table's rows cannot be compared, or nil.
func (t table) obstacle() *capture.Finding {
	if t.Problem != nil {
		return t.Problem
	}
	return t.Unreadable
}

// survey reads the catalog, and requests a comparison of each table that is new or was altered. It returns the tables of the sink, and all
// that Debezium captures.
func (c *Checker) survey(ctx context.Context, db capture.Observer) (tables []table, captured []capture.Observed, err error) {
	c.surveying.Lock()
	defer c.surveying.Unlock()

	if c.state == nil {
		loaded, err := loadState(ctx, c.Lake, c.Sink.Name)
		if err != nil {
			return nil, nil, err
		}
		c.update(func() { c.state = loaded })
	}

	captured, err = db.Survey(ctx)
	if err != nil {
		return nil, nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	records := map[string]*record{}
	for _, o := range captured {
		if t, isMerged := c.tableOf(db.Dialect(), o); isMerged {
			t.record = c.state.observe(db, o)
			records[t.name()] = t.record
			tables = append(tables, t)
		}
	}

	refuseShared(tables)
	c.noteUnknownTypes(tables)
	c.noteRoutes(tables)
	c.state.noteNames(captured)
	c.state.Tables = records
	c.tables = tables
	return tables, captured, nil
}

// observe returns the record of a table, brought in line with the catalog.
func (s *state) observe(db capture.Database, o capture.Observed) *record {
	r := s.Tables[o.ID.String()]
	switch {
	case r == nil && len(s.Tables) == 0: // This is the first survey.
		r = &record{ComparedMs: time.Now().UnixMilli()}
		r.suspect("")
	case r == nil:
		r = &record{ComparedMs: time.Now().UnixMilli()}
		r.suspectAltered("it is new, or was renamed")
	case r.Stamp != o.Stamp || r.Created != o.Created || !slices.Equal(r.Key, o.Key):
		reason := db.Changed(r.Stamp, o.Stamp)
		r.suspectAltered(reason)
		r.failure = failure{}
		if reason != "" && r.OpaqueStamp != o.OpaqueStamp {
			r.Opaque = opaqueDoubt{AlteredMs: r.Doubt.AlteredMs}
			r.Nulls = nullTrial{}
		}
	}

	if o.Problem != nil && r.Doubt.Reason != reasonUnlogged {
		r.suspect(reasonUnlogged)
	}
	r.Stamp = o.Stamp
	r.OpaqueStamp = o.OpaqueStamp
	r.Key = o.Key
	r.Created = o.Created
	return r
}

// noteUnknownTypes doubts the tables with opaque columns when Debezium begins to send those, since their older rows have no values.
func (c *Checker) noteUnknownTypes(tables []table) {
	hasBegun := c.sendsUnknownTypes() && !c.state.SendsUnknownTypes
	c.state.SendsUnknownTypes = c.sendsUnknownTypes()

	for _, t := range tables {
		if hasBegun && len(t.Opaque) > 0 {
			t.record.suspect("")
			t.record.Nulls = nullTrial{}
		}
	}
}

// maxNames limits the names that are remembered of a table (D9). The first ones are kept, since patterns were written for those.
const maxNames = 32

// noteNames adds the present names of the tables to their former ones, and forgets the tables that are gone.
func (s *state) noteNames(captured []capture.Observed) {
	all := map[string][]string{}
	for _, o := range captured {
		names := s.Names[o.Identity]
		if !slices.Contains(names, o.ID.String()) {
			names = append(names[:min(len(names), maxNames-1)], o.ID.String())
		}
		if o.Identity != "" {
			all[o.Identity] = names
		}
	}

	s.Names = all
}

// merges reports whether the sink makes a table with the current rows of a topic.
func (c *Checker) merges(topic string) bool {
	return c.Sink.Reads(topic) && c.Sink.SilverTable(topic) != "" && !c.Sink.For(topic).Appends()
}

// tableOf adds to a table of the catalog what the properties of the sink and of Debezium say about it.
func (c *Checker) tableOf(dialect capture.Dialect, o capture.Observed) (t table, isMerged bool) {
	topic := c.Sink.Debezium.Topic(o.ID.String())
	hasSignals := o.ID.String() == c.Sink.Debezium.Get("signal.data.collection")
	if !c.merges(topic) || hasSignals {
		return table{}, false
	}

	database, schema := c.source.Namespace(dialect, o.ID)
	path := layout.Of(c.Sink, topic).TableOfSource(&connectors.Source{DB: database, Schema: schema, Table: o.ID.Name})
	t = table{Observed: o, silver: rowdiff.Table{Sink: c.Sink, Lake: c.Lake, Topic: topic, Path: path}}
	t.masked = c.alteredColumns(o)

	if err := c.refusal(t); err != nil && t.Unreadable == nil {
		t.Unreadable = &capture.Finding{Table: o.ID, Text: err.Error()}
	}
	return t, true
}

// refusalOfAll returns why nobody but Debezium can tell which rows the tables should have, or nil.
func (c *Checker) refusalOfAll() error {
	if alias := c.Sink.Debezium.UnknownTransform(); alias != "" {
		return fmt.Errorf("the transform %s of Debezium may change values or combine tables. If it changes neither topics nor rows, remove "+
			"it from debezium.transforms", alias)
	}

	if key := c.Sink.Debezium.ValueChanger(); key != "" {
		return fmt.Errorf("the %s of Debezium may change values. If they do not, remove debezium.%[1]s from the sink", key)
	}
	return nil
}

// refusal is like refusalOfAll for one table.
func (c *Checker) refusal(t table) error {
	for name := range strings.SplitSeq(c.Sink.Debezium.Get("snapshot.select.statement.overrides"), ",") {
		if strings.EqualFold(strings.ReplaceAll(strings.TrimSpace(name), `"`, ""), t.name()) {
			return errors.New("snapshot.select.statement.overrides withholds some of its rows from Kafka")
		}
	}

	if format := c.Sink.For(t.silver.Topic).Format; format != "auto" && !strings.HasPrefix(format, "debezium") {
		return fmt.Errorf("with cdc.format=%s, silver does not contain the rows of the table", format)
	}
	return c.refusalOfAll()
}

// alteredColumns returns the columns that Debezium masks or truncates.
func (c *Checker) alteredColumns(o capture.Observed) (names []string) {
	for key, list := range c.Sink.Debezium.Props {
		if !strings.HasPrefix(key, "column.mask.") && !strings.HasPrefix(key, "column.truncate.") {
			continue
		}

		for expression := range strings.SplitSeq(list, ",") {
			pattern, _ := capture.Pattern(strings.TrimSpace(expression)) // One that only Java understands may match any column.
			for _, column := range o.Columns {
				if pattern == nil || pattern.MatchString(o.ID.String()+"."+column.Name) {
					names = append(names, column.Name)
				}
			}
		}
	}

	return names
}
