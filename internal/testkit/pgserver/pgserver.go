// Package pgserver runs PostgreSQL for tests, from the folder of programs in SLUICE_POSTGRES.
package pgserver

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// Server listens on 127.0.0.1 with wal_level=logical. The superuser postgres needs no password; all other users do.
type Server struct {
	Port int
	// Dir is the server's data directory.
	Dir string

	bin     string
	process *proc.Process
}

// Start starts a server with further settings such as "ssl=on". If SLUICE_POSTGRES is not set the test is skipped.
func Start(tb testing.TB, settings ...string) *Server {
	tb.Helper()
	s := prepare(tb)
	s.run(tb, "initdb", "-D", s.Dir, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C.UTF-8", "--no-sync")
	s.WriteFile(tb, "pg_hba.conf", "host all,replication postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n")
	s.configure(tb, settings)
	s.Restart(tb)
	return s
}

// Standby starts a copy of the server that follows it by a physical slot of that name.
func (s *Server) Standby(tb testing.TB, slot string, settings ...string) *Server {
	tb.Helper()
	standby := prepare(tb)
	s.run(tb, "pg_basebackup", "-D", standby.Dir, "-d", "host=127.0.0.1 user=postgres dbname=postgres port="+strconv.Itoa(s.Port),
		"--write-recovery-conf", "--create-slot", "--slot", slot, "--checkpoint=fast", "--no-sync")
	standby.configure(tb, settings)
	standby.Restart(tb)
	return standby
}

func programs(tb testing.TB) string {
	tb.Helper()
	bin := os.Getenv("SLUICE_POSTGRES")
	if bin == "" {
		tb.Skip("SLUICE_POSTGRES is not set")
	}
	return bin
}

// Version returns the major version of the servers.
func Version(tb testing.TB) (major int) {
	tb.Helper()
	out, err := exec.Command(filepath.Join(programs(tb), "postgres"), "--version").Output()
	if err == nil {
		_, err = fmt.Sscanf(string(out), "postgres (PostgreSQL) %d", &major)
	}
	if err != nil {
		tb.Fatalf("postgres --version: %v: %s", err, out)
	}
	return major
}

// configure writes settings that ALTER SYSTEM can override.
func (s *Server) configure(tb testing.TB, settings []string) {
	tb.Helper()
	var text strings.Builder
	text.WriteString("listen_addresses='127.0.0.1'\nunix_socket_directories=''\nwal_level=logical\nfsync=off\nmax_replication_slots=40\n" +
		"max_wal_senders=40\ndynamic_shared_memory_type=mmap\n")
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		text.WriteString(name + "='" + value + "'\n")
	}
	s.WriteFile(tb, "postgresql.conf", text.String())
}

func prepare(tb testing.TB) *Server {
	tb.Helper()
	s := &Server{bin: programs(tb)}
	dir, err := os.MkdirTemp("", "sluice-pg-") // the parent folders of t.TempDir are accessible only to root
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	s.Dir, s.Port = dir, ports.Free(tb)
	own(tb, dir)
	return s
}

func own(tb testing.TB, path string) {
	tb.Helper()
	if os.Getuid() != 0 {
		return
	}
	if out, err := exec.Command("chown", "postgres", path).CombinedOutput(); err != nil {
		tb.Fatalf("chown: %v: %s", err, out)
	}
}

// WriteFile writes a file of the data directory that only the server can read.
func (s *Server) WriteFile(tb testing.TB, name, content string) {
	tb.Helper()
	if err := os.WriteFile(filepath.Join(s.Dir, name), []byte(content), 0o600); err != nil {
		tb.Fatal(err)
	}
	own(tb, filepath.Join(s.Dir, name))
}

// command returns the command line of a program. The server refuses to run as root, and the user postgres must be able to reach it.
func (s *Server) command(program string, args ...string) []string {
	line := append([]string{filepath.Join(s.bin, program)}, args...)
	if os.Getuid() != 0 {
		return line
	}
	return append([]string{"setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups", "--pdeathsig", "keep"}, line...)
}

func (s *Server) run(tb testing.TB, program string, args ...string) {
	tb.Helper()
	line := s.command(program, args...)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = os.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// Restart starts the server, after a Stop if it runs, and waits until it answers.
func (s *Server) Restart(tb testing.TB) {
	tb.Helper()
	s.Stop(tb)
	line := s.command("postgres", "-D", s.Dir, "-p", strconv.Itoa(s.Port))
	p := proc.Start(tb, "postgres", nil, line[0], line[1:]...)
	s.process = p
	tb.Cleanup(func() { // unlike SIGKILL, this frees the shared memory
		_ = p.Signal(syscall.SIGQUIT)
		select {
		case <-p.Done():
		case <-time.After(10 * time.Second):
		}
	})

	proc.Eventually(tb, time.Minute, "PostgreSQL answers", func() (bool, string) {
		select {
		case <-p.Done():
			tb.Fatalf("postgres ended:\n%s", p.Output())
		default:
		}
		out, err := s.Try("postgres", "SELECT 1")
		return err == nil, out
	})
}

// Stop shuts the server down in the mode fast, which waits for the readers of slots.
func (s *Server) Stop(tb testing.TB) {
	tb.Helper()
	if s.process == nil {
		return
	}
	_ = s.process.Signal(os.Interrupt)

	select {
	case <-s.process.Done():
	case <-time.After(time.Minute):
		tb.Fatalf("postgres does not shut down:\n%s", s.process.Output())
	}
}

// Try runs statements as the superuser, each in its own transaction. It returns the rows, with | between values.
func (s *Server) Try(database, statements string) (string, error) {
	cmd := exec.Command(filepath.Join(s.bin, "psql"), "-h", "127.0.0.1", "-p", strconv.Itoa(s.Port), "-U", "postgres", "-d", database,
		"-v", "ON_ERROR_STOP=1", "-qAtX")
	cmd.Stdin = strings.NewReader(statements)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// Exec is like Try, but an error fails the test.
func (s *Server) Exec(tb testing.TB, database, statements string) string {
	tb.Helper()
	out, err := s.Try(database, statements)
	if err != nil {
		tb.Fatalf("%.500s: %v\n%s", statements, err, out)
	}
	return out
}
