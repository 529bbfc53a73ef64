package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/record"
)

// columnSearch finds the names of a column, and tries out its removal on every record, so that an erasure that cannot work is refused
// before it changes anything.
type columnSearch struct {
	*search
	scrubber *scrub.Scrubber
	names    *columnNames
	column   scrub.Column
	// envelopes are those that the connector of any of the silver tables opens.
	envelopes scrub.Envelopes
	// tables are the source tables whose events were seen.
	tables map[string]bool
	// last describes the row that names has been given last.
	last rowKind
	// identifiedMs has the time of the change of each source table that noteIdentity has used last.
	identifiedMs map[string]int64
	// existing has the source tables of each topic.
	existing bans.Existing
	// unmerged are the topics that no readable silver table has rows of.
	unmerged []string
	// neverStored has the columns of bronze.columns.exclude of which no record has shown a value.
	neverStored []string
	trial
}

// rowKind is equal for rows that show the same about the columns of a source table.
type rowKind struct {
	shape   *connectors.Shape
	table   string
	isAfter bool
}

// trial is the result of trying out some names.
type trial struct {
	// records counts the records that would change, inKey those whose key repeats the value, and opaque those that cannot be read.
	records, inKey, opaque int
	// misread counts the records in which only the present schema.file shows the values. misreadAs is their column, if it is known.
	misread   int
	misreadAs string
	// removals reports whether a source may update or delete rows.
	removals bool
	events   int
	// hasValues reports whether a value was seen. A record also changes if it only quotes a statement.
	hasValues bool
	headers   headerCopies
	problem   error
}

// openSearch begins a search that is not by key.
func (j *job) openSearch(ctx context.Context, sc *scope) (x *search, err error) {
	x = &search{job: j, sc: sc, searched: map[string]bool{}, found: found{Records: bronze.Records{}, Ends: map[string]map[int32]int64{}}}
	x.own = sc.silver[slices.IndexFunc(sc.silver, func(t *delta.Table) bool { return t.Path() == j.receipt.Table })]
	x.cfg, x.dec, err = j.Node.Reading(x.own.Cached())
	if err != nil {
		return nil, err
	}

	for _, topic := range sc.topics {
		x.found.Ends[topic] = map[int32]int64{}
	}
	x.found.Expired = sc.hasExpiredBronze() || len(sc.direct()) > 0

	return x, x.findSources(ctx)
}

// openColumnSearch begins a search with what the silver tables say about the names of columns.
func (j *job) openColumnSearch(ctx context.Context, sc *scope) (*columnSearch, error) {
	base, err := j.openSearch(ctx, sc)
	if err != nil {
		return nil, err
	}

	x := &columnSearch{search: base, names: newColumnNames(), tables: map[string]bool{}, existing: bans.Existing{}}
	x.identifiedMs = map[string]int64{}
	if !x.found.Expired { // otherwise silver may have values that no record shows
		x.neverStored = slices.Clone(hiding.NeverStored(x.cfg))
	}

	x.found.IDs = map[string]pgcolumn.ID{}
	x.scrubber, err = j.newScrubber(ctx, sc)
	if err != nil {
		return nil, err
	}

	for _, t := range sc.silver {
		cfg, _, err := j.Node.Reading(t.Cached())
		if err != nil {
			return nil, err
		}
		x.names.addTable(t.Cached(), cfg)
		if !x.envelopes.Exist() {
			x.envelopes = scrub.EnvelopesOf(cfg)
		}
	}

	x.column.Separator = x.names.separator
	return x, nil
}

// searchColumn decides what the erasure of a column removes.
func (j *job) searchColumn(ctx context.Context, sc *scope) (*found, error) {
	x, err := j.openColumnSearch(ctx, sc)
	if err != nil {
		return nil, err
	}

	names, doubtful := x.names.resolveWrapped(j.receipt.Column)
	for !slices.Equal(names, x.column.Names) { // The first trial sees all shapes, so there are at most two.
		x.column.Names = names
		if err := x.checkTables(); err != nil {
			return nil, err
		}

		x.trial = trial{headers: headerCopies{}}
		clear(x.searched)
		if err := x.eachRecord(ctx, x.scrubber, x.try); err != nil {
			return nil, err
		}
		names, doubtful = x.names.resolveWrapped(j.receipt.Column)
	}

	if x.problem != nil {
		return nil, refusal{x.problem}
	}
	return &x.found, x.conclude(ctx, doubtful)
}

// eachRecord calls f with the records in the files of bronze that were not searched yet, in about the order in which they arrived.
// The dead letters of tables without bronze follow.
func (sr *search) eachRecord(ctx context.Context, s *scrub.Scrubber, f func(r *connectors.Record, wasDecoded bool) error) error {
	e := bronze.NewEditor(s, sr.sc.topics, func(r *connectors.Record, wasDecoded bool) (*connectors.Record, error) {
		return r, f(r, wasDecoded)
	})

	for _, t := range sr.sc.bronze {
		sr.step("searching %s", t.Path())
		snapshot, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}

		sr.noteEnds(snapshot)
		done := int64(0)
		for _, file := range slices.SortedFunc(snapshot.Files(), optimize.Age) {
			key := t.Path() + "/" + file.Path
			if sr.searched[key] {
				continue
			}

			sr.searched[key] = true
			if _, err := e.Count(ctx, snapshot, file); err != nil {
				return fmt.Errorf("search %s of %s: %w", file.Path, t.URL(), err)
			}
			done += file.Size
			sr.progress(done, snapshot.SizeBytes())
		}
	}

	return sr.eachLetter(ctx, f)
}

// checkTables refuses the erasure if a silver table needs the column.
func (cs *columnSearch) checkTables() error {
	for _, t := range cs.sc.silver {
		cfg, _, err := cs.Node.Reading(t.Cached())
		if err != nil {
			return err
		}
		if err := checkUnused(t.Cached(), cfg, &cs.column); err != nil {
			return refusal{err}
		}
		if isDirect(t) && makesColumn(cfg, &cs.column) { // tryTransforms has no records that could show it
			return refusal{errMadeColumn(cs.receipt.Column, cfg.Name)}
		}
	}

	return nil
}

// transformed returns the changes of a record as the table gets them. They are valid until the next call.
func (sr *search) transformed(r *connectors.Record) ([]connectors.Change, error) {
	connectors.Recycle(sr.dec)
	changes, err := sr.dec.Decode(sr.scratch[:0], r)
	sr.scratch = changes
	return changes, err
}

// isElsewhere reports whether a record is for other tables than the erasure's. If so, x.scratch has its changes.
func (sr *search) isElsewhere(r *connectors.Record) bool {
	if !sr.sharesTopics() {
		return false
	}
	changes, _ := sr.transformed(r) // a dead letter may be for any table
	return len(changes) > 0 && !slices.ContainsFunc(changes, func(c connectors.Change) bool { return !sr.elsewhere(&c) })
}

func errUnreadable(r *connectors.Record, table string) error {
	return fmt.Errorf("the record %s cannot be decoded with the present configuration of the connector of %s; nothing was erased. Give the "+
		"connector the cdc.format and the converters with which the record was stored", r.EventID(), table)
}

// try removes the column from a record, and notes the outcome.
func (cs *columnSearch) try(r *connectors.Record, wasDecoded bool) error {
	if r.Value == nil {
		return nil
	}
	if cs.isElsewhere(r) {
		if source := cs.scratch[0].Source; source != nil {
			cs.existing.Add(r.Topic, scrub.TableName(source))
		}
		return nil
	}

	connectors.Recycle(cs.scrubber.Decoder())
	changes, err := cs.scrubber.Decode(r)
	if err != nil {
		return err
	}
	if len(changes) == 0 && wasDecoded {
		cs.refuse(errUnreadable(r, cs.own.Path()))
		return nil
	}

	if err := cs.checkStoredSchema(r, changes); err != nil {
		return err
	}

	changes = cs.scrubber.Open(changes)
	for i := range changes {
		cs.note(&changes[i])
	}
	if len(changes) == 0 || imageOf(&changes[0]).IsZero() {
		cs.hasValues = cs.hasValues || cs.column.IsNamedIn(string(r.Value))
	}

	cs.hasValues = cs.hasValues || slices.ContainsFunc(r.Headers, cs.column.IsHeader)
	cs.headers.compare(r, changes, &cs.column)

	repeatsInKey := len(changes) > 0 && cs.repeatsInKey(r, changes[0].After)
	isOpaque := len(changes) == 0 && scrub.IsOpaque(r)
	out, err := cs.scrubber.Without(r, &cs.column)
	switch {
	case errors.Is(err, scrub.ErrKey), errors.Is(err, scrub.ErrNeeded):
		cs.refuse(fmt.Errorf("%s cannot be erased from %s, because %w; nothing was erased. Erase the rows instead, or set "+
			"bronze.retention.ms", cs.receipt.Column, r.EventID(), err))
		return nil
	case err != nil:
		return err
	case out != r:
		cs.records++
	case isOpaque:
		cs.opaque++
	}

	if repeatsInKey {
		cs.inKey++
	}
	cs.tryTransforms(r, out)
	return nil
}

// tryTransforms checks what the table would get of a record without the column.
func (cs *columnSearch) tryTransforms(r, without *connectors.Record) {
	shows := func(c connectors.Change) bool { return c.Kind == connectors.RowChange && cs.column.In(c.After) }
	changes, err := cs.transformed(without)
	if err != nil {
		if _, before := cs.transformed(r); before == nil {
			cs.refuse(fmt.Errorf("the transforms of the connector %s need %s, so %s would become a dead letter; nothing was erased. Change the "+
				"transforms first", cs.cfg.Name, cs.receipt.Column, r.EventID()))
		}
	} else if slices.ContainsFunc(changes, shows) {
		cs.refuse(errMadeColumn(cs.receipt.Column, cs.cfg.Name))
	}
}

func errMadeColumn(column, connector string) error {
	return fmt.Errorf("%s is not a field of the records, but is made by the connector %s, so it would return; nothing was erased. "+
		"Erase the field from which it is made, or remove the transform first", column, connector)
}

func (cs *columnSearch) refuse(problem error) {
	if cs.problem == nil {
		cs.problem = problem
	}
}

// note collects the evidence in a change before the transforms.
func (cs *columnSearch) note(c *connectors.Change) {
	if c.Kind != connectors.RowChange {
		return
	}

	cs.events++
	cs.hasValues = cs.hasValues || cs.column.In(c.After) || cs.column.In(c.Before)
	cs.neverStored = slices.DeleteFunc(cs.neverStored, func(name string) bool {
		column := scrub.Column{Names: []string{name}}
		return column.In(c.After) || column.In(c.Before)
	})

	cs.removals = cs.removals || c.Op == connectors.Update || c.Op == connectors.Delete || cdc.Relational(c.Source)
	kind := rowKind{shape: imageOf(c).Shape, isAfter: !c.After.IsZero()}
	if c.Source != nil {
		kind.table = scrub.TableName(c.Source)
	}
	if c.Source != nil && cs.sharesTopics() {
		cs.tables[kind.table] = true
	}

	if kind.shape != nil && kind != cs.last {
		cs.last = kind
		cs.names.addChange(c, kind.shape)
		cs.noteIdentity(c, kind)
	}
}

// noteIdentity records what the newest rows say about the identity of the column and of its source.
func (cs *columnSearch) noteIdentity(c *connectors.Change, kind rowKind) {
	if c.Source == nil || scrub.TimeOf(c) < cs.identifiedMs[kind.table] {
		return
	}
	cs.identifiedMs[kind.table] = scrub.TimeOf(c)
	cs.found.Source = strings.Clone(c.Source.Name)

	names := kind.shape.Names
	i := slices.IndexFunc(names, func(name string) bool { return cs.column.Touches(name, names) })
	if i < 0 {
		return
	}
	delete(cs.found.IDs, kind.table)
	if id := pgcolumn.IDOf(kind.shape.Declared[names[i]].Postgres); id != (pgcolumn.ID{}) {
		cs.found.IDs[kind.table] = id
	}
}

// repeatsInKey reports whether the key of a record contains the text that a row has in the column.
func (cs *columnSearch) repeatsInKey(r *connectors.Record, row connectors.Row) bool {
	return len(r.Key) > 0 && !row.IsZero() && slices.ContainsFunc(cs.column.Names, func(name string) bool {
		value := row.Get(name).Str
		return value != "" && (string(r.Key) == value || strings.Contains(string(r.Key), `"`+value+`"`))
	})
}

// conclude fills in what was found.
func (cs *columnSearch) conclude(ctx context.Context, doubtful []string) error {
	erased, err := cs.erasedColumns(ctx, cs.sc.topics)
	if err != nil {
		return err
	}
	if err := cs.checkExists(erased); err != nil {
		return err
	}
	if err := cs.selectTables(ctx); err != nil {
		return err
	}

	for _, t := range cs.sc.silver {
		// Without a key, a row is found by all its values. A removal that is merged while they change would miss its row.
		isKeyless := len(keysOf(t.Cached())) == 0 && !t.Cached().PropertyIs(lakeformat.PropAppend)
		if isKeyless && admin.HasColumn(t.Cached(), &cs.column) && (cs.removals || cs.events == 0) {
			cs.found.Rebuild = append(cs.found.Rebuild, t.Path())
		}
	}

	if len(cs.found.Rebuild) > 0 && cs.found.Expired {
		return refusal{fmt.Errorf("%s has no key, so it must be rebuilt without the values, but bronze has lost old records; nothing was "+
			"erased. Exclude the column in the source, take a new snapshot and rebuild the table first", cs.found.Rebuild[0])}
	}

	for _, name := range doubtful {
		if !slices.Contains(erased, name) && !slices.Contains(cs.neverStored, name) {
			cs.miss("the column %s, which may be %s under another name: if so, run `%s`", name, cs.receipt.Column, columnCommand(cs.own, name))
			cs.noteRemainder(cs.own, name)
		}
	}

	cs.reportMisread()
	if cs.records > 0 && cs.inKey*2 > cs.records {
		cs.miss("the keys of the Kafka records, which repeat them: erase the rows, or set bronze.retention.ms")
	}
	if err := cs.inHeaders(ctx); err != nil {
		return err
	}

	cs.found.Column = &cs.column
	cs.found.Layouts = cs.names.lastLayouts(cs.own.Cached())
	if err := cs.addExpiredLayouts(ctx); err != nil {
		return err
	}

	cs.found.LayoutsMs = cs.names.sinceMs
	if len(cs.found.Layouts) > 0 { // otherwise no table can be compared with this one
		if err := cs.addExisting(ctx); err != nil {
			return err
		}
		cs.found.Existing = cs.existing
	}

	cs.found.Edited = cs.records
	cs.found.Unknown = cs.opaque
	if err := cs.inOtherTables(ctx); err != nil {
		return err
	}
	return cs.inCopies(ctx)
}

// addExpiredLayouts uses the columns of the silver table for those of its source tables whose events have all expired.
func (cs *columnSearch) addExpiredLayouts(ctx context.Context) error {
	if !cs.found.Expired || strings.HasPrefix(cs.receipt.Column, props.HeaderPrefix) { // A header is in no layout.
		return nil
	}
	keys, err := sourceTables(ctx, cs.own)
	if err != nil {
		return err
	}

	columns := sourceColumns(cs.own.Cached())
	if !slices.ContainsFunc(columns, func(name string) bool { return cs.column.Touches(name, nil) }) { // silver excludes it
		outer, _, _ := strings.Cut(cs.column.Names[0], ".")
		columns = append(columns, outer)
	}

	for _, key := range keys {
		source := record.SourceOf(key)
		if table := scrub.TableName(source); hasDatabase(source) && cs.found.Layouts[table] == nil {
			cs.found.Layouts[table] = columns
		}
	}

	return nil
}

func columnCommand(t *delta.Table, column string) string {
	return hiding.EraseCommand(t.Path(), column)
}

// erasedColumns returns the names of the columns that earlier erasures have removed from some topics.
func (cs *columnSearch) erasedColumns(ctx context.Context, topics []string) (names []string, err error) {
	for _, topic := range topics {
		banned, err := bans.Load(ctx, cs.lake, topic)
		if err != nil {
			return nil, err
		}
		for _, ban := range banned.Columns() {
			names = append(names, ban.Names...)
		}
	}

	return names, nil
}

// checkExists refuses a name that is probably mistyped, so that no table loses its history for nothing.
func (cs *columnSearch) checkExists(erased []string) error {
	known, name := cs.names.known(), cs.column.Names[0]
	isFlattened := func(column string) bool {
		return cs.column.Separator != "" && strings.HasPrefix(column, name+cs.column.Separator)
	}
	if i := slices.IndexFunc(known, isFlattened); i >= 0 && !admin.HasColumn(cs.own.Cached(), &cs.column) {
		return refusal{fmt.Errorf("%s is flattened into columns such as %s; nothing was erased. Erase each of those", name, known[i])}
	}

	onlyInOldVersions := cs.found.Expired && admin.Rebuilds(cs.own.Cached()) > 0
	isExcluded := spelling.Lists(hiding.ListsOf(cs.cfg).Excluded, name, nil)
	inExpiredEvents := cs.found.Expired && (admin.HasColumn(cs.own.Cached(), &cs.column) || isExcluded)
	if cs.hasValues || onlyInOldVersions || inExpiredEvents || slices.Contains(known, name) || slices.Contains(erased, name) {
		return nil
	}

	advice := "Write the name that it had in the source when its values were stored"
	if meant := spelling.Nearest(name, known, 2); meant != "" {
		advice = "Did you mean " + meant + "?"
	}
	return refusal{fmt.Errorf("neither %s nor its events contain a column %s, so nothing was erased and the history is kept. %s",
		cs.own.Path(), name, advice)}
}

// selectTables restricts the erasure to the source tables of its silver table, if the topics have others.
func (cs *columnSearch) selectTables(ctx context.Context) error {
	if !cs.sharesTopics() {
		return nil
	}

	isShared := len(cs.sc.siblings) > 0 || cs.sc.splitsTopic(cs.own)
	if cs.cfg.RoutesRows() && isShared && isDirect(cs.own) { // Only the ban reaches the other tables, and there is no other way to erase.
		cs.missSiblings()
		return nil
	}
	if cs.cfg.RoutesRows() && isShared { // bronze tells tables apart before the transforms, so all of them would lose values
		return refusal{fmt.Errorf("%s shares a topic with other tables, whose records would be affected too; nothing was erased. Erase rows "+
			"with --key, or set bronze.retention.ms", cs.own.Path())}
	}

	merged, err := sourceTables(ctx, cs.own)
	if err != nil {
		return err
	}

	for _, key := range merged {
		cs.tables[scrub.TableName(record.SourceOf(key))] = true
	}

	if cs.cfg.RoutesRows() { // Silver knows only the name of its destination, and the format only that of the topic.
		for _, topic := range cs.sc.topics {
			cs.tables[scrub.TableName(&connectors.Source{Table: topic})] = true
		}
	}
	if len(cs.tables) == 0 {
		return refusal{fmt.Errorf("%s shares its topics with other tables, and has no events that show which are its own; nothing was "+
			"erased. Repeat the erasure after its next change", cs.own.Path())}
	}

	cs.column.Tables = slices.Sorted(maps.Keys(cs.tables))
	return nil
}

// inOtherTables notes the tables that may be the erasure's table under another name, and still have the column.
func (cs *columnSearch) inOtherTables(ctx context.Context) error {
	for _, other := range cs.sc.otherNames {
		erased, err := cs.erasedColumns(ctx, other.topics)
		if err != nil {
			return err
		}
		if other.followed || overlap(erased, cs.column.Names) {
			continue
		}

		for _, t := range other.silver {
			cs.miss("%s and %s, %s: if so, run `%s`", other.bronze.Path(), t.Path(), other.relation(), columnCommand(t, cs.receipt.Column))
			cs.noteRemainder(t, cs.receipt.Column)
		}
		if len(other.silver) == 0 {
			cs.miss("%s, %s: delete it with `sluice table drop`", other.bronze.Path(), other.relation())
		}
	}

	return nil
}
