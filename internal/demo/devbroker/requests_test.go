package devbroker

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// logFile returns a log, and a function that returns what was written to it.
func logFile(t *testing.T) (slog.Handler, func() string) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { f.Close() })
	return slog.NewTextHandler(f, nil), func() string {
		text, _ := os.ReadFile(f.Name())
		return string(text)
	}
}

func TestImplausibleRequestsCloseTheirConnection(t *testing.T) {
	log, logged := logFile(t)
	b, err := Open(Options{Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	for request, want := range map[string]string{
		"GET / HTTP/1.1\r\n\r\n": "announces 1195725856 bytes",
		"\x06\x40\x00\x01":       "announces 104857601 bytes",
		"\x00\x00\x00\x00":       "announces 0 bytes",
		"\x00\x00\x00\x0a\x7f\x00\x00\x00\x00\x00\x00\x01\xff\xff": "API key 32512",
	} {
		c, err := net.Dial("tcp", b.Addr())
		if err != nil {
			t.Fatal(err)
		}

		_ = c.SetDeadline(time.Now().Add(time.Minute))
		if _, err := io.WriteString(c, request); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("the broker waits for the rest of %q", request)
		}

		c.Close()
		if !strings.Contains(logged(), want) {
			t.Errorf("the log does not contain %q:\n%s", want, logged())
		}
	}

	produce(t, b.Addr(), 2)
}

func TestDirectoryIsPrivateAndDamageIsLogged(t *testing.T) {
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	b, err := Open(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}

	produce(t, b.Addr(), 1)
	b.Close()
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory is %v, %v", info, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "groups.log"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}

	log, logged := logFile(t)
	b, err = Open(Options{Dir: dir, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	if !strings.Contains(logged(), "groups.log") {
		t.Errorf("the log does not name the damaged file:\n%s", logged())
	}
}

func TestOnDemandStartsOnce(t *testing.T) {
	d := &OnDemand{Options: Options{Dir: filepath.Join(t.TempDir(), "broker")}}
	defer d.Close()

	if _, err := os.Stat(d.Options.Dir); err == nil || d.Running() != nil {
		t.Fatal("the broker has started before it was needed")
	}

	first, err := d.Start()
	if err != nil {
		t.Fatal(err)
	}
	if second, err := d.Start(); err != nil || second != first || d.Running() != first {
		t.Fatalf("the second start returned another broker: %v", err)
	}

	d.Close()
	if _, err := d.Start(); err == nil {
		t.Error("the broker starts after Close")
	}
}
