package tableio

import "testing"

func TestShape(t *testing.T) {
	first := `write bronze/a/bronze-00000009-023b.parquet: write /lake/.sluice-tmp-10bmauarwoeic-16103: no space left on device`
	next := `write bronze/a/bronze-00000009-023b.parquet: write /lake/.sluice-tmp-1cvg4dmk3wmy4-16103: no space left on device`
	if Shape(first) != Shape(next) {
		t.Errorf("%s\n%s", Shape(first), Shape(next))
	}
	if Shape(first) == Shape("permission denied") || Shape("topic a has no key") == Shape("topic b has no key") {
		t.Error("unrelated errors are misclassified")
	}
}
