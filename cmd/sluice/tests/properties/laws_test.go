package properties

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// violation is a broken law. Shrinking keeps its kind.
type violation struct{ kind, details string }

func (v *violation) Error() string { return v.kind + ": " + v.details }

func violated(kind, format string, args ...any) error {
	return &violation{kind, fmt.Sprintf(format, args...)}
}

// checkLaws checks the sinks after the history, after the advice of their notices, and after a rebuild.
func (r *run) checkLaws() error {
	outcomes, err := r.awaitLawful()
	if err != nil {
		return err
	}

	if slices.ContainsFunc(outcomes, (*outcome).hasAdvice) {
		outcomes, err = r.adviceWorks(outcomes)
		if err != nil {
			return err
		}
	}

	if first := r.sinks[0]; first.meet("fresh-load") && !first.meet(stopsAtKey) {
		if err := first.runAll(first.rebuildCommands()); err != nil {
			return violated("a rebuild fails", "%v", err)
		}
		if approved := outcomes[0].config["columns.approved"]; first.meet(reviewsByDefault) { // The sinks may get other records first.
			outcomes[0].config["columns.approved"] = strings.TrimPrefix(approved+",*.late", ",")
		}
		if err := r.createWith(first.features, outcomes[0].config); err != nil {
			return err
		}

		r.sinks[1].isAdvised = first.isAdvised
		r.sinks[1].retypedTables = first.retypedTables
		r.settle()
		if _, err := r.awaitLawful(); err != nil {
			return fmt.Errorf("after a rebuild: %w", err)
		}
	}

	return r.checkSorted()
}

// awaitLawful returns the outcomes of the sinks as soon as they obey the laws.
func (r *run) awaitLawful() ([]*outcome, error) {
	deadline := time.Now().Add(slowestPoll)
	for pause := mergeTime; ; pause *= 2 {
		var outcomes []*outcome
		var err error
		for _, s := range r.sinks {
			o := s.observe()
			outcomes = append(outcomes, o)
			err = cmp.Or(err, s.noFalseAlarm(o), s.nothingVanishes(o))
		}

		if err := r.sinks[0].hiddenMeansHidden(); err != nil {
			return nil, err
		}
		if err == nil && len(outcomes) == 2 {
			err = r.sinks[0].equalRoads(outcomes[0], outcomes[1])
		}
		if err == nil || !time.Now().Before(deadline) {
			return outcomes, err
		}
		time.Sleep(min(pause, time.Until(deadline)))
	}
}

func (s *sink) nothingVanishes(o *outcome) error {
	if s.meet(stopsAtKey) && (o.Health == "failed" || s.retryStopsAtKey()) {
		return nil
	}
	if o.Health != "ok" && o.Health != "attention" {
		return violated("the sink stops", "%s is %s: %s", s.name, o.Health, o.Reason)
	}

	for _, l := range o.letters {
		if !s.mayBeDeadLetter(l.change) {
			return violated("a sound record is a dead letter", "change %d in %s: %v", l.position, s.name, l.reason)
		}
	}

	if len(o.letters) > 0 && o.Health == "ok" && !s.hasHadSnapshot() {
		return violated("dead letters go unnoticed", "in %s: %v", s.name, o.letters[0].reason)
	}

	for _, c := range s.source.log {
		isLetter := slices.ContainsFunc(o.letters, func(l letter) bool { return l.position == c.position })
		if c.op == "junk" && !isLetter {
			return violated("a malformed record vanishes", "change %d in %s, whose health is %s", c.position, s.name, o.Health)
		}
		if c.isUnseen && c.omitsNote && o.Health == "ok" && s.mustReportUnseen(c) {
			return violated("an omitted value vanishes", "change %d in %s", c.position, s.name)
		}
	}

	if text := difference(s.comparable(o.rows, o), s.comparable(s.expect(s.source.log), o)); text != "" {
		return violated("wrong rows", "in %s, with the notices %v, %s", s.name, o.alarms(), text)
	}
	return nil
}

// hiddenMeansHidden searches all objects that any sink has written.
func (s *sink) hiddenMeansHidden() error {
	if !s.meet("hiding|review|erases") {
		return nil
	}

	for _, o := range s.lake.objects() {
		markers := s.forbiddenIn(o.key)
		if len(markers) == 0 {
			continue
		}

		text := o.decoded()
		if i := slices.IndexFunc(markers, func(marker string) bool { return strings.Contains(text, marker) }); i >= 0 {
			return violated("a hidden value is stored", "%s has %s", o.key, markers[i])
		}
	}

	return nil
}

// forbiddenIn returns the markers that an object must not have.
func (s *sink) forbiddenIn(key string) (markers []string) {
	isBronze := strings.HasPrefix(key, "bronze/")
	for table := range sourceTables {
		if s.hides(table) && !s.meet(storesBeforeHiding) && (!isBronze || s.meet("bronze-exclude")) {
			markers = append(markers, marker(table, s.hiddenPath()))
		}
		if s.meet("erases") {
			markers = append(markers, marker(table, "secret"))
		}

		isIncluded := s.meet("include") && s.hides(table)
		if s.meet(holdsNewColumn) && !isIncluded && !s.isAdvised && !isBronze {
			markers = append(markers, marker(table, "late"))
		}
	}

	return markers
}

func (s *sink) equalRoads(a, b *outcome) error {
	if text := difference(s.comparable(a.rows, a, b), s.comparable(b.rows, a, b)); text != "" {
		return violated("the roads give other rows", "%s", text)
	}
	if column := s.retyped(a, b); column != "" {
		return violated("the roads give other types", "%s is %s or %s", column, a.types[column], b.types[column])
	}

	first, second := slices.DeleteFunc(a.alarms(), s.dependsOnRoad), slices.DeleteFunc(b.alarms(), s.dependsOnRoad)
	if !slices.Equal(first, second) {
		return violated("the roads give other notices", "%v or %v", first, second)
	}
	return nil
}

// retyped returns a column that has different types in two outcomes, or "".
func (s *sink) retyped(a, b *outcome) string {
	for _, column := range slices.Sorted(maps.Keys(a.types)) {
		if other, ok := b.types[column]; ok && other != a.types[column] && !s.mayHaveEitherType(column) {
			return column
		}
	}
	return ""
}

// conditions has the conditions of docs/notices.md, for the kinds that a scenario can cause.
var conditions = map[string]func(*sink, *outcome, notice) bool{
	"dead-letters":  func(_ *sink, o *outcome, _ notice) bool { return len(o.letters) > 0 },
	"column-erased": func(s *sink, _ *outcome, _ notice) bool { return s.meet("erases") },
	"column-held": func(s *sink, _ *outcome, n notice) bool {
		return (s.meet(holdsNewColumn) || s.meet(reviewsByDefault)) && strings.Contains(n.Text, "late")
	},
	"column-unknown": func(s *sink, _ *outcome, n notice) bool {
		return (s.meet("typo") && !s.isAdvised) || (strings.HasSuffix(n.Subject, "late") && !s.hasStored("late"))
	},
	"order-as-text": func(s *sink, _ *outcome, n notice) bool {
		return s.meet("retries-late") && s.mayHaveEitherType(n.Subject) // The text has overtaken the numbers.
	},
	"records-unrouted": func(s *sink, _ *outcome, _ notice) bool {
		return s.source.hasSent(func(c change) bool { return len(s.tablesOf(c)) == 0 })
	},
	"rows-lost": func(s *sink, _ *outcome, _ notice) bool { return s.meet("lifts-filter") },
	"schema-changed": func(s *sink, _ *outcome, n notice) bool {
		return (n.Information && s.meet("new-column|misfits")) || s.meet(seemsToDropColumn)
	},
	"source-table-incomplete": func(s *sink, _ *outcome, _ notice) bool {
		return s.source.hasSent(func(c change) bool { return c.isUnseen })
	},
	"value-rescued": func(s *sink, _ *outcome, _ notice) bool {
		return s.source.hasSent(func(c change) bool { return c.after["amount"] == "many" })
	},
	"values-readable": func(s *sink, _ *outcome, _ notice) bool { return s.meet(storesBeforeHiding) },
}

// hasStored reports whether a column has had a value in a row to which the hiding list applies.
func (s *sink) hasStored(column string) bool {
	return s.source.hasSent(func(c change) bool {
		return c.after[column] != nil && c.op != "junk" && s.hides(c.table) && len(s.tablesOf(c)) > 0 && len(s.appended(nil, c)) > 0
	})
}

func (s *sink) noFalseAlarm(o *outcome) error {
	for _, n := range o.notices {
		if holds := conditions[n.Kind]; holds == nil || !holds(s, o, n) {
			return violated("false alarm "+n.Kind, "%s in %s: %s", n.Table, s.name, n.Text)
		}
		if s.isAdvised && n.hasAdvice() && !s.outlastsAdvice(n) {
			return violated("advice does not clear "+n.Kind, "%s in %s: %s\n%s", n.Table, s.name, n.Text, n.Repair)
		}
	}

	if o.Health == "attention" && len(o.alarms()) == 0 {
		return violated("an alarm without a notice", "%s: %s", s.name, o.Reason)
	}
	return nil
}

func (o *outcome) hasAdvice() bool { return slices.ContainsFunc(o.notices, notice.hasAdvice) }

// commands returns the lines of a notice's fix. Of the choices for a held column, the operator takes the approval.
func (n notice) commands() (lines []string) {
	for line := range strings.Lines(n.Repair) {
		if n.Kind == "column-held" && strings.Contains(line, "--approve") {
			return []string{line[strings.Index(line, "sluice "):]}
		}
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

// adviceWorks follows the advice of all notices, and returns the new outcomes.
func (r *run) adviceWorks(before []*outcome) ([]*outcome, error) {
	for i, s := range r.sinks {
		s.isAdvised = true
		for _, n := range before[i].notices {
			if err := s.follow(n); err != nil {
				return nil, violated("advice fails for "+n.Kind, "%v", err)
			}
		}
	}

	r.settle()
	after, err := r.awaitLawful()
	if err != nil {
		return nil, fmt.Errorf("after the advice for %v: %w", before[0].alarms(), err)
	}

	for i, s := range r.sinks {
		if err := s.changesNothingElse(before[i], after[i]); err != nil {
			return nil, err
		}
	}
	return after, nil
}

func (s *sink) follow(n notice) error {
	if !n.hasAdvice() {
		return nil
	}

	// A notice names only the first source table that lacks rows, so the operator takes a snapshot of both.
	if strings.Contains(n.Repair, "execute-snapshot") && !s.hasHadSnapshot() {
		for table := range sourceTables {
			s.source.snapshot(table)
		}
	}
	if n.Kind == "value-rescued" {
		s.retypedTables = append(s.retypedTables, path.Base(n.Table))
	}
	if n.Kind == "column-held" && s.meet(needsApprovalPerTopic) {
		n.Repair = strings.NewReplacer(topics[0]+".", "*.", topics[1]+".", "*.").Replace(n.Repair)
	}

	s.isRemote = true // A fix must include its confirmation.
	defer func() { s.isRemote = false }()
	return s.runAll(n.commands())
}

// changesNothingElse checks that advice has only corrected a typo, or added to the lists of types and approvals.
func (s *sink) changesNothingElse(before, after *outcome) error {
	if column := s.retyped(before, after); column != "" {
		return violated("advice changes another column", "%s was %s, and is %s", column, before.types[column], after.types[column])
	}

	hidingKey, _ := s.hidingList()
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(before.config)), maps.Keys(after.config)) {
		was, is := before.config[key], after.config[key]
		isAllowed := was == is
		switch {
		case key == hidingKey && s.meet("typo"):
			isAllowed = is == s.nameOf(s.hiddenPath())
		case strings.HasSuffix(key, "silver.columns.types") && s.meet("misfits"):
			isAllowed = strings.Contains(is, before.config["silver.columns.types"])
		case key == "columns.approved":
			isAllowed = strings.Contains(is, was)
		}

		if !isAllowed {
			return violated("advice changes another property", "%s was %q, and is %q", key, was, is)
		}
	}

	return nil
}
