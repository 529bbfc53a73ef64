package cdc

import (
	"cmp"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/internal/derived"
	"sluice.io/sluice/internal/notice"
)

// BeforeMode selects the changes for which a decoder sets Change.Before. Raw.Before always has the text.
type BeforeMode uint8

const (
	// BeforeNeeded sets it where a merge needs it: for deletes, tables without key, and halves of key changes.
	BeforeNeeded BeforeMode = iota
	// BeforeAlways sets it whenever the event has it.
	BeforeAlways
)

// Options configure decoders. The zero value selects the defaults of each format.
type Options struct {
	// Placeholder is unavailable.value.placeholder of the source: a text or "hex:…". Empty means Debezium's default.
	Placeholder string
	// Absent is the meaning of a column that an event leaves out: "null", "unchanged", or "" for the format's default.
	Absent string
	// Flatten turns the members of nested documents into columns (MongoDB).
	Flatten bool
	// NativeTypes makes the shapes of MongoDB's documents say which fields are decimals, and what type _id has (silver.mongo.types).
	NativeTypes bool
	// Before selects the before images to decode.
	Before BeforeMode
	// KeyConverter and ValueConverter describe the bytes of keys and values; without a class they are JSON. Only
	// Registry.New uses them: decoders read JSON.
	KeyConverter, ValueConverter config.Converter
	// TextKeys makes all keys strings, even those that look like numbers. Registry.New sets it.
	TextKeys bool
	// NumberKeys reports whether keys are the binary numbers or booleans of Kafka's serializers, and so never text. Registry.New sets it.
	NumberKeys bool
	// ValueClass is the class of ValueConverter, which says what a value means that is not JSON. Registry.New sets it.
	ValueClass string
	// Config is the connector's whole configuration, for settings of a single format.
	Config map[string]string
	// OnlyTopic is the topic whose own settings Config has, or empty.
	OnlyTopic string
	// Keys are those of the personal data in the events of a store of Sluice's own; nil: it is read as if it were erased.
	Keys eventmodel.Keys
	// Notices takes what the operator must know about records that decode without an error. It may be nil.
	Notices notice.Reporter
	// MayExtend reports whether a stored record may be read with the present schema.file, which only adds Protobuf fields to the schema
	// that came with it. If MayExtend is nil, all records keep their schemas.
	MayExtend func(*connectors.Record) (bool, error)

	derived *derived.Columns // those of Config; NewAuto sets it
}

// KeyColumns returns the columns that silver.keys names.
func (o *Options) KeyColumns() (names []string) {
	for k := range strings.SplitSeq(o.Config["silver.keys"], ",") {
		k = strings.TrimSpace(k)
		if k != "" {
			names = append(names, k)
		}
	}
	return names
}

// SetCommand returns the command that sets a key of the connector for one topic.
func (o *Options) SetCommand(topic, key, value string) string {
	return notice.Command("sluice", "connector", "put", cmp.Or(o.Config["name"], "NAME"), "--patch", config.OverrideKey(topic, key)+"="+value)
}

// OptionsOf returns the options in a connector's configuration.
func OptionsOf(c *config.Sink) Options {
	o := Options{
		Placeholder:    c.UnavailablePlaceholder,
		Absent:         c.CDCAbsent,
		Flatten:        c.SilverMongoFlatten,
		Config:         c.Raw,
		KeyConverter:   c.KeyConverter,
		ValueConverter: c.ValueConverter,
		OnlyTopic:      c.OnlyTopic,
	}

	o.NativeTypes = c.SilverMongoNative
	if c.TakesKeyFromRow() {
		o.Before = BeforeAlways
	}
	return o
}
