package notice

import "slices"

// Scope is the part of a Reporter's notices that one check is responsible for.
type Scope struct {
	kinds []string
	// owns narrows the scope within its kinds, unless it is nil.
	owns func(Key) bool
}

// OfKinds returns the scope of all notices of some kinds.
func OfKinds(kinds ...string) Scope { return Scope{kinds: kinds} }

// OfTable returns the scope of the notices of some kinds about one table or topic.
func OfTable(table string, kinds ...string) Scope {
	return Scope{kinds, func(k Key) bool { return k.Table == table }}
}

// Where returns the scope of those notices of a kind that owns accepts, such as the ones about this node.
func Where(kind string, owns func(Key) bool) Scope { return Scope{[]string{kind}, owns} }

// Sync raises the open notices as Standing ones, and clears all others in the scope. A check therefore only lists what is wrong now, and
// need not know what it has raised before, or what an earlier run has.
//
// A check that cannot tell, for example because a table is unreadable, leaves that table out of the scope, so that its notice stays.
func Sync(b Reporter, scope Scope, open ...Notice) {
	isOpen := make(map[Key]bool, len(open))
	for _, n := range open {
		n.Standing = true
		isOpen[n.Key] = true
		b.Raise(n)
	}

	for _, kind := range scope.kinds {
		ClearIf(b, kind, func(k Key) bool { return !isOpen[k] && (scope.owns == nil || scope.owns(k)) })
	}
}

// Synced remembers the open notices of one scope, for a check that runs after every merge. The zero value has not synced yet.
type Synced struct {
	open  []Notice
	known bool
}

// Sync is like the function Sync, but does not call the Reporter if the notices are those of the last call.
func (s *Synced) Sync(b Reporter, scope Scope, open ...Notice) {
	if s.known && slices.Equal(open, s.open) {
		return
	}

	*s = Synced{open: open, known: true}
	Sync(b, scope, open...)
}
