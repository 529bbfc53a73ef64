package storedrows

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
)

// This file says what a copy would do, before it is requested.

// Forecast is what a copy would lose.
type Forecast struct {
	// Account has the rows that the filter and the retention leave out.
	apitypes.RebuildAccount
	// FiltersAll reports whether there are rows to copy, and the filter drops all of them.
	FiltersAll bool
	// Unfit counts the values that do not fit their types, by column.
	Unfit map[string]int64
	// IsPartial reports whether rows may remain that were not checked.
	IsPartial bool
}

// sampleRows is the size of a sample for Source.Forecast.
const sampleRows = 50_000

// maxUnfitColumns limits Forecast.Unfit.
const maxUnfitColumns = 50

// DescribeUnfit returns a text such as "3 of amount, 160 of zip".
func (f Forecast) DescribeUnfit() string {
	var texts []string
	for _, column := range slices.Sorted(maps.Keys(f.Unfit)) {
		texts = append(texts, fmt.Sprintf("%d of %s", f.Unfit[column], column))
	}
	return strings.Join(texts, ", ")
}

// Forecast reads the table, unless the copy can lose nothing. After an error, it returns what it has found.
//
// If the user has confirmed the rebuild already, and it drops no rows, the result can only become a warning. A sample suffices for that.
func (s *Source) Forecast(ctx context.Context, isConfirmed bool) (Forecast, error) {
	now := s.Config.TransformConfig()
	mayDropRows, hasNewTypes := s.Config.SilverRetention > 0, false
	for _, had := range s.transformConfigsOfRows() {
		isNew := func(before, after string) bool { return after != "" && (before != after || had.Unsure) }
		mayDropRows = mayDropRows || isNew(had.Filter, now.Filter)
		hasNewTypes = hasNewTypes || isNew(had.Types, now.Types)
	}

	if !mayDropRows && !hasNewTypes {
		return Forecast{}, nil
	}

	r := NewReader(s, slog.New(slog.DiscardHandler))
	r.layout = r.layout.only(r.touchedColumns())
	r.chooseColumns()

	p := &piece{onlyCounts: true, unfit: map[string]int64{}}
	if isConfirmed && !mayDropRows {
		p.maxRows = sampleRows
	}

	err := r.fill(ctx, p, math.MaxInt64)
	return Forecast{
		Filtered:     p.filtered,
		Expired:      p.expired,
		NewRetention: p.newRetention,
		FiltersAll:   p.rows > 0 && p.filtered == p.rows,
		Unfit:        p.unfit,
		IsPartial:    p.next != End,
	}, err
}

// countUnfit counts the values of a row that have become NULL for their type.
func (p *piece) countUnfit(row connectors.Row) {
	for _, rescued := range row.Rescued() {
		name := row.Shape.Names[rescued.Column]
		hasRoom := p.unfit[name] > 0 || len(p.unfit) < maxUnfitColumns
		if hasRoom && row.Values[rescued.Column].State != connectors.Present {
			p.unfit[strings.Clone(name)]++ // The memory of the batch is reused.
		}
	}
}

// filterColumn matches after.name and after['name'], and also whole strings, so that nothing is found within them.
var filterColumn = regexp.MustCompile(`\bafter(?:\.\??(\w+)|\[\??['"]([^'"]+)['"])|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'`)

// FilterColumns returns the columns that a value of silver.filter reads.
func FilterColumns(filter string) (names []string) {
	for _, match := range filterColumn.FindAllStringSubmatch(filter, -1) {
		if name := match[1] + match[2]; name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// UnknownFilterColumn returns a column that the filter reads, but that the table lacks and no property can have added, or else "".
func (s *Source) UnknownFilterColumn() string {
	now := s.Config.TransformConfig()
	columns := evolve.New(s.Table.Schema(), evolve.Policy{})
	adding := fmt.Sprintln(now.Computed, now.Renames, now.Metadata, s.Config.SilverPartitionBy)
	for _, name := range FilterColumns(now.Filter) {
		if columns.Named(name) < 0 && !strings.Contains(adding, name) {
			return name
		}
	}

	return ""
}

// RowsAtRisk returns the number of rows in some missing files, except for the files of which bronze certainly has all records.
func (s *Source) RowsAtRisk(ctx context.Context, missing []*delta.Add) (int64, error) {
	atRisk := slices.DeleteFunc(slices.Clone(missing), func(f *delta.Add) bool { return s.isAllInBronze(ctx, f) })
	return CountRows(ctx, s.Table, atRisk...)
}

// Retentions returns the retention that the rows have had, and that of the new table.
func (s *Source) Retentions() (old, next rebuildlog.Retention) {
	return s.retention, rebuildlog.RetentionOf(s.Config)
}

// FinalChanges returns the changes of copied rows that no later rebuild can reverse. Each is a clause about the rows.
func (s *Source) FinalChanges(ctx context.Context) ([]string, error) {
	changes := finalChanges(s.Table.Schema(), namedSource(s.Config, s.Topics, s.Table.Table().Path()).Table, s.transformConfigsOfRows(),
		s.Config.TransformConfig())
	if s.HasNewKey() {
		changes = append(changes, "lack the events that repeat a key")
	}
	if len(changes) == 0 {
		return nil, nil
	}

	isAnyCopied, err := s.findsGroup(ctx, func(int) bool { return true })
	if err == nil && !isAnyCopied {
		return nil, nil
	}
	return changes, err
}

// HasNewKey reports whether the new table has a key that the old one does not have.
func (s *Source) HasNewKey() bool {
	stored, _ := s.Table.Property(table.PropKeys)
	return len(s.Config.SilverKeys) > 0 && stored != table.EncodeKeys(s.Config.SilverKeys)
}

// finalChanges is FinalChanges for rows that were made by some transform configs. table is their name in entries such as orders/price:long.
func finalChanges(stored schema.Schema, table string, had []smt.TransformConfig, now smt.TransformConfig) []string {
	changes := conversions(stored, table, had, now)
	if now.Filter != "" && slices.ContainsFunc(had, func(r smt.TransformConfig) bool { return r.Filter != now.Filter }) {
		changes = append(changes, "lack the events that silver.filter drops")
	}
	return append(changes, hiddenValues(had, now)...)
}

// NewConversions returns a clause for each type that the next configuration of a table adds, and that loses something of the values.
func NewConversions(s *delta.Snapshot, before, next *config.Sink, topics []string) []string {
	table, had := namedSource(next, topics, s.Table().Path()).Table, []smt.TransformConfig{before.TransformConfig()}
	earlier := conversions(s.Schema(), table, had, before.TransformConfig())
	return slices.DeleteFunc(conversions(s.Schema(), table, had, next.TransformConfig()),
		func(c string) bool { return slices.Contains(earlier, c) })
}

// conversions is the part of finalChanges that concerns types.
func conversions(stored schema.Schema, table string, had []smt.TransformConfig, now smt.TransformConfig) (changes []string) {
	columns := evolve.New(stored, evolve.Policy{})
	types, _ := smt.ParseTypes(now.Types) // The configuration is valid.
	for _, entry := range types {
		name := strings.TrimPrefix(entry.Column, table+"/")
		isNew := slices.ContainsFunc(had, func(r smt.TransformConfig) bool { return r.Unsure || !hasTypeEntry(r, entry) })
		isMemberOrType := !strings.Contains(name, "/") && strings.ContainsAny(name, ".(")

		switch i := columns.Meant(name); {
		case i >= 0 && (isNew || !slices.Contains(now.Masks, name)):
			from := columns.Source[i].Type
			if loss := conversionLoss(from, entry.Type); loss != "" {
				changes = append(changes, fmt.Sprintf("have %s converted from %s to %s (%s)", name, from, entry.Type, loss))
			}
		case isNew && isMemberOrType:
			changes = append(changes, fmt.Sprintf("have %s converted to %s (its original form is lost)", name, entry.Type))
		}
	}

	return changes
}

// HiddenValues returns clauses about the values that the rows show, and that the new configuration hides or overwrites.
func (s *Source) HiddenValues() []string {
	return hiddenValues(s.transformConfigsOfRows(), s.Config.TransformConfig())
}

// HidesMore reports whether a transform config hides or overwrites values that rows with an earlier one show.
func HidesMore(had, now smt.TransformConfig) bool {
	return len(hiddenValues([]smt.TransformConfig{had}, now)) > 0
}

// hiddenValues returns what rows with a new transform config would lack for their old ones.
func hiddenValues(had []smt.TransformConfig, now smt.TransformConfig) (changes []string) {
	for _, transforms := range had {
		hiding := smt.TransformConfig{
			Renames:  now.Renames,
			Masks:    now.Masks,
			Excluded: now.Excluded,
			Included: now.Included,
			Computed: now.Computed,
		}

		transforms.Metadata = ""
		for _, lack := range hiding.MissingInputs(transforms) {
			if !lack.Fatal && !slices.Contains(changes, lack.Text) {
				changes = append(changes, lack.Text)
			}
		}
	}

	return changes
}

func hasTypeEntry(r smt.TransformConfig, entry smt.ColumnType) bool {
	types, _ := smt.ParseTypes(r.Types) // It was valid when it was recorded.
	return slices.ContainsFunc(types, func(t smt.ColumnType) bool { return t.Text == entry.Text })
}

// conversionLoss says what a conversion takes from the values, or returns "" if the opposite one restores them. A value that does not fit
// at all loses nothing, since it is rescued.
func conversionLoss(from, to schema.Type) string {
	isExact := func(t schema.Type) bool {
		return slices.Contains([]schema.Kind{schema.Boolean, schema.Byte, schema.Short, schema.Integer, schema.Long, schema.Decimal}, t.Kind)
	}
	isFloat := to.Kind == schema.Float || to.Kind == schema.Double

	switch {
	case from.String() == to.String(), to.Kind == schema.String, isExact(from) && isExact(to):
		return ""
	case from.Kind == schema.Float && isFloat:
		return ""
	case from.Kind == schema.String && to.Kind == schema.Boolean:
		return "yes, on and 1 all become true"
	case from.Kind == schema.String && (isExact(to) || isFloat):
		return "a text such as 007 becomes 7"
	case isFloat:
		return "numbers with many digits are rounded"
	}

	return "its original form is lost"
}
