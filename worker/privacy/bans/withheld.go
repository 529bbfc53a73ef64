package bans

import (
	"bytes"
	"regexp"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/worker/privacy/scrub"
)

// A record's value is *withheld* if it may have erased or excluded values that cannot be told from its other ones. Bronze and the dead
// letter then have a placeholder, and a retry reads the record from Kafka.

// onlyCopy ends the reason of such a dead letter.
const onlyCopy = ". The value may contain erased or excluded data, so Kafka has the only copy: retry before Kafka deletes it"

// mayConceal reports whether a dead letter may have hidden values that cannot be found, as Avro without its schema or CSV does.
func (g *Guard) mayConceal(rec *connectors.Record, poison *connectors.DecodeError) bool {
	if poison.Stage == connectors.StageTransform {
		return false
	}

	if len(g.topic.opts.Excluded.Names)+len(g.bans.Columns()) > 0 {
		hasNoNames := len(rec.Value) > 0 && !bytes.Contains(rec.Value, []byte("{"))
		return hasNoNames || scrub.IsOpaque(rec)
	}

	maySelect := func(ban selectionBan) bool { return ban.BySourceTime || rec.TimestampMs <= ban.lastMs }
	return slices.ContainsFunc(g.bans.selections, maySelect) && scrub.IsOpaque(rec)
}

// whyRemoved returns the error for a record whose whole value the scrubber has removed.
func (g *Guard) whyRemoved(original *connectors.Record) error {
	_, err := g.decode(original)
	if poison, ok := connectors.IsPoison(err); ok {
		return withheld(poison, "")
	}
	if err != nil {
		return err
	}
	return connectors.Poison(connectors.ClassMalformed, "the hidden values cannot be separated from the rest of the record"+onlyCopy)
}

// quotation matches all from the first to the last quotation mark, since a decoder may also quote JSON as it is.
var quotation = regexp.MustCompile(`(?s)".*"`)

// withheld returns the error of a record whose value is withheld.
func withheld(poison *connectors.DecodeError, advice string) error {
	return &connectors.DecodeError{Class: poison.Class, Reason: ReasonWithoutValues(poison) + advice + onlyCopy}
}

// formatAdvice returns a sentence to append if a record has another format than the configured one. The operator cannot see that in a
// letter without a value.
func (g *Guard) formatAdvice(rec *connectors.Record) string {
	sink := g.topic.opts.Sink
	if sink == nil || sink.Format == "auto" || sink.Appends() {
		return ""
	}

	found := cdc.Detect(rec).Format
	if found == "" || found == cdc.FormatTombstone || found == sink.Format {
		return ""
	}
	return ". The record looks like " + found + ", so check cdc.format"
}

// ReasonWithoutValues returns the reason of an error without what it quotes of its record. Errors about the syntax or the format put that
// in quotation marks, or into the error that they wrap. The others are about a value, so only their class remains.
func ReasonWithoutValues(poison *connectors.DecodeError) string {
	if poison.Class == connectors.ClassMalformed || poison.Class == connectors.ClassUnknown {
		return quotation.ReplaceAllString(poison.Reason, "[hidden]")
	}
	return ReasonOfClass(poison.Class)
}

// ReasonOfClass returns what can be said of any error of a class without quoting its record.
func ReasonOfClass(class string) string { return "the record has an error of the class " + class }

// schemasOf returns the schemas that a decoder has added to a record.
func schemasOf(rec *connectors.Record) connectors.Schemas {
	if rec.Schemas == nil {
		return connectors.Schemas{}
	}
	return *rec.Schemas
}
