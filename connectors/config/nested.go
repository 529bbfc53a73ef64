package config

import "strings"

// suggestStructs points out that the Iceberg sink stores nested JSON differently, unless the user has chosen or the converter has schemas.
func (t *translation) suggestStructs() {
	converter := t.given["value.converter"]
	readsJSON := converter == "" || strings.HasSuffix(converter, "JsonConverter")
	hasSchemas := strings.EqualFold(t.given["value.converter.schemas.enable"], "true")
	if !readsJSON || hasSchemas || t.given[JSONNestedKey] != "" {
		return
	}

	if _, continues := parseContinue(t.given[ContinueKey]); continues {
		t.warnAs(rankRows, "The structs and lists of a continued table keep their types, but new columns store objects and arrays as text. "+
			"To get structs and lists there too, set "+JSONNestedKey+"=struct")
		return
	}
	t.warnAs(rankRows, "Sluice stores the objects and arrays of JSON without a schema as text, while the Iceberg sink stores structs "+
		"and lists. To keep queries such as buyer.city working, set "+JSONNestedKey+"=struct")
}
