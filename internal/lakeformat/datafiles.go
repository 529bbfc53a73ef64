package lakeformat

import (
	"regexp"
	"strconv"
)

var dataFileEnd = regexp.MustCompile(`-(\d{20})-[0-9a-f]{32}\.parquet$`)

// IntendedVersion returns the version in the name of a data file of silver or gold. It follows the one from which the file was made.
func IntendedVersion(name string) (version int64, ok bool) {
	match := dataFileEnd.FindStringSubmatch(name)
	if match == nil {
		return 0, false
	}

	version, err := strconv.ParseInt(match[1], 10, 64)
	return version, err == nil
}
