package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
)

// askSource returns the status of a source, or nil if the connector is none or its task does not answer. Its trace then says why.
func askSource(ctx context.Context, r *restClient, name string, tasks []live.Task) *capture.Status {
	if len(tasks) != 1 || tasks[0].Kind != "source" {
		return nil
	}
	var st capture.Status
	if _, err := r.do(ctx, "GET", sourcePath(name, "", nil), nil, &st); err != nil {
		return nil
	}
	return &st
}

// sourceLines prints how far a source is with its log and with some of its tables.
func sourceLines(st *capture.Status, tables []capture.TableStatus, h sourceHealth, width int) []string {
	head := fmt.Sprintf("%s; position %s; %s events since the task started", live.SourceSummary(*st), cmp.Or(st.Position, "-"),
		countText(st.Events))
	if st.RetainedBytes > 0 {
		head += "; the database retains " + bytesText(st.RetainedBytes) + " of log for it"
	}

	out := append([]string{""}, live.Wrap(head, "  ", width)...)
	if st.LastGap != "" {
		out = append(out, live.Wrap("the log was lost: "+st.LastGap, "  ", width)...)
	}
	if len(tables) == 0 {
		return out
	}

	rows := [][]string{{"TABLE", "HEALTH", "COPIED"}}
	if h.MirrorSink == "" {
		rows[0] = append(rows[0], "TOPIC")
	}
	verified := slices.ContainsFunc(st.Tables, func(t capture.TableStatus) bool { return t.Verification != nil })
	if verified {
		rows[0] = append(rows[0], "VERIFIED")
	}

	var reasons []string
	for _, t := range tables {
		row := []string{t.Name, h.of(t), copiedText(t)}
		if h.MirrorSink == "" {
			row = append(row, t.Topic)
		}
		if verified {
			row = append(row, verifiedText(t.Verification))
		}

		rows = append(rows, row)
		if note := verificationNote(t.Verification); note != "" {
			reasons = append(reasons, live.Wrap("  "+t.Name+": "+note, "    ", width)...)
		}
		if t.PendingRepair != "" {
			reasons = append(reasons, live.Wrap("  "+t.Name+": a repair is pending, because "+t.PendingRepair, "    ", width)...)
		}
		if t.Reason != "" && t.State != "streaming" && t.State != "skipped" { // a notice has that of a skipped one
			reasons = append(reasons, live.Wrap("  "+t.Name+": "+t.Reason, "    ", width)...)
		}
	}

	return slices.Concat(out, aligned(rows), reasons)
}

// sourceHealth is the health of a source, with that of the tables that it feeds by their topics.
type sourceHealth struct {
	health
	Tables map[string]string `json:"tables"`
}

// of returns the condition of a table. If no sink reads the table, only the source knows about it.
func (h sourceHealth) of(t capture.TableStatus) string {
	own := "ok"
	if t.State == "skipped" || t.State == "stale" {
		own = "attention"
	}
	return tableCondition(cmp.Or(h.Tables[t.Topic], own), t.State == "gone")
}

// askSourceLines returns the lines about a source and its tables, or none for another connector. With brief, many healthy tables share
// one line.
func askSourceLines(ctx context.Context, r *restClient, name string, tasks []live.Task, width int, brief bool) ([]string, error) {
	st := askSource(ctx, r, name, tasks)
	if st == nil {
		return nil, nil
	}
	var h sourceHealth
	if err := askOwn(ctx, r, name, "/health?tables=true", &h); err != nil {
		return nil, err
	}

	listed := filter(st.Tables, h.isNotable)
	healthy := len(st.Tables) - len(listed)
	if !brief || healthy <= briefTasks {
		return sourceLines(st, st.Tables, h, width), nil
	}

	summary := fmt.Sprintf("healthy tables: %d of %d; %s", healthy, len(st.Tables), fullStatusHint(name))
	return append(sourceLines(st, listed, h, width), summary), nil
}

// isNotable reports whether there is more to say about a table than that it is streaming.
func (h sourceHealth) isNotable(t capture.TableStatus) bool {
	return t.State != "streaming" || h.of(t) != "ok" || t.PendingRepair != "" || verificationNote(t.Verification) != ""
}

func copiedText(t capture.TableStatus) string {
	switch t.State {
	case "waiting", "skipped":
		return t.State
	case "copying":
		return "copying, " + live.Copied(t)
	}
	return live.Copied(t)
}

// verifiedText returns when a table was last compared with silver, or else when it will be. v may be nil.
func verifiedText(v *capture.Verification) string {
	const layout = "2006-01-02 15:04"
	switch {
	case v == nil:
		return "never"
	case v.VerifiedMs == 0:
		return "due " + time.UnixMilli(v.NextMs).Format(layout)
	}
	return time.UnixMilli(v.VerifiedMs).Format(layout) + ", " + string(v.Outcome)
}

// verificationNote returns what the last comparison has found or why it has failed, or "". v may be nil.
func verificationNote(v *capture.Verification) string {
	switch {
	case v == nil:
		return ""
	case v.Error != "":
		return "it could not be verified: " + v.Error
	case v.Detail != "":
		return "the last verification found " + v.Detail
	}
	return ""
}

// sourceOffsetRows returns the members of a source's offset, or nil for the offsets of another connector.
func sourceOffsetRows(raw json.RawMessage) (rows [][]string) {
	var doc struct {
		Offsets []struct{ Partition, Offset map[string]json.RawMessage }
	}
	if json.Unmarshal(raw, &doc) != nil || len(doc.Offsets) != 1 {
		return nil
	}

	o := doc.Offsets[0]
	if o.Partition["server"] == nil && o.Partition["server_id"] == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(o.Offset)) {
		rows = append(rows, []string{key, string(o.Offset[key])})
	}
	return rows
}

// slotNote returns what stays in the database if a connector is deleted, or "".
func slotNote(ctx context.Context, r *restClient, name string) string {
	var props map[string]string
	if _, err := r.do(ctx, "GET", connectorPath(name, "/config?secrets=hidden"), nil, &props); err != nil {
		return "" // deleting it reports that
	}

	slot, publication := config.SlotOf(name, props)
	if slot == "" {
		return ""
	}
	return fmt.Sprintf("The replication slot of %s remains in the database, and PostgreSQL retains all WAL for it. Unless you plan to "+
		"recreate the connector, run:\n\n    SELECT pg_drop_replication_slot('%s');\n    DROP PUBLICATION IF EXISTS \"%s\"; -- if nothing else "+
		"uses it\n", name, slot,
		strings.ReplaceAll(publication, `"`, `""`))
}
