package cdc

import (
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/internal/derived"
	"sluice.io/sluice/internal/apitypes"
)

// Auto decodes each record by the format that Detect returns for it, so the meaning of a record does not depend on the
// records before it (D7). It tries the main format first: the result is the same as with detection, and it is faster.
//
// Found may be called from any goroutine.
type Auto struct {
	reg    *Registry
	opts   Options
	main   connectors.Decoder // Debezium
	subs   map[string]connectors.Decoder
	others []connectors.Decoder // the subs besides main

	detector *detector // nil until the main format has refused a record
	run      flatRun
}

// AutoName is the name of the format that detects the others.
const AutoName = "auto"

// NewAuto returns a decoder that detects the formats of reg. main is the name of the format that is tried first and
// that takes tombstones.
func NewAuto(reg *Registry, main string, o Options) (*Auto, error) {
	d, err := reg.New(main, o)
	if err != nil {
		return nil, err
	}
	o.derived = derived.Of(o.Config)
	return &Auto{reg: reg, opts: o, main: d, subs: map[string]connectors.Decoder{main: d}}, nil
}

// Decode implements connectors.Decoder.
func (a *Auto) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	if out, ok := a.run.decode(dst, rec); ok {
		return out, nil
	}

	out, err := a.main.Decode(dst, rec)
	if err == nil && len(out) > len(dst) && out[len(out)-1].Kind == connectors.Tombstone {
		if _, flat := rec.Header(flatHeader); flat { // the headers of a flattened delete hold its position
			return a.other(dst, rec, nil)
		}
	}

	if err == nil {
		return out, nil
	}

	if _, poison := connectors.IsPoison(err); !poison {
		return dst, err
	}
	return a.other(dst, rec, err)
}

// other decodes a record that the main format refused with err.
func (a *Auto) other(dst []connectors.Change, rec *connectors.Record, err error) ([]connectors.Change, error) {
	if a.detector == nil {
		a.detector = newDetector(a.opts.KeyColumns())
	}

	f := a.detector.detect(rec)
	resemblesControl := f.Why == controlEvent && len(a.opts.KeyColumns()) > 0 // the main format has found that it is none
	if (f.Format == "" || resemblesControl) && (a.detector.sawKey() || isRow(rec, a.opts)) {
		f.Format, f.Why = "debezium-flat", "it is a row, and the columns of its key are known"
	}

	if f.Format == "" {
		if f.Encoding != "json" && f.Encoding != "json-schema" {
			return dst, err
		}
		if tooDeep := js.CheckDepth(js.Text(rec.Key)); tooDeep != nil { // isRow cannot see the columns of such a key.
			return dst, tooDeep
		}
		return dst, &connectors.DecodeError{Class: connectors.ClassUnknown, Reason: a.whyNoRow(rec, err)}
	}

	d, ok := a.subs[f.Format]
	if (ok && d == a.main) || f.Format == FormatTombstone {
		return dst, err
	}

	if !ok {
		d, err = a.reg.New(f.Format, a.opts)
		if err != nil {
			return dst, fmt.Errorf("format %s, detected on topic %s: %w", f.Format, rec.Topic, err)
		}
		a.subs[f.Format] = d
		a.others = append(a.others, d)
	}

	out, err := d.Decode(dst, rec)
	if err == nil {
		a.run.learn(rec, a.detector, f, d, out[len(dst):])
	}
	return out, err
}

// whyNoRow returns the reason of the dead letter for a JSON object in no known format, which the main format has refused with err.
func (a *Auto) whyNoRow(rec *connectors.Record, err error) string {
	if column := lacksKey(rec, a.opts); column != "" {
		why := fmt.Sprintf("the value has no column %q, which is listed in silver.keys. If the record is a change event in a format that was "+
			"not detected, set cdc.format", column)
		if key := keyText(rec); key != "" && !isText(key) {
			why += "; the record's key may have the column: " + props.KeyConverterAdvice(rec.Key)
		}
		return why
	}

	if len(a.opts.KeyColumns()) > 0 {
		return "the record is not a change event, and has no value in the columns of silver.keys"
	}
	if e, ok := connectors.IsPoison(err); ok && e.Class != connectors.ClassUnknown {
		return apitypes.PartialEventReason + ": " + e.Reason
	}
	return apitypes.PlainRecordReason
}

// Rebuild implements connectors.Rebuilder for the main format. Changes of other formats are never Complete.
func (a *Auto) Rebuild(dst []byte, opText string, captureTsNs int64, raw connectors.Raw) []byte {
	if r, ok := a.main.(connectors.Rebuilder); ok {
		return r.Rebuild(dst, opText, captureTsNs, raw)
	}
	return dst
}

// Recycle implements connectors.Recycler.
func (a *Auto) Recycle() bool {
	if a.detector != nil {
		clear(a.detector.texts[:]) // They would keep the record alive.
	}

	all := connectors.Recycle(a.main)
	for _, d := range a.others {
		all = connectors.Recycle(d) && all
	}
	return all
}
