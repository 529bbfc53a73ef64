package capture

import (
	"regexp"
	"slices"
)

// IncludesByName reports whether the include list has a pattern for this table that a longer name would not match as well.
// Sources leave out the scratch tables of maintenance tools unless it does.
func (o *Options) IncludesByName(id TableID) bool {
	return slices.ContainsFunc(o.Tables.Include, func(r *regexp.Regexp) bool {
		return r.MatchString(id.String()) && !r.MatchString(id.String()+"_")
	})
}
