package sourceclass

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source/views"
)

var _ class.ViewPlanner = (*connector)(nil)

// PlanViews implements class.ViewPlanner.
func (c *connector) PlanViews(ctx context.Context, n class.Node, prefix string) ([]capture.ViewPlan, error) {
	defined, tables, err := c.readViews(ctx)
	if err != nil {
		return nil, c.discreet(err)
	}

	o := views.Options{Lake: n.Lake, DefaultLake: c.defaults.LakeURL, Prefix: prefix, Connectors: map[string]map[string]string{}}
	var sinks []*config.Sink
	for _, other := range n.Cluster.Connectors() {
		o.Connectors[other.Name] = other.Config
		if s, err := config.Parse(other.Named().Config, c.defaults); err == nil { // otherwise it is no sink
			sinks = append(sinks, s)
		}
	}

	o.Silver = func(id capture.TableID) (views.Silver, error) {
		i := slices.IndexFunc(tables, func(t capture.Entry) bool { return t.ID == id })
		switch {
		case i < 0:
			return views.Silver{}, fmt.Errorf("it reads %s, which the source does not capture: check table.include.list", id)
		case tables[i].Problem != nil:
			return views.Silver{}, fmt.Errorf("it reads %s, which the source skips: %s", id, c.Scrub(tables[i].Problem.Text))
		}
		return silverOf(sinks, id, c.Options.Topic(id))
	}
	return views.Plan(ctx, defined, o)
}

// readViews returns the views of the database, and the tables that the source selects.
func (c *connector) readViews(ctx context.Context) (defined capture.Views, tables []capture.Entry, err error) {
	db, err := c.open(ctx, c.Options)
	if err != nil {
		return defined, nil, err
	}
	defer db.Close()

	lister, ok := db.(capture.ViewLister)
	if !ok {
		return defined, nil, class.Invalidf("connector %s does not read PostgreSQL, and only PostgreSQL views can be converted to gold tables: "+
			"create a connector of the class %s with the view's query in gold.query", c.Options.Name, config.GoldClass)
	}

	tables, err = db.Tables(ctx)
	if err != nil {
		return defined, nil, err
	}
	defined, err = lister.Views(ctx)
	return defined, tables, err
}

// silverOf returns the first silver table that has exactly the current rows of a table.
func silverOf(sinks []*config.Sink, id capture.TableID, topic string) (views.Silver, error) {
	err := fmt.Errorf("it reads %s, and no connector merges the topic %s into a silver table", id, topic)
	for _, s := range sinks {
		if !s.Reads(topic) || s.SilverTable(topic) == "" {
			continue
		}
		if own := s.For(topic); own.SilverDeleteMode == "hard" && own.SilverSCDType != 2 {
			return views.Silver{LakeURL: s.LakeURL, Path: s.SilverTable(topic)}, nil
		}
		err = fmt.Errorf("it reads %s, whose silver table also has deleted rows or earlier versions of rows: write a gold.query that excludes "+
			"them", id)
	}

	return views.Silver{}, err
}
