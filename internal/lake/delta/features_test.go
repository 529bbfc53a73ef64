package delta

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors/schema"
)

func TestVariantFeatureOnlyMattersWithSuchAColumn(t *testing.T) {
	p := &Protocol{MinReaderVersion: 3, MinWriterVersion: 7, ReaderFeatures: []string{"variantType"}, WriterFeatures: []string{"variantType"}}
	if err := writable(p, &Metadata{}, testSchema()); err != nil {
		t.Errorf("without a variant: %v", err)
	}

	variant := schema.Of(schema.Variant)
	nested := schema.StructOf(schema.Field{Name: "v", Type: variant})
	for _, kind := range []schema.Type{variant, {Kind: schema.Array, Elem: &variant}, nested} {
		s := schema.Schema{Fields: []schema.Field{{Name: "c", Type: kind}}}
		if err := maintainable(p, s); !errors.Is(err, ErrUnsupported) {
			t.Errorf("with a column of type %s: %v", kind, err)
		}
	}
}
