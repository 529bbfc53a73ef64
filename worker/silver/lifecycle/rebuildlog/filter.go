package rebuildlog

import "sluice.io/sluice/internal/lakeformat"

// These properties have the silver.filter and the silver.columns.types of a rebuild that release 0.8 has begun, and that has failed.
const (
	RefusedFilterProperty = lakeformat.PropRefusedFilter
	RefusedTypesProperty  = lakeformat.PropRefusedTypes
)

// RefuseFilter keeps the configured filter from the old table if it was set for the Order, which has failed. It stays in the
// configuration, and would otherwise drop new events from a table that the user believes to be unchanged.
func (p Properties) RefuseFilter(configured string) {
	if configured != "" && configured == p.Order().Filter {
		p[RefusedFilterProperty] = configured
	}
}

// RefuseTypes is like RefuseFilter for the types, which would otherwise convert the values of new events.
func (p Properties) RefuseTypes(configured string) {
	if configured != "" && configured == p.Order().Types {
		p[RefusedTypesProperty] = configured
	}
}
