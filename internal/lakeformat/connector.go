package lakeformat

import (
	"fmt"
	"hash/crc32"
	"regexp"
)

var notInKeys = regexp.MustCompile(`^\.|[^A-Za-z0-9._-]`)

// ConnectorDirectory returns the name of a connector's directory below _sluice. A name that is not safe in a path gets a hash, so that it
// stays unique. The result is stored in lakes and must never change.
func ConnectorDirectory(connector string) string {
	name := notInKeys.ReplaceAllString(connector, "_")
	name = name[:min(len(name), 200)]
	if name != connector {
		name = fmt.Sprintf("%s-%08x", name, crc32.ChecksumIEEE([]byte(connector)))
	}
	return name
}
