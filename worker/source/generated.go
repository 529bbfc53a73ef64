package source

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
)

// A generated column such as lower(email) has the values of its inputs. If the source or a sink hides one of those, and would show the
// generated column, the source holds that like a column that looks like an excluded one. A column that a lake already has is only reported,
// since its readers depend on it.

// generatedColumns is what a session knows about them.
type generatedColumns struct {
	// inputs is the result of capture.InputLister at the last poll of the catalog.
	inputs map[capture.TableID]map[string][]string
	// stored has the SCHEMA.TABLE.COLUMN of those that a lake was found to have.
	stored map[string]bool
}

// readInputs asks the database about the generated columns of some entries, unless nothing is hidden.
func (r *session) readInputs(ctx context.Context, entries []capture.Entry) (err error) {
	var ids []capture.TableID
	for _, e := range entries {
		ids = append(ids, e.ID)
	}
	r.generated.inputs, err = r.inputsOf(ctx, ids...)
	return err
}

func (r *session) inputsOf(ctx context.Context, ids ...capture.TableID) (map[capture.TableID]map[string][]string, error) {
	lister, ok := r.db.(capture.InputLister)
	hidesInTopic := func(sink *config.Sink) bool {
		return slices.ContainsFunc(ids, func(id capture.TableID) bool { return hiding.Any(sink.For(r.Options.Topic(id))) })
	}

	hasLists := len(r.Options.Columns.Include)+len(r.Options.Columns.Exclude) > 0
	if !ok || len(ids) == 0 || (!hasLists && !slices.ContainsFunc(r.currentSinks(), hidesInTopic)) {
		return nil, nil
	}
	return timed(ctx, func(ctx context.Context) (map[capture.TableID]map[string][]string, error) {
		return lister.Inputs(ctx, ids)
	})
}

// hiddenInput returns a hidden column whose values a generated column would show, or "". An approval is a decision to show it.
func (r *session) hiddenInput(id capture.TableID, topic string, a *ancestry, inputs map[string][]string, name string) string {
	isApproved := func(d approval.Decisions) bool { return d.For(topic, name) == approval.Approved }
	if inputs[name] == nil || !r.Options.Columns.Matches(fullName(id, name)) || r.allReaders(topic, isApproved) {
		return ""
	}

	sources := slices.Clone(inputs[name])
	for i := 0; i < len(sources); i++ { // MySQL can compute a column from other generated ones.
		input := sources[i]
		sources = append(sources, without(inputs[input], sources)...)

		isExcluded := func(c column) bool { return strings.EqualFold(c.Name, input) && c.excluded() && c.Input == "" }
		isRevealed := func(sink *config.Sink) bool {
			return spelling.Index(touchedBy(sink, topic), input) >= 0 && hiding.PolicyOf(sink, topic).FieldCover(name) == hiding.Visible
		}
		if r.Options.Columns.Excludes(fullName(id, input)) || slices.ContainsFunc(a.Columns, isExcluded) ||
			slices.ContainsFunc(r.readersOf(topic), isRevealed) {
			return input
		}
	}

	return ""
}

// holdGenerated marks the generated columns of a new ancestry that have hidden inputs, and holds those that no lake has. own is the table
// as of the last poll, or nil.
func (r *session) holdGenerated(ctx context.Context, id capture.TableID, topic string, a *ancestry, own *table) {
	allowsAll := r.allReaders(topic, func(d approval.Decisions) bool { return d.Mode == approval.Allow })
	for i, c := range a.Columns {
		input := r.hiddenInput(id, topic, a, r.generated.inputs[id], c.Name)
		if input == "" || (c.hidden() && !c.Guessed) {
			continue
		}

		a.Columns[i].Input = input
		wasHeld := own != nil && slices.ContainsFunc(own.Columns, func(old column) bool { return old.Name == c.Name && old.hidden() })
		if !allowsAll && (wasHeld || !r.isStored(ctx, id, topic, c.Name)) {
			a.Columns[i].ExcludedAs, a.Columns[i].Guessed = fullName(id, input), true
		}
	}
}

// isStored reports whether the lake of a sink has a column. If it cannot be read, the column counts as missing.
func (r *session) isStored(ctx context.Context, id capture.TableID, topic, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, r.pace.catalogue)
	defer cancel()

	if r.generated.stored == nil {
		r.generated.stored = map[string]bool{}
	}

	key := fullName(id, name)
	for _, sink := range r.readersOf(topic) {
		if r.generated.stored[key] || r.OpenLake == nil {
			break
		}
		lake, err := r.OpenLake(ctx, sink.LakeURL)
		if err != nil {
			continue
		}

		database, schema := r.Options.Namespace(r.db.Dialect(), id)
		path := layout.Of(sink, topic).TableOfSource(&connectors.Source{DB: database, Schema: schema, Table: id.Name})
		if found, _ := storedColumns(ctx, lake, sink.BronzeTable(topic), path, topic, []string{name}); len(found) > 0 {
			r.generated.stored[key] = true
		}
	}

	return r.generated.stored[key]
}

// suspectGenerated keeps the generated columns with hidden inputs out of changes, if they are newer than the last poll of the catalog.
func (r *session) suspectGenerated(ctx context.Context, t *table, shape *capture.Table) error {
	if t.screened.logged == shape {
		return nil
	}
	added := without(columnNamesOf(shape), t.names())
	if len(added) == 0 {
		return nil
	}

	inputs, err := r.inputsOf(ctx, t.id)
	t.suspects = slices.DeleteFunc(added, func(name string) bool {
		return r.hiddenInput(t.id, t.Topic, &t.ancestry, inputs[t.id], name) == ""
	})
	return err
}

// generatedNotices returns the notices about such columns that a table sends nevertheless.
func (r *session) generatedNotices(t *table) (notices []notice.Notice) {
	for _, c := range t.Columns {
		if c.Input != "" && !c.hidden() && !t.Gone {
			notices = append(notices, notice.Notice{
				Kind:     kindRemains,
				Table:    t.Topic,
				Subject:  c.Name + " from " + c.Input,
				Text:     describeGenerated(t.id, c.Name, c.Input) + ", and the lake stores it",
				Repair:   r.generatedRepair(t.id, t.Topic, c.Name),
				Standing: true,
			})
		}
	}

	return notices
}

func describeGenerated(id capture.TableID, name, input string) string {
	return fmt.Sprintf("the generated column %s of table %s is computed from the hidden column %s", name, id, input)
}

func (r *session) generatedRepair(id capture.TableID, topic, name string) string {
	exclude := "remove it from column.include.list"
	if len(r.Options.Columns.Include) == 0 { // a source cannot have both lists
		exclude = r.excludeCommand("column.exclude.list", expressions(r.Options.Columns.Exclude), []string{capture.Literal(fullName(id, name))})
	}
	return "# To keep it out of the lake: " + exclude +
		"\n# If the values may be stored, add " + approval.Pattern(topic, name) + " to the sink's " + approval.ApprovedKey
}

// checkGenerated returns a warning for each generated column of some entries that has a hidden input.
func (r *session) checkGenerated(ctx context.Context, entries []capture.Entry) (findings []capture.Finding) {
	r.sinks = r.currentSinks()
	if err := r.readInputs(ctx, entries); err != nil {
		return []capture.Finding{{Warning: true, Text: "generated columns were not checked: " + err.Error()}}
	}

	for _, e := range entries {
		topic := r.Options.Topic(e.ID)
		for _, c := range e.Columns {
			if input := r.hiddenInput(e.ID, topic, &ancestry{}, r.generated.inputs[e.ID], c.Name); input != "" {
				text := describeGenerated(e.ID, c.Name, input) + ". It awaits your review, unless the lake already has it"
				findings = append(findings, capture.Finding{Warning: true, Text: text, Repair: r.generatedRepair(e.ID, topic, c.Name)})
			}
		}
	}

	return findings
}
