package bronze

import (
	"time"

	"sluice.io/sluice/internal/lake/columnar"
)

// openDecoder gives the partition a decoder and a builder, unless it has them. The caller holds p.mu, or has not shared p yet.
func (p *Partition) openDecoder() error {
	p.usedAt = p.appender.opts.Now()
	if p.decoder != nil {
		return nil
	}

	dec, err := p.appender.opts.NewDecoder()
	if err != nil {
		return err
	}
	p.decoder = dec
	p.lender = newLender(dec)
	p.builder = columnar.NewBuilder(storedSchema)
	return nil
}

// CloseIfIdle frees the decoder and the builder of a partition that has no uncommitted records, and has had no new ones for some time.
// Its next record gets new ones. A decoder has only caches, so that record is decoded in the same way (D7).
func (p *Partition) CloseIfIdle(after time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hasUncommitted() || p.appender.opts.Now().Sub(p.usedAt) < after {
		return
	}
	p.decoder = nil
	p.lender = lender{}
	p.builder = nil
	p.scratch = nil
}

// releaseRows drops the rows in the builder.
func (p *Partition) releaseRows() {
	if p.builder != nil {
		p.builder.Release()
	}
}
