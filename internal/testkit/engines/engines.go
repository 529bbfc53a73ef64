// Package engines runs other readers and writers of Delta tables for tests: delta-rs, DuckDB, Polars and Spark
// (driver.py), and the Java kernel (Batch.java). Each is a process that answers many requests, so that it has to start
// only once.
package engines

import (
	"bufio"
	"bytes"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

//go:embed *.py Batch.java
var programs embed.FS

// Request is a request to an engine; driver.py documents it.
type Request struct {
	Do      string           `json:"do"`
	Engine  string           `json:"engine,omitempty"`
	Path    string           `json:"path,omitempty"`
	Version *int64           `json:"version,omitempty"`
	CDF     *[2]int64        `json:"cdf,omitempty"`
	Where   string           `json:"where,omitempty"`
	Name    string           `json:"name,omitempty"`
	Args    map[string]any   `json:"args,omitempty"`
	Rows    []map[string]any `json:"rows,omitempty"`
	SQL     string           `json:"sql,omitempty"`
}

// ErrRefused means that an engine refused a request. The error that wraps it has the engine's message.
var ErrRefused = errors.New("the engine refuses")

// Engine is a process that answers requests, one at a time; several goroutines may ask.
type Engine struct {
	// Name is the default engine for requests that name none: delta-rs, duckdb, polars, spark or kernel-java.
	Name   string
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	stderr bytes.Buffer
	mu     sync.Mutex
}

// Home returns the folder of the readers, or skips the test; with SLUICE_REAL it fails instead.
func Home(tb testing.TB) string {
	tb.Helper()
	dir := os.Getenv("READERS_HOME")
	if dir == "" && os.Getenv("SLUICE_REAL") != "" {
		tb.Fatal("SLUICE_REAL is set and READERS_HOME is not: .ci/stack/install readers")
	}
	if dir == "" {
		tb.Skip("SKIPPED: READERS_HOME names no folder of foreign readers; `.ci/stack/install readers` installs them, .ci/real sets it")
	}
	return dir
}

// Start runs an engine's process. It ends with the test.
func Start(tb testing.TB, name string) *Engine {
	tb.Helper()
	return start(tb, Home(tb), name)
}

// StartOlder is like Start for an earlier release of delta-rs or duckdb, since few users run the newest one.
func StartOlder(tb testing.TB, name string) *Engine {
	tb.Helper()
	dir := os.Getenv("SLUICE_OLDER_READERS")
	if dir == "" {
		tb.Skip("SKIPPED: SLUICE_OLDER_READERS names no folder; `.ci/stack/install older-readers` installs them, .ci/run full sets it")
	}
	return start(tb, dir, name)
}

// IcebergHome returns the folder of the readers of Iceberg tables, or skips the test.
func IcebergHome(tb testing.TB) string {
	tb.Helper()
	dir := os.Getenv("SLUICE_ICEBERG")
	if dir == "" {
		tb.Skip("SKIPPED: SLUICE_ICEBERG names no folder of Iceberg readers; `.ci/stack/iceberg` installs them, .ci/real sets it")
	}
	return dir
}

// StartIceberg is like Start for a reader of Iceberg tables: pyiceberg, duckdb or spark.
func StartIceberg(tb testing.TB, name string) *Engine {
	tb.Helper()
	return start(tb, IcebergHome(tb), name)
}

func start(tb testing.TB, home, name string) *Engine {
	tb.Helper()
	e, err := run(home, tb.TempDir(), name)
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() {
		if err := e.end(); err != nil {
			tb.Error(err)
		}
	})
	return e
}

// kept has the engines of Keep by name, and dir the folder of their programs.
var kept struct {
	mu  sync.Mutex
	dir string
	by  map[string]*Engine
}

// Keep returns an engine that runs until all tests of the package have ended (Run). So the tests share its start, which
// takes Spark half a minute.
func Keep(tb testing.TB, name string) *Engine {
	tb.Helper()
	home := Home(tb)
	kept.mu.Lock()
	defer kept.mu.Unlock()

	if e := kept.by[name]; e != nil {
		return e
	}
	dir, err := os.MkdirTemp(kept.dir, "engine")
	if err != nil {
		tb.Fatal(err)
	}

	e, err := run(home, dir, name)
	if err != nil {
		tb.Fatal(err)
	}
	if kept.by == nil {
		kept.by = map[string]*Engine{}
	}
	kept.by[name] = e
	return e
}

// Run runs the tests of a package that uses Keep, and ends its engines: for TestMain.
func Run(m *testing.M) (code int) {
	dir, err := os.MkdirTemp("", "engines")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)

	kept.dir = dir
	code = m.Run()
	for _, e := range kept.by {
		if err := e.end(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = max(code, 1)
		}
	}
	return code
}

// run starts an engine's process. Its program is written to dir.
func run(home, dir, name string) (*Engine, error) {
	e := &Engine{Name: name}
	if err := os.CopyFS(dir, programs); err != nil {
		return nil, err
	}

	if name == "kernel-java" {
		e.cmd = exec.Command("java", "-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Duser.timezone=UTC", "-cp",
			filepath.Join(home, "kernel-java", "classes")+string(os.PathListSeparator)+filepath.Join(home, "kernel-java", "lib", "*"),
			filepath.Join(dir, "Batch.java"))
	} else {
		e.cmd = exec.Command(filepath.Join(home, "venv", "bin", "python"), filepath.Join(dir, "driver.py"))
		e.cmd.Env = append(os.Environ(), "TZ=UTC", "AWS_EC2_METADATA_DISABLED=true", "POLARS_MAX_THREADS="+strconv.Itoa(runtime.NumCPU()))
	}

	if name == "spark" {
		if err := os.WriteFile(filepath.Join(dir, "spark-defaults.conf"), []byte(sparkDefaults), 0o600); err != nil {
			return nil, err
		}
		e.cmd.Env = append(e.cmd.Env, "SPARK_CONF_DIR="+dir)
	}

	var err error
	e.in, err = e.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := e.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}

	e.out = bufio.NewReaderSize(out, 1<<20)
	e.cmd.Stderr = &e.stderr
	if err := e.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	return e, nil
}

// end ends the process by closing its input.
func (e *Engine) end() error {
	e.in.Close()
	if err := e.cmd.Wait(); err != nil {
		return fmt.Errorf("%s: %w\n%s", e.Name, err, e.stderr.Bytes())
	}
	return nil
}

// sparkDefaults are settings under which a session of many small queries compiles less.
const sparkDefaults = "spark.driver.extraJavaOptions -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.timezone=UTC\n" +
	"spark.sql.codegen.wholeStage false\nspark.sql.codegen.factoryMode NO_CODEGEN\nspark.sql.adaptive.enabled false\n" +
	"spark.sql.sources.parallelPartitionDiscovery.parallelism 2\n" + // otherwise VACUUM lists with 10 000 tasks
	// otherwise a change data feed shows 5 to 14 October 1582 as days that java.sql.Timestamp has
	"spark.sql.datetime.java8API.enabled true\n"

// Ask sends a request and returns the lines of its answer, sorted. An error that wraps ErrRefused is the engine's own.
func (e *Engine) Ask(q Request) ([]string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if q.Engine == "" {
		q.Engine = e.Name
	}
	if e.Name == "kernel-java" {
		return e.askJava(q)
	}

	b, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	if _, err := e.in.Write(append(b, '\n')); err != nil {
		return nil, fmt.Errorf("%s is gone: %w\n%s", e.Name, err, e.stderr.Bytes())
	}

	line, err := e.out.ReadBytes('\n')
	if err != nil {
		return nil, fmt.Errorf("%s is gone: %w\n%s", e.Name, err, e.stderr.Bytes())
	}

	var a struct {
		Lines []string
		Error string
	}
	if err := json.Unmarshal(line, &a); err != nil {
		return nil, fmt.Errorf("answer of %s: %w", e.Name, err)
	}
	if a.Error != "" {
		return nil, fmt.Errorf("%w: %s", ErrRefused, a.Error)
	}

	slices.Sort(a.Lines)
	return a.Lines, nil
}

func (e *Engine) askJava(q Request) ([]string, error) {
	if q.CDF != nil || q.Where != "" || q.Do != "read" {
		return nil, fmt.Errorf("%w: the Java kernel has no such call", ErrRefused)
	}

	line := q.Path
	if q.Version != nil {
		line += "\t" + strconv.FormatInt(*q.Version, 10)
	}
	if _, err := io.WriteString(e.in, line+"\n"); err != nil {
		return nil, fmt.Errorf("%s is gone: %w\n%s", e.Name, err, e.stderr.Bytes())
	}

	var lines []string
	for {
		line, err := e.out.ReadString('\n')
		if err != nil {
			return nil, fmt.Errorf("%s is gone: %w\n%s", e.Name, err, e.stderr.Bytes())
		}

		line = strings.TrimSuffix(line, "\n")
		if end, ok := strings.CutPrefix(line, "\x01"); ok {
			if end != "ok" {
				return nil, fmt.Errorf("%w: %s", ErrRefused, end)
			}
			slices.Sort(lines)
			return lines, nil
		}

		if line != "" {
			lines = append(lines, line)
		}
	}
}
