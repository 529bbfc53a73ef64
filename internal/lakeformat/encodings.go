package lakeformat

// This file classifies Parquet files by the engines that can read them.
//
// Writers record the class in a tag of the file's add action, so that nobody has to read the footer for it. Files of other writers, and
// of releases up to 0.7, have no tag.

// Encodings says what a file demands of its readers. A higher one demands more.
type Encodings int

const (
	// PlainEncodings files have only plain and dictionary encodings, which every engine reads.
	PlainEncodings Encodings = iota
	// CompactEncodings files may also have the encodings of Parquet 2, such as DELTA_BINARY_PACKED and DELTA_BYTE_ARRAY.
	CompactEncodings
	// MisreadEncodings files have uncompressed DELTA_BYTE_ARRAY, from which Spark can return wrong text without an error (SPARK-60320).
	MisreadEncodings
)

// Tables store these texts. A class with another meaning needs a new value, which earlier releases treat like a missing tag.
const (
	tag          = TagEncodings
	plainValue   = "plain"
	compactValue = "compact"
)

// WrittenEncodings returns the class of a file that this release writes with only plain encodings, or with all of them.
func WrittenEncodings(onlyPlain bool) Encodings {
	if onlyPlain {
		return PlainEncodings
	}
	return CompactEncodings
}

// Tags returns the tags for a file of the class. A misread file gets none, since it is soon replaced.
func (c Encodings) Tags() map[string]string {
	switch c {
	case PlainEncodings:
		return map[string]string{tag: plainValue}
	case CompactEncodings:
		return map[string]string{tag: compactValue}
	}
	return nil
}

// TaggedEncodings returns the class that the tags of a file record, and reports whether they have one. Otherwise the class is Compact.
func TaggedEncodings(tags map[string]string) (_ Encodings, found bool) {
	if tags[tag] == plainValue {
		return PlainEncodings, true
	}
	return CompactEncodings, tags[tag] == compactValue
}
