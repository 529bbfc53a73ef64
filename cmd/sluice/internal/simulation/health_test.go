package simulation

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	sampleEvery = 3 * time.Second
	// staleAfter is how long a table may be called ok while it is wrong or behind. It covers a poll of the catalog and a copy.
	staleAfter = 25 * time.Second
	// stalledAfter replaces staleAfter around an outage, since a task counts as stalled only when its failures span 30 seconds. It covers
	// the first failed attempt, the longest pause between two attempts, and the last attempt.
	stalledAfter = 55 * time.Second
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

// followAdvice runs the fixes for the one thing that needs a person: a masked column, or its table, has another name. It dismisses nothing.
func (w *world) followAdvice() {
	if t := w.db.table(masked); t == nil || t.name == string(masked) && t.column("email").name == "email" {
		return
	}
	for _, connector := range []string{sourceName, sinkName} {
		var notices []struct{ Kind, Table, Repair string }
		_ = w.try("GET", "/sluice/v1/connectors/"+connector+"/notices", nil, &notices) // the next sample asks again
		for _, n := range notices {
			if n.Kind == "source-table-skipped" || n.Kind == "rebuild-needed" {
				for command := range strings.SplitSeq(n.Repair, " && ") {
					w.note("the operator runs %s: %v", command, w.runCommand(n.Table, command))
				}
			}
		}
	}
}

// runCommand sends the request of a command that changes the properties of a connector, or rebuilds a table with other ones.
func (w *world) runCommand(path, command string) error {
	pairs := map[string]string{}
	for word := range strings.FieldsSeq(strings.ReplaceAll(command, "'", "")) {
		if key, value, ok := strings.Cut(word, "="); ok {
			pairs[key] = value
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

func (w *world) configure(props map[string]string) error {
	maps.Copy(w.fixes, props)
	return w.try("PATCH", "/connectors/"+sinkName+"/config", props, nil)
}

func tableRoute(path, action string) string {
	return "/sluice/v1/tables/" + url.PathEscape(path) + "/" + action
}
