package record

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// TableKey identifies a source table by source, database, schema and table. It returns "" if s is nil.
func TableKey(s *connectors.Source) string {
	if s == nil {
		return ""
	}
	return s.Name + "\x00" + s.DB + "\x00" + s.Schema + "\x00" + s.Table
}

// SourceOf returns the source table that a TableKey identifies.
func SourceOf(key string) *connectors.Source {
	var parts [4]string
	copy(parts[:], strings.SplitN(key, "\x00", len(parts)))
	return &connectors.Source{Name: parts[0], DB: parts[1], Schema: parts[2], Table: parts[3]}
}

// SourceText returns the _cdc_source value for a TableKey: source, database, schema (if any) and table, joined by dots. Parts
// that contain a dot or a quote are quoted.
func SourceText(key string) string {
	parts := strings.Split(key, "\x00")
	if len(parts) == 4 && parts[2] == "" {
		parts = slices.Delete(parts, 2, 3)
	}
	for i, p := range parts {
		if strings.ContainsAny(p, `."`) {
			parts[i] = `"` + strings.ReplaceAll(p, `"`, `""`) + `"`
		}
	}

	return strings.Join(parts, ".")
}

// SourceKey is the inverse of SourceText. For any other text it returns a key that no source table has.
func SourceKey(text string) string {
	if text == "" {
		return ""
	}

	var parts []string
	for rest, more := text, true; more; {
		var part string
		if !strings.HasPrefix(rest, `"`) {
			part, rest, more = strings.Cut(rest, ".")
			parts = append(parts, part)
			continue
		}

		for rest = rest[1:]; ; {
			p, after, closed := strings.Cut(rest, `"`)
			part += p
			rest = after
			if !closed || !strings.HasPrefix(rest, `"`) {
				break
			}
			part, rest = part+`"`, rest[1:]
		}

		parts = append(parts, part)
		rest, more = strings.CutPrefix(rest, ".")
	}

	if len(parts) == 3 {
		parts = slices.Insert(parts, 2, "")
	}
	return strings.Join(parts, "\x00")
}

// EventTopic returns the topic of an event id, which is <topic>-<partition>-<offset>.
func EventTopic(id string) string {
	for range 2 {
		id, _, _ = strings.CutLast(id, "-")
	}
	return id
}

// Topics lists the topics that a table has rows from. A topic usually carries one source table and so implies a row's source.
// Rows of any other source table in the topic name theirs in _cdc_source.
type Topics []mergestate.Topic

// Of returns the named topic. For an unknown topic only Name is set.
func (t Topics) Of(name string) mergestate.Topic {
	for i := range t {
		if t[i].Name == name {
			return t[i]
		}
	}
	return mergestate.Topic{Name: name}
}

// Explicit returns the source table that a row must name explicitly, or "" if its topic implies it.
func (t Topics) Explicit(topic, table string) string {
	if x := t.Of(topic); x.Table == table && !x.Mixed {
		return ""
	}
	return table
}

// TableOf returns a row's source table: explicit if the row names one, otherwise the one its topic implies, or "" if unknown.
func (t Topics) TableOf(topic, explicit string) string {
	if explicit != "" {
		return explicit
	}
	if x := t.Of(topic); !x.Mixed {
		return x.Table
	}
	return ""
}

// AppendSource appends the source table to the hash input of a keyless row, unless it is the table's first source table. A
// removal must match a row of its own source table, because truncates and snapshots affect only one source table and positions
// in different logs are not comparable.
func (t Topics) AppendSource(dst []byte, topic, explicit string) []byte {
	table := explicit
	if table == "" {
		if x := t.Of(topic); x.Apart {
			table = x.Table
		}
	}
	if table == "" || len(t) == 0 || table == t[0].Table {
		return dst
	}
	return append(append(dst, 0), table...)
}
