package deadletter

import (
	"cmp"
	"context"
	"maps"
	"slices"
)

// Inheritance says that a connector continues the bronze table of a topic, and so has the letters that others have stored for it.
type Inheritance struct {
	// Table is the id of the bronze table.
	Table string `json:"table"`
	// From has the connectors that wrote it before.
	From []string `json:"from"`
	// Turn grows whenever the table passes to another connector, so the highest one has the newest states.
	Turn int64 `json:"turn"`
}

// Others returns the connectors whose letters of a topic a connector has not inherited as they are now, those with the oldest states
// first. It sends no requests.
func (b *Index) Others(connector, topic string) (names []string) {
	view := b.view.Load()
	if view == nil {
		return nil
	}

	own := b.Known(connector).State.Inherited[topic]
	turn := func(name string) int64 { return (*view)[name].State.Inherited[topic].Turn }
	for name, l := range *view {
		if name != connector && len(l.All.Of(topic)) > 0 && (!slices.Contains(own.From, name) || turn(name) > own.Turn) {
			names = append(names, name)
		}
	}

	slices.SortFunc(names, func(x, y string) int { return cmp.Or(cmp.Compare(turn(x), turn(y)), cmp.Compare(x, y)) })
	return names
}

// Inherit gives a connector the letters of a topic, with their states, from those who had its bronze table before. table is the id of
// that table, and writers are the connectors that have appended the topic to it.
func (b *Index) Inherit(ctx context.Context, connector, topic, table string, writers []string) error {
	return b.change(ctx, connector, func(_ *Letters, state *State) error {
		for _, name := range b.Others(connector, topic) {
			former := b.Known(name)
			theirs := former.State.Inherited[topic]
			if !slices.Contains(writers, name) && theirs.Table != table { // one that got no record is not among the writers
				continue
			}

			own := state.Inherited[topic]
			from := own.From
			if !slices.Contains(from, name) {
				from = append(slices.Clip(from), name)
			}
			state.Inherited[topic] = Inheritance{Table: table, From: from, Turn: max(own.Turn, theirs.Turn) + 1}
			state.takeStates(former, topic, theirs.Turn > 0)
		}

		return nil
	})
}

// takeStates adds the states of another connector's letters of a topic. If that has inherited them itself, what it has opened again is
// open.
func (s *State) takeStates(former *Letters, topic string, inherited bool) {
	s.Dismissed = s.Dismissed.With(former.State.Dismissed.Of(topic))
	if inherited {
		for path, resolved := range s.Resolved {
			s.Resolved[path] = resolved.Without(former.All.Of(topic))
		}
	}

	for path, resolved := range former.State.Resolved {
		s.Resolved[path] = s.Resolved[path].With(resolved.Of(topic))
	}
	maps.DeleteFunc(s.Resolved, func(_ string, resolved Set) bool { return len(resolved) == 0 })
}

// groupsOf returns copies of the groups of a connector: its own, and those that it has inherited.
func groupsOf(byConnector map[string]map[cause]*group, connector string, s *State) map[cause]*group {
	out := map[cause]*group{}
	for name, groups := range byConnector {
		if name != connector && len(s.Inherited) == 0 {
			continue
		}
		for c, g := range groups {
			if name == connector || slices.Contains(s.Inherited[c.topic].From, name) {
				out[c] = new(*g)
			}
		}
	}

	return out
}
