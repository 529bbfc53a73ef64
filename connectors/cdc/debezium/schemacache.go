package debezium

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/typed"
)

// Kafka Connect's JSON converter can repeat the whole schema in every record, as in {"schema":{…},"payload":{…}}. The decoder compiles each
// schema once, and recognizes it in later records by comparing the text, without parsing it.

// compiledSchema is an embedded schema: its exact text and the types compiled from it.
//
// An envelope is a change event with the rows before and after. A record's ValuePrefix is the beginning of its value, including the schema,
// which records from a mirror or from bronze share to save memory.
type compiledSchema struct {
	text          string
	prefix        string // the last ValuePrefix that had this schema, or empty
	root          *typed.Type
	before, after *typed.Type // row types of an envelope; nil if the schema is no envelope
}

// schemaCache holds the schemas used last, the newest first.
type schemaCache struct {
	list  []*compiledSchema
	bytes int
}

const (
	maxSchemas     = 64
	maxSchemaBytes = 16 << 20
)

// find looks up the schema whose text starts at i. A JSON object ends at its closing brace, so text that starts with a
// cached schema is that schema.
func (c *schemaCache) find(s string, i int) (*compiledSchema, int) {
	for k, entry := range c.list {
		if len(s)-i > len(entry.text) && s[i:i+len(entry.text)] == entry.text {
			if k > 0 {
				copy(c.list[1:k+1], c.list[:k])
				c.list[0] = entry
			}
			return entry, i + len(entry.text)
		}
	}

	return nil, -1
}

// compile compiles a schema and adds it to the cache, which drops the schemas that were used longest ago. finish may be nil.
func (c *schemaCache) compile(text string, finish func(*compiledSchema)) (*compiledSchema, error) {
	root, err := typed.Compile(text)
	if err != nil {
		return nil, &connectors.DecodeError{Class: connectors.ClassMalformed, Reason: "the schema sent with the record cannot be read", Err: err}
	}
	entry := &compiledSchema{text: strings.Clone(text), root: root}
	if finish != nil {
		finish(entry)
	}

	c.bytes += len(text)
	for len(c.list) >= maxSchemas || (c.bytes > maxSchemaBytes && len(c.list) > 0) {
		last := c.list[len(c.list)-1]
		c.bytes -= len(last.text)
		c.list = c.list[:len(c.list)-1]
	}

	c.list = append(c.list, nil)
	copy(c.list[1:], c.list)
	c.list[0] = entry
	return entry, nil
}

// compileEnvelope finds the types of the rows in the schema of an envelope.
func compileEnvelope(entry *compiledSchema) {
	if t := entry.root.Field("before"); t.IsStruct() {
		entry.before = t
	}
	if t := entry.root.Field("after"); t.IsStruct() {
		entry.after = t
	}
}
