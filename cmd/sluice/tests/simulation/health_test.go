package simulation

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	sampleEvery = 3 * time.Second
	// staleAfter is how long a table may be called ok while it is wrong or behind. It covers a poll of the catalog and a copy.
	staleAfter = 25 * time.Second
	// stalledAfter replaces staleAfter around an outage, since a task counts as stalled only when its failures span 30 seconds. It covers
	// the first failed attempt, the longest pause between two attempts, and the last attempt.
	stalledAfter = 55 * time.Second
	// repairAgainAfter is added after a partition is detached. The fix for that restarts the source, which may interrupt the repair of the
	// parent. That attempt may have held its cut for five seconds, so verify.time.percent puts off the next one for about this long.
	repairAgainAfter = 35 * time.Second
)

type health struct {
	Path   string
	Health string
	Reason string `json:"health_reason"`
}

// watchHealth fails the run if a table has been ok for a while, but was never right in that time. It also follows the advice of notices.
func (w *world) watchHealth() {
	if time.Since(w.sampled) < sampleEvery {
		return
	}

	w.sampled = time.Now()
	limit := staleAfter
	if time.Since(w.detached) < staleAfter+repairAgainAfter {
		limit += repairAgainAfter
	}
	if time.Since(w.disturbed) < stalledAfter {
		limit = stalledAfter
	}

	var tables []health
	_ = w.try("GET", "/sluice/v1/tables", nil, &tables) // a node that does not answer calls no table ok

	for _, k := range w.kinds {
		if w.trusted[k].IsZero() || !slices.Contains(tables, health{Path: w.path(k), Health: "ok"}) {
			w.trusted[k] = time.Now()
			continue
		}

		x, err := w.shows(k)
		if err == nil && x.at.After(w.trusted[k]) {
			w.trusted[k] = x.at
		}
		if behind := time.Since(w.trusted[k]); behind > limit {
			w.fatal("%s is ok, but has been wrong or stale for %v: %v", w.path(k), behind, err)
		}
	}

	w.followAdvice()
	w.dismissIncomplete()
}

// healthy returns an error unless all connectors, and the tables that they still write, are ok.
func (w *world) healthy() error {
	paths := []string{"connectors/" + sourceName + "/health", "connectors/" + sinkName + "/health", "connectors/" + goldName + "/health"}
	for _, k := range w.kinds {
		paths = append(paths, "tables/"+url.PathEscape(w.path(k)))
	}

	for _, path := range paths {
		var h health
		if err := w.try("GET", "/sluice/v1/"+path, nil, &h); err != nil {
			return err
		}
		if h.Health != "ok" {
			return fmt.Errorf("%s is %s: %s", path, h.Health, h.Reason)
		}
	}

	return nil
}

type shownNotice struct{ Kind, Table, Subject, Text, Repair string }

// followAdvice runs the fixes for the only things that need a person: a table with hidden values has a new column, those may have another
// name, or the salt has changed.
func (w *world) followAdvice() {
	t := w.db.table(masked)
	if t == nil || w.decidesLast || w.approveHarmless() {
		return
	}
	if w.hiding == (hiding{}) && t.name == string(masked) && t.column("email").name == "email" {
		return
	}

	w.acceptOldGoldVersions()
	for _, connector := range []string{sourceName, sinkName} {
		var notices []shownNotice
		_ = w.try("GET", "/sluice/v1/connectors/"+connector+"/notices", nil, &notices) // the next sample asks again

		for _, n := range notices {
			w.tidyUp(n.Kind, n.Subject, n.Text, n.Repair)
			if !slices.Contains([]string{"source-table-skipped", "rebuild-needed", "values-readable"}, n.Kind) {
				continue
			}
			rebuildsTable := func(other shownNotice) bool { return other.Kind == "rebuild-running" && other.Table == n.Table }
			if slices.ContainsFunc(notices, rebuildsTable) { // The command for a rebuild waits, so nobody would repeat it yet.
				continue
			}

			if column, _, _ := strings.Cut(n.Subject, " "); connector == sourceName && n.Kind == "values-readable" && w.unlisted(column) {
				route := "/sluice/v1/connectors/" + sourceName + "/notices/" + n.Kind + "/dismiss?subject=" + url.QueryEscape(n.Subject)
				w.note("the operator keeps the earlier values of %s: %v", column, w.try("POST", route, nil, nil))
				continue
			}

			if !mayWait(n.Table) && !strings.Contains(n.Text, "while the lake cannot be read") {
				w.fatal("%s has nothing to hide, but waits: %s", n.Table, n.Text)
			}
			if unlisted := unlistAdvice.FindStringSubmatch(n.Text + " " + n.Repair); unlisted != nil {
				w.unlist(unlisted[1])
			}

			if key := heldKeyAdvice.FindStringSubmatch(n.Repair); key != nil {
				w.approve(key[1])
				continue
			}

			if _, command, found := strings.Cut(n.Repair, "all nodes have the right salt: "); found {
				n.Repair = command
			}
			for command := range strings.SplitSeq(expect.WithoutAdvice(n.Repair), " && ") {
				if command != "" {
					w.note("the operator runs %s: %v", command, w.runCommand(n.Table, command))
				}
			}
		}
	}
}

// acceptOldGoldVersions dismisses the notice that would otherwise stay for half an hour after a column was hidden.
func (w *world) acceptOldGoldVersions() {
	const route = "/sluice/v1/connectors/" + goldName + "/notices"
	var notices []shownNotice
	_ = w.try("GET", route, nil, &notices) // the next sample asks again

	if slices.ContainsFunc(notices, func(n shownNotice) bool { return n.Kind == "values-readable" }) {
		w.note("the operator accepts the old versions of the gold table: %v", w.try("POST", route+"/values-readable/dismiss", nil, nil))
	}
}

// dismissIncomplete dismisses the notices about the erasures of rows that were allowed to end as incomplete.
func (w *world) dismissIncomplete() {
	for _, id := range w.incomplete {
		route := "/sluice/v1/connectors/" + sinkName + "/notices/erasure-incomplete/dismiss?subject=" + id
		_ = w.try("POST", route, nil, nil) // the notice may not have arrived yet, or may be gone
	}
}

var overriddenTopic = regexp.MustCompile(`^topic\.override\.(` + regexp.QuoteMeta(topicPrefix) + `\w+)`)

// tidyUp answers a notice about the settings for a table that was renamed again, or dropped, before they took effect.
func (w *world) tidyUp(kind, subject, text, repair string) {
	topic := overriddenTopic.FindStringSubmatch(text)
	switch {
	case kind == "column-held" && extendAdvice.MatchString(repair):
		w.advised[subject] = true // If two columns are renamed at once, either may be the erased one, so the operator erases both.
		w.extendErasure(repair)
	case kind == "column-held":
		w.hideHeld(text, repair)
	case kind == "override-unused" && w.isFormerTopic(subject):
		w.note("the operator runs %s: %v", repair, w.runCommand("", expect.WithoutAdvice(repair)))
	case kind == "column-unknown" && topic != nil && (w.isFormerTopic(topic[1]) || w.wasRenamedAgain(subject) || w.isOffTheList(subject)),
		kind == "column-unknown" && topic != nil && w.precedesTopic(subject),
		kind == "mask-lost" && subject == "silver.columns.mask.salt" && w.hasChangedSalt(), // A former table may keep the old salt.
		kind == "values-readable" && subject == "old versions":
		route := "/sluice/v1/connectors/" + sinkName + "/notices/" + kind + "/dismiss?subject=" + url.QueryEscape(subject)
		w.note("the operator dismisses the notice about %s: %v", subject, w.try("POST", route, nil, nil))
	}
}

func (w *world) hasChangedSalt() (changed bool) {
	w.locked(func() { changed = len(w.salts) > 1 })
	return changed
}

var extendAdvice = regexp.MustCompile(`--extend-erasure (\S+)`)

// extendErasure does what the command for that in a notice does.
func (w *world) extendErasure(repair string) {
	pattern := extendAdvice.FindStringSubmatch(repair)[1]
	list := append(approval.Entries(w.fixes[approval.ExtendedKey]), pattern)
	slices.Sort(list)
	err := w.configure(map[string]string{approval.ExtendedKey: strings.Join(slices.Compact(list), ",")})
	w.note("the operator extends the erasure to %s: %v", pattern, err)
}

// isFormerTopic reports whether the database has renamed or dropped the table of a topic.
func (w *world) isFormerTopic(topic string) bool {
	name := strings.TrimPrefix(topic, topicPrefix)
	return w.db.table(kind(stem(name))).name != name
}

var renamedColumn = regexp.MustCompile(`=(email_\d+)`)

// wasRenamedAgain reports whether the subject of a notice has a name that the masked column had between two renames. With column grants,
// the log hides such a name, so a sink that was told to mask it never sees it.
func (w *world) wasRenamedAgain(subject string) bool {
	name := renamedColumn.FindStringSubmatch(subject)
	return w.hiding.ssn == byGrant && name != nil && w.db.table(masked).column("email").name != name[1]
}

// precedesTopic reports whether the subject of a notice has the first name of the masked column, after both it and its table were renamed.
// A fix keeps that name in the list, since dropping it needs a confirmation, although the new topic may never have it.
func (w *world) precedesTopic(subject string) bool {
	t := w.db.table(masked)
	return strings.HasSuffix(subject, "=email") && t.name != string(masked) && t.column("email").name != "email"
}

// isOffTheList reports whether the subject of a notice has a new name of the masked column that the source's include list lacks. That
// happens if the operator follows two notices at once, of which one masks the column in the sink, and the other keeps it from the sink.
func (w *world) isOffTheList(subject string) bool {
	name := renamedColumn.FindStringSubmatch(subject)
	return name != nil && slices.Contains(w.offList, name[1])
}

var unlistAdvice = regexp.MustCompile(`its column (\w+) may be .* remove it from column.include.list`)

// unlisted reports whether a column is the one for e-mail addresses, which the source stores until an operator takes it off the list.
func (w *world) unlisted(column string) bool { return stem(column) == "email" && len(w.advised) > 0 }

// unlist replaces the source's include list with the names that it matches, except for one column.
func (w *world) unlist(name string) {
	w.advised[name] = true
	w.offList = append(w.offList, name)

	list := slices.DeleteFunc([]string{"id", "shard", "n", "note", "email", "x", "xb", "xnew"},
		func(other string) bool { return other == name })
	patch := map[string]string{"column.include.list": `.*\.(` + strings.Join(list, "|") + ")"}
	w.note("the operator sets %v: %v", patch, w.try("PATCH", "/connectors/"+sourceName+"/config", patch, nil))
}

// runCommand sends the request of a command that changes the properties of a connector, or rebuilds a table with other ones.
func (w *world) runCommand(path, command string) error {
	pairs := map[string]string{}
	for word := range strings.FieldsSeq(strings.ReplaceAll(command, "'", "")) {
		if key, value, ok := strings.Cut(word, "="); ok {
			pairs[key] = value
			for name := range strings.SplitSeq(value, ",") {
				w.advised[name[strings.LastIndexByte(name, '.')+1:]] = true
			}
		}
	}

	switch {
	case strings.HasPrefix(command, "sluice connector put "+sinkName+" --patch "):
		return w.configure(pairs)
	case strings.HasPrefix(command, "sluice connector put "+sourceName+" --patch "):
		return w.try("PATCH", "/connectors/"+sourceName+"/config", pairs, nil)
	case strings.HasPrefix(command, "sluice table rebuild "):
		maps.Copy(w.fixes, pairs)
		return w.try("POST", tableRoute(path, "rebuild"), map[string]any{"settings": pairs}, nil)
	}

	return fmt.Errorf("the simulation does not know the command %q", command)
}

// configure sets properties of the sink. An empty value removes one.
func (w *world) configure(props map[string]string) error {
	patch := map[string]*string{}
	for key, value := range props {
		w.fixes[key] = value
		patch[key] = &value
		if value == "" {
			patch[key] = nil
		}
	}
	return w.try("PATCH", "/connectors/"+sinkName+"/config", patch, nil)
}

func tableRoute(path, action string) string {
	return "/sluice/v1/tables/" + url.PathEscape(path) + "/" + action
}
