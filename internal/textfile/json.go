package textfile

import (
	"encoding/json"
	"strings"
)

const plainQuotes = "JSON requires plain double quotes, not typographic ones"

// jsonHints are the mistakes behind messages of encoding/json that people make most.
var jsonHints = []struct{ message, hint string }{
	{"invalid character '}' looking for beginning of object key string", "remove the comma before it"},
	{"invalid character ']' looking for beginning of value", "remove the comma before it"},
	{`invalid character '\'' looking for`, "JSON requires double quotes"},
	{"invalid character '“' looking for", plainQuotes},
	{"invalid character '”' looking for", plainQuotes},
	{"invalid character '„' looking for", plainQuotes},
	{"invalid character '‘' looking for", plainQuotes},
	{"invalid character '/' looking for", "JSON has no comments"},
	{"invalid character '#' looking for", "JSON has no comments"},
	{"unexpected end of JSON input", "a closing bracket or quote is missing"},
}

// JSONProblem returns what a syntax error of encoding/json says, with the usual mistake behind it.
func JSONProblem(err *json.SyntaxError) string {
	for _, h := range jsonHints {
		if strings.HasPrefix(err.Error(), h.message) {
			return err.Error() + ": " + h.hint
		}
	}
	return err.Error()
}
