package lakeformat

// Release 0.8 also wrote Bloom filters for integers and decimals, with which some engines miss rows. This tag says that a file has no such
// filter. It is a tag of its own, so that 0.8 still finds the class. A stricter rule needs a new value.
const (
	filtersTag   = TagFilters
	filtersValue = "1"
)

// TagsWithKeys is Tags for a file that this release has written with some key columns, which are those that may have Bloom filters.
func (c Encodings) TagsWithKeys(keys []string) map[string]string {
	tags := c.Tags()
	if tags != nil && len(keys) > 0 {
		tags[filtersTag] = filtersValue
	}
	return tags
}

// HasSafeFilters reports whether the tags of a file say that it has Bloom filters only for text, bytes and longs.
func HasSafeFilters(tags map[string]string) bool { return tags[filtersTag] == filtersValue }
