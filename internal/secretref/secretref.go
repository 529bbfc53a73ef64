// Package secretref finds the references to secrets in the value of a property.
package secretref

import "regexp"

// Pattern matches ${provider:key} and ${provider:path:key} for the built-in providers. Its groups are the provider and the rest.
var Pattern = regexp.MustCompile(`\$\{(env|file|directory):([^}]*)\}`)

// In returns the references in a value. A message may show them, unlike the text around them, which may be secret itself.
func In(value string) []string { return Pattern.FindAllString(value, -1) }
