package schemaregistry

import (
	"context"
	"errors"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
)

// Reach calls the registries that a connector names, and reads its schema files. It returns the problems under the keys that name them.
func Reach(ctx context.Context, s *config.Sink) []config.Problem {
	var out []config.Problem
	for _, side := range []struct {
		name string
		c    config.Converter
	}{{"key.converter.", s.KeyConverter}, {"value.converter.", s.ValueConverter}} {
		key := address(side.c.Class)
		if !slices.Contains(config.RegistryConverters(), side.c.Class) {
			continue
		}

		if err := reachSchemas(ctx, side.c); err != nil {
			if wrong, ok := errors.AsType[*ConfigError](err); ok {
				key, err = wrong.Key, errors.New(wrong.Problem)
			}
			out = append(out, config.Problem{Key: side.name + key, Reason: err.Error()})
		}
	}

	return out
}

// reachSchemas checks the file and the registry of a converter, as far as it has them.
func reachSchemas(ctx context.Context, c config.Converter) error {
	if file := strings.TrimSpace(c.Options[config.SchemaFile]); file != "" {
		if _, err := unframed(serde.New(nil, false), file, c); err != nil {
			return err
		}
	}

	if c.Options[address(c.Class)] == "" && c.Class != config.GlueAvro {
		return nil
	}
	return Check(ctx, c)
}

// address returns the option that holds the address of a converter's registry.
func address(class string) string {
	if strings.HasPrefix(class, "io.apicurio.") {
		return "apicurio.registry.url"
	}
	if class == config.GlueAvro {
		return "region"
	}
	return "schema.registry.url"
}
