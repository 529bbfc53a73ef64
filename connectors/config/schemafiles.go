package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/cdc/serde/protobuf"
	"sluice.io/sluice/connectors/internal/schemafile"
)

// schemaFiles checks the files of schemas in a new configuration.
func (e *evaluation) schemaFiles() {
	if !e.defaults.accepted {
		e.schemaFile("key.converter", e.defaults.key())
		e.schemaFile("value.converter", e.defaults.value())
	}
}

// schemaFile checks the file of one converter. If the connector names it, the file and its imports have the limits of references.
func (e *evaluation) schemaFile(name string, ofNode Converter) {
	c := e.converterOf(name, KindConverter, ofNode)
	path := strings.TrimSpace(c.Options[SchemaFile])
	fileKey, messageKey := name+"."+SchemaFile, name+"."+schemafile.MessageOption

	var limits Secrets
	if path != "" && e.props[fileKey] != nil {
		limits = e.defaults.Secrets
	}
	if err := limits.checkSchemaFile(path); err != nil {
		e.fail(fileKey, err.Error())
		return
	}

	message := strings.TrimSpace(c.Options[schemafile.MessageOption])
	isProtobuf := path != "" && slices.Contains(RegistryConverters(), c.Class) && schemafile.IsProtobuf(c.Class, path)
	switch {
	case isProtobuf:
		e.protobufFile(name, path, message, limits)
	case message != "" && e.props[messageKey] != nil:
		e.fail(messageKey, "it names a message in a Protobuf file: set "+fileKey+" to a .proto file, or remove this property")
	}
}

// protobufFile compiles the Protobuf file of a converter, and warns if it is not clear which of its messages the records contain.
func (e *evaluation) protobufFile(name, path, message string, limits Secrets) {
	text, err := schemafile.Read(path)
	if err != nil {
		return // This may not be a node. A Reach reports the missing file.
	}

	fileKey, messageKey := name+"."+SchemaFile, name+"."+schemafile.MessageOption
	imports, err := schemafile.Imports(path, text, limits.readSchemaFile)
	if err != nil {
		e.fail(fileKey, err.Error())
		return
	}

	program, err := protobuf.Compile(text, imports, message)
	if err != nil {
		e.fail(fileKey, schemafile.Invalid(path, err).Error())
		return
	}

	if first, others := program.Choices(); message == "" && len(others) > 0 {
		e.report.Warnings = append(e.report.Warnings, fmt.Sprintf("%s has several messages, and records are read as the first one, %s. "+
			"If they contain another (%s), their values land in the wrong columns: set %s to the right name",
			fileKey, first, strings.Join(others, ", "), messageKey))
	}
}

func (s Secrets) checkSchemaFile(path string) error {
	switch {
	case s.closed(path):
		return errors.New("this location belongs to the node, and connectors may not read it: keep schemas in a separate directory")
	case !s.allowed(path):
		return errors.New("config.providers.file.paths does not allow this file to be read: put it in " + strings.Join(s.Paths, " or "))
	}
	return nil
}

func (s Secrets) readSchemaFile(path string) (string, error) {
	if err := s.checkSchemaFile(path); err != nil {
		return "", err
	}
	return schemafile.Read(path)
}
