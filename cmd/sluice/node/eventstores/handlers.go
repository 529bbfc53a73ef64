package eventstores

import (
	"cmp"
	"context"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/eventmodel/handler"
	"sluice.io/sluice/internal/cluster/activity"
)

// handledStores are event stores with commands that an external handler decides.
type handledStores struct {
	*Stores
	handlers *handler.Handlers
}

// WithHandlers returns the stores with their handlers, as far as this node may call them.
func (s *Stores) WithHandlers() events.Store {
	return handledStores{s, handler.New(s.o.HandlerHosts)}
}

// Do implements apievents.Store.
func (s handledStores) Do(ctx context.Context, q *ask.Request) (*ask.Answer, error) {
	cfg, err := s.find(ctx, q.Store)
	if err != nil {
		return nil, err
	}

	for i, one := range q.Together {
		if cfg.Model.Handler(one.Type, one.Command) != "" {
			return nil, ask.Faultf(ask.Rule, "number %d, %s, is decided by a handler, and cannot be one of several commands: send it alone", i+1,
				one.Command)
		}
	}

	if address := cfg.Model.Handler(q.Type, q.Command); address != "" {
		return s.handlers.Do(ctx, cfg.Model, address, q, s.Stores.Do)
	}

	a, err := s.Stores.Do(ctx, q)
	if err == nil && q.Erase && len(a.Events) > 0 && s.o.Activity != nil { // The ID of the aggregate is a key, so it is left out.
		e := activity.New(activity.Erasure, "The personal data of an aggregate of the type "+q.Type+" was erased")
		s.o.Activity.Record(activity.WithCaller(ctx, cmp.Or(q.By, activity.Caller(ctx))), q.Store, e)
	}
	return a, err
}
