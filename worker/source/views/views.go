// Package views plans gold tables for the views of a PostgreSQL database. It translates the names in their definitions to those of the
// lake, and binds each query to find out whether Sluice can keep it. It reads no rows, and changes nothing.
package views

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sys/spill"
)

// Silver is the location of the table that has the rows of a database's table.
type Silver struct{ LakeURL, Path string }

// Options describe the cluster in which the views are to be kept.
type Options struct {
	// Silver returns the silver table of a table. Its error says why a view cannot read that table.
	Silver func(capture.TableID) (Silver, error)
	// Lake opens a lake. DefaultLake is the URL of the one that a connector uses unless it names another.
	Lake        func(ctx context.Context, url string) (objstore.Bucket, error)
	DefaultLake string
	// Connectors has the configurations of the existing connectors by name.
	Connectors map[string]map[string]string
	// Prefix comes before the name of each connector.
	Prefix string
}

// Plan returns a plan for each view. A view comes after those that it reads. Only failures of the lake are errors.
func Plan(ctx context.Context, views capture.Views, o Options) ([]capture.ViewPlan, error) {
	p := &planner{
		Options:  o,
		database: views,
		views:    map[capture.TableID]*view{},
		names:    map[string]string{},
		results:  mem.New("views"),
	}

	for _, v := range views.All {
		p.views[idOf(v)] = &view{View: v}
	}
	for _, v := range views.All {
		if err := p.visit(ctx, p.views[idOf(v)]); err != nil {
			return nil, err
		}
	}

	return p.plans, nil
}

func idOf(v capture.View) capture.TableID { return capture.TableID{Schema: v.Schema, Name: v.Name} }

type planner struct {
	Options
	database capture.Views
	views    map[capture.TableID]*view
	names    map[string]string // the views by the names of their connectors, in lower case
	// results has an empty table at the path of each planned gold table, so that a view on views can be bound before they exist.
	results objstore.Bucket
	plans   []capture.ViewPlan
}

// view is a view with what is known about its gold table.
type view struct {
	capture.View
	visited bool
	plan    capture.ViewPlan // its Table is empty unless the view can be kept
	lakeURL string
	columns schema.Schema
}

// problem is the reason why a view cannot be kept.
type problem struct{ error }

func problemf(format string, args ...any) error { return problem{fmt.Errorf(format, args...)} }

// visit plans a view, after those that it reads.
func (p *planner) visit(ctx context.Context, v *view) error {
	if v.visited {
		return nil
	}

	v.visited = true
	name := v.Schema + "." + v.Name
	plan, err := p.plan(ctx, v)
	if _, isProblem := errors.AsType[problem](err); isProblem || sql.AtFault(err) || errors.Is(err, delta.ErrNotTable) {
		plan = capture.ViewPlan{Problem: err.Error()}
	} else if err != nil {
		return fmt.Errorf("checking view %s: %w", name, err)
	}

	plan.View, plan.Materialized = name, v.Materialized
	v.plan = plan
	p.plans = append(p.plans, plan)
	return nil
}

func (p *planner) plan(ctx context.Context, v *view) (plan capture.ViewPlan, err error) {
	query, err := syntax.ReplaceTypes(strings.TrimSuffix(strings.TrimSpace(v.Definition), ";"), p.database.Domains)
	if err != nil {
		return plan, err
	}

	query, err = syntax.ReplaceTables(query, func(name []string) (string, error) { return p.replacement(ctx, v, name, &plan) })
	if err != nil {
		return plan, err
	}
	if err := sql.CheckKept(query); err != nil {
		return plan, err
	}

	costs, err := p.bind(ctx, v, query)
	if err != nil {
		return plan, err
	}
	if len(costs) > 0 {
		warn(&plan, "An update can take more work than the number of changed rows suggests. "+strings.Join(costs, " "))
	}

	plan.Config = map[string]string{"connector.class": config.GoldClass, "gold.query": query, config.GoldDialectKey: string(sql.Postgres)}
	if v.lakeURL != p.DefaultLake {
		plan.Config["lake.url"] = v.lakeURL
	}
	if err := p.name(v, &plan); err != nil {
		return plan, err
	}

	_, err = delta.Create(ctx, p.results, plan.Table, delta.CreateOptions{Schema: v.columns})
	if err != nil {
		return plan, problemf("its columns cannot be stored in a table: %w", err)
	}
	return plan, nil
}

// replacement returns what the gold table of v reads instead of a table or a view of the database.
func (p *planner) replacement(ctx context.Context, v *view, name []string, plan *capture.ViewPlan) (string, error) {
	if len(name) != 2 || name[0] == "information_schema" {
		return "", problemf("it reads %s of the system catalog, which is not in the lake", strings.Join(name, "."))
	}

	id := capture.TableID{Schema: name[0], Name: name[1]}
	other := p.views[id]
	if other == nil {
		if filled, isParent := p.database.Parents[id]; filled {
			return "", problemf("it reads %s, whose silver table does not contain the rows of the tables that inherit from it: write a UNION ALL "+
				"of them", id)
		} else if isParent {
			warn(plan, fmt.Sprintf("The tables that inherit from %s are empty now. Rows that are added to them will be missing.", id))
		}

		silver, err := p.Silver(id)
		if err != nil {
			return "", problem{err}
		}
		return sql.NameOf(silver.Path), v.readsLake(silver.LakeURL)
	}

	if err := p.visit(ctx, other); err != nil {
		return "", err
	}
	if other.plan.Table == "" { // also if the views form a cycle
		return "", problemf("it reads the view %s, which cannot be kept as a gold table", strings.Join(name, "."))
	}
	if !slices.Contains(plan.Needs, other.plan.View) {
		plan.Needs = append(plan.Needs, other.plan.View)
	}
	return other.asSource(), v.readsLake(other.lakeURL)
}

func warn(plan *capture.ViewPlan, sentence string) {
	if !slices.Contains(plan.Warnings, sentence) {
		plan.Warnings = append(plan.Warnings, sentence)
	}
}

func (v *view) readsLake(url string) error {
	if v.lakeURL != "" && v.lakeURL != url {
		return problemf("its tables are in different lakes, and a gold table reads only one")
	}
	v.lakeURL = url
	return nil
}

// asSource returns the gold table of a view for the FROM of another one. It restores the columns that Delta stores differently: those
// whose names have blanks, and intervals, which are text.
func (v *view) asSource() string {
	table := sql.NameOf(v.plan.Table)
	var columns []string
	same := true
	for i, c := range v.Columns {
		stored := syntax.Quote(v.columns.Fields[i].Name)
		if strings.HasPrefix(c.Type, "interval") {
			stored += "::interval"
		}
		if stored != syntax.Quote(c.Name) {
			stored += " AS " + syntax.Quote(c.Name)
			same = false
		}
		columns = append(columns, stored)
	}

	if same {
		return table
	}
	return "(SELECT " + strings.Join(columns, ", ") + " FROM " + table + ")"
}

// bind binds a query as a gold table does, and notes its columns in v.
func (p *planner) bind(ctx context.Context, v *view, query string) (costs []string, err error) {
	lake, err := p.Lake(ctx, v.lakeURL)
	if err != nil {
		return nil, err
	}

	now := time.Now()
	q, err := sql.Prepare(ctx, query, catalog{p.results, lake}, sql.Options{
		Now:        now,
		Clock:      &now,
		Repeatable: true,
		Stored:     true,
		Dialect:    sql.Postgres,
	})
	if err != nil {
		return nil, err
	}

	v.columns = q.Schema()
	if len(v.columns.Fields) != len(v.Columns) {
		return nil, problemf("it has %d columns, but its query returns %d here", len(v.Columns), len(v.columns.Fields))
	}
	space := spill.NewSpace(spill.NewBudget(0), "")
	defer space.Close()

	return q.View(space, false).Costs(), nil
}

// catalog has the planned gold tables, and the tables of the lake.
type catalog struct{ planned, lake objstore.Bucket }

// Table implements sql.Catalog.
func (c catalog) Table(ctx context.Context, name []string) (*delta.Table, error) {
	if t, err := (sql.Lake{Bucket: c.planned}).Table(ctx, name); err == nil {
		return t, nil
	}
	t, err := sql.Lake{Bucket: c.lake}.Table(ctx, name)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, problemf("the lake has no table %s yet: try again after the source has copied it and it contains a row", sql.Path(name))
	}
	return t, err
}

var unusual = regexp.MustCompile(`[^\pL\pN_-]+`)

// name gives the connector of a view its name: that of the view, after its schema unless that is public.
func (p *planner) name(v *view, plan *capture.ViewPlan) error {
	name := v.Name
	if v.Schema != "public" {
		name = v.Schema + "_" + name
	}
	name = unusual.ReplaceAllString(p.Prefix+name, "_")
	if other, taken := p.names[strings.ToLower(name)]; taken {
		return problemf("its table would have the same name as that of the view %s: rename one of them", other)
	}

	p.names[strings.ToLower(name)] = v.Schema + "." + v.Name
	plan.Connector, plan.Table = name, "gold/"+name
	existing, exists := p.Connectors[name]
	switch {
	case !exists:
	case existing["gold.query"] == "":
		return problemf("there is another connector named %s: choose other names with --prefix", name)
	case existing["gold.query"] != plan.Config["gold.query"] || existing["gold.path"] != "":
		return problemf("the connector %s has another query or path. If the view has changed, delete the connector with "+
			"`sluice connector delete %[1]s`; otherwise choose other names with --prefix", name)
	default:
		plan.Exists = true
	}

	return nil
}
