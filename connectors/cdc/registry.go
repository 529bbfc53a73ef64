package cdc

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
)

// Format is a format of change events.
type Format struct {
	// Name is the format's name in cdc.format.
	Name string
	// New returns a decoder, which is owned by one goroutine.
	New func(Options) (connectors.Decoder, error)
}

// Registry holds the formats and converters that a node knows. It is filled at start and only read afterwards.
type Registry struct {
	formats    map[string]Format
	converters map[string]NewConverter
}

// NewRegistry returns a registry without formats. It has the converters that need only the record.
func NewRegistry() *Registry {
	return &Registry{formats: make(map[string]Format), converters: stock()}
}

// Register adds a format. It fails if the name is taken.
func (r *Registry) Register(f Format) error {
	if _, taken := r.formats[f.Name]; taken {
		return fmt.Errorf("register change format %q: the name is taken", f.Name)
	}
	r.formats[f.Name] = f
	return nil
}

// Names returns the names of all formats, sorted.
func (r *Registry) Names() []string {
	names := make([]string, 0, len(r.formats))
	for n := range r.formats {
		names = append(names, n)
	}
	slices.Sort(names)
	return names
}

// ErrUnknownFormat is the error for a format that does not exist. It lists those that do.
type ErrUnknownFormat struct {
	Name  string
	Known []string
}

// Error implements error.
func (e *ErrUnknownFormat) Error() string {
	return fmt.Sprintf("cdc.format %q is unknown; use one of: %s", e.Name, strings.Join(e.Known, ", "))
}

// New returns a decoder for a format, with the converters that the options name in front of it.
func (r *Registry) New(name string, o Options) (connectors.Decoder, error) {
	f, ok := r.formats[name]
	if !ok {
		return nil, &ErrUnknownFormat{Name: name, Known: r.Names()}
	}

	inner := o
	inner.KeyConverter, inner.ValueConverter = config.Converter{}, config.Converter{}
	inner.ValueClass = o.ValueConverter.Class
	inner.TextKeys = o.KeyConverter.Class == config.StringConverter
	inner.NumberKeys = strings.HasPrefix(o.KeyConverter.Class, config.ConvertersPackage) && o.KeyConverter.Class != config.ByteArrayConverter
	d, err := f.New(inner)
	if err != nil {
		return nil, fmt.Errorf("decoder of format %s: %w", name, err)
	}
	return r.converted(d, name, o)
}
