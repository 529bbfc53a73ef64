package sink

import (
	"path"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/internal/apitypes"
)

// HasProtobufFile reports whether a sink reads its values with a .proto file.
func HasProtobufFile(c *config.Sink) bool {
	return path.Ext(c.ValueConverter.Options[config.SchemaFile]) == ".proto"
}

// messageWarning warns that no rebuild applies another Protobuf message to the stored records.
func (g *topicGroup) messageWarning() []config.Problem {
	had, has := g.before.ValueConverter.Options, g.own.ValueConverter.Options
	isSame := had[config.SchemaFile] == has[config.SchemaFile] && had["schema.message"] == has["schema.message"]
	if isSame || !g.isWritten() || !HasProtobufFile(g.before) || !HasProtobufFile(g.own) || onlyAddsFields(g.before, g.own) {
		return nil
	}

	text := "stored records keep the Protobuf message with which they were read, even in a rebuild. If that was the wrong one, read what " +
		"Kafka still has with a new sink that has these properties, and its own bronze.path and silver.path."
	return []config.Problem{warning(apitypes.EffectConversion, apitypes.NewRowsWarning+text)}
}

// onlyAddsFields reports whether two sinks are known to read the same message, apart from new field numbers in the second.
func onlyAddsFields(before, next *config.Sink) bool {
	all, clients := formats.Default(), schemaregistry.New()
	defer clients.Close()
	if clients.Register(all) != nil {
		return false
	}

	converterOf := func(c *config.Sink) *serde.Converter {
		converter, _ := all.ValueConverter(cdc.OptionsOf(c)) // An unreadable file causes the warning.
		file, _ := converter.(*serde.Converter)
		return file
	}
	old, present := converterOf(before), converterOf(next)
	if old == nil || present == nil {
		return false
	}

	stored := &connectors.Record{Value: []byte{}}
	if _, err := old.Convert(stored, stored.Value); err != nil {
		return false
	}
	stored.Schemas = &connectors.Schemas{Value: old.Schema()}
	other, onlyAdds := present.Outdated(stored)
	return other == "" || onlyAdds
}
