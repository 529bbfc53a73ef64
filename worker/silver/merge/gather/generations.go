package gather

import (
	"encoding/json"
	"slices"
	"strconv"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// generations is what a Gatherer remembers about the generation of the previous change, which the next one usually shares.
type generations struct {
	held mergestate.Generation
	// heldText is held.Since as headers have it, or empty if the table is made of all records.
	heldText string
	// snapshot is the one from Debezium that the table is made of, or nil.
	snapshot *requested.Snapshot
	// Superseded reports whether changes of earlier generations were left out, and Described whether a description was applied.
	Superseded, Described bool
	// Conflict, if not nil, is the first migration that the table cannot follow.
	Conflict *Conflict
	// fitted has the shapes of the last row and key that were found free of conflicts.
	fitted [2]*connectors.Shape
	// streaks has the shapes of the rows, in the order of their arrival, if the table hides columns.
	streaks []shapeStreak
	// guards caches known.Table.GuardsColumns, if guardsKnown is set.
	guards, guardsKnown bool
}

func placeIn(r *connectors.Record, header string) logpos.Place {
	text, _ := r.Header(header)
	return logpos.ParsePlace(string(text))
}

// Precedes reports whether a record is from before the generation that begins at a place.
func Precedes(r *connectors.Record, since logpos.Place) bool {
	return placeIn(r, logpos.HeaderPosition).Before(since) && placeIn(r, logpos.HeaderGeneration).Before(since)
}

// superseded reports whether the copy of the table's generation replaces a change, or its own generation is abandoned. It also
// notes the end of that copy.
func (g *Gatherer) superseded(c *connectors.Change) bool {
	if c.Record.Topic != g.held.Topic {
		g.held = g.State.Findings.Generation(c.Record.Topic)
		g.snapshot = requested.Origin(g.State.Findings)
		g.heldText = ""
		if g.held.Since != (logpos.Place{}) {
			g.heldText = g.held.Since.String()
		}
	}

	if g.snapshot.Supersedes(c.Record) {
		g.Superseded = true
		return true
	}

	if g.held.Since != g.Table.Abandoned && g.held.Since.Before(g.Table.Abandoned) {
		if since := placeIn(c.Record, logpos.HeaderGeneration); g.held.Since.Before(since) && !g.Table.Abandoned.Before(since) {
			return true
		}
	}
	if g.heldText == "" {
		return false
	}

	generation, marked := c.Record.Header(logpos.HeaderGeneration)
	if string(generation) != g.heldText && g.precedes(c) {
		g.Superseded = true
		return true
	}
	if g.held.Copy != mergestate.CopyMerged {
		g.followCopy(c, marked)
	}
	return false
}

// precedes is Precedes for the table's generation. Records of other producers have no position to compare, so they count as later once
// their partition has reached the generation.
func (g *Gatherer) precedes(c *connectors.Change) bool {
	if _, own := c.Record.Header(logpos.HeaderPosition); own {
		return Precedes(c.Record, g.held.Since)
	}
	for key := range g.State.Lineages.Parts {
		if key.Topic == c.Record.Topic && key.Partition == c.Record.Partition {
			return false
		}
	}
	return true
}

// DescriptionOf returns what a connectors.Description says, and the zero value for other changes.
func DescriptionOf(c *connectors.Change) (table logpos.Description) {
	if c.ControlKind == connectors.Description {
		text, _ := c.Record.Header(logpos.HeaderTable)
		_ = json.Unmarshal(text, &table) // the decoder has checked it
	}
	return table
}

// followCopy notes what a change says about the awaited copy. marked reports whether it has a generation. If not, the source has stopped
// following, and no description comes after the last row.
func (g *Gatherer) followCopy(c *connectors.Change, marked bool) {
	held, table := &g.held, DescriptionOf(c)
	switch {
	case table.Copied:
		held.Copy = mergestate.CopyAwaited
		if part := strconv.Itoa(table.Part); !slices.Contains(held.Parts, part) {
			held.Parts = append(slices.Clip(held.Parts), part)
		}
		if len(held.Parts) >= table.Parts {
			held.Copy, held.Parts = mergestate.CopyMerged, nil
		}
	case table.Gone:
		held.Copy = mergestate.CopyAbandoned
	case !marked && (c.Snapshot == connectors.SnapshotLastInCollection || c.Kind == connectors.TruncateTable):
		held.Copy = mergestate.CopyMerged
	default:
		return
	}

	g.StateChanged = g.State.Findings.PutGeneration(*held) || g.StateChanged
}

// follows reports whether the table is made of the generation of the last change, and follows migrations. That has only one key.
func (g *Gatherer) follows() bool {
	return (g.heldText != "" || g.snapshot != nil) && Keeps(g.Table.Config) == "" && Evolves(g.Table.Config)
}

// takesSnapshot reports whether the table is a replacement that is being made of a snapshot from Debezium.
func (g *Gatherer) takesSnapshot() bool { return g.snapshot != nil && g.Table.Migrating }

// isRequested reports whether a row belongs to a snapshot that needs no sweep. Either the table is made of it, or it will be replaced if
// the snapshot is complete, and must lose no row otherwise. Without a key, the sweep is what keeps rows from being doubled.
func (g *Gatherer) isRequested(c *connectors.Change) bool {
	return g.Table.Keyed() && (g.snapshot.Spans(c.Record) || g.Table.Requested.Spans(c.Record))
}

// relabelled corrects the source table in a row of a requested snapshot. Debezium's stream from MySQL does not pause at once, and meanwhile
// writes the names of other tables into such rows. The table would then seem to have several sources, and never be replaced.
func (g *Gatherer) relabelled(c *connectors.Change) *connectors.Change {
	if c.Op != connectors.Read || c.Source == nil {
		return c
	}

	s := g.snapshot
	if !s.Spans(c.Record) {
		s = g.Table.Requested
	}
	if !s.Spans(c.Record) || s.Table == "" {
		return c
	}

	// Flattened events may name no database, and their topic instead of a table. The other changes do the same, so that must stay.
	database, table := s.Database, s.Table
	if c.Source.DB == "" {
		database = ""
	}
	if c.Source.Table == c.Record.Topic {
		table = c.Source.Table
	}
	if database == c.Source.DB && table == c.Source.Table {
		return c
	}

	change, source := *c, *c.Source
	source.DB, source.Table = database, table
	change.Source = &source
	return &change
}

// describe gives the table the columns and the key of a description, if it lacks them.
func (g *Gatherer) describe(c *connectors.Change) {
	m := g.Table
	if g.Merged || c.After.IsZero() {
		return
	}

	key, configured := c.Key, len(m.Config.SilverKeys) > 0
	if configured {
		key = c.After
	}
	if g.missingColumn(c.After) != "" {
		return
	}
	if !m.Decided {
		g.settleKey(c, key)
	}

	g.Described = true
	m.Columns.Partial(false)
	m.Columns.Observe(c.After, false)
	if m.Keyed() && !key.IsZero() {
		m.PlanKey(key) // it adds the key's columns if the column lists leave them out
	}
}
