package capture

// ExclusionLister is a Database that knows which tables the exclude lists leave out, so that they can be recognized under other names.
type ExclusionLister interface {
	// Excluded returns those that the last call of Tables has found.
	Excluded() []Excluded
}

// Excluded is a table that an exclude list leaves out. It is stored.
type Excluded struct {
	ID TableID `json:"id"`
	// As is the name that the list matches. For a partition, that is the name of its partitioned table.
	As TableID `json:"as"`
	// Identity is as in Entry. Columns is empty for a collection, and for a partition whose table has a record of its own.
	Identity string   `json:"identity,omitempty"`
	Columns  []string `json:"columns,omitempty"`
}

// Excludes reports whether an exclude list matches a table or its schema.
func (o *Options) Excludes(id TableID) bool {
	return !o.Added[id] && (o.Schemas.Excludes(id.Schema) || o.Tables.Excludes(id.String()))
}

// AddsIn reports whether Added has a table of a schema.
func (o *Options) AddsIn(schema string) bool {
	for id := range o.Added {
		if id.Schema == schema {
			return true
		}
	}
	return false
}
