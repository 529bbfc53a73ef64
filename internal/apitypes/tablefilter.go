package apitypes

import "strings"

// TableFilter has the parameters of the list of tables. Nodes up to 0.8 know only Abandoned, so a client must expect other tables too.
type TableFilter struct {
	// Connector selects the tables of one connector.
	Connector string
	// Suffix selects the tables whose paths end with it, in any case.
	Suffix string
	// Abandoned adds the tables that connectors have left behind.
	Abandoned bool
}

// Passes reports whether the filter selects a table.
func (f TableFilter) Passes(path, connector string) bool {
	return f.PassesPath(path) && (f.Connector == "" || f.Connector == connector)
}

// PassesPath reports whether the filter may select the table at a path. A path with variables can become any other.
func (f TableFilter) PassesPath(path string) bool {
	return strings.Contains(path, "${") || strings.HasSuffix(strings.ToLower(path), strings.ToLower(f.Suffix))
}
