package source

import (
	"context"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/succession"
)

// A new child gets what a sink hides for its parent's topic as overrides in that sink's configuration, where erasures, rebuilds,
// verification and the nodes of earlier releases all find it. Whoever replaces the configuration may not know of these overrides. So the
// child's records still ask for a hold, which takes effect if they are lost, and a sink that would ignore it is not changed. The next poll
// adds the lost overrides again, which releases the hold. A child that was captured without them gets none.

// maxRestorations is how often in an hour a sink gets lost overrides again. A tool may keep removing them, at the cost of a rebuild.
const maxRestorations = 5

// restorations counts those changes by sink.
type restorations struct {
	since  time.Time
	counts map[string]int
}

// maxMaskingAncestors limits how many ancestors with different masks a child can follow. Each takes one change of the configuration.
const maxMaskingAncestors = 4

// passOnMasks adds the overrides for new children to the sinks. If that fails, their columns are held or the children wait.
func (r *session) passOnMasks(ctx context.Context, entries []capture.Entry) {
	for range maxMaskingAncestors {
		if r.PatchSink == nil || !r.patchSinks(ctx, entries) {
			return
		}

		r.sinks = r.currentSinks()
		for i := range entries {
			if len(entries[i].InheritsFrom) > 0 {
				r.protectEntry(ctx, &entries[i])
			}
		}
	}
}

// patchSinks changes each sink at most once, and reports whether it has changed any.
func (r *session) patchSinks(ctx context.Context, entries []capture.Entry) (changed bool) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	if time.Since(r.restorations.since) >= time.Hour {
		r.restorations = restorations{since: time.Now(), counts: map[string]int{}}
	}

	for _, sink := range r.sinks {
		patch := map[string]*string{}
		var children []*table
		for _, e := range entries {
			t := r.tables[e.ID]
			if t.isCaptured() && !r.mayRestoreMasks(t, sink) {
				continue
			}

			for _, setting := range t.inheritedSettings(sink, e) {
				key, value, _ := strings.Cut(setting, "=")
				patch[key] = &value
				children = append(children, t)
			}
		}

		if len(patch) == 0 {
			continue
		}

		if slices.ContainsFunc(children, (*table).isCaptured) {
			r.restorations.counts[sink.Name]++
		}

		if err := r.PatchSink(ctx, sink.Name, patch); err != nil {
			r.Log.Warn("child tables cannot get the masks of their parents", "sink", sink.Name, "error", err)
			continue
		}

		changed = true
		for _, t := range children {
			t.MaskedIn = append(without(t.MaskedIn, []string{sink.Name}), sink.Name)
			r.dirty[t.id] = true
		}
	}

	return changed
}

// mayRestoreMasks reports whether a captured child may get its overrides again. An approval shows that they were removed on purpose.
func (r *session) mayRestoreMasks(t *table, sink *config.Sink) bool {
	if !slices.Contains(t.MaskedIn, sink.Name) || r.restorations.counts[sink.Name] >= maxRestorations {
		return false
	}
	return !slices.ContainsFunc(t.holdsIn(sink), func(h hiding.Hold) bool { return !hiding.Keeps(sink, h) })
}

// inheritedSettings returns the overrides that a child needs for the first ancestor in which a sink hides more. t may be nil.
func (t *table) inheritedSettings(sink *config.Sink, e capture.Entry) []string {
	if t == nil || len(e.InheritsFrom) == 0 {
		return nil
	}

	own := sink.For(t.Topic)
	i := slices.IndexFunc(t.Former, func(f formerName) bool { return f.Inherited && f.Lookalike && len(t.lostMasks(sink, f)) > 0 })
	if i < 0 || !hiding.Guesses(own) || hiding.Reshapes(own) || len(hiding.Renames(own)) > 0 {
		return nil
	}

	f := t.Former[i]
	parent := sink.For(f.Topic)
	settings := t.lostMasks(sink, f)

	// A table without a key cannot hold a column. It stops by itself if it loses a mask, but not if it loses an exclusion.
	excludes := func(setting string) bool {
		return !strings.HasPrefix(setting, config.OverrideKey(t.Topic, config.MaskKey)+"=")
	}
	if len(e.Key) == 0 && slices.ContainsFunc(settings, excludes) {
		return nil
	}

	if lost := without(hiding.NeverStored(parent), hiding.NeverStored(own)); len(lost) > 0 {
		list := strings.Join(slices.Concat(hiding.NeverStored(own), lost), ",")
		settings = append(settings, config.OverrideKey(t.Topic, config.BronzeExcludeKey)+"="+list)
	}

	salt, saltKey := parent.Raw[config.SaltKey], config.OverrideKey(t.Topic, config.SaltKey)
	switch {
	case salt == own.Raw[config.SaltKey]:
		return settings
	case config.HasReference(salt) && sink.Raw[saltKey] == "": // A restore would ask for each copy of a literal secret.
		return append(settings, saltKey+"="+salt)
	}
	return nil
}

// dormantHolds returns holds for the columns that a sink hides both in a child and in its parent, but not in all tables.
func (t *table) dormantHolds(sink *config.Sink) (dormant []hiding.Hold) {
	for _, f := range t.Former {
		if !f.Inherited || f.Released || !t.isMerged(sink) {
			continue
		}

		names := succession.InOrder(t.names())
		for _, hold := range hiding.PolicyOf(sink, "").Exposed(hiding.PolicyOf(sink, f.Topic), succession.Columns(names, names), t.Key) {
			hold.Topic = t.Topic
			hold.Origin = f.Topic
			hold.Reason = "the connector hides it in the parent table " + f.Topic
			if !hiding.Keeps(sink, hold) {
				dormant = append(dormant, hold)
			}
		}
	}

	return dormant
}
