package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const dockerfile = "../../../deploy/docker/Dockerfile"

func TestDockerfile(t *testing.T) {
	c, err := readDockerfile(dockerfile)
	if err != nil {
		t.Error(err)
	}
	if c.User != "65532:65532" || c.Entrypoint[0] != "/usr/local/bin/sluice" || c.Cmd[0] != "serve" || len(c.Env) != 4 ||
		len(c.ExposedPorts) != 2 || c.Healthcheck.Interval != 10*time.Second || c.Healthcheck.Test[0] != "CMD" ||
		c.StopSignal != "SIGTERM" || c.WorkingDir == "" {
		t.Errorf("read %+v", c)
	}

	text, err := os.ReadFile(dockerfile)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct{ old, now, want string }{
		{"--chown=65532:0 ", "", "VOLUME /var/lib/sluice: it belongs to root"},
		{"USER 65532:65532", "USER nonroot", "USER nonroot: the image has the user 65532"},
		{"VOLUME /var/lib/sluice", "VOLUME /data", "VOLUME /data: it belongs to root"},
		{"--timeout=3s", "--timeout=soon", "HEALTHCHECK"},
		{`CMD ["serve"]`, "CMD serve", "CMD serve"},
		{"STOPSIGNAL", "ONBUILD", "unknown instruction"},
	} {
		path := filepath.Join(t.TempDir(), "Dockerfile")
		if err := os.WriteFile(path, []byte(strings.Replace(string(text), c.old, c.now, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readDockerfile(path); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q for %q: %v, want %q", c.now, c.old, err, c.want)
		}
	}
}
