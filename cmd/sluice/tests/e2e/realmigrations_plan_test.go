//go:build real

package e2e

import (
	"fmt"
	"slices"
	"strings"

	"pgregory.net/rapid"
)

// migrationStep is a script of SQL, or one of the following constants.
type migrationStep string

const (
	stepStop   migrationStep = "-- stop the mirror"
	stepKill   migrationStep = "-- kill the mirror"
	stepStart  migrationStep = "-- start the mirror"
	stepSettle migrationStep = "-- wait until the tables are equal"
)

// The types of columns, as both databases understand them. MySQL gets datetime in place of timestamp.
const (
	typeText      = "varchar(40)"
	typeDate      = "date"
	typeTimestamp = "timestamp"
)

var (
	numberTypes = []string{"smallint", "int", "bigint", "double precision", "decimal(12,2)"}
	columnTypes = append([]string{typeText, typeDate, typeTimestamp}, numberTypes...)
	idTypes     = []string{"int", "bigint", typeText}
	// There are few names, so that those of dropped columns and tables are soon used again.
	columnNames = []string{"a", "b", "c", "d", "e"}
	tableNames  = []string{"t1", "t2", "t3", "t4"}
)

type plannedColumn struct{ name, typ string }

// plannedTable always has a column of unique numbers, which may get another name and type, and the column part with 0, 1 or 2.
type plannedTable struct {
	name        string
	id          plannedColumn
	others      []plannedColumn
	key         int    // how many of id and part are the primary key
	constraint  string // the name of the primary key in PostgreSQL
	partitioned string // the prefix of the partitions' names, or ""
}

func (t *plannedTable) keyColumns() string {
	return strings.Join([]string{t.id.name, "part"}[:t.key], ", ")
}

// planner draws steps that are valid after the earlier ones. It knows the schema, but not the rows.
type planner struct {
	rt       *rapid.T
	postgres bool
	tables   []*plannedTable
	serial   int // makes ids and names unique
	stopped  bool
}

// migrationPlans generates an application's history. The first step creates the tables with which the mirror starts.
func migrationPlans(postgres bool, length int) *rapid.Generator[[]migrationStep] {
	return rapid.Custom(func(rt *rapid.T) []migrationStep {
		p := &planner{rt: rt, postgres: postgres}
		first := p.createTable() + p.insert(p.tables[0]) + p.createTable() + p.insert(p.tables[1])
		steps := []migrationStep{migrationStep(first), stepStart, stepSettle}
		for len(steps) < length {
			if len(steps) == length/2 && !p.stopped {
				steps = append(steps, stepSettle)
			} else if step := p.step(); step != "" {
				steps = append(steps, step)
			}
		}

		if p.stopped {
			steps = append(steps, stepStart)
		}
		return append(steps, stepSettle)
	})
}

// below draws a number below n. It is built from single bits, since rapid's integers favor small values.
func (p *planner) below(n int) int {
	number := 0
	for range 12 {
		number *= 2
		if rapid.Bool().Draw(p.rt, "bit") {
			number++
		}
	}
	return number % n
}

func oneOf[T any](p *planner, all []T) T { return all[p.below(len(all))] }

func (p *planner) next() int {
	p.serial++
	return p.serial
}

// step returns "" if the kind of step that it has drawn is not possible now.
func (p *planner) step() migrationStep {
	switch n := p.below(20); {
	case p.stopped && n < 5:
		p.stopped = false
		return stepStart
	case n < 2:
		p.stopped = true
		return []migrationStep{stepStop, stepKill}[n]
	}

	t := oneOf(p, p.tables)
	if p.below(5) < 2 {
		return migrationStep(oneOf(p, []func(*plannedTable) string{p.insert, p.insert, p.update, p.update, p.changeID, p.delete})(t))
	}
	return migrationStep(oneOf(p, []func(*plannedTable) string{
		p.addColumn, p.addColumn, p.dropColumn, p.renameColumn, p.retype, p.retype, p.retypeID, p.renameID, p.changeKey, p.changeKey,
		p.partition, p.partition, p.truncate, p.renameTable, p.dropTable, func(*plannedTable) string { return p.createTable() },
	})(t))
}

func (p *planner) sqlType(typ string) string {
	if typ == typeTimestamp && !p.postgres {
		return "datetime"
	}
	return typ
}

func (p *planner) value(typ string) string {
	n := p.below(28) + 1
	switch typ {
	case typeText:
		return fmt.Sprintf("'word%d'", n)
	case typeDate:
		return fmt.Sprintf("'2024-02-%02d'", n)
	case typeTimestamp:
		return fmt.Sprintf("'2024-03-%02d 10:20:30'", n)
	case "double precision", "decimal(12,2)":
		return fmt.Sprintf("%d.25", n)
	}

	return fmt.Sprint(n)
}

func (p *planner) nullable(typ string) string {
	if p.below(5) == 0 {
		return "NULL"
	}
	return p.value(typ)
}

func (p *planner) insert(t *plannedTable) string {
	names := []string{t.id.name, "part"}
	for _, c := range t.others {
		names = append(names, c.name)
	}

	var rows []string
	for range 1 + p.below(5) {
		values := []string{fmt.Sprintf("'%d'", p.next()), fmt.Sprint(p.below(3))}
		for _, c := range t.others {
			values = append(values, p.nullable(c.typ))
		}
		rows = append(rows, "("+strings.Join(values, ", ")+")")
	}

	return fmt.Sprintf("INSERT INTO %s (%s) VALUES %s;", t.name, strings.Join(names, ", "), strings.Join(rows, ", "))
}

// someRows returns a condition that about a third of the rows meet.
func (p *planner) someRows(t *plannedTable) string {
	return fmt.Sprintf("CAST(%s AS decimal) %% 3 = %d", t.id.name, p.below(3))
}

func (p *planner) update(t *plannedTable) string {
	if len(t.others) == 0 || p.below(4) == 0 {
		return fmt.Sprintf("UPDATE %s SET part = %d WHERE %s;", t.name, p.below(3), p.someRows(t))
	}
	c := oneOf(p, t.others)
	return fmt.Sprintf("UPDATE %s SET %s = %s WHERE %s;", t.name, c.name, p.nullable(c.typ), p.someRows(t))
}

// changeID moves rows to ids that no other row can have, since the ids of new rows stay below 10 000.
func (p *planner) changeID(t *plannedTable) string {
	return fmt.Sprintf("UPDATE %s SET %s = CAST(%[2]s AS decimal) + 10000 WHERE %s;", t.name, t.id.name, p.someRows(t))
}

func (p *planner) delete(t *plannedTable) string {
	return fmt.Sprintf("DELETE FROM %s WHERE %s;", t.name, p.someRows(t))
}

func (p *planner) truncate(t *plannedTable) string { return "TRUNCATE TABLE " + t.name + ";" }

// freeColumn returns a name that the table does not use, or "".
func (p *planner) freeColumn(t *plannedTable) string {
	name := oneOf(p, columnNames)
	if slices.ContainsFunc(t.others, func(c plannedColumn) bool { return c.name == name }) {
		return ""
	}
	return name
}

func (p *planner) addColumn(t *plannedTable) string {
	c := plannedColumn{p.freeColumn(t), oneOf(p, columnTypes)}
	if c.name == "" {
		return ""
	}
	t.others = append(t.others, c)
	add := fmt.Sprintf("ALTER TABLE %s ADD COLUMN %s %s", t.name, c.name, p.sqlType(c.typ))
	if p.below(2) == 0 {
		return add + ";"
	}

	// Django adds a column with a default in this way.
	return fmt.Sprintf("%s DEFAULT %s; ALTER TABLE %s ALTER COLUMN %s DROP DEFAULT;", add, p.value(c.typ), t.name, c.name)
}

func (p *planner) dropColumn(t *plannedTable) string {
	if len(t.others) == 0 {
		return ""
	}

	i := p.below(len(t.others))
	c := t.others[i]
	drop := fmt.Sprintf("ALTER TABLE %s DROP COLUMN %s;", t.name, c.name)
	t.others = slices.Delete(t.others, i, i+1)
	if p.below(3) > 0 {
		return drop
	}
	t.others = append(t.others, c)
	return fmt.Sprintf("%s ALTER TABLE %s ADD COLUMN %s %s;", drop, t.name, c.name, p.sqlType(c.typ))
}

func (p *planner) rename(t *plannedTable, c *plannedColumn, name string) string {
	old := c.name
	c.name = name
	return fmt.Sprintf("ALTER TABLE %s RENAME COLUMN %s TO %s;", t.name, old, name)
}

func (p *planner) renameColumn(t *plannedTable) string {
	name := p.freeColumn(t)
	if name == "" || len(t.others) == 0 {
		return ""
	}
	return p.rename(t, &t.others[p.below(len(t.others))], name)
}

func (p *planner) renameID(t *plannedTable) string {
	return p.rename(t, &t.id, map[string]string{"id": "pk", "pk": "id"}[t.id.name])
}

// retype converts the values if the database can, and otherwise clears them.
func (p *planner) retype(t *plannedTable) string {
	if len(t.others) == 0 {
		return ""
	}

	c := &t.others[p.below(len(t.others))]
	from := c.typ
	c.typ = oneOf(p, columnTypes)
	isNumber := func(typ string) bool { return slices.Contains(numberTypes, typ) }
	using := "NULL"
	switch {
	case c.typ == typeText, isNumber(from) && isNumber(c.typ), from == typeDate && c.typ == typeTimestamp:
		using = c.name
	case from == typeText && isNumber(c.typ):
		using = "length(" + c.name + ")"
	}

	if p.postgres {
		return fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s TYPE %s USING %s::%[3]s;", t.name, c.name, c.typ, using)
	}
	return fmt.Sprintf("UPDATE %s SET %s = %s; ALTER TABLE %[1]s MODIFY %[2]s %[4]s;", t.name, c.name, using, p.sqlType(c.typ))
}

func (p *planner) retypeID(t *plannedTable) string {
	t.id.typ = oneOf(p, idTypes)
	if p.postgres {
		return fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s TYPE %s USING %[2]s::%[3]s;", t.name, t.id.name, t.id.typ)
	}
	return fmt.Sprintf("ALTER TABLE %s MODIFY %s %s NOT NULL;", t.name, t.id.name, t.id.typ)
}

// changeKey adds, widens, narrows or drops the primary key.
func (p *planner) changeKey(t *plannedTable) string {
	if t.partitioned != "" {
		return ""
	}
	return p.setKey(t, (t.key+1+p.below(2))%3)
}

func (p *planner) setKey(t *plannedTable, columns int) string {
	var clauses []string
	if t.key > 0 && p.postgres {
		clauses = append(clauses, "DROP CONSTRAINT "+t.constraint)
	} else if t.key > 0 {
		clauses = append(clauses, "DROP PRIMARY KEY")
	}

	t.key = columns
	if t.key > 0 {
		clauses = append(clauses, "ADD "+p.primaryKey(t))
	} else if p.postgres { // otherwise PostgreSQL cannot publish the table's updates
		clauses = append(clauses, "REPLICA IDENTITY FULL")
	}
	return fmt.Sprintf("ALTER TABLE %s %s;", t.name, strings.Join(clauses, ", "))
}

func (p *planner) primaryKey(t *plannedTable) string {
	t.constraint = fmt.Sprint("key", p.next())
	return fmt.Sprintf("CONSTRAINT %s PRIMARY KEY (%s)", t.constraint, t.keyColumns())
}

// partition makes a table a partitioned one, or else changes a partition without events for its rows.
func (p *planner) partition(t *plannedTable) string {
	if t.partitioned == "" {
		return p.makePartitioned(t)
	}

	n := p.below(3)
	name := fmt.Sprint(t.partitioned, n)
	switch other := p.below(2) == 0; {
	case p.postgres && other:
		return fmt.Sprintf("ALTER TABLE %s DETACH PARTITION %s; DELETE FROM %[2]s WHERE %s; "+
			"ALTER TABLE %[1]s ATTACH PARTITION %[2]s FOR VALUES IN (%[4]d);", t.name, name, p.someRows(t), n)
	case p.postgres:
		return fmt.Sprintf("DROP TABLE %s; CREATE TABLE %[1]s PARTITION OF %s FOR VALUES IN (%d);", name, t.name, n)
	case other:
		return fmt.Sprintf("ALTER TABLE %s TRUNCATE PARTITION %s;", t.name, name)
	}

	return fmt.Sprintf("ALTER TABLE %s DROP PARTITION %s; ALTER TABLE %[1]s ADD PARTITION (PARTITION %[2]s VALUES IN (%d));", t.name, name, n)
}

func (p *planner) makePartitioned(t *plannedTable) string {
	t.partitioned = fmt.Sprintf("p%d_", p.next())
	if !p.postgres {
		return p.setKey(t, 2) + fmt.Sprintf("ALTER TABLE %s PARTITION BY LIST (part) (PARTITION %s0 VALUES IN (0), "+
			"PARTITION %[2]s1 VALUES IN (1), PARTITION %[2]s2 VALUES IN (2));", t.name, t.partitioned)
	}

	t.key = 2
	script := fmt.Sprintf("BEGIN; CREATE TABLE parted (LIKE %s, %s) PARTITION BY LIST (part);", t.name, p.primaryKey(t))
	for n := range 3 {
		script += fmt.Sprintf("CREATE TABLE %s%d PARTITION OF parted FOR VALUES IN (%[2]d);", t.partitioned, n)
	}
	return script + fmt.Sprintf("INSERT INTO parted SELECT * FROM %s; DROP TABLE %[1]s; ALTER TABLE parted RENAME TO %[1]s; COMMIT;", t.name)
}

// freeTable returns a name that no table has, or "".
func (p *planner) freeTable() string {
	free := slices.DeleteFunc(slices.Clone(tableNames), func(name string) bool {
		return slices.ContainsFunc(p.tables, func(t *plannedTable) bool { return t.name == name })
	})
	if len(free) == 0 {
		return ""
	}
	return oneOf(p, free)
}

func (p *planner) createTable() string {
	t := &plannedTable{name: p.freeTable(), id: plannedColumn{"id", oneOf(p, idTypes)}, key: 1}
	if t.name == "" {
		return ""
	}

	p.tables = append(p.tables, t)
	columns := fmt.Sprintf("id %s NOT NULL, part int NOT NULL", t.id.typ)
	for _, name := range columnNames[:2] {
		c := plannedColumn{name, oneOf(p, columnTypes)}
		t.others = append(t.others, c)
		columns += fmt.Sprintf(", %s %s", c.name, p.sqlType(c.typ))
	}

	return fmt.Sprintf("CREATE TABLE %s (%s, %s);", t.name, columns, p.primaryKey(t))
}

func (p *planner) renameTable(t *plannedTable) string {
	old, name := t.name, p.freeTable()
	if name == "" {
		return ""
	}
	t.name = name
	return fmt.Sprintf("ALTER TABLE %s RENAME TO %s;", old, name)
}

func (p *planner) dropTable(t *plannedTable) string {
	if len(p.tables) == 1 {
		return ""
	}
	p.tables = slices.DeleteFunc(p.tables, func(other *plannedTable) bool { return other == t })
	return "DROP TABLE " + t.name + ";"
}
