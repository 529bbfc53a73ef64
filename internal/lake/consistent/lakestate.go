// Package consistent stores and reads the states of a sink that sets transactions.source. A state lists one version of each silver table.
// Together, these versions show the source database as it was between two transactions.
//
// The states of a sink are numbered objects in the lake, _sluice/states/SINK/NUMBER.json, of which the highest counts. The package is not
// internal because both the workers that write states and the APIs that read them need it, and it needs an object store.
package consistent

import (
	"maps"
	"slices"
	"time"
)

// Format is the version of the stored objects. Members are only added; testdata/state-v1.json has an example of each.
const Format = 1

// maxEarlier is the number of earlier states that an Object keeps.
const maxEarlier = 7

// Table is a version of a Delta table.
type Table struct {
	// ID is the id of the Delta table. If the table at the path has another one, it was recreated, and Version does not refer to it.
	ID      string `json:"id"`
	Version int64  `json:"version"`
}

// Position is a place between two transactions in the log of a database.
type Position struct {
	// Log identifies the log. It grows when the source has to start again with another one.
	Log uint64 `json:"log,string"`
	// Commit orders the places within one log.
	Commit uint64 `json:"commit,string"`
	// Text is a position of the log in the database's own notation, for people.
	Text string `json:"text,omitempty"`
}

// Before reports whether p is earlier than o.
func (p Position) Before(o Position) bool {
	return p.Log < o.Log || (p.Log == o.Log && p.Commit < o.Commit)
}

// State is a list of versions that belong together.
type State struct {
	// Number is that of the Object that first had this state.
	Number   int64    `json:"number"`
	Position Position `json:"position"`
	// Time is when the database had this state. If the database has not changed since, no newer state is written.
	Time time.Time `json:"time"`
	// Tables has the versions by the paths of the tables in the lake, such as silver/shop.public.orders.
	Tables map[string]Table `json:"tables"`
}

// Has reports whether the state has all of some tables.
func (s *State) Has(paths []string) bool {
	for _, path := range paths {
		if _, ok := s.Tables[path]; !ok {
			return false
		}
	}
	return true
}

// Object is what is stored under one number. It must not be changed once it has been read or written, since readers share it.
type Object struct {
	Format    int    `json:"format"`
	Connector string `json:"connector"`
	State
	// Missing gives the reason for each table of the sink that is not in the State, as a phrase such as "it is being copied".
	Missing map[string]string `json:"missing,omitempty"`
	// Earlier has each earlier state whose tables no newer one has all of, the newest first.
	Earlier []State `json:"earlier,omitempty"`
}

// Knows reports whether the table at a path belongs to the sink.
func (o *Object) Knows(path string) bool {
	_, present := o.Tables[path]
	_, missing := o.Missing[path]
	return present || missing
}

// Choose returns the newest state that has all of some tables, or nil if there is none.
func (o *Object) Choose(paths []string) *State {
	if o.Has(paths) {
		return &o.State
	}
	for i := range o.Earlier {
		if o.Earlier[i].Has(paths) {
			return &o.Earlier[i]
		}
	}
	return nil
}

// Next returns the Object that follows o and has a new state, whose Number it sets. The first Object of a sink follows one that has only
// its Connector. released has the missing tables whose readers must not be kept at an earlier state.
func (o *Object) Next(s State, missing map[string]string, released ...string) *Object {
	s.Number = o.Number + 1
	next := &Object{Format: Format, Connector: o.Connector, State: s, Missing: missing}
	for _, earlier := range append([]State{o.State}, o.Earlier...) {
		earlier.Tables = maps.Clone(earlier.Tables)
		maps.DeleteFunc(earlier.Tables, func(path string, _ Table) bool { return !next.Knows(path) || slices.Contains(released, path) })
		if len(next.Earlier) < maxEarlier && next.Choose(slices.Collect(maps.Keys(earlier.Tables))) == nil {
			next.Earlier = append(next.Earlier, earlier)
		}
	}

	return next
}
