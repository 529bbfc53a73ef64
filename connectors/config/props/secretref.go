package props

import "regexp"

// This file finds the references to secrets in the value of a property.

// SecretReference matches ${provider:key} and ${provider:path:key} for the built-in providers. Its groups are the provider and the rest.
var SecretReference = regexp.MustCompile(`\$\{(env|file|directory):([^}]*)\}`)

// SecretReferencesIn returns the references in a value. A message may show them, unlike the text around them, which may be secret itself.
func SecretReferencesIn(value string) []string { return SecretReference.FindAllString(value, -1) }
