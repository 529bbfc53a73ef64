package cli

import (
	"log/slog"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestLogsThatGoToAFileAreJSONByDefault(t *testing.T) {
	t.Parallel()

	for format, want := range map[string]string{"auto": `"msg":"hello"`, "json": `"msg":"hello"`, "text": "msg=hello"} {
		var out strings.Builder
		slog.New(logHandler(&out, format)).Info("hello")
		expect.Contains(t, out.String(), want, format)
	}
}
