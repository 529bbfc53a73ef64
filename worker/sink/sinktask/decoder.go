package sinktask

import (
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/keycopy"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/tableio"
)

// Decoder returns a decoder for the connector's format, followed by its transforms.
func (u *TaskRun) Decoder(cfg *config.Sink) (connectors.Decoder, error) {
	chain, err := cfg.Chain()
	if err != nil {
		return nil, err
	}
	if u.BeforeMask != nil {
		chain.BeforeMask(u.BeforeMask())
	}

	o := u.Runner.decoderOptions(cfg, u.Notices)
	o.MayExtend = bans.ExtendUnerased(u.Hard, func() (objstore.Bucket, error) { return u.Runner.Host.Lake(u.Hard, cfg.LakeURL) }, "")
	return u.Runner.newDecoder(cfg, chain, o)
}

// Decoder returns such a decoder for a run that raises its notices through a reporter.
func (r *Runner) Decoder(cfg *config.Sink, reporter notice.Reporter) (connectors.Decoder, error) {
	chain, err := cfg.Chain()
	if err != nil {
		return nil, err
	}
	return r.DecoderWith(cfg, chain, reporter)
}

// DecoderWith is like Decoder, with a chain of transforms that the caller has made.
func (r *Runner) DecoderWith(cfg *config.Sink, chain *smt.Chain, reporter notice.Reporter) (connectors.Decoder, error) {
	return r.newDecoder(cfg, chain, r.decoderOptions(cfg, reporter))
}

func (r *Runner) newDecoder(cfg *config.Sink, chain *smt.Chain, o cdc.Options) (connectors.Decoder, error) {
	d, err := sink.DecoderWith(r.Options.Formats, cfg, chain, o)
	if err != nil {
		return nil, err
	}
	return keycopy.Watch(d, r.Options.Formats, cfg, notice.Or(o.Notices), &r.keySamples)
}

func (r *Runner) decoderOptions(cfg *config.Sink, reporter notice.Reporter) cdc.Options {
	o := cdc.OptionsOf(cfg)
	o.Notices = reporter
	if cfg.EventKeys != nil {
		o.Keys = r.Host.Keys(cfg.EventKeys)
	}
	return o
}

// MergesUnpacked reports whether a merge keeps every change unpacked, because it stores all of them or gives each another key.
func MergesUnpacked(cfg *config.Sink) bool {
	return cfg.SilverSCDType == 2 || len(cfg.SilverShards) > 0 || cfg.TakesKeyFromRow()
}

// Digest identifies the settings by which the records of a topic are appended and transformed. Runs with the same digest share
// Appenders and change caches, whichever version of the configuration they began with.
func (u *TaskRun) Digest(cfg *config.Sink, topic string) uint64 {
	if cfg.OfEventStore { // its properties are not in cfg
		return u.version
	}
	return cfg.Digest(topic)
}

// Decoders returns a function that provides the decoder for a topic. Topics with the same settings share one.
func (u *TaskRun) Decoders(cfg *config.Sink) func(topic string) (connectors.Decoder, error) {
	made := map[*config.Sink]connectors.Decoder{}
	return func(topic string) (d connectors.Decoder, err error) {
		own := cfg.For(topic)
		if made[own] == nil {
			made[own], err = u.Decoder(own)
			if err != nil {
				return nil, tableio.Permanent(fmt.Errorf("topic %s: %w", topic, err))
			}
		}
		return made[own], nil
	}
}
