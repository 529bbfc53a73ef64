package rebuild

import (
	"cmp"
	"context"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// This file decides whether a topic without bronze goes on while one of its tables is rebuilt.

// WhyWritersWait returns why a table without bronze can take no rows while it is copied, or "". former is its configuration without the
// deferred changes, or nil.
func (r Restore) WhyWritersWait(former *config.Sink) (string, error) {
	if len(r.Inputs) > 0 {
		return "some topics of the table have bronze", nil
	}

	writing := cmp.Or(former, r.Config)
	source, err := storedrows.NewSource(r.Table, writing, r.Config, r.topics)
	if err != nil {
		return "", err
	}
	if len(source.HiddenValues()) > 0 {
		return "the rebuild hides more than the table does", nil
	}

	if misfit := silver.Fits(r.Table, r.Table.Table().Path(), writing); misfit != nil {
		return "the table conflicts with " + writing.Reword(misfit.Key), nil
	}
	return "", nil
}

// mayDefer reports whether the table can keep its properties until it is replaced.
func (p *plan) mayDefer() bool {
	return layout.NoneHasRawRecords(p.connector.Sink, p.topics) && layout.NoneHasRawRecords(p.cfg, p.topics)
}

func (p *plan) deferring() deferral.Sink {
	s := p.connector
	return deferral.Sink{Config: p.cfg, Props: apitypes.Patched(s.Agreed.Config, p.patch), Defaults: s.Defaults}
}

// whyWritersWait foresees the answer that the task will get from Restore.WhyWritersWait.
func (p *plan) whyWritersWait(n class.Node, restore Restore) (string, error) {
	s := p.connector
	former := p.deferring().Without(p.deferred, p.table, fedBy(p.cfg, p.table, p.topics))
	if former != nil {
		former = former.At(p.path)
	}

	reason, err := restore.WhyWritersWait(former)
	if err != nil {
		return "", err
	}

	if reason == "" && !p.mayDefer() {
		reason = "it also turns bronze off"
	}

	blocked := n.Cluster.Reporter(s.Name, s.Agreed.Version).Keys(apitypes.KindRebuildNeeded)
	if reason == "" && p.fits(p.presentConfig()) && slices.Contains(blocked, apitypes.RebuildNoticeKey(apitypes.KindRebuildNeeded, p.path)) {
		reason = "the table conflicts with its records or properties"
	}

	return reason, nil
}

// stopWriters makes the records of a table without bronze wait from now on, if they must. If that were left to the task, the writers would
// be faster to restart, and would give the old table rows with the new properties.
func (p *plan) stopWriters(ctx context.Context, n class.Node) error {
	restore := p.restore(n.Cluster.Connectors)
	if layout.AllHaveRawRecords(p.cfg, p.topics) || !restore.UsesOwnRows() {
		return nil
	}

	reason, err := p.whyWritersWait(n, restore)
	if reason == "" {
		return err
	}
	return rebuildlog.Edit(ctx, p.table.Table(), func(properties rebuildlog.Properties) { properties.StopForOrder(p.requestedMs) })
}

const outlastAdvice = "The topic's retention must outlast that."

// warnOfWaiting adds a warning if new records must wait for the rebuild of a table without bronze.
func (p *plan) warnOfWaiting(n class.Node, restore Restore) error {
	reason, err := p.whyWritersWait(n, restore)
	if err != nil {
		return err
	}

	if reason != "" {
		p.warnf("New records wait in Kafka until the rebuild ends, because %s. %s", reason, outlastAdvice)
	} else if restore.Config.SilverCDF || p.table.PropertyIs(delta.PropEnableCDF) {
		p.warnf("If the columns change, new records wait in Kafka while all rows are written to the change data feed. %s", outlastAdvice)
	}
	return nil
}
