package pages

import (
	"io/fs"
	"testing"
	"testing/fstest"

	"sluice.io/sluice/internal/manual"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheIndexOfTheManualHasEachSectionAsText(t *testing.T) {
	t.Parallel()

	const page = "# Sinks\n\nRead *this*.\n\n## Set `a_b`\n\n    <h2 id=\"x\">\n\n| one | two |\n| - | - |\n"

	sections := expect.Must(manual.Index(map[string]fs.FS{
		"user":  fstest.MapFS{"sinks.md": {Data: []byte(page)}, "api.yaml": {Data: []byte("# No page\n")}},
		"admin": fstest.MapFS{"runbooks/lag.md": {Data: []byte("# Lag\n")}},
	}))

	expect.Equal(t, sections, []manual.Section{
		{Link: "admin/runbooks/lag.md#lag", Page: "Lag", Heading: "Lag"},
		{Link: "user/sinks.md#sinks", Page: "Sinks", Heading: "Sinks", Text: "Read this."},
		{Link: "user/sinks.md#set-a_b", Page: "Sinks", Heading: "Set a_b", Text: `<h2 id="x"> one two`},
	})
}
