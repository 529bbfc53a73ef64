package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/historytime"
)

// StartOf returns the time in µs at which a delete or a whole row takes effect in a history.
func (g *Gatherer) StartOf(c *connectors.Change) int64 {
	k := g.Table.TimeColumn()
	if k < 0 || c.Op == connectors.Delete || c.After.IsZero() {
		return Micros(c)
	}

	if at := g.Table.Columns.Plan(c.After).Src[k]; at >= 0 {
		if us, isTime := historytime.Micros(c.After.Values[at]); isTime {
			return us
		}
	}
	return Micros(c)
}

// OwnStart returns the time in µs that the event of an image has in the ordering column, if the history takes its times from that.
func (g *Gatherer) OwnStart(img *fold.Image) (us int64, ok bool) {
	k := g.Table.TimeColumn()
	if _, isCarried := img.From[k]; k < 0 || isCarried {
		return 0, false
	}
	return historytime.Micros(img.At(k))
}
