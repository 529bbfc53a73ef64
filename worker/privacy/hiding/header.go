package hiding

// HeaderExcluded is on the rows of a copy that leaves out columns on purpose. The value is a JSON array of their present and former names.
// Without it, a sink could not tell them from dropped columns, whose last values a history keeps in its current rows.
const HeaderExcluded = "__sluice.excluded"

// HeaderHeld is on the records of a source table that may be a copy of one in which a sink hides more. The value is a JSON object with
// the Holds that each such sink needs, by its name.
const HeaderHeld = "__sluice.held"

// HeaderAncestors is on the records of a table that inherits from others. The value has their topics, separated by commas. It lets a sink
// hold what it hides there, even if it was created after the record was sent.
const HeaderAncestors = "__sluice.ancestors"
