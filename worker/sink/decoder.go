package sink

import (
	"maps"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
)

// Decoder returns a decoder for a sink's format, followed by its transforms, for use outside of tasks. It raises no notices, and has no
// keys for personal data.
func Decoder(formats *cdc.Registry, cfg *config.Sink) (connectors.Decoder, error) {
	return ExtendingDecoder(formats, cfg, nil)
}

// ExtendingDecoder is like Decoder, with the given cdc.Options.MayExtend.
func ExtendingDecoder(formats *cdc.Registry, cfg *config.Sink, may func(*connectors.Record) (bool, error)) (connectors.Decoder, error) {
	chain, err := cfg.Chain()
	if err != nil {
		return nil, err
	}

	o := cdc.OptionsOf(cfg)
	o.MayExtend = may
	return DecoderWith(formats, cfg, chain, o)
}

// DecoderWith returns a decoder for a sink's format with some options, followed by a chain of transforms.
func DecoderWith(formats *cdc.Registry, cfg *config.Sink, chain *smt.Chain, o cdc.Options) (connectors.Decoder, error) {
	if chain.NeedsBefore() {
		o.Before = cdc.BeforeAlways
	}
	d, err := formats.New(cfg.Format, o)
	if err != nil {
		return nil, err
	}

	err = chain.ReadEnvelopesWith(func(format string) (connectors.Decoder, error) { return formats.New(format, envelopeOptions(o)) })
	if err != nil {
		return nil, err
	}
	return smt.Wrap(d, chain), nil
}

// envelopeOptions returns the options for the decoder of the envelopes that a transform opens.
func envelopeOptions(o cdc.Options) cdc.Options {
	o.Before = cdc.BeforeAlways
	o.Notices = nil // the decoder of the sink's format raises those of the converters

	// The columns of the key are those after the transforms, which the decoder does not see.
	o.Config = maps.Clone(o.Config)
	delete(o.Config, "silver.keys")
	return o
}
