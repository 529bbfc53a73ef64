package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/admin"
)

// A producer may repeat the values of a column in a header with another name. Equal values can be a coincidence, and a sink may need the
// header, so it is only reported. The operator erases it like a column, under the name _kafka_header_NAME.

const (
	// distinctiveLength is the number of bytes from which a value is unlikely to be in a header by chance.
	distinctiveLength = 8
	// maxHeaders limits the names of headers for which headerCopies collects evidence, and maxReportedHeaders those in a receipt.
	maxHeaders, maxReportedHeaders = 10_000, 20
)

// headerEvidence is the result of comparing a header with the erased column.
type headerEvidence struct {
	// compared counts the records that have both, and equal those in which they are equal.
	compared, equal int
	// hasDistinctive reports whether the header has contained a value of distinctiveLength.
	hasDistinctive bool
}

func (e *headerEvidence) isCopy() bool { return e.hasDistinctive || e.equal*2 > e.compared }

func (e *headerEvidence) compare(header string, values []string) {
	e.compared++
	if slices.Contains(values, strings.Trim(header, `"`)) {
		e.equal++
	}

	isDistinctive := func(value string) bool { return len(value) >= distinctiveLength && strings.Contains(header, value) }
	e.hasDistinctive = e.hasDistinctive || slices.ContainsFunc(values, isDistinctive)
}

// headerCopies has the evidence about each header, by its props.HeaderColumn.
type headerCopies map[string]headerEvidence

// compare adds the evidence in a record.
func (all headerCopies) compare(r *connectors.Record, changes []connectors.Change, column *scrub.Column) {
	if len(r.Headers) == 0 {
		return
	}
	values := column.Texts(r, changes)
	if len(values) == 0 {
		return
	}

	for _, h := range r.Headers {
		name := props.HeaderColumn(h.Key)
		if column.IsHeader(h) || (len(all) >= maxHeaders && !has(all, name)) {
			continue
		}

		evidence := all[name]
		evidence.compare(string(h.Value), values)
		all[name] = evidence
	}
}

// headerColumns returns the props.HeaderColumn of each header that a sink stores in silver, by the name of its column there.
func headerColumns(cfg *config.Sink) map[string]string {
	headers := map[string]string{}
	columns, _ := props.ParseMetadata(cfg.Raw[config.AppendMetadataKey]) // The configuration is valid.
	for _, column := range columns {
		if column.Part == props.MetadataHeader {
			headers[column.Name] = props.HeaderColumn(column.Header)
		}
	}
	return headers
}

// inHeaders notes the headers that repeat the values of the column.
func (cs *columnSearch) inHeaders(ctx context.Context) error {
	copies := map[string]bool{}
	for name, evidence := range cs.headers {
		if evidence.isCopy() {
			copies[name] = true
		}
	}

	if cs.found.Expired { // Only silver has the headers of some records.
		for _, t := range cs.sc.silver {
			if err := cs.inHeaderColumns(ctx, t, copies); err != nil {
				return fmt.Errorf("compare the headers in %s with %s: %w", t.Path(), cs.receipt.Column, err)
			}
		}
	}

	for i, name := range slices.Sorted(maps.Keys(copies)) {
		if i == maxReportedHeaders {
			cs.miss("%d more headers: set bronze.retention.ms", len(copies)-i)
			break
		}
		cs.miss("a header of the Kafka records, which repeats them: run `%s`", columnCommand(cs.own, name))
		cs.noteRemainder(cs.own, name)
	}
	return nil
}

// inHeaderColumns adds the headers to copies whose columns in a silver table equal the erased one.
func (cs *columnSearch) inHeaderColumns(ctx context.Context, t *delta.Table, copies map[string]bool) error {
	cfg, _, err := cs.Node.Reading(t.Cached())
	if err != nil {
		return err
	}

	for column, header := range headerColumns(cfg) {
		if copies[header] || cs.column.Covers(column) {
			continue
		}

		var evidence headerEvidence
		both := &scrub.Column{Names: append(slices.Clip(cs.column.Names), column), Separator: cs.column.Separator}
		err := admin.EachOriginWith(ctx, t.Cached(), both, func(_ admin.Origin, hashes []string) {
			if len(hashes) > 1 {
				evidence.compared++
			}
			if distinct := slices.Compact(slices.Sorted(slices.Values(hashes))); len(distinct) < len(hashes) {
				evidence.equal++
			}
		})
		if err != nil {
			return err
		}

		if evidence.isCopy() {
			copies[header] = true
		}
	}

	return nil
}
