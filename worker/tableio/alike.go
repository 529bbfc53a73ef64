package tableio

import "regexp"

// values are the parts in which messages about the same problem differ: quoted text, and names and numbers with a
// digit.
var values = regexp.MustCompile(`"[^"]*"|'[^']*'|[0-9A-Za-z]*[0-9][0-9A-Za-z]*`)

// Shape returns a message without its values. Messages with the same shape concern the same problem: each attempt
// writes to a file with another name.
func Shape(text string) string { return values.ReplaceAllString(text, "#") }
