package lineage

import (
	"cmp"
	"fmt"
	"strings"
	"sync"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice/phrase"
)

// This file decides who writes a table. It is the only place that compares connectors, whatever their classes are.

// Kinds of claims.
const (
	BronzeClaim      = "bronze"
	SilverClaim      = "silver"
	GoldClaim        = "gold"
	EventsClaim      = "events"
	DeadLettersClaim = "dead-letters" // the only kind of table that connectors share
	TopicClaim       = "topic"        // not a table: Lake is empty, and Path is the topic
)

// Claim is a table that only one connector may write.
type Claim struct {
	// Lake is the URL of the lake. Path may have variables in ${…}, and then stands for many tables.
	Lake, Path string
	Kind       string
	// Among restricts the variables of Path, as a regular expression for topics does. Equal paths overlap if it is equal, too.
	Among string
	// Covers reports whether a Path with variables can become the path of a table of some kind; nil: it is not known.
	Covers func(path, kind string) bool

	// Key is the configuration key that a refusal of this claim names, and WayOut what it tells the user to do.
	Key, WayOut string
	// Patch is KEY=VALUE that moves the table to a path of its own; empty: there is none.
	Patch string
	// Held is what others are told if they claim the same; empty: that the connector writes the table.
	Held string
}

// IsTable reports whether the claim names one table.
func (c *Claim) IsTable() bool { return c.Kind != TopicClaim && !c.varies() }

func (c *Claim) varies() bool { return strings.Contains(c.Path, "${") }

// covers reports whether c can become the table of o, which is at place.
func (c *Claim) covers(o *Claim, place string, lakes lakes) bool {
	if c.Covers == nil || o.Kind == DeadLettersClaim || o.Kind == TopicClaim {
		return false
	}
	path, ok := strings.CutPrefix(place, lakes.root(c.Lake)+"/")
	return ok && c.Covers(path, o.Kind)
}

// Claimant is a connector with its claims.
type Claimant struct {
	Name   string
	Claims []Claim
}

// Overlap is a table that two claims have in common.
type Overlap struct {
	Mine, Theirs *Claim
	Connector    string // that Theirs belongs to
	Table        string
}

// Certain reports whether both claims name the table, and not just a pattern that it fits.
func (o Overlap) Certain() bool { return !o.Mine.varies() && !o.Theirs.varies() }

// Reason returns the cause of a refusal and the way out.
func (o Overlap) Reason() string {
	held := fmt.Sprintf("connector %s already writes the table %s, and "+phrase.OneWriter, o.Connector, o.Table)
	return cmp.Or(o.Theirs.Held, held) + "; " + o.Mine.WayOut
}

// Overlaps returns what w has in common with the others, and the paths that it claims for two kinds of tables. Others with its
// name are ignored.
func Overlaps(w Claimant, others []Claimant) []Overlap {
	var out []Overlap
	byPlace, places := map[string][]*Claim{}, make([]string, len(w.Claims))
	var patterns []*Claim

	lakes := lakes{}
	for i := range w.Claims {
		mine := &w.Claims[i]
		places[i] = lakes.place(mine)
		if before := byPlace[places[i]]; len(before) > 0 && before[0].Kind != mine.Kind {
			out = append(out, Overlap{mine, before[0], w.Name, mine.Path})
		}
		byPlace[places[i]] = append(byPlace[places[i]], mine)
		if mine.Covers != nil {
			patterns = append(patterns, mine)
		}
	}

	for _, other := range others {
		if other.Name == w.Name {
			continue
		}

		for i := range other.Claims {
			theirs := &other.Claims[i]
			place := lakes.place(theirs)
			for _, mine := range byPlace[place] {
				if mine.Among == theirs.Among && (mine.Kind != DeadLettersClaim || theirs.Kind != DeadLettersClaim) {
					out = append(out, Overlap{mine, theirs, other.Name, theirs.Path})
				}
			}

			for _, mine := range patterns {
				if mine.covers(theirs, place, lakes) {
					out = append(out, Overlap{mine, theirs, other.Name, theirs.Path})
				}
			}

			for j := 0; theirs.Covers != nil && j < len(w.Claims); j++ {
				if mine := &w.Claims[j]; theirs.covers(mine, places[j], lakes) {
					out = append(out, Overlap{mine, theirs, other.Name, mine.Path})
				}
			}
		}
	}

	return out
}

// Sharers returns the names of the writers that claim the same place as another claim does. Only they can have a certain Overlap.
func Sharers(writers []Claimant) map[string]bool {
	lakes := lakes{}
	claimants := map[string][]string{}
	exclusive := map[string]bool{}
	for _, w := range writers {
		for i := range w.Claims {
			c := &w.Claims[i]
			if c.varies() {
				continue
			}

			place := lakes.place(c)
			claimants[place] = append(claimants[place], w.Name)
			if c.Kind != DeadLettersClaim {
				exclusive[place] = true
			}
		}
	}

	sharers := map[string]bool{}
	for place, names := range claimants {
		if len(names) > 1 && exclusive[place] {
			for _, name := range names {
				sharers[name] = true
			}
		}
	}
	return sharers
}

// ClaimIndex remembers the claims of connectors, since parsing a configuration costs much more than comparing. The zero value is empty.
// It is safe for concurrent use.
type ClaimIndex struct {
	mu    sync.Mutex
	known map[string]entry
}

type entry struct {
	stamp  string
	claims []Claim
}

// Writers returns the claims of all connectors. It calls claims for those whose stamp has changed or is empty.
func (x *ClaimIndex) Writers(all []cluster.Connector, stamp func(cluster.Connector) string,
	claims func(cluster.Connector) []Claim) []Claimant {
	x.mu.Lock()
	defer x.mu.Unlock()

	known, out := make(map[string]entry, len(all)), make([]Claimant, len(all))
	for i, c := range all {
		e := x.known[c.Name]
		if now := stamp(c); now == "" || now != e.stamp {
			e = entry{now, claims(c)}
		}
		known[c.Name], out[i] = e, Claimant{c.Name, e.claims}
	}

	x.known = known
	return out
}
