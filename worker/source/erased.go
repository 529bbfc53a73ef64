package source

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
)

// An erasure keeps a column out of the bronze table of one topic. A renamed table has another topic, as has a copy, so the source holds
// the column there. The lakes are read only when a table appears or is about to stop waiting, and what they say about
// it is stored with its ancestry.

// erasures are the columns that were erased from the lakes of the sinks.
type erasures struct {
	// lakes has the bans by the URL of a lake and by topic.
	lakes map[string]map[string][]*bans.ColumnBan
	// incomplete means that a lake could not be read. Any table may then have erased columns.
	incomplete bool
}

// concern reports whether a topic may have erased columns. e may be nil.
func (e *erasures) concern(topic string) bool {
	if e == nil {
		return false
	}
	for _, topics := range e.lakes {
		if len(topics[topic]) > 0 {
			return true
		}
	}
	return e.incomplete
}

// cover reports whether a column of a topic was erased. e may be nil.
func (e *erasures) cover(topic, column string) bool {
	if e == nil {
		return false
	}
	for _, topics := range e.lakes {
		if slices.Contains(bannedPaths(topics[topic]), column) {
			return true
		}
	}
	return false
}

// lostBy returns the names that a lake bans under a former name of a table or a column, but not under the present one.
func (e *erasures) lostBy(t *table) (names []string) {
	for _, topics := range e.lakes {
		var lost []string
		for _, f := range t.Former {
			if !f.Released {
				lost = append(lost, bannedPaths(topics[f.Topic])...)
			}
		}

		own := bannedPaths(topics[t.Topic])
		names = append(names, without(lost, own)...)
		for _, c := range t.Columns { // Bronze follows a rename, unless the column was excluded at the time.
			if !slices.ContainsFunc(own, func(path string) bool { return isWithin(path, []string{c.Name}) }) {
				wasErased := func(path string) bool { return isWithin(path, without(c.Former, t.names())) }
				names = append(names, slices.DeleteFunc(slices.Clone(own), func(path string) bool { return !wasErased(path) })...)
			}
		}
	}

	return distinct(names)
}

// bannedPaths returns the names of some erased columns. A flattened name also counts as the path of a nested member.
func bannedPaths(banned []*bans.ColumnBan) (paths []string) {
	for _, ban := range banned {
		for _, name := range ban.Names {
			paths = append(paths, name)
			if ban.Separator != "" {
				paths = append(paths, strings.ReplaceAll(name, ban.Separator, "."))
			}
		}
	}
	return paths
}

// readErasures sets r.erasures, unless it is set, and counts the tables with erased columns as protected.
func (r *session) readErasures(ctx context.Context) {
	if r.erasures != nil || r.OpenLake == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.pace.catalogue)
	defer cancel()

	r.erasures = &erasures{lakes: map[string]map[string][]*bans.ColumnBan{}}
	for _, sink := range r.sinks {
		if _, done := r.erasures.lakes[sink.LakeURL]; done || !r.feeds(sink) {
			continue
		}

		lake, err := r.OpenLake(ctx, sink.LakeURL)
		var topics map[string][]*bans.ColumnBan
		if err == nil {
			topics, err = bans.LoadColumns(ctx, lake)
		}
		if err != nil {
			r.Log.Warn("cannot look for erased columns in the lake; renamed and copied tables wait", "sink", sink.Name, "error", err)
			r.erasures.incomplete = true
		}
		r.erasures.lakes[sink.LakeURL] = topics
	}

	for id, t := range r.tables {
		if r.erasures.concern(t.Topic) {
			r.protected[id] = true
		}
	}
}

// feeds reports whether a sink reads any table of the source, under its present name or a former one.
func (r *session) feeds(sink *config.Sink) bool {
	for _, t := range r.tables {
		if sink.Reads(t.Topic) || slices.ContainsFunc(t.Former, func(f formerName) bool { return sink.Reads(f.Topic) }) {
			return true
		}
	}
	return false
}

// hasNewTable reports whether an entry has a name or an identity that the last poll has not found. Before the first poll of a session,
// the stored tables stand for that.
func (r *session) hasNewTable(entries []capture.Entry) bool {
	return slices.ContainsFunc(entries, func(e capture.Entry) bool {
		last, found := r.traced[e.ID]
		if t := r.tables[e.ID]; !found && t.isKnown() {
			last, found = t.ancestry, true
		}
		return !found || last.Identity != e.Identity
	})
}

// inheritErasures keeps what is known about the erasures under the former names of a table. own is the table that had its name, or nil.
func (a *ancestry) inheritErasures(own *table) {
	var last ancestry
	if own != nil {
		last = own.ancestry
	}

	isNew := func(f formerName) bool {
		same := func(known formerName) bool { return known.Topic == f.Topic && !known.Released }
		return !f.Released && (last.Identity != a.Identity || !slices.ContainsFunc(last.Former, same))
	}
	a.Erased = last.Erased
	a.Unchecked = last.Unchecked || slices.ContainsFunc(a.Former, isNew) || a.showsRenamedColumn(&last)
}

// showsRenamedColumn reports whether a column with a former name is visible, although it was hidden at the last poll.
func (a *ancestry) showsRenamedColumn(last *ancestry) bool {
	return slices.ContainsFunc(a.Columns, func(c column) bool {
		before := []string{c.Name}
		if !slices.Contains(last.names(), c.Name) {
			before = c.Former
		}
		wasHidden := func(old column) bool { return old.hidden() && slices.Contains(before, old.Name) }
		return !c.hidden() && len(c.Former) > 0 && slices.ContainsFunc(last.Columns, wasHidden)
	})
}

// checkErasures looks for erasures under the former names of a table, if those are new or the table is about to stop waiting.
func (r *session) checkErasures(ctx context.Context, t *table) {
	resumes := t.Gone && len(t.Former) > 0 && r.exposure(t) == nil
	if !t.Unchecked && !resumes {
		return
	}

	r.readErasures(ctx)
	erased, unchecked := t.Erased, false
	switch {
	case r.erasures == nil: // there is no lake
	case r.erasures.incomplete:
		unchecked = t.Unchecked || slices.ContainsFunc(t.Former, func(f formerName) bool { return !f.Released })
	default:
		erased = r.erasures.lostBy(t)
	}

	if unchecked != t.Unchecked || !slices.Equal(erased, t.Erased) {
		t.Erased = erased
		t.Unchecked = unchecked
		t.screened = screenedShape{}
		r.dirty[t.id] = true
	}
}

// erasedColumns returns the columns that the source would send, although they or their members were erased under a former name.
func (a *ancestry) erasedColumns() (names []string) {
	if len(a.Erased) == 0 {
		return nil
	}

	erased := scrub.Column{Names: a.Erased}
	touches := func(name string) bool { return erased.Touches(name, nil) }
	for _, c := range a.Columns {
		if !c.hidden() && !c.Approved && (touches(c.Name) || slices.ContainsFunc(c.Former, touches)) {
			names = append(names, c.Name)
		}
	}
	return names
}

// unknownErasures returns why a table waits for a lake, or "". No command fixes that.
func (r *session) unknownErasures(t *table) (cause, repair string) {
	if !t.Unchecked {
		return "", ""
	}
	cause = "a column may have been erased under its former name"
	if len(t.Former) > 0 {
		cause = t.Former[len(t.Former)-1].relation() + ", and columns may have been erased there"
	}
	return cause + ". That is unknown while the lake cannot be read, and the node's log has the error", ""
}
