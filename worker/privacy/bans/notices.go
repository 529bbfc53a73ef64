package bans

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
)

// This file words the notices about erased columns. A column that may be the erased one under another name is held until the operator
// either *extends* the erasure to it or approves it. Lifting an erasure ends its ban.

const (
	kindColumnErased = "column-erased"
	kindColumnHeld   = "column-held"
)

// decision returns the command that gives a flag of `sluice connector columns` a value.
func decision(o *Options, flag, value string) string {
	return notice.Command("sluice", "connector", "columns", o.Connector, flag, value)
}

// heldNotice returns the notice that asks for a decision about a column. consequence says where its values are until then.
func heldNotice(o *Options, ban *ColumnBan, column, consequence, advice string) notice.Notice {
	pattern := approval.Pattern(o.Topic, column)
	return notice.Notice{
		Kind:    kindColumnHeld,
		Table:   o.Topic,
		Subject: column,
		Text: fmt.Sprintf("The column %s of %s may have values that were erased from %s, because %s. %s",
			column, o.Topic, ban.Table, ban.suspicion(), consequence),
		Repair: notice.Advise("",
			"If it is the erased column: "+decision(o, "--extend-erasure", pattern),
			"If its values may be stored: "+decision(o, "--approve", pattern),
			"In the pattern, * stands for any text, so that one decision can cover all tenants or months.", advice),
		Standing: true,
		Reopens:  true,
	}
}

// suspicion returns a clause that says why a column may be an erased one.
func (b *ColumnBan) suspicion() string {
	switch {
	case b.Inherited != "":
		return fmt.Sprintf("%s may have been renamed to %s", b.Inherited, b.Names[0])
	case b.Origin != "":
		return fmt.Sprintf("the source table %s may be %s under a new name, or a copy or a partition of it",
			readableTables(b.Tables...), readableTables(b.Origin))
	}
	return "a malformed record names all columns of that table"
}

// readableTables returns some results of scrub.TableName as a database writes them.
func readableTables(tables ...string) string {
	return strings.TrimPrefix(strings.NewReplacer("//", ".", "/", ".").Replace(strings.Join(tables, ", ")), ".")
}

// waitingNotice returns the notice about a column for which a partition waits.
func waitingNotice(o *Options, ban *ColumnBan, column string) notice.Notice {
	return heldNotice(o, ban, column, "The topic waits before that record, so its tables are not being updated, and you must "+
		"decide before Kafka deletes the records under the topic's retention.ms.", "No value is lost if you decide in time.")
}

// reportHeld raises the notices about the stored bans that await a decision.
func reportHeld(o *Options, bans []*ColumnBan) {
	for _, ban := range bans {
		if ban.IsHeld() && !slices.ContainsFunc(bans, ban.isErasedBy) {
			notice.Or(o.Notices).Raise(heldNotice(o, ban, ban.Names[0], "It is NULL in new records, so only the source has its values.",
				"If you approve it, a snapshot fills them in, which Sluice's own sources take automatically."))
		}
	}
}

// HeldIn returns the columns of a topic that stay out of bronze until an operator has decided.
func HeldIn(reporter notice.Reporter, topic string) (columns []string) {
	for _, k := range reporter.Keys(kindColumnHeld) {
		if k.Table == topic && k.Subject != "" {
			columns = append(columns, k.Subject)
		}
	}
	slices.Sort(columns)
	return columns
}

// RemainderKey returns the key of the notice that a column of a silver table may have erased values. An erasure of that column clears it.
// The key names no table, because the cluster ends the notices about tables that their connector has stopped writing.
func RemainderKey(table, column string) notice.Key {
	return notice.Key{Kind: "erasure-incomplete", Subject: column + " in " + table}
}

// reportStored raises a notice for each column to which an erasure is about to be extended, if its source table is in the lake already.
func reportStored(ctx context.Context, o *Options, table string, columns []string) error {
	if o.Sink == nil || !o.Sink.SilverEnabled || o.Sink.SkipsBronze() {
		return nil
	}

	path := config.ResolvePath(o.Sink.SilverPath, o.Sink.SilverTopic(o.Topic), scrub.SourceOf(table), o.Connector)
	for _, stored := range []string{o.Sink.BronzeTable(o.Topic), path} { // other topics or other source tables may share one of them
		_, err := delta.Open(ctx, o.Bucket, stored)
		if errors.Is(err, delta.ErrNotTable) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("look for stored values in %s: %w", stored, err)
		}
	}

	for _, column := range columns {
		notice.Or(o.Notices).Raise(notice.Notice{
			Key:      RemainderKey(path, column),
			Standing: true,
			Repair:   hiding.EraseCommand(path, column),
			Text: fmt.Sprintf("An erasure was extended to the column %s of %s, so it is NULL in new records. The values that were stored "+
				"earlier remain in the lake until the suggested fix permanently erases the column from all rows of %s.", column, o.Topic, path),
		})
	}

	return nil
}

// clearSettled clears the notices about the columns of a topic whose cause has ended, given the bans that are in force.
func clearSettled(o *Options, bans []*ColumnBan) {
	reporter := notice.Or(o.Notices)
	isErased := func(column string) bool {
		return slices.ContainsFunc(bans, func(ban *ColumnBan) bool { return !ban.IsHeld() && ban.Covers(column) })
	}

	notice.ClearIf(reporter, kindColumnErased, func(k notice.Key) bool { return k.Table == o.Topic && !isErased(k.Subject) })
	notice.ClearIf(reporter, kindColumnHeld, func(k notice.Key) bool {
		return k.Table == o.Topic && k.Subject != "" && (endsHold(bans, k.Subject) || o.verdict(k.Subject) != approval.Undecided)
	})

	// Version 0.6 has reported held columns with these kinds, which silver raises too.
	for _, kind := range []string{"column-renamed", "table-renamed"} {
		notice.ClearIf(reporter, kind, func(k notice.Key) bool { return k.Table == o.Topic && strings.HasSuffix(k.Subject, " (erased)") })
	}
}

// endsHold reports whether an erasure among some bans settles the notice about a held column.
//
// The notice does not name its source table, so it may be about people.ssn while only users.ssn was erased. It must stay then, although
// the waiting partition would raise it again: a review may begin first, and only the notice keeps the column waiting (Options.verdict).
func endsHold(bans []*ColumnBan, column string) bool {
	return slices.ContainsFunc(bans, func(ban *ColumnBan) bool {
		if !ban.Covers(column) {
			return false
		}
		if ban.IsHeld() {
			return slices.ContainsFunc(bans, ban.isErasedBy)
		}

		return len(ban.Tables) == 0
	})
}

// reportEmptied says why a column that the source still sends is NULL.
func (w *columnWatch) reportEmptied(ban *ColumnBan, names []string) {
	isReported := w.emptied[ban.object] || ban.IsHeld()
	if isReported || !slices.ContainsFunc(names, func(name string) bool { return ban.Touches(name, names) }) {
		return
	}

	existing := "Existing rows stay NULL until you take a new snapshot. In a table without a key, a snapshot from Debezium may duplicate " +
		"the rows, unless you first rebuild the table with unique columns as silver.keys."
	if w.o.Sink != nil && w.o.Sink.For(w.o.Topic).Appends() {
		existing = "Existing rows stay NULL."
	}

	w.emptied[ban.object] = true
	notice.Or(w.o.Notices).Raise(notice.Notice{
		Kind:    kindColumnErased,
		Table:   w.o.Topic,
		Subject: ban.Names[0],
		Reopens: true,
		Text:    fmt.Sprintf("The column %s is NULL in all new records of %s, because of an erasure.", ban.Names[0], w.o.Topic),
		Repair:  notice.Advise("", "To store its values again: "+liftingCommand(w.o, ban), existing),
	})
}

// liftingCommand returns the command after which a column with a ban is stored again.
func liftingCommand(o *Options, ban *ColumnBan) string {
	if ban.IsHeld() {
		return decision(o, "--approve", approval.Pattern(o.Topic, ban.Names[0]))
	}
	return decision(o, "--lift-erasure", ban.id())
}

// errErasedKey returns the error for a record whose key contains a column with a ban.
func errErasedKey(o *Options, rec *connectors.Record, ban *ColumnBan) error {
	reason := "was erased"
	if ban.IsHeld() {
		reason = "may have the values that were erased from " + ban.Table
	}
	return fmt.Errorf("the key of %s contains the column %s, which %s: change the key in the source, or run `%s` to store the column again",
		rec.EventID(), strings.Join(ban.Names, " or "), reason, liftingCommand(o, ban))
}
