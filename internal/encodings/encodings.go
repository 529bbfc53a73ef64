// Package encodings classifies Parquet files by the engines that can read them.
//
// Writers record the class in a tag of the file's add action, so that nobody has to read the footer for it. Files of other writers, and
// of releases up to 0.7, have no tag.
package encodings

import "sluice.io/sluice/internal/lakeformat"

// Class says what a file demands of its readers. A higher one demands more.
type Class int

const (
	// Plain files have only plain and dictionary encodings, which every engine reads.
	Plain Class = iota
	// Compact files may also have the encodings of Parquet 2, such as DELTA_BINARY_PACKED and DELTA_BYTE_ARRAY.
	Compact
	// Misread files have uncompressed DELTA_BYTE_ARRAY, from which Spark can return wrong text without an error (SPARK-60320).
	Misread
)

// Tables store these texts. A class with another meaning needs a new value, which earlier releases treat like a missing tag.
const (
	tag          = lakeformat.TagEncodings
	plainValue   = "plain"
	compactValue = "compact"
)

// Written returns the class of a file that this release writes with only plain encodings, or with all of them.
func Written(onlyPlain bool) Class {
	if onlyPlain {
		return Plain
	}
	return Compact
}

// Tags returns the tags for a file of the class. A misread file gets none, since it is soon replaced.
func (c Class) Tags() map[string]string {
	switch c {
	case Plain:
		return map[string]string{tag: plainValue}
	case Compact:
		return map[string]string{tag: compactValue}
	}
	return nil
}

// Tagged returns the class that the tags of a file record, and reports whether they have one. Otherwise the class is Compact.
func Tagged(tags map[string]string) (_ Class, found bool) {
	if tags[tag] == plainValue {
		return Plain, true
	}
	return Compact, tags[tag] == compactValue
}
