package export

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAManifestWithOtherRecordsIsDamaged(t *testing.T) {
	t.Parallel()

	path, last := required(1, "path", "string"), optional(2, "last", "long")
	for name, c := range map[string]struct {
		described object
		encoded   string
	}{
		"too few fields":    {record("r", path), "\x00"},
		"a negative branch": {record("r", path, last), "\x00\x01"},
		"a third branch":    {record("r", path, last), "\x00\x04"},
		"further bytes":     {record("r", path, last), "\x00\x00\x00"},
		"four fields":       {record("r", path, last, last, last), ""},
		"no file":           {record("r", path, last, last, last, last), ""},
	} {
		file := newContainer(c.described, map[string]string{})
		e := file.next()
		*e = append(*e, c.encoded...)

		_, err := decodeList(file.bytes())
		expect.Equal(t, err, errDamaged, name)
		expect.Equal(t, entries{}.read(listedManifest{}, file.bytes()), errDamaged, name)
	}
}
