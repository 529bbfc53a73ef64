package rows

import "sluice.io/sluice/connectors/schema"

// SQLCondition parses the conditions of these tests. The parser is in a package that imports this one, so the
// external tests set it.
var SQLCondition func(text string, s schema.Schema) (Predicate, error)
