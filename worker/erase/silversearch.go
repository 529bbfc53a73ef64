package erase

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/record"
)

// inSilver adds the events of the table's rows, which bronze may no longer have, and finds the tables in which the rows have the same keys.
func (sr *search) inSilver(ctx context.Context) error {
	sr.step("searching %s", sr.own.Path())
	s, err := sr.own.Snapshot(ctx)
	if err != nil {
		return err
	}

	begins := map[string]map[int32]int64{}
	_, inputs, _ := silver.MergedVersions(s)
	for _, t := range sr.sc.bronze {
		for _, topic := range bronze.Topics(t.Cached()) {
			first := bronze.Begins(t.Cached(), topic)
			sr.found.Expired = sr.found.Expired || len(first) > 0
			if has(inputs, t.Path()) {
				begins[topic] = first
			}
		}
	}

	places := map[*delta.Add][]int64{}
	err = admin.EachOrigin(ctx, s, nil, func(f *delta.Add, at int64, o admin.Origin) {
		if !has(sr.keys, o.Key) {
			return
		}
		sr.keys[o.Key], places[f] = true, append(places[f], at)
		if topic, p, offset, ok := record.ParseEventID(o.Event); ok && offset < begins[topic][p] {
			sr.found.Records.Add(topic, p, offset)
		}
	})

	// Other tables do not show which rows are deleted, or have no source in which rows could be deleted.
	mirrorsSource := sr.cfg.SilverDeleteMode != "ignore" && !sr.cfg.Appends()
	if err == nil && mirrorsSource {
		sr.found.Live, err = countLive(ctx, s, places)
	}

	if err != nil {
		return err
	}

	sr.found.Records.Sort()
	sr.found.SameKey = []string{sr.own.Path()}
	for _, t := range sr.sc.silver {
		if t == sr.own || admin.KeyDefinition(t.Cached()) != admin.KeyDefinition(s) {
			continue
		}
		sr.step("searching %s", t.Path())
		theirs, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}

		keyed := false
		same := false // equal names do not tell: the table may be of another source table, or its keys transformed
		err = admin.EachOrigin(ctx, theirs, nil, func(_ *delta.Add, _ int64, o admin.Origin) {
			keyed = keyed || has(sr.keys, o.Key) || sr.given[o.Shown]
			same = same || (has(sr.keys, o.Key) && sr.found.hasEvent(o.Event))
		})
		if err != nil {
			return err
		}

		if same {
			sr.found.SameKey = append(sr.found.SameKey, t.Path())
		} else if keyed {
			sr.unproven = append(sr.unproven, t.Path())
		}
	}

	if sr.found.Expired {
		sr.found.Doubtful = sr.unproven
	}
	return nil
}

func (f *found) hasEvent(id string) bool {
	topic, p, offset, ok := record.ParseEventID(id)
	return ok && f.Records.Has(topic, p, offset)
}
