package capture

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Literal returns the entry of a list that matches only a name.
func Literal(name string) string { return strings.ReplaceAll(regexp.QuoteMeta(name), ",", `\,`) }

// DeniedColumns returns the text about the columns of a table that a user needs but may not select, although it may select others. An
// administrator has probably withheld them on purpose, so it says how to do without them.
func (o *Options) DeniedColumns(user string, id TableID, denied, key []string) string {
	text := fmt.Sprintf("user %s may select only some columns of table %s, and not %s. The suggested fix grants just those", user, id,
		strings.Join(denied, ", "))
	if i := slices.IndexFunc(denied, func(name string) bool { return slices.Contains(key, name) }); i >= 0 {
		return fmt.Sprintf("%s. The source needs %s as part of the key", text, denied[i])
	}
	if len(o.Columns.Include) > 0 { // a source cannot have both lists
		return text + ". To leave them out instead, remove them from column.include.list"
	}

	var list []string
	for _, pattern := range o.Columns.Exclude {
		list = append(list, Expression(pattern))
	}
	for _, name := range denied {
		list = append(list, Literal(id.String()+"."+name))
	}
	return fmt.Sprintf("%s. To leave them out instead, set `column.exclude.list=%s` on the source", text, strings.Join(list, ","))
}
