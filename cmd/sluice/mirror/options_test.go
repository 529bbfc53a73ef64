package mirror

import (
	"bytes"
	"log/slog"
	"os"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
)

func options(t *testing.T, data string) (Options, *bytes.Buffer) {
	t.Helper()
	flags := map[string]string{"rest.listen": "127.0.0.1:0", "peer.listen": "127.0.0.1:0", "node.id": "dev", "memory.limit": "512MiB"}
	s, err := settings.Load(settings.Sources{Flags: flags})
	must(t, err)
	out := new(bytes.Buffer)
	log := slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})
	return Options{Data: data, Settings: s, Version: "test", Out: out, Log: log, Every: 200 * time.Millisecond, Settle: time.Minute}, out
}
