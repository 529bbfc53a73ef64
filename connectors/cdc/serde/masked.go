package serde

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/cdc/serde/connect"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
)

// noticeUnmasked is the kind of the notice for a field that a rule of the registry makes readers mask.
const noticeUnmasked = "unmasked-fields"

// pathsOf replaces the names of fields with their paths in a row, as the lists of a sink need them. A name stays if no field has it.
func pathsOf(s *connect.Schema, names []string) (paths []string) {
	for _, name := range names {
		found := findField(rowOf(s), "", name)
		paths = append(paths, found...)
		if len(findField(s, "", name)) == 0 {
			paths = append(paths, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(paths)))
}

// rowOf returns the row of a change event, and any other schema as it is.
func rowOf(s *connect.Schema) *connect.Schema {
	index := func(name string) int {
		return slices.IndexFunc(s.Fields, func(f *connect.Schema) bool { return f.Field == name })
	}
	if s == nil || index("after") < 0 || (index("before") < 0 && index("op") < 0) {
		return s
	}
	return s.Fields[index("after")]
}

// findField returns the paths of the fields with a name in the value at a path. A list cannot name a field in the values of a map, so that
// has the path of the map.
func findField(s *connect.Schema, path, name string) (found []string) {
	if s == nil {
		return nil
	}
	if path != "" && len(findField(s.Values, path, name)) > 0 {
		return []string{path}
	}

	for _, f := range s.Fields {
		inner := strings.TrimPrefix(path+"."+f.Field, ".")
		if f.Field == name {
			found = append(found, inner)
		}
		found = append(found, findField(f, inner, name)...)
	}
	return append(found, findField(s.Items, path, name)...)
}

// hides reports whether a list of the connector hides a field.
func (n *noticer) hides(field string) bool {
	included := approval.Entries(n.config["silver.columns.include"])
	if len(included) > 0 && field != "*" && !spelling.Covers(included, field) && !spelling.Touches(included, field) {
		return true
	}

	return slices.ContainsFunc([]string{"silver.columns.mask", "silver.columns.exclude", "bronze.columns.exclude"}, func(key string) bool {
		return spelling.Covers(approval.Entries(n.config[key]), field)
	})
}

// masked reports the fields of a topic that its other consumers see only masked. n may be nil.
func (n *noticer) masked(topic string, fields []string) {
	for _, field := range fields {
		if n == nil || n.hides(field) {
			continue
		}

		excluded := strings.Join(append(approval.Entries(n.config["silver.columns.exclude"]), field), ",")
		n.board.Raise(notice.Notice{
			Kind: noticeUnmasked, Table: topic, Subject: field,
			Text: "The schema's data contract masks the field " + field + " on reading. Sluice does not run such rules, so tables have the " +
				"original values.",
			Repair: "# To leave it out of silver: " +
				notice.Command("sluice", "connector", "put", n.connector, "--patch", "silver.columns.exclude="+excluded) +
				"\n# Or add it to silver.columns.mask. To keep the values: " +
				notice.Command("sluice", "connector", "notices", n.connector, "--dismiss", noticeUnmasked),
			Standing: true,
		})
	}
}
