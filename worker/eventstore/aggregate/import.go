package aggregate

import (
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

// imported returns the events of another store as this one writes them, and the aggregate after them. They keep their ids, versions and
// times. The model checks them like any others.
func (t *iteration) imported(r *request, after eventmodel.Aggregate) (list []eventmodel.Event, _ eventmodel.Aggregate, err error) {
	model := t.p.o.Model
	for _, e := range r.Import {
		e.AggregateType = r.Type
		e.AggregateID = r.ID
		e.CreatedAt = e.CreatedAt.UTC().Truncate(time.Microsecond)
		switch {
		case e.Version != after.Version+1:
			return nil, after, ask.Faultf(ask.Invalid, "version %d follows version %d: the events of an aggregate must be in order, from 1 on "+
				"and without gaps", e.Version, after.Version)
		case after.Version > 0 && e.CreatedAt.Before(after.LastAt):
			return nil, after, ask.Faultf(ask.Invalid, "version %d is older than the one before it, so the state at a given time would be "+
				"undefined: set its created_at to %s or later", e.Version, after.LastAt.Format(time.RFC3339Nano))
		}

		e.Erased = nil
		if !model.Erases(&e) {
			c := r.command
			c.Now = e.CreatedAt
			checked, _, err := model.Append(after, &c, []eventmodel.Event{e})
			if err != nil {
				return nil, after, err
			}
			e.Data, e.Metadata = checked[0].Data, checked[0].Metadata
		}

		after, err = model.Evolve(after, &e)
		if err != nil {
			return nil, after, ask.Faultf(ask.Invalid, "%v", err)
		}
		list = append(list, e)
	}

	return list, after, nil
}
