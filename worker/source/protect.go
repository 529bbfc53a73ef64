package source

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/renames"
	"sluice.io/sluice/worker/privacy/reveal"
	"sluice.io/sluice/worker/silver/evolve"
)

// protection is what a session needs to keep hidden values hidden when tables and columns are renamed.
type protection struct {
	// These are from the last poll of the catalog.
	sinks     []*config.Sink
	traced    map[capture.TableID]ancestry
	vanished  []*table                 // the poll before it has found them
	protected map[capture.TableID]bool // tables with excluded or masked columns
	unmatched map[string]string        // the result of unmatchedExclusions
	excluded  excludedTables
	needed    neededExclusions
	// unreadable is the result of Config.UnreadableSinks. Any table may have columns that those sinks hide.
	unreadable []string
	// unmatchedNames is set by reviewLists, and parentWarnings is the result of warnOfChildren.
	unmatchedNames []unmatchedName
	parentWarnings []capture.Finding

	// erasures is nil unless it was read during the present poll, or since the last one.
	erasures *erasures

	// storedExcluded is what the progress has of excluded. excludedChanged means that the two differ.
	storedExcluded  excludedTables
	excludedChanged bool

	// withheld has the names under which changes were left out.
	withheld map[capture.TableID]bool
	// recorded has the former names that this session has written into lakes.
	recorded map[lakeTopic][]renames.Former

	generated    generatedColumns
	inspections  inspections
	restorations restorations
}

// maxWithheld limits protection.withheld.
const maxWithheld = 4096

func (c *Config) currentSinks() []*config.Sink {
	if c.Sinks == nil {
		return nil
	}
	return c.Sinks()
}

// protect updates the ancestry of the tables, and gives a Problem to the entries that might reveal hidden values.
func (r *session) protect(ctx context.Context, entries []capture.Entry) {
	r.sinks = r.currentSinks()
	if r.UnreadableSinks != nil {
		r.unreadable = r.UnreadableSinks()
	}

	listed := map[capture.TableID]bool{}
	for _, e := range entries {
		listed[e.ID] = true
	}
	r.vanished = nil
	r.erasures = nil
	defer func() { r.erasures = nil }()

	r.protected = map[capture.TableID]bool{}
	for id, t := range r.tables {
		r.noteProtected(id, t.Topic, &t.ancestry)
		if !listed[id] && t.wasListed() {
			r.vanished = append(r.vanished, t)
		}
	}

	if len(r.vanished) > 0 || r.hasNewTable(entries) {
		r.readErasures(ctx)
	}
	r.traced = map[capture.TableID]ancestry{}
	excluded := r.pollExcluded()
	for _, e := range entries { // before any is applied, since tables may have swapped their names
		r.traced[e.ID] = r.trace(e, listed, excluded)
	}

	r.traceCopies(entries)
	r.traceParents(entries)
	r.traceChildren(entries)
	r.parentWarnings = r.warnOfChildren(entries)

	r.reviewLists()
	r.excluded = excluded
	r.excludedChanged = len(excluded.changesSince(r.storedExcluded)) > 0
	r.reviewExclusions(entries)

	for i := range entries {
		r.protectEntry(ctx, &entries[i])
	}
	r.passOnMasks(ctx, entries)
	r.needed = r.exclusionsNeededBy(entries)

	for i := range entries {
		r.holdBack(&entries[i])
	}
	for _, t := range r.tables {
		r.noteReusedNames(t, listed)
	}
	r.publishHolds()
	r.publishAncestors()
}

func (r *session) protectEntry(ctx context.Context, e *capture.Entry) {
	a, t := r.traced[e.ID], r.tables[e.ID]
	topic := r.Options.Topic(e.ID)
	if t != nil {
		topic = t.Topic
	}
	r.applyDecisions(&a, topic, t)
	r.holdGenerated(ctx, e.ID, topic, &a, t)
	a.inheritErasures(t)

	switch { // what a table has inherited must be stored even if it is skipped
	case len(a.Former)+len(a.heldColumns()) == 0:
	case t == nil:
		t = &table{id: e.ID, Topic: r.topicFor(e.ID, ""), Reset: true, Unsent: true}
		t.Blank = len(a.Former) == 0 && !r.head.Adopt
		r.tables[e.ID] = t
	case t.unlisted:
		t.unlisted = false
		t.Reset = true
	}

	if t == nil {
		r.noteProtected(e.ID, topic, &a)
		return
	}

	if !reflect.DeepEqual(a, t.ancestry) {
		r.copyReleased(t, &a)
		t.ancestry = a
		t.screened = screenedShape{}
		r.dirty[t.id] = true
	}

	r.noteProtected(t.id, t.Topic, &a)
	if (e.Problem == nil && a.excludedKey(e) == nil) || t.Unchecked {
		r.decideHolds(t, e.Key) // they decide whether the table is about to stop waiting
		r.checkErasures(ctx, t)
	}
	r.decideHolds(t, e.Key)
}

// holdBack sets the Problem of an entry that might reveal hidden values. That comes before the database's own problems, since the operator
// may decide not to capture the table at all.
func (r *session) holdBack(e *capture.Entry) {
	a := r.traced[e.ID]
	problem := a.excludedKey(e)
	if t := r.tables[e.ID]; problem == nil && t != nil {
		problem = r.exposure(t)
	}
	e.Problem = cmp.Or(problem, e.Problem)
}

// neededExclusions are the entries that the source's exclude lists lack. A fix replaces a whole list, so each has the entries for all
// waiting tables. Otherwise it would undo the fix for another one.
type neededExclusions struct{ tables, columns, fields []string }

func (r *session) exclusionsNeededBy(entries []capture.Entry) (needed neededExclusions) {
	for _, e := range entries {
		t := r.tables[e.ID]
		if t == nil {
			continue
		}
		if _, found := r.excludedOrigin(t); found {
			needed.tables = append(needed.tables, capture.Literal(t.id.String()))
		}

		for _, c := range t.heldColumns() {
			needed.columns = append(needed.columns, capture.Literal(fullName(t.id, c.Name)))
		}

		for _, path := range r.exposedFields(t) {
			needed.fields = append(needed.fields, fullName(t.id, path))
		}
	}

	return needed
}

// excludeCommand returns the command that extends one of the source's exclude lists.
func (r *session) excludeCommand(key string, present, needed []string) string {
	return setCommand(r.Options.Name, key+"="+strings.Join(slices.Concat(present, needed), ","))
}

// excludedKey returns a finding if a column of an entry's key is excluded, or nil. Every record needs its key.
func (a *ancestry) excludedKey(e *capture.Entry) *capture.Finding {
	i := slices.IndexFunc(a.Columns, func(c column) bool { return c.excluded() && !c.Guessed && slices.Contains(e.Key, c.Name) })
	if i < 0 {
		return nil
	}

	return &capture.Finding{
		Table: e.ID,
		Text: fmt.Sprintf("its column %s is part of its key, which is stored with every row, but "+
			"column.exclude.list matches %s. Choose another key in message.key.columns, or exclude the whole table. To hide the column only "+
			"in silver, remove it from the list and mask it", a.Columns[i].Name, a.Columns[i].ExcludedAs),
	}
}

func (r *session) noteProtected(id capture.TableID, topic string, a *ancestry) {
	hides := func(sink *config.Sink) bool {
		return (sink.Reads(topic) && len(hiding.Included(sink, topic)) > 0) || slices.ContainsFunc(hiddenBy(sink, topic), a.mayHaveHad)
	}
	excludes := slices.ContainsFunc(a.Columns, column.hidden) || len(r.Options.ExcludedFieldsOf(id)) > 0
	erased := len(a.Erased) > 0 || r.erasures.concern(topic)
	if excludes || erased || slices.ContainsFunc(r.sinks, hides) || r.skipsHeir(id) || len(r.unreadable) > 0 {
		r.protected[id] = true
	}
}

// hiddenBy returns the columns that a sink hides by name in the table of a topic.
func hiddenBy(sink *config.Sink, topic string) []string {
	if !sink.Reads(topic) {
		return nil
	}
	lists := hiding.ListsOf(sink.For(topic))
	return slices.Concat(lists.Masked, lists.Excluded, hiding.ByTransforms(sink, topic))
}

// touchedBy is like hiddenBy, and also returns the columns of which a sink hides only members.
func touchedBy(sink *config.Sink, topic string) []string {
	return withParents(hiddenBy(sink, topic)...)
}

// withParents returns some names of a setting, followed by the columns and members that contain them if they are paths.
func withParents(names ...string) []string { return slices.Concat(names, evolve.Parents(names)) }

// skipsHeir reports whether a renamed table is skipped, as it is while it lacks its masks.
func (r *session) skipsHeir(id capture.TableID) bool {
	t := r.tables[id]
	return t != nil && len(t.Former) > 0 && ((t.Reset && !t.Gone) || t.Absence == absentSkipped)
}

// mayHave reports whether a name in a sink's setting may be a column of the table, or a member of one. Documents may have any field.
func (a *ancestry) mayHave(name string) bool {
	names := withParents(name)
	return len(a.Columns) == 0 || slices.ContainsFunc(a.Columns, func(c column) bool { return spelling.Lists(names, c.Name, nil) })
}

// mayHaveHad is like mayHave, and also counts the former names of the columns.
func (a *ancestry) mayHaveHad(name string) bool { return a.mayHave(name) || a.renamedFrom(name) }

func (a *ancestry) renamedFrom(name string) bool {
	return slices.ContainsFunc(a.Columns, func(c column) bool { return isWithin(name, c.Former) })
}

// isWithin reports whether a name in a setting is one of some columns, or a member of one.
func isWithin(name string, columns []string) bool {
	return slices.ContainsFunc(withParents(name), func(outer string) bool { return spelling.Index(columns, outer) >= 0 })
}

// exposure returns why a table must wait for an operator, or nil.
func (r *session) exposure(t *table) *capture.Finding {
	var causes, repairs []string
	for _, c := range t.heldColumns() {
		if !t.holds.goesOn {
			causes = append(causes, doubtAbout(c, r.Options))
		}
	}

	if len(causes) > 0 && len(r.Options.Columns.Include) == 0 {
		repairs = append(repairs, r.excludeCommand("column.exclude.list", expressions(r.Options.Columns.Exclude), r.needed.columns))
	}

	for _, lost := range []func(*table) (string, string){r.lostExclusion, r.lostFields, r.unknownMasks, r.unknownErasures} {
		cause, repair := lost(t)
		if cause != "" {
			causes = append(causes, cause)
		}
		if repair != "" {
			repairs = append(repairs, repair)
		}
	}

	inSource := len(repairs)
	for _, sink := range r.sinks {
		guesses := sink.Decisions.Mode == approval.Guess
		if settings := t.unnoticedRenames(sink); len(settings) > 0 && guesses {
			causes = append(causes, fmt.Sprintf("a column that connector %s hides may have been renamed before any row was sent", sink.Name))
			repairs = append(repairs, setCommand(sink.Name, settings...))
			continue
		}

		for _, f := range slices.Backward(t.Former) {
			isHeld := f.Lookalike && t.holds.goesOn && hiding.Guesses(sink) && (!f.Inherited || t.holds.cover(sink, f))
			applies := (guesses || f.Certain || f.Inherited) && !r.goesOnDespite(t, f)
			if settings := t.lostMasks(sink, f); len(settings) > 0 && !isHeld && applies {
				causes = append(causes, fmt.Sprintf("%s, and connector %s would show columns that it hides there", f.relation(), sink.Name))
				if hasSecretSalt(sink, f.Topic, t.Topic) {
					causes = append(causes, "it had a salt of its own, which you must write in place of "+hiding.SaltPlaceholder)
					settings = append(settings, config.OverrideKey(t.Topic, config.SaltKey)+"="+hiding.SaltPlaceholder)
				}

				settings = append(settings, lostOverrides(sink, f.Topic, t.Topic)...)
				repairs = append(repairs, setCommand(sink.Name, reveal.Confirmed(sink.Raw, settings...)...))
				break
			}
		}
	}

	if len(causes) == 0 {
		return nil
	}

	text := strings.Join(causes, "; ")
	if inSource > 0 {
		text += ". The suggested fix for the source covers all waiting tables, and keeps the values that it excludes out of the whole lake"
	}
	if len(repairs) > inSource {
		text += ". The suggested fix for the sink hides values only in silver and gold. Bronze stores them unless the source excludes them"
	}

	release := notice.Command("sluice", "source", "snapshot", r.Options.Name, t.id.String())
	text += fmt.Sprintf(". If the values may be visible, run `%s` instead", release)
	return &capture.Finding{Table: t.id, Repair: strings.Join(repairs, " && "), Text: text}
}

// unknownMasks returns why a table with a former name must wait for a sink that cannot be parsed, or "". No command fixes that.
func (r *session) unknownMasks(t *table) (cause, repair string) {
	for _, f := range slices.Backward(t.Former) {
		goesOn := t.isCaptured() && r.goesOnDespite(t, f)
		if len(r.unreadable) > 0 && !f.Released && !f.Excluded && f.Topic != t.Topic && !goesOn {
			return fmt.Sprintf("%s, and the masks of connector %s are unknown while its configuration is invalid on this node. `%s` shows "+
				"what to correct", f.relation(), r.unreadable[0], notice.Command("sluice", "connector", "status", r.unreadable[0])), ""
		}
	}
	return "", ""
}

// isReleased reports whether an operator has decided that the values under the table's last former name may be visible.
func (a *ancestry) isReleased() bool { return len(a.Former) > 0 && a.Former[len(a.Former)-1].Released }

// sinksKnowNoColumns reports whether the topic may have no record that shows the table's columns.
func (t *table) sinksKnowNoColumns() bool { return t.Blank && t.Cursor == "" }

// noteColumnsSent records that the topic has a record with the table's columns.
func (r *session) noteColumnsSent(t *table) {
	if t.Blank {
		t.Blank = false
		t.screened = screenedShape{}
		r.dirty[t.id] = true
	}
}

// unnoticedRenames returns the settings that a sink needs in order to hide the columns that were renamed before it got a row. Later
// renames need none, since the sink compares the columns of rows.
func (t *table) unnoticedRenames(sink *config.Sink) (settings []string) {
	if !t.sinksKnowNoColumns() {
		return nil
	}
	return t.missingMasks(sink, formerName{Topic: t.Topic})
}

// relation returns a clause about what a table has to do with a former name.
func (f formerName) relation() string {
	if f.Inherited {
		return "it inherits from " + f.Topic
	}
	if f.Lookalike {
		return "it may contain rows of " + f.Topic
	}
	return "it appears to be " + f.Topic + " under a new name"
}

func setCommand(connector string, settings ...string) string {
	return notice.Command(append([]string{"sluice", "connector", "put", connector, "--patch"}, settings...)...)
}

// lostMasks returns the settings that a sink needs in order to hide in the table what it hides under a former name.
func (t *table) lostMasks(sink *config.Sink, f formerName) (settings []string) {
	if f.Released || f.Topic == t.Topic {
		return nil
	}
	return t.missingMasks(sink, f)
}

// missingMasks is lostMasks for any name of the table, including the present one.
func (t *table) missingMasks(sink *config.Sink, f formerName) (settings []string) {
	if !t.isMerged(sink) {
		return nil
	}

	was, now := hiding.ListsOf(sink.For(f.Topic)), hiding.ListsOf(sink.For(t.Topic))
	set := func(key string, values ...string) {
		settings = append(settings, config.OverrideKey(t.Topic, key)+"="+strings.Join(values, ","))
	}
	if lost := t.shown(was.Masked, f, sink); len(lost) > 0 {
		set("silver.columns.mask", t.extended(now.Masked, lost)...)
	}

	leftOut := slices.Concat(was.Excluded, hiding.ByTransforms(sink, f.Topic))
	wasIncluded := hiding.Included(sink, f.Topic)
	needsList := t.lostIncludeList(sink, f)
	if needsList && len(now.Excluded) > 0 { // a table cannot have both lists
		needsList = false
		leftOut = append(leftOut, without(t.names(), spelling.Spell(t.names(), wasIncluded))...)
	}

	lost := t.shown(leftOut, f, sink)
	switch {
	case needsList:
		set(config.IncludeKey, t.withoutDropped(hiding.Narrow(wasIncluded, lost))...)
	case len(lost) == 0:
	case len(now.Included) > 0:
		set(config.IncludeKey, hiding.Narrow(now.Included, withParents(lost...))...)
	default:
		set(config.ExcludeKey, t.extended(now.Excluded, lost)...)
	}

	return settings
}

// staysInSource reports whether the source leaves a column out, or holds the table back until it does. A sink needs no setting for such a
// column, and would report one as a mistake. If the exclusion is removed, the table waits for that setting.
func (a *ancestry) staysInSource(name string) bool {
	isHidden := func(c column) bool { return c.Name == name && c.hidden() }
	return slices.ContainsFunc(a.Columns, isHidden) || slices.Contains(a.erasedColumns(), name)
}

// withoutDropped removes the names that the topic will not have from an include list, since the sink would report them as mistakes. It
// never empties the list, which would include all columns.
func (t *table) withoutDropped(included []string) []string {
	kept := slices.DeleteFunc(slices.Clone(included), func(name string) bool {
		isPath := strings.ContainsAny(name, "./")
		return !isPath && (!t.mayHave(name) || t.staysInSource(name))
	})
	if len(kept) == 0 {
		return included
	}
	return kept
}

// lostIncludeList reports whether a sink would show columns that its include list for a former name omits. A list that an operator has
// written for the present name is a decision.
func (t *table) lostIncludeList(sink *config.Sink, f formerName) bool {
	was, now := hiding.Included(sink, f.Topic), hiding.Included(sink, t.Topic)
	if len(was) == 0 || sink.Raw[config.OverrideKey(t.Topic, config.IncludeKey)] != "" {
		return false
	}
	return len(now) == 0 || slices.ContainsFunc(now, func(name string) bool { return t.mayHave(name) && spelling.Index(was, name) < 0 })
}

// hasSecretSalt reports whether a table has lost a salt of its own with its former topic, and a notice must not show that.
func hasSecretSalt(sink *config.Sink, former, topic string) bool {
	salt := sink.Raw[config.OverrideKey(former, config.SaltKey)]
	return salt != "" && !config.HasReference(salt) && sink.Raw[config.OverrideKey(topic, config.SaltKey)] == ""
}

// lostOverrides returns the other settings that a table had under its former topic alone, such as that of a history. Its paths stay behind.
func lostOverrides(sink *config.Sink, former, topic string) (settings []string) {
	handled := []string{"silver.columns.mask", "silver.columns.exclude", "silver.columns.include", "silver.path", "bronze.path"}
	for _, key := range slices.Sorted(maps.Keys(sink.Raw)) {
		plain, value := config.PlainKey(key), sink.Raw[key]
		if key != config.OverrideKey(former, plain) || slices.Contains(handled, plain) || sink.Raw[config.OverrideKey(topic, plain)] != "" {
			continue
		}
		if config.HasReference(value) || config.Hide(plain, value) == value {
			settings = append(settings, config.OverrideKey(topic, plain)+"="+value)
		}
	}

	return settings
}

// extended returns a list of hidden names with more, except for members of columns that it hides as a whole. A sink would never see those,
// and would report them as mistakes. All present entries stay, since dropping one needs a confirmation.
func (t *table) extended(present, more []string) []string {
	all := slices.Concat(present, more)
	return slices.Concat(present, slices.DeleteFunc(slices.Clone(more), func(name string) bool {
		isCovered := slices.ContainsFunc(evolve.Parents([]string{name}), func(outer string) bool { return slices.Contains(all, outer) })
		return isCovered && spelling.Index(t.names(), name) < 0
	}))
}

// shown returns the columns and members that a sink shows, although they may be among those that it hid under a former name of the table.
func (t *table) shown(hidden []string, f formerName, sink *config.Sink) []string {
	for _, went := range f.Went {
		if t.renamedFrom(went) {
			continue
		}
		for _, came := range f.Came {
			hidden = withRenamed(hidden, went, came, f.Went)
		}
	}

	for _, c := range t.Columns {
		for _, former := range c.Former {
			hidden = withRenamed(hidden, former, c.Name, c.Former)
		}
	}

	names := t.names()
	now := hiding.ListsOf(sink.For(t.Topic))
	stillHidden := hiddenBy(sink, t.Topic)
	return slices.DeleteFunc(slices.Clone(spelling.Spell(names, hidden)), func(name string) bool {
		outer := withParents(name)
		lists := func(list []string) bool {
			return slices.ContainsFunc(outer, func(name string) bool { return spelling.Lists(list, name, names) })
		}
		included := len(now.Included) == 0 || lists(now.Included)
		return !t.mayHave(name) || slices.ContainsFunc(outer, t.staysInSource) || !included || lists(stillHidden)
	})
}

// withRenamed returns a list in which the entries for a column and its members are repeated for its new name. siblings are the names
// from which the old one must be distinguished.
func withRenamed(list []string, from, to string, siblings []string) []string {
	extended := slices.Clip(list)
	for _, entry := range list {
		for _, outer := range withParents(entry) {
			renamed := to + entry[len(outer):]
			if spelling.Lists([]string{outer}, from, siblings) && !slices.Contains(extended, renamed) {
				extended = append(extended, renamed)
			}
		}
	}

	return extended
}

// release lets those of the named tables go on that wait because of their exposure.
func (r *session) release(names []string) {
	for id, t := range r.tables {
		if !slices.Contains(names, id.String()) || r.exposure(t) == nil {
			continue
		}

		t.Columns = slices.Clone(t.Columns)
		for i, c := range t.Columns {
			if c.Guessed {
				t.Columns[i] = column{EntryColumn: c.EntryColumn}
			}
			t.Columns[i].Former = slices.DeleteFunc(slices.Clone(t.Columns[i].Former), func(name string) bool {
				return slices.ContainsFunc(t.Erased, func(path string) bool { return isWithin(path, []string{name}) })
			})
		}

		t.Former = slices.Clone(t.Former)
		for i := range t.Former {
			t.Former[i].Released = true
		}
		t.Erased = nil
		t.Unchecked = false
		t.Blank = false
		t.screened = screenedShape{}
		r.dirty[id] = true
	}
}
