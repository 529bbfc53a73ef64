package takeover

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// A Delta table may have *generated columns*, whose values a SQL expression computes, and every writer must fill them. This file recognizes
// the usual expressions for parts of a time, and turns each into a layout of package time: date_format(at, 'yyyy-MM') becomes 2006-01.

const generationKey = "delta.generationExpression"

// These match the forms of Spark's and delta-rs's date expressions. The column is their group column, and the unit or pattern is unit.
var (
	outerCast   = regexp.MustCompile(`(?i)^cast\s*\((.*\))\s+as\s+(?:date|int|integer|smallint|bigint|string)\s*\)$`)
	dateForms   = forms(`cast \( COLUMN\s+as\s+date \)`, `(?:to_)?date \( COLUMN \)`, `COLUMN :: date`)
	partForms   = forms(`(?P<unit>\w+) \( COLUMN \)`, `date_part \( UNIT , COLUMN \)`, `extract \( (?P<unit>\w+)\s+from\s+COLUMN \)`)
	truncForms  = forms(`date_trunc \( UNIT , COLUMN \)`, `trunc \( COLUMN , UNIT \)`)
	formatForms = forms(`date_format \( COLUMN , UNIT \)`)
)

// forms compiles patterns in which a space stands for any white space, COLUMN for a name, and UNIT for a quoted text.
func forms(patterns ...string) (compiled []*regexp.Regexp) {
	expand := strings.NewReplacer(" ", `\s*`, "COLUMN", "(?P<column>\\w+|`[^`]+`|\"[^\"]+\")", "UNIT", `['"](?P<unit>[^'"]+)['"]`)
	for _, pattern := range patterns {
		compiled = append(compiled, regexp.MustCompile("(?i)^"+expand.Replace(pattern)+"$"))
	}
	return compiled
}

// match returns the column and the unit in an expression that has one of some forms. The column is empty if it has none.
func match(forms []*regexp.Regexp, expression string) (column, unit string) {
	for _, form := range forms {
		if form.MatchString(expression) {
			return strings.Trim(form.ReplaceAllString(expression, "$column"), "`\""), form.ReplaceAllString(expression, "$unit")
		}
	}
	return "", ""
}

var (
	partLayouts  = map[string]string{"year": "2006", "month": "1", "day": "2", "dayofmonth": "2", "hour": "15", "minute": "4"}
	truncLayouts = map[string]string{
		"year":  "2006",
		"yyyy":  "2006",
		"yy":    "2006",
		"month": "2006-01",
		"mon":   "2006-01",
		"mm":    "2006-01",
		"day":   time.DateOnly,
		"dd":    time.DateOnly,
		"hour":  "2006-01-02 15",
	}

	// plainPattern matches the patterns of date_format that have only numbers, in the usual order.
	plainPattern   = regexp.MustCompile(`^(yyyy|yy)?[-/]?(MM)?[-/]?(dd)?[-/ ]?(HH)?[-/:]?(mm)?$`)
	patternLayouts = strings.NewReplacer("yyyy", "2006", "yy", "06", "MM", "01", "dd", "02", "HH", "15", "mm", "04")
)

// layoutOf returns the source of an expression, and the lakeformat.GeneratedColumn.Layout that computes it for a column of some kind. The
// layout is empty if there is none.
func layoutOf(expression string, kind schema.Kind) (source, layout string) {
	expression = strings.TrimSpace(outerCast.ReplaceAllString(strings.TrimSpace(expression), "$1"))
	isInteger := kind == schema.Short || kind == schema.Integer || kind == schema.Long

	if source, _ := match(dateForms, expression); source != "" && (kind == schema.Date || kind == schema.String) {
		return source, time.DateOnly
	}
	if source, unit := match(partForms, expression); source != "" && isInteger {
		return source, partLayouts[strings.ToLower(unit)]
	}
	if source, unit := match(truncForms, expression); source != "" && isTime(kind) {
		return source, truncLayouts[strings.ToLower(unit)]
	}

	source, pattern := match(formatForms, expression)
	isNumber := isInteger && !strings.ContainsAny(pattern, "-/: ")
	if plainPattern.MatchString(pattern) && (kind == schema.String || isNumber) {
		return source, patternLayouts.Replace(pattern)
	}
	return "", ""
}

func isTime(kind schema.Kind) bool {
	return kind == schema.Date || kind == schema.Timestamp || kind == schema.TimestampNTZ
}

// generatedColumns returns the generated columns of a Delta table that the configuration does not compute. It refuses those that Sluice
// cannot compute either, since they would be NULL in new rows.
func generatedColumns(columns schema.Schema, cfg *config.Sink) (all []lakeformat.GeneratedColumn, problems []error) {
	for _, f := range columns.Fields {
		var expression string
		if json.Unmarshal(f.Metadata[generationKey], &expression) != nil || computes(cfg, f.Name) {
			continue
		}

		name, layout := layoutOf(expression, f.Type.Kind)
		var source schema.Field
		if i := columns.IndexFold(name); i >= 0 {
			source = columns.Fields[i]
		}

		isDateOfText := source.Type.Kind == schema.String && f.Type.Kind == schema.Date
		if layout == "" || !(isTime(source.Type.Kind) || isDateOfText) {
			problems = append(problems, refusef("the column %s is generated as %s, and Sluice computes only the date, year, month, day or hour of "+
				"a time column: compute it with silver.columns.computed, a map in CEL such as {%[1]q: after.price * 2}", f.Name, expression))
			continue
		}

		all = append(all, lakeformat.GeneratedColumn{
			Column:  f.Name,
			Source:  source.Name,
			Layout:  layout,
			Type:    f.Type.String(),
			IsLocal: source.Type.Kind != schema.Timestamp,
		})
	}

	return all, problems
}

// computes reports whether a column is one of silver.columns.computed, or a period of silver.partition.by.
func computes(cfg *config.Sink, column string) bool {
	isPeriod := slices.Contains(cfg.SilverPartitionBy, column) && !slices.Contains(cfg.PartitionEntries(), column)
	entry := regexp.MustCompile(`['"]` + regexp.QuoteMeta(strings.ToValidUTF8(column, "")) + `['"]\s*:`)
	return isPeriod || entry.MatchString(cfg.SilverColumnsComputed)
}
