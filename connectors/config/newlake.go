package config

import "strings"

// inNewLake reports whether the connector gets the defaults of a new lake. Only the node's own lake can be one.
func (e *evaluation) inNewLake() bool {
	isOwn := plainLakeURL(e.get("lake.url").text) == plainLakeURL(e.defaults.LakeURL)
	return isOwn && e.defaults.NewLake != nil && e.defaults.NewLake()
}

// plainLakeURL removes the optional parts of a lake's address.
func plainLakeURL(url string) string {
	return strings.TrimRight(strings.TrimPrefix(url, "file://"), "/")
}
