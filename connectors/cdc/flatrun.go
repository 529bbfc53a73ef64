package cdc

import (
	"cmp"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
)

// flatRun is a series of flattened events with the same members. Auto would read each of them three times: with the main format, with the
// detector and with its own decoder. But the first two usually decide by the names alone, so their verdict holds for the whole series.
type flatRun struct {
	// decoder is nil until a second record has had the same members. It returns the same shape only for the same members.
	decoder connectors.Decoder
	shape   *connectors.Shape
	// start precedes the first value. It rules out a row within a payload or a string.
	start string
}

// judgedByValue are the members whose values may give a record with the marks of a flattened event another format.
var judgedByValue = [...]int{mMetadata, mSource, mEventCount, mOpType, mDatabase, mSchema, mPayload}

// learn begins or confirms a run, given a record that the detector has just seen and its changes.
func (r *flatRun) learn(rec *connectors.Record, seen *detector, f Finding, d connectors.Decoder, changes []connectors.Change) {
	text := js.Text(rec.Value)
	if f.Why != flatMarks || f.Encoding != "json" || !strings.HasPrefix(text, `{"`) || mayEscapeNames(text) {
		return
	}
	for _, member := range judgedByValue {
		if seen.texts[member] != "" {
			return
		}
	}

	shape := shapeOfOnly(changes)
	if shape == nil || shape != r.shape {
		*r = flatRun{shape: shape}
		return
	}

	first, _, value := js.Member(text, 1)
	if first != "schema" { // Otherwise the detector has seen a row within the payload.
		*r = flatRun{decoder: d, shape: shape, start: strings.Clone(text[:value])}
	}
}

// decode appends the change of a record, and reports whether that continues the run.
func (r *flatRun) decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, bool) {
	text := js.Text(rec.Value)
	if r.decoder == nil || rec.ValuePrefix != "" || !strings.HasPrefix(text, r.start) || mayEscapeNames(text) {
		return dst, false
	}

	// The decoder tolerates a brace too many, but the detector does not.
	if rest, ok := strings.CutSuffix(text, "}"); !ok || strings.HasSuffix(strings.TrimSpace(rest), "}") {
		return dst, false
	}

	out, err := r.decoder.Decode(dst, rec)
	if err == nil && shapeOfOnly(out[len(dst):]) == r.shape {
		return out, true
	}
	*r = flatRun{}
	return dst, false
}

// mayEscapeNames reports whether a text may spell a name in a way that a decoder understands, but the detector does not.
func mayEscapeNames(text string) bool { return strings.Contains(text, `\u00`) }

// shapeOfOnly returns the shape of a single change, or nil.
func shapeOfOnly(changes []connectors.Change) *connectors.Shape {
	if len(changes) != 1 {
		return nil
	}
	return cmp.Or(changes[0].After.Shape, changes[0].Before.Shape)
}
