package mysql

import (
	"regexp"

	"sluice.io/sluice/connectors/capture"
)

var (
	// ghostTable matches the tables that gh-ost works in: the copy, the changelog, the checkpoints, and the original after the swap.
	ghostTable = regexp.MustCompile(`^_.+_(gho|ghc|ghk|del)$`)
	// perconaTable matches those of pt-online-schema-change, which adds underscores until the name is free.
	perconaTable = regexp.MustCompile(`^_(.+)_(new|old)$`)
)

// isScratch reports whether a table belongs to a tool for online schema changes. Applications also use names such as _prices_old, so
// those count only beside the table that they are named after.
func isScratch(id capture.TableID, exists map[capture.TableID]bool) bool {
	if ghostTable.MatchString(id.Name) {
		return true
	}
	match := perconaTable.FindStringSubmatch(id.Name)
	if match == nil {
		return false
	}

	for name := match[1]; name != ""; name = name[1:] {
		if exists[capture.TableID{Schema: id.Schema, Name: name}] {
			return true
		}
		if name[0] != '_' {
			break
		}
	}

	return false
}
