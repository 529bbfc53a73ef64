package capture

import (
	"net/url"
	"strings"
)

// MongoFiles returns the files that the options of a MongoDB connection string name. It parses the options by the steps of the driver,
// whose own parser cannot be used for a check because it queries DNS. A test in package mongo compares the two.
func MongoFiles(uri string) (paths []string) {
	if _, afterUser, ok := strings.Cut(uri, "@"); ok {
		uri = afterUser
	}

	_, query, _ := strings.Cut(uri, "?")
	for option := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' || r == ';' }) {
		name, value, _ := strings.Cut(option, "=")
		name, nameErr := url.QueryUnescape(name)
		path, pathErr := url.QueryUnescape(value)
		// The driver refuses a string with an invalid escape.
		if nameErr == nil && pathErr == nil && strings.HasSuffix(strings.ToLower(name), "file") {
			paths = append(paths, path)
		}
	}

	return paths
}
