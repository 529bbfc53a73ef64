package settings

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sluice.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRisingOrder(t *testing.T) {
	file := write(t, "rest:\n  listen: 127.0.0.1:1\npeer.listen: 127.0.0.1:2\nlog: {level: warn}\n")
	s, err := Load(Sources{
		File:    file,
		Environ: []string{"SLUICE_PEER_LISTEN=127.0.0.1:3", "SLUICE_LOG_LEVEL=error", "SLUICE_NODE_ID=env", "PATH=/bin"},
		Flags:   map[string]string{"log.level": "debug"},
	})
	if err != nil {
		t.Fatal(err)
	}

	got := []string{s.RESTListen, s.PeerListen, s.LogLevel.String(), s.NodeID, s.RESTAdvertised}
	if d := cmp.Diff([]string{"127.0.0.1:1", "127.0.0.1:3", "DEBUG", "env", "127.0.0.1:1"}, got); d != "" {
		t.Fatal(d)
	}
}

func TestTheRowCacheCanBeLimitedOrTurnedOff(t *testing.T) {
	for text, want := range map[string]int64{"": math.MaxInt64, "row.cache.limit: 0": 0, "row.cache.limit: 2GiB": 2 << 30} {
		s, err := Load(Sources{File: write(t, text)})
		if err != nil {
			t.Fatal(err)
		}
		if s.RowCacheLimit != want {
			t.Errorf("%q gives the limit %d, want %d", text, s.RowCacheLimit, want)
		}
	}
}

func TestKafkaPassesThrough(t *testing.T) {
	file := write(t, "kafka:\n  bootstrap.servers: [a:1, b:2]\n  security:\n    protocol: SASL_SSL\n  sasl.jaas.config: x y z\n")
	s, err := Load(Sources{File: file, Environ: []string{"SLUICE_KAFKA_SASL_MECHANISM=PLAIN"}})
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]string{
		"bootstrap.servers": "a:1,b:2",
		"security.protocol": "SASL_SSL",
		"sasl.jaas.config":  "x y z",
		"sasl.mechanism":    "PLAIN",
	}
	if d := cmp.Diff(want, s.Kafka); d != "" {
		t.Fatal(d)
	}
}

func TestErrorsNameTheFix(t *testing.T) {
	for _, c := range []struct{ name, yaml, want string }{
		{"unknown", "rest.lisen: :1", `sluice.yaml:1: unknown setting "rest.lisen"; did you mean rest.listen?`},
		{"nested unknown", "rest:\n  prot: 1", `sluice.yaml:2: unknown setting "rest.prot"`},
		{"far", "topics: a", "goes to the REST API"},
		{"port", "rest.listen: localhost:99999", `rest.listen is "localhost:99999": the port`},
		{"no port", "rest.listen: localhost", "host:port"},
		{"advertised", "rest.advertised: 0.0.0.0:8083", "cannot reach"},
		{"size", "memory.limit: lots", `memory.limit is "lots": use a number of bytes`},
		{"small", "memory.limit: 1MiB", "at least 64MiB"},
		{"disk", "row.cache.limit: 50%", "use auto, 0, or a size such as 20GiB"},
		{"disk without a unit", "row.cache.limit: 50", "a number without a unit counts bytes"},
		{"level", "log.level: loud", "must be one of debug, info, warn, error"},
		{"lake path", "lake.url: ./lake", "the lake must be a URL: file://"},
		{"lake scheme", "lake.url: hdfs://x/y", "unknown storage type hdfs"},
		{"lake slashes", "lake.url: file://srv/lake", "three slashes"},
		{"bucket", "lake.url: s3:///x", "the bucket is missing"},
		{"twice", "rest:\n  listen: :1\nrest.listen: :2", "sluice.yaml:3: rest.listen is set twice, first in line 2"},
		{"not yaml", "a: [", "is not YAML"},
		{"properties", "kafka:\n  bootstrap.servers=a:1\n  security.protocol=SSL", "`name: value`, not as name=value"},
		{"one property", "kafka:\n  client.id: a\n  security.protocol=SSL\n  acks: 1", "`name: value`, not as name=value"},
		{"no map", "- a", "not of the form `name: value`"},
		{"join", "cluster.join: a:1,b", `"b" is not a host:port`},
		{"join without a host", "cluster.join: a:1,:8093", `":8093" is not a host:port`},
		{"join with a port out of range", "cluster.join: a:99999", "from 1 to 65535"},
		{"failure timeout too short", "cluster.failure.timeout: 200ms", "from 1s to 10s"},
		{"failure timeout too long", "cluster.failure.timeout: 1m", "from 1s to 10s"},
		{"duration", "shutdown.timeout: 5", "a number with a unit"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Load(Sources{File: write(t, c.yaml)})
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %v, want %q in it", err, c.want)
			}
		})
	}
}

func TestAllProblemsAtOnce(t *testing.T) {
	_, err := Load(Sources{File: write(t, "rest.lisen: :1\nlog.level: loud\nmemory.limit: x\n")})
	if err == nil || strings.Count(err.Error(), "\n") != 2 {
		t.Fatalf("want three lines: %v", err)
	}
}

func TestForeignEnvironment(t *testing.T) {
	s, err := Load(Sources{Environ: []string{
		"SLUICE_SERVICE_HOST=10.0.0.1", "SLUICE_PORT_8083_TCP=tcp://10.0.0.1:8083", "SLUICE_REST_LISTN=:1", "SLUICE_TEST_LONG=1"}})
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff([]string{"SLUICE_REST_LISTN in the environment is not a setting; did you mean " +
		"SLUICE_REST_LISTEN?"}, s.Warnings); d != "" {
		t.Fatal(d)
	}
}

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{"512MiB": 512 << 20, "2GB": 2e9, "134217728": 128 << 20, "1.5Gi": 3 << 29} {
		if got, err := size(text); err != nil || got != want {
			t.Errorf("size(%s) = %d, %v", text, got, err)
		}
	}
	if n, err := size("50%"); err != nil || n < minMemory {
		t.Errorf("size(50%%) = %d, %v", n, err)
	}
}

func TestMemoryWarning(t *testing.T) {
	const machine = 1 << 30
	for limit, want := range map[int64]string{64 << 20: "at least 256MiB", 256 << 20: "", machine: "", 384 << 30: "has only 1024 MiB"} {
		if got := memoryWarning(limit, machine); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("the warning for %d bytes is %q", limit, got)
		}
	}
}

func TestNamesAreOneName(t *testing.T) {
	seen := map[string]bool{}
	for _, d := range Definitions() {
		if seen[d.Env()] || seen[d.Flag()] {
			t.Errorf("%s shares its flag or variable with another setting", d.Name)
		}
		seen[d.Env()], seen[d.Flag()] = true, true
		if d.Help == "" {
			t.Errorf("%s has no help", d.Name)
		}
	}
}

// Settings files may be saved by any editor.
func TestFilesAsPeopleSaveThem(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sluice.yaml")
	load := func(text string) (*Settings, error) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return Load(Sources{File: path})
	}

	for name, text := range map[string]string{
		"byte-order mark": "\ufeffnode.id: grün\n",
		"Windows":         "\ufeff\r\nnode:\r\n  id: grün  \r\n\r\n",
		"a web page":      "node:\n\u00a0 id:\u00a0grün\n",
		"UTF-16":          "\xff\xfen\x00o\x00d\x00e\x00.\x00i\x00d\x00:\x00 \x00g\x00r\x00\xfc\x00n\x00\r\x00\n\x00",
	} {
		if s, err := load(text); err != nil || s.NodeID != "grün" {
			t.Errorf("%s: %v %v", name, s, err)
		}
	}

	if _, err := load("lake.url: file:///a\r\nnode.id: gr\xfcn\n"); err == nil ||
		!strings.Contains(err.Error(), path+":2: column 12: byte 0xfc is not UTF-8") {
		t.Error(err)
	}
	if _, err := load("node:\n\tid: a\n"); err == nil || !strings.Contains(err.Error(), "not with tabs") {
		t.Error(err)
	}
	if _, err := Load(Sources{Environ: []string{"SLUICE_NODE_ID=gr\xfcn"}}); err == nil ||
		!strings.Contains(err.Error(), "SLUICE_NODE_ID: the value of node.id is not UTF-8") {
		t.Error(err)
	}
}

func TestTheLowestCgroupLimitsTheMemory(t *testing.T) {
	const v1, v2 = "sys/fs/cgroup/memory/", "sys/fs/cgroup/"
	for name, c := range map[string]struct {
		groups string
		limits map[string]string
		want   int64
	}{
		"no limit":  {"0::/a\n", map[string]string{v2 + "a/memory.max": "max\n"}, 4 << 30},
		"a unit":    {"0::/a/b\n", map[string]string{v2 + "a/b/memory.max": "1073741824\n", v2 + "a/c/memory.max": "5\n"}, 1 << 30},
		"its slice": {"0::/a/b\n", map[string]string{v2 + "a/b/memory.max": "2147483648\n", v2 + "a/memory.max": "1073741824\n"}, 1 << 30},
		"version 1": {"5:cpu:/c\n4:memory:/a\n0::/\n", map[string]string{v1 + "a/memory.limit_in_bytes": "1073741824\n"}, 1 << 30},
		"hidden parent": {"4:memory:/ecs/task/id\n", map[string]string{
			v1 + "memory.limit_in_bytes": "9223372036854771712\n",
			v1 + "memory.stat":           "rss 5\nhierarchical_memory_limit 1073741824\nhierarchical_memsw_limit 7\n",
		}, 1 << 30},
		"container": {"4:memory:/docker/id\n", map[string]string{v1 + "memory.limit_in_bytes": "1073741824\n"}, 1 << 30},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal: 4194304 kB\n")}, "proc/self/cgroup": {Data: []byte(c.groups)}}
		for file, limit := range c.limits {
			root[file] = &fstest.MapFile{Data: []byte(limit)}
		}

		excessive, fitting := Settings{MemoryLimit: 8 << 30}, Settings{MemoryLimit: c.want}
		excessive.fitMemory(available(root))
		fitting.fitMemory(available(root))
		if excessive.MemoryLimit != c.want/4*3 || fitting.MemoryLimit != c.want {
			t.Errorf("%s: the limits are %d and %d", name, excessive.MemoryLimit, fitting.MemoryLimit)
		}
	}

	unknown := Settings{MemoryLimit: 8 << 30}
	unknown.fitMemory(available(fstest.MapFS{}))
	if unknown.MemoryLimit != 8<<30 {
		t.Errorf("without any evidence, the limit is %d", unknown.MemoryLimit)
	}
}
