package keycopy

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
)

// Watch returns a decoder that passes the results of a sink's decoder to a Detector, so that rebuilds are examined like new records.
func Watch(inner connectors.Decoder, formats *cdc.Registry, sink *config.Sink, reporter notice.Reporter, samples *Samples,
) (connectors.Decoder, error) {
	ClearSettled(sink, reporter)
	if !hiding.Any(sink) || !sink.SilverEnabled || sink.OfEventStore {
		return inner, nil
	}

	plain, err := scrub.New(formats, sink)
	if err != nil {
		return nil, err
	}

	d := &decoder{inner, New(sink, plain, reporter, samples)}
	if r, ok := inner.(connectors.Rebuilder); ok {
		return rebuilder{d, r}, nil
	}
	return d, nil
}

type decoder struct {
	inner    connectors.Decoder
	detector *Detector
}

type rebuilder struct {
	*decoder
	connectors.Rebuilder
}

// Decode implements connectors.Decoder.
func (d *decoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	out, err := d.inner.Decode(dst, rec)
	if err == nil {
		d.detector.Examine(rec, rec, out[len(dst):])
	}
	return out, err
}

// Recycle implements connectors.Recycler.
func (d *decoder) Recycle() bool { return connectors.Recycle(d.inner) }
