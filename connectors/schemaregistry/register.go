package schemaregistry

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/internal/schemafile"
)

// Register adds the converters that use schema registries to the formats of a node.
func (r *Registries) Register(formats *cdc.Registry) error {
	for _, class := range config.RegistryConverters() {
		if err := formats.RegisterConverter(class, r.converter); err != nil {
			return err
		}
	}
	return nil
}

func (r *Registries) converter(c config.Converter, key bool) (cdc.Converter, error) {
	file := strings.TrimSpace(c.Options[config.SchemaFile])
	if file == "" || c.Options["schema.registry.url"]+c.Options["apicurio.registry.url"] != "" {
		s, err := r.Source(c)
		if err != nil {
			return nil, err
		}

		made := serde.New(s, key)
		if c.Class == config.ApicurioJSON {
			made.Wrapped()
		}
		if c.Class == config.GlueAvro {
			made.Glue()
		}
		if file == "" {
			return made, nil
		}
		return unframed(made, file, c)
	}

	return unframed(serde.New(nil, key), file, c)
}

// unframed sets the schema of a converter to that in a file.
func unframed(made *serde.Converter, file string, c config.Converter) (cdc.Converter, error) {
	d, err := documentIn(file, c)
	if err != nil {
		return nil, wrong(config.SchemaFile, "%v", err)
	}
	if err := made.Unframed(d); err != nil {
		return nil, wrong(config.SchemaFile, "%v", schemafile.Invalid(file, err))
	}
	return made, nil
}

// documentIn returns the schema in a file. It includes the imports, so that bronze stays readable without any of the files.
func documentIn(file string, c config.Converter) (serde.Document, error) {
	text, err := schemafile.Read(file)
	if err != nil {
		return serde.Document{}, err
	}
	if filepath.Ext(file) == ".avsc" {
		return serde.Document{Type: serde.Avro, Schema: text}, nil
	}
	if !schemafile.IsProtobuf(c.Class, file) {
		return serde.Document{Type: languageOf(c.Class), Schema: text}, nil
	}

	imports, err := schemafile.Imports(file, text, schemafile.Read)
	if err != nil {
		return serde.Document{}, err
	}

	d := serde.Document{Type: serde.Protobuf, Schema: text, Message: strings.TrimSpace(c.Options[schemafile.MessageOption])}
	for _, name := range slices.Sorted(maps.Keys(imports)) {
		d.References = append(d.References, serde.Reference{Name: name, Schema: imports[name]})
	}
	return d, nil
}
