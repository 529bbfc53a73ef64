package scrub

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/text/jsontext"
)

// Selection selects the events in which a column has one of some values. It is stored in the lake, and so has only their hashes.
type Selection struct {
	Column
	// UntilMs has the time up to which events are selected, by the Hash of their value.
	UntilMs map[string]int64 `json:"until_ms"`
	// BySourceTime reports whether the events have a time of their own. Otherwise that of their record counts.
	BySourceTime bool `json:"by_source_time,omitempty"`
}

// Hash returns the hash of a value, given as queries print it. So a number equals the text of its digits.
func Hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// Join adds the values of another selection, and reports whether that is possible because it is about the same column.
func (s *Selection) Join(other *Selection) bool {
	if !slices.Equal(s.Names, other.Names) || !slices.Equal(s.Tables, other.Tables) || s.Separator != other.Separator {
		return false
	}
	for hash, until := range other.UntilMs {
		s.UntilMs[hash] = max(s.UntilMs[hash], until)
	}
	s.BySourceTime = s.BySourceTime || other.BySourceTime
	return true
}

// LastMs returns the time after which no event is selected.
func (s *Selection) LastMs() int64 {
	return slices.Max(append(slices.Collect(maps.Values(s.UntilMs)), -1))
}

// Selects reports whether one of some hashes is selected at a time.
func (s *Selection) Selects(hashes []string, ms int64) bool {
	return slices.ContainsFunc(hashes, func(hash string) bool {
		until, ok := s.UntilMs[hash]
		return ok && ms <= until
	})
}

// TimeOf returns the time of a change in milliseconds, as a Selection compares it.
func TimeOf(c *connectors.Change) int64 {
	if c.SourceTsNs != 0 {
		return c.SourceTsNs / 1e6
	}
	return c.Record.TimestampMs
}

// SelectsChange reports whether a change is selected by one of its rows.
func (s *Selection) SelectsChange(c connectors.Change) bool {
	return !s.isByID() && s.appliesTo(c) && s.Selects(append(s.HashesIn(c.After), s.HashesIn(c.Before)...), TimeOf(&c))
}

// scalarMember matches a member and its value, even in a text that is not JSON as a whole.
var scalarMember = regexp.MustCompile(`"((?:[^"\\]|\\.)*)"\s*:\s*("(?:[^"\\]|\\.)*"|[\w.+-]+)`)

// HashesInText returns the hashes of the values of all members in a text that have the column's last name.
func (c *Column) HashesInText(text string) []string {
	return hashesOf(membersJSON(text, c.lastNames()))
}

// WithoutEvents returns a record without the selected events: rec itself if it has none, and nil if it has no others. Otherwise it is like
// Without. The error is ErrShared if the events are neither the lines of the value nor the elements of an array.
func (s *Scrubber) WithoutEvents(rec *connectors.Record, selection *Selection) (*connectors.Record, error) {
	if rec.Value == nil {
		return rec, nil
	}

	original, changes, err := s.begin(rec)
	if err != nil {
		return nil, err
	}
	if len(changes) == 0 {
		return s.undecodableWithoutEvents(rec, original, selection), nil
	}

	selected, kept := make([]bool, len(changes)), 0
	for i := range changes {
		selected[i] = selection.SelectsChange(changes[i])
		if !selected[i] {
			kept++
		}
	}

	switch kept {
	case len(changes):
		return rec, nil
	case 0:
		return nil, nil
	}

	events := 0
	isSelected := func(string) bool {
		events++
		return events <= len(selected) && selected[events-1]
	}

	out, _ := s.edited(original, func(text string, _ []part) string {
		if s.batchPath != nil {
			return dropFromBatch(text, s.batchPath, isSelected)
		}
		return dropEvents(text, isSelected)
	})

	selection.removeLabels(out)
	again, err := s.Decode(out)
	if err != nil {
		return nil, err
	}
	if events != len(changes) || len(again) != kept || slices.ContainsFunc(again, selection.SelectsChange) {
		return nil, ErrShared
	}
	return out, nil
}

// undecodableWithoutEvents is WithoutEvents for a dead letter. original is rec with its schemas. Its events are recognized by their text.
func (s *Scrubber) undecodableWithoutEvents(rec, original *connectors.Record, selection *Selection) *connectors.Record {
	if selection.isByID() {
		return selection.withoutRecord(rec)
	}

	selects := func(text string) bool { return selection.Selects(selection.HashesInText(text), rec.TimestampMs) }
	remain := false
	drop := func(event string) bool {
		selected := selects(event)
		remain = remain || !selected
		return selected
	}

	out, isJSON := s.edited(original, func(text string, _ []part) string { return dropEvents(text, drop) })
	switch {
	case !isJSON && selects(string(original.Value)):
		return nil // an event may continue on the next line
	case string(out.Value) == string(original.Value):
		return rec
	case !remain:
		return nil
	}

	selection.removeLabels(out)
	return out
}

// removeLabels removes the key and the headers that repeat a selected value from a record that keeps other events.
func (s *Selection) removeLabels(rec *connectors.Record) {
	repeats := func(label []byte) bool {
		text := string(label)
		return s.Selects(append(s.HashesInText(text), Hash(text), hashOfJSON(text)), 0)
	}
	if repeats(rec.Key) {
		rec.Key = nil
	}
	rec.Headers = slices.DeleteFunc(slices.Clone(rec.Headers), func(h connectors.Header) bool { return repeats(h.Value) })
}

// dropEvents removes the events of a text for which drop returns true. It is called for each event in order. An event is a value at the
// top of the text, or an element if that value is an array.
func dropEvents(text string, drop func(event string) bool) string {
	values, _ := valuesOf(text)
	return joinKept(text, values, "\n", func(value string) string {
		gone := false
		edited := editPayload(value, func(payload string) string {
			array := payload
			if strings.HasPrefix(payload, `"`) {
				array = strings.TrimSpace(jsontext.Unquote(payload))
			}
			elements, isArray := partsOf(array)
			if !isArray || array[0] != '[' {
				gone = payload != null && drop(payload)
				return payload
			}

			rest := joinKept(array, elements, ",", func(element string) string {
				if element != null && drop(element) {
					return ""
				}
				return element
			})
			if rest == array {
				return payload
			}
			if payload[0] == '"' {
				return string(jsontext.AppendReadable(nil, "["+rest+"]"))
			}
			return "[" + rest + "]"
		})

		if gone {
			return ""
		}
		return edited
	})
}

// dropFromBatch is like dropEvents for a text whose events are the elements of the array at a path.
func dropFromBatch(text string, path []string, drop func(event string) bool) string {
	var edit func(value string, path []string) string
	edit = func(value string, path []string) string {
		if len(path) == 0 {
			return dropEvents(value, drop)
		}
		return editMembers(value, func(name, member string) string {
			if name != path[0] {
				return member
			}
			return edit(member, path[1:])
		})
	}

	return editValues(text, func(value string) string {
		return editPayload(value, func(payload string) string { return edit(payload, path) })
	})
}

// joinKept returns text itself if edit changes none of its parts. Otherwise it joins the results that are not empty.
func joinKept(text string, parts []part, separator string, edit func(string) string) string {
	var kept []string
	changed := false
	for _, p := range parts {
		value := text[p.start:p.end]
		edited := edit(value)
		changed = changed || edited != value
		if edited != "" {
			kept = append(kept, edited)
		}
	}

	if !changed {
		return text
	}
	return strings.Join(kept, separator)
}
