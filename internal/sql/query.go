package sql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// Options are the choices of Prepare.
type Options struct {
	// Params are the values of ? and $1 in the text.
	Params []syntax.Literal
	// Now is the result of now(). If it is zero the query may not use now().
	Now time.Time
	// Clock replaces Now if it is not nil: now() is then no constant, and reads it for each batch.
	Clock *time.Time
	// NewViewer enables decode_record and decode_row. It is nil for a result that is stored, since later releases may format values
	// differently.
	NewViewer func() connectors.RecordViewer
	// Star reports whether * includes a column of a table. If it is nil, * includes all.
	Star func(table *delta.Snapshot, column string) bool
	// Memory limits the memory of joins, groups and sorted rows, and that of the values of a row.
	// The default is 512 MiB.
	Memory int64
	// Shared limits the memory of this query and others together, unless it is nil.
	Shared *Budget
	// Parallel limits how many files or row groups are decoded at the same time. The default is the number of
	// processors.
	Parallel int
	// Find returns the position of the row with a key. If it is nil the query searches the files.
	Find Finder
	// MySQL selects the answers of MySQL where operators and functions differ: 1/3 is 0.3333, length counts bytes.
	MySQL bool
	// Dialect is that of the text, unless MySQL is set.
	Dialect Dialect
	// Repeatable makes the result depend only on the rows of the tables, and not on their order in the files: rows that
	// ORDER BY, LIMIT or a window cannot tell apart are ordered by their other columns.
	Repeatable bool
	// Coarse selects the types of release 0.12 for wide decimals and epochs, which gold tables keep until they are rebuilt.
	Coarse bool
	// Tables returns the paths of the lake's tables. With it, a table also answers to its name with _ for the dots after
	// the folder. The Catalog is asked for the real name. For short names, use Names as the Catalog.
	Tables func(context.Context) ([]string, error)
	// Stored gives the columns of the result names that a Delta table may have.
	Stored bool
	// States chooses the versions of the tables that have no AS OF. If it is nil, the query reads the newest versions.
	States *States
	// Loaded contains versions that the caller has read already. An AS OF that names one of them does not read the log again.
	Loaded []*delta.Snapshot
}

const defaultMemory = 512 << 20

// maxColumns limits the columns of a result, unless its tables have more.
const maxColumns = 10_000

// maxPlaces limits the operators of a query times its columns, since each operator has batches with a place for all.
const maxPlaces = 8 << 20

// Query is a SELECT bound to versions of its tables.
type Query struct {
	opts    Options
	text    string
	size    int64 // of its expressions, if they are very many
	tables  []*delta.Snapshot
	choice  Choice       // of the tables without AS OF
	columns []*expr.Expr // each reads the column with its number
	root    *node
	result  []int // the columns of root that are those of the result
	schema  schema.Schema
	width   int // the values that the operators hold of one row

	hint    string // why PostgreSQL may give another answer
	clocked bool
	explain bool   // the result is the description of root
	found   *found // nil: the tables are scanned
}

// ordering is a member of ORDER BY.
type ordering struct {
	expr             *expr.Expr
	desc, nullsFirst bool
}

// Prepare reads a query and binds it to its tables.
func Prepare(ctx context.Context, text string, c Catalog, o Options) (*Query, error) {
	s, err := syntax.Parse(text, o.Params...)
	if err != nil {
		return nil, err
	}
	return Bind(ctx, text, s, c, o)
}

// Bind binds a query that was read of a text to its tables.
func Bind(ctx context.Context, text string, s *syntax.Select, c Catalog, o Options) (*Query, error) {
	q, err := bind(ctx, text, s, c, o)
	if o.States != nil && errors.Is(err, delta.ErrReplaced) { // A state has shown that a table of the catalog was recreated.
		q, err = bind(ctx, text, s, c, o)
	}
	if err != nil || o.Find == nil || q.explain {
		return q, err
	}
	return q.find(ctx, func() (*Query, error) { return bind(ctx, text, s, c, o) })
}

func bind(ctx context.Context, text string, s *syntax.Select, c Catalog, o Options) (*Query, error) {
	if o.Memory <= 0 {
		o.Memory = defaultMemory
	}
	share := &run{Query: &Query{opts: o}}
	defer share.release()

	p := &planner{
		Query:  &Query{opts: o, text: text},
		ctx:    ctx,
		index:  map[*syntax.Source]int{},
		owners: map[int]*scanned{},
		orders: map[*syntax.Select][]ordering{},
		binder: expr.Binder{
			Text:          text,
			Now:           o.Now,
			Clock:         o.Clock,
			NewViewer:     o.NewViewer,
			MySQL:         o.MySQL,
			WholeDecimals: o.Repeatable,
			Coarse:        o.Coarse,
			Postgres:      o.Dialect == Postgres && !o.MySQL,
			Meter:         expr.NewBindMeter(ctx, share.reserveExpressions),
		},
	}
	if err := p.openTables(s, c); err != nil {
		return nil, err
	}

	p.binder.Zones, p.binder.Differs = zonesOf(p.tables), p.differs
	if err := p.plan(s); err != nil {
		return nil, cmp.Or(p.binder.Meter.Err(), err)
	}
	p.size = share.large
	return p.Query, nil
}

// planner binds a query to a tree of operators.
type planner struct {
	*Query
	ctx    context.Context
	binder expr.Binder                   // without a scope
	index  map[*syntax.Source]int        // in tables
	owners map[int]*scanned              // of the columns that are read from tables
	orders map[*syntax.Select][]ordering // of the rows of each query, as it was last bound
	joins  int                           // so far, with subqueries in expressions
	copied int                           // operators that are in the tree more than once
	failed error                         // the first error of compose
}

// openTables finds each table that the query names, wherever that is, and then chooses their versions together.
func (p *planner) openTables(s *syntax.Select, c Catalog) error {
	newest, err := p.findTables(s, c)
	if err != nil {
		return err
	}
	p.choice, err = p.opts.States.Choose(p.ctx, newest)
	if err != nil {
		return err
	}

	position := 0
	s.Tables(func(from *syntax.Source) {
		if from.Version < 0 && from.Time == "" {
			p.tables[position] = p.choice.Tables[slices.Index(newest, p.tables[position])]
		}
		position++
	})
	return nil
}

// findTables asks the catalog for the tables. It returns the newest versions of those without AS OF, and each table only once.
func (p *planner) findTables(s *syntax.Select, c Catalog) (newest []*delta.Snapshot, err error) {
	byURL := map[string]*delta.Snapshot{}
	s.Tables(func(from *syntax.Source) {
		if err != nil {
			return
		}
		if i, ok := p.index[from]; ok {
			p.tables = append(p.tables, p.tables[i])
			return
		}

		var snap *delta.Snapshot
		snap, err = open(p.ctx, Names{Catalog: c, Tables: p.opts.Tables, Whole: true}, p.binder.Text, from, p.opts.Loaded)
		if err != nil {
			return
		}

		if url := snap.Table().URL(); from.Version < 0 && from.Time == "" {
			if byURL[url] == nil {
				byURL[url] = snap
				newest = append(newest, snap)
			}
			snap = byURL[url]
		}

		p.index[from] = len(p.tables)
		p.tables = append(p.tables, snap)
	})
	return newest, err
}

func (p *planner) plan(s *syntax.Select) error {
	s.Walk(func(n syntax.Node) {
		c, ok := n.(*syntax.Call)
		p.clocked = p.clocked || (ok && expr.AsksClock(c.Name))
	})
	rel, err := p.selected(s, nil)
	if err != nil {
		return err
	}

	most := 0
	for _, t := range p.tables {
		most += len(t.Schema().Fields)
	}

	if len(rel.items) > max(most, maxColumns) {
		return fmt.Errorf("%w: it has more than %d columns. Select fewer", expr.ErrMemory, maxColumns)
	}
	if err := printIntervals(rel.items); err != nil {
		return err
	}

	var n *node
	n, p.result, err = p.settled(rel)
	if err != nil {
		return err
	}
	if p.opts.Stored {
		rel.items = storedItems(s, rel.items)
	}

	for i, name := range uniqueNames(rel.items) {
		p.schema.Fields = append(p.schema.Fields, pgtype.Field(numeral.Field(name, p.columns[p.result[i]].Type), p.zone()))
	}
	if p.failed != nil {
		return p.failed
	}

	p.root = p.arrange(n, nil)
	operators := 0
	p.root.walk(func(*node) { operators++ })
	if operators*len(p.columns) > maxPlaces {
		return fmt.Errorf("%w: it has %d steps with %d columns. Split it into several queries", expr.ErrMemory, operators, len(p.columns))
	}

	p.prune(p.root, (&colSet{}).add(p.result...))
	p.explain = s.Explain
	if p.explain {
		p.schema.Fields = []schema.Field{numeral.Field("plan", schema.Of(schema.String))}
	}
	return p.failed
}

func (p *planner) fail(at int, format string, args ...any) error {
	return syntax.Errorf(p.binder.Text, at, format, args...)
}

// newColumn adds a column to the query. The name of a table's column is the one by which scans filter.
func (p *planner) newColumn(name string, t schema.Type) int {
	p.columns = append(p.columns, expr.ColumnOf(len(p.columns), name, t))
	return len(p.columns) - 1
}

// ref returns an expression that reads a column.
func (q *Query) ref(col int) *expr.Expr {
	e := *q.columns[col]
	return &e
}

func (q *Query) refs(cols []int) (all []*expr.Expr) {
	for _, c := range cols {
		all = append(all, q.ref(c))
	}
	return all
}

// plain reports whether an expression is a whole column.
func (q *Query) plain(e *expr.Expr) bool { return e.Op == expr.Column && e.ID == q.columns[e.Col].ID }

// columnFor returns the column that an expression is, or else a new one for its values.
func (p *planner) columnFor(name string, e *expr.Expr) int {
	if p.plain(e) {
		return e.Col
	}
	p.columns = append(p.columns, expr.Holding(len(p.columns), name, e))
	return len(p.columns) - 1
}

// compose binds an expression that the planner has made of operands with fitting types. Only a limit can make that fail,
// which ends the planning later.
func (p *planner) compose(n syntax.Node) *expr.Expr {
	b := p.binder
	b.MySQL, b.Postgres = false, false
	e, err := b.Compose(n)
	if err != nil {
		p.failed = cmp.Or(p.failed, err)
		return expr.Constant(vec.New(boolean, 1))
	}
	return e
}

var boolean, bigint = schema.Of(schema.Boolean), schema.Of(schema.Long)

func operand(e *expr.Expr) syntax.Node { return expr.Given(0, e) }

// binary composes l op r.
func (p *planner) binary(l *expr.Expr, op string, r *expr.Expr) *expr.Expr {
	return p.compose(&syntax.Binary{Op: op, L: operand(l), R: operand(r)})
}

// alike composes l IS NOT DISTINCT FROM r.
func (p *planner) alike(l, r *expr.Expr) *expr.Expr {
	return p.compose(&syntax.Unary{Op: "NOT", X: operand(p.binary(l, "IS DISTINCT FROM", r))})
}

func (p *planner) coalesce(l, r *expr.Expr) *expr.Expr {
	return p.compose(&syntax.Call{Name: "coalesce", Args: []syntax.Node{operand(l), operand(r)}})
}

// constant returns an integer or a boolean.
func constant(t schema.Type, n int64) *expr.Expr {
	return expr.Constant(&vec.Vec{Type: t, Ints: []int64{n}})
}

// Schema returns the columns of the result.
func (q *Query) Schema() schema.Schema { return q.schema }

// HasNumbers reports whether a column of a table or of a result is text with numbers, for which no decimal type has
// enough digits. Queries compute with its values as numbers.
func HasNumbers(f schema.Field) bool { return numeral.Marked(f) }

// ValueType returns the type with which package vec compares the values of a column as queries do.
func ValueType(f schema.Field) schema.Type {
	if HasNumbers(f) {
		return numeral.Type
	}
	return pgtype.Schema(schema.Schema{Fields: []schema.Field{f}}).Fields[0].Type
}

// Hint returns one line for a person if the query reads a mirror of PostgreSQL in the default dialect, and PostgreSQL may give
// another answer. Otherwise it is empty.
func (q *Query) Hint() string { return q.hint }

// Clocked reports whether the query uses the current time, so that its result can change without any table changing.
func (q *Query) Clocked() bool { return q.clocked }

// Tables returns the versions of tables that the query reads, in the order of syntax.Select.Tables.
func (q *Query) Tables() []*delta.Snapshot { return slices.Clone(q.tables) }

// Choice tells which state the tables without AS OF are read at.
func (q *Query) Choice() Choice { return q.choice }
