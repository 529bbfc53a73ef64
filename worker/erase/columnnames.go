package erase

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/evolve"
)

// columnNames collects the evidence for the other names of a column: in settings, in silver's schemas, and in the shapes of events.
type columnNames struct {
	// pairs are names that certainly mean the same column.
	pairs map[[2]string]bool
	// layouts are the lists of columns that were seen together, by their joined names.
	layouts map[string][]string
	// last has the newest columns of each source table of a database, and guesses the names that may have been renamed to each other.
	last    map[string]succession.Table
	guesses map[[2]string]bool
	// sightings has the changes of each source table's columns that guesses does not reflect yet.
	sightings map[string][]layoutSighting
	// sparse has the source tables whose rows leave columns out. For those, last has the columns of all rows.
	sparse map[string]bool
	// sinceMs has the time of a change that had the columns in last.
	sinceMs map[string]int64
	// separator is that of scrub.Column.
	separator string
	// wrappers has the hiding.Wrappers of all connectors, sorted.
	wrappers []string
}

// layoutSighting is a change whose columns differ from those of the one that was read before it.
type layoutSighting struct {
	ms    int64
	table succession.Table
}

func newColumnNames() *columnNames {
	return &columnNames{
		pairs:     map[[2]string]bool{},
		layouts:   map[string][]string{},
		last:      map[string]succession.Table{},
		guesses:   map[[2]string]bool{},
		sparse:    map[string]bool{},
		sinceMs:   map[string]int64{},
		sightings: map[string][]layoutSighting{},
	}
}

// maxLayouts limits columnNames.layouts, since documents can have any number of shapes.
const maxLayouts = 4096

func (n *columnNames) addLayout(names []string) {
	if key := strings.Join(names, "\x00"); !has(n.layouts, key) && len(n.layouts) < maxLayouts {
		key = strings.Clone(key)
		n.layouts[key] = strings.Split(key, "\x00")
	}
}

// addTable adds what a silver table and its configuration say.
func (n *columnNames) addTable(s *delta.Snapshot, cfg *config.Sink) {
	var layout []string
	for _, col := range evolve.New(s.Schema(), evolve.Policy{}).Source {
		layout = append(layout, col.Name)
		for _, name := range append(col.Names, col.Name) {
			n.pairs[[2]string{col.Source, name}] = true
		}
	}

	n.addLayout(layout)
	n.separator = cmp.Or(hiding.Separator(cfg), n.separator)
	n.wrappers = slices.Compact(slices.Sorted(slices.Values(append(n.wrappers, hiding.Wrappers(cfg)...))))
	for _, r := range hiding.Renames(cfg) {
		n.pairs[[2]string{r.From, r.To}] = true
	}
	for column, header := range headerColumns(cfg) {
		n.pairs[[2]string{header, column}] = true
	}
}

// addChange adds what the shape of a row shows. Changes must come in about the order in which they happened.
func (n *columnNames) addChange(c *connectors.Change, shape *connectors.Shape) {
	n.addLayout(shape.Names)
	for name, d := range shape.Declared {
		for _, alias := range d.Aliases {
			n.pairs[[2]string{strings.Clone(alias), strings.Clone(name)}] = true
		}
	}

	leavesColumnsOut := shape == c.After.Shape && c.Source != nil && (cdc.Sparse(c) || cdc.FromMongoDB(c))
	if leavesColumnsOut {
		table := scrub.TableName(c.Source)
		n.sparse[table] = true
		n.sinceMs[table] = scrub.TimeOf(c)
		n.extend(table, shape.Names)
		return
	}

	if !cdc.Relational(c.Source) || c.Omitted != connectors.OmittedGone || shape != c.After.Shape {
		return
	}

	now := succession.Named(shape.Names)
	now.Ordered = c.Source.Connector == "postgresql" && shape.Types != nil
	table := scrub.TableName(c.Source) // the rest of a Source changes when its producer is upgraded
	if len(n.sightings[table]) == 0 || !slices.Equal(n.last[table].Columns, now.Columns) {
		n.addSighting(table, layoutSighting{scrub.TimeOf(c), now})
	}
	n.last[table] = now
	n.sinceMs[table] = scrub.TimeOf(c)
}

func (n *columnNames) addSighting(table string, s layoutSighting) {
	if all := n.sightings[table]; len(all) >= maxLayouts {
		n.guessRenames(all)
		n.sightings[table] = []layoutSighting{all[len(all)-1]}
	}
	n.sightings[table] = append(n.sightings[table], s)
}

// guessRenames compares the successive layouts of a source table. It sorts them first, since bronze interleaves the partitions of a topic.
// In the wrong order, a column that was dropped would seem to have been added in the place of its neighbor, as after a rename.
func (n *columnNames) guessRenames(sightings []layoutSighting) {
	slices.SortStableFunc(sightings, func(a, b layoutSighting) int { return cmp.Compare(a.ms, b.ms) })
	var layouts []succession.Table
	for _, s := range sightings {
		layouts = append(layouts, s.table)
	}

	for _, s := range succession.History(layouts) {
		for _, candidate := range s.Candidates {
			n.guesses[[2]string{s.Old, candidate}] = true
		}
	}
}

// extend adds the names that the last columns of a source table lack.
func (n *columnNames) extend(table string, names []string) {
	last := n.last[table]
	for _, name := range names {
		if len(last.Columns) < maxLayouts && !slices.Contains(last.Columns, succession.Column{Name: name}) {
			last.Columns = append(last.Columns, succession.Column{Name: strings.Clone(name)})
		}
	}
	n.last[table] = last
}

// The places of the names in a pair.
const (
	olderName = iota
	newerName
)

// linked returns some names and all that are connected with them by pairs. It follows only the pairs that have a name on one of some sides.
func linked(names []string, pairs map[[2]string]bool, sides ...int) []string {
	names = slices.Clone(names)
	sorted := slices.SortedFunc(maps.Keys(pairs), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	for i := 0; i < len(names); i++ {
		for _, pair := range sorted {
			for _, side := range sides {
				if other := pair[1-side]; pair[side] == names[i] && !slices.Contains(names, other) {
					names = append(names, other)
				}
			}
		}
	}

	return names
}

// resolve returns the names that certainly mean a column, and those that may. Nothing is erased on a guess.
func (n *columnNames) resolve(column string) (certain, doubtful []string) {
	for _, sightings := range n.sightings {
		n.guessRenames(sightings)
	}

	clear(n.sightings) // another trial reads the records from the start
	certain = []string{column}
	all := n.known()
	if i := spelling.Index(all, column); i >= 0 {
		certain[0] = all[i]
	} else if path := spelling.Unescaped(column); path != column {
		certain = append(certain, path)
	}
	own := slices.Clip(certain)

	// The members of a nested column are renamed with it.
	if outer, inner, isPath := strings.Cut(column, "."); isPath {
		for _, name := range linked([]string{outer}, n.pairs, olderName, newerName)[1:] {
			certain = append(certain, name+"."+inner)
		}
	}

	certain = linked(certain, n.pairs, olderName, newerName)
	for _, layout := range n.layouts {
		together := slices.DeleteFunc(slices.Clone(certain), func(name string) bool { return !slices.Contains(layout, name) })
		if len(together) > 1 { // a row with two of the names has two columns
			return own, n.withGuesses(certain)[len(own):]
		}
	}

	return certain, n.withGuesses(certain)[len(certain):]
}

// resolveWrapped is like resolve, and also follows the transforms that move whole rows. Behind ExtractField, the column ssn of silver is
// data.ssn in bronze, so either name stands for both.
func (n *columnNames) resolveWrapped(column string) (certain, doubtful []string) {
	bare := column
	for _, wrapper := range n.wrappers {
		if inner, isInside := spelling.CutPrefix(column, wrapper+"."); isInside {
			bare = strings.ReplaceAll(inner, ".", cmp.Or(n.separator, "."))
		}
	}

	names, doubtful := n.resolve(bare)
	if n.isAmbiguous(names) {
		certain, doubtful = n.resolve(column)
		if bare != column {
			doubtful = append(doubtful, bare)
		}
		return hiding.WithOldImages(n.wrappers, certain), doubtful
	}

	certain = slices.Clone(names)
	for _, wrapper := range n.wrappers {
		for _, name := range names {
			certain = append(certain, wrapper+"."+name)
		}
	}
	return hiding.WithOldImages(n.wrappers, certain), doubtful
}

// isAmbiguous reports whether some names may mean other values inside a wrapper than elsewhere, as id does in {"id":1,"data":{"id":2}}.
func (n *columnNames) isAmbiguous(names []string) bool {
	column := scrub.Column{Names: names, Separator: n.separator}
	for _, layout := range n.layouts {
		places := 0
		if slices.ContainsFunc(layout, func(name string) bool { return column.Touches(name, layout) }) {
			places++
		}
		for _, wrapper := range n.wrappers {
			if spelling.Covers(layout, wrapper) {
				places++
			}
		}

		if places > 1 {
			return true
		}
	}

	return false
}

// withGuesses returns some names, followed by those that their column may have had before or after. If email became either mail or phone,
// then mail may be email, but it cannot be phone.
func (n *columnNames) withGuesses(names []string) []string {
	all := linked(names, n.guesses, newerName)
	for _, later := range linked(names, n.guesses, olderName) {
		if !slices.Contains(all, later) {
			all = append(all, later)
		}
	}
	return all
}

// known returns the names of all columns that were seen.
func (n *columnNames) known() (names []string) {
	for _, layout := range n.layouts {
		names = append(names, layout...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// lastLayouts returns the newest columns of each source table of a database, by its scrub.TableName. If its rows leave columns out,
// those of the silver table count too, since the events that had them may have expired.
func (n *columnNames) lastLayouts(silver *delta.Snapshot) map[string][]string {
	for table := range n.sparse {
		for _, col := range evolve.New(silver.Schema(), evolve.Policy{}).Source {
			n.extend(table, []string{col.Source})
		}
	}

	layouts := map[string][]string{}
	for name, table := range n.last {
		for _, c := range table.Columns {
			layouts[name] = append(layouts[name], c.Name)
		}
	}
	return layouts
}
