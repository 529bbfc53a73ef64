package live

import (
	"fmt"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// SourceSummary says in a few words how far a source is.
func SourceSummary(st capture.Status) string {
	complete, all := 0, 0
	for _, t := range st.Tables {
		if t.State != "skipped" && t.State != "gone" {
			all++
		}
		if t.State == "streaming" || t.State == "stale" {
			complete++
		}
	}

	text := st.Phase
	if complete < all {
		text += fmt.Sprintf(", %d of %d tables complete", complete, all)
	}
	if st.LagMs >= 1000 {
		text += ", " + (time.Duration(st.LagMs) * time.Millisecond).Round(time.Second).String() + " behind the database"
	}
	if st.HeldBy != nil {
		text += fmt.Sprintf(", waiting because %s; the database retains %d MiB of log", st.HeldBy.Cause(), st.RetainedBytes>>20)
	}
	return text
}

// Copied returns how much of a table has been copied.
func Copied(t capture.TableStatus) string {
	if t.State == "copying" && t.EstimatedRows > t.Rows {
		return fmt.Sprintf("%s of about %s rows (%d %%)", Count(t.Rows), Count(t.EstimatedRows), 100*t.Rows/t.EstimatedRows)
	}
	return Count(t.Rows) + " rows"
}

// Copies returns a line for each table that is being copied.
func Copies(st capture.Status) (lines []string) {
	for _, t := range st.Tables {
		if t.State == "copying" {
			lines = append(lines, "copying "+t.Name+": "+Copied(t))
		}
	}
	return lines
}
