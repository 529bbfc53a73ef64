package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// It is not parallel, because a process that another test starts would hold the ports for a moment.
func TestAFailedStartReleasesItsPortsAndItsDirectory(t *testing.T) {
	dir := t.TempDir()
	s := expect.Must(settings.Load(settings.Sources{Flags: map[string]string{
		"node.id":                 "n1",
		"data.dir":                filepath.Join(dir, "data"),
		"lake.url":                "file://" + filepath.Join(dir, "lake"),
		"kafka.bootstrap.servers": broker.Start(t).Servers(),
		"rest.listen":             ports.Address(t),
		"peer.listen":             ports.Address(t),
	}}))
	s.AuditLog = dir // It is opened after everything else.

	for range 2 {
		_, err := Start(t.Context(), Options{Settings: s, Version: "1.0.0"})
		expect.Error(t, err, "open audit.log")
	}
}

func TestTheSettingsOfANodeReachItsParts(t *testing.T) {
	t.Parallel()

	audit, otherLake := filepath.Join(t.TempDir(), "audit"), "file://"+t.TempDir()
	b := broker.Start(t)
	b.Topic("t", 1)
	b.Put(broker.Rec("t", 0, "", `{"page":"/"}`))
	n := startNode(t, b.Servers(), nil, "node.zone", "east", "audit.log", audit, "lake.allowed", otherLake,
		"access.control.allow.origin", "https://shop.invalid", "access.control.allow.methods", "PUT", "rest.hosts", "proxy.invalid")
	expect.Prints(t, []string{n.api.AllowOrigin, n.api.AllowMethods, n.api.Hosts[0]}, "[https://shop.invalid PUT proxy.invalid]")

	n.createSink("web", "t", "cdc.format", "append", "lake.url", otherLake)

	for path, parts := range map[string][]string{
		"/sluice/v1/cluster":                {`"zone":"east"`, `"binary":"1.0.0"`, `"rest_address":"` + n.ln.Addr().String(), "536870912"},
		"/sluice/v1/connectors/web/tasks":   {`"records":1`},
		"/sluice/v1/connectors/web/columns": {`"column":"page"`},
		"/sluice/v1/tables?abandoned=true":  {"silver/t"},
		"/sluice/v1/doctor":                 {"not that of connector web"},
		"/metrics":                          {"go_goroutines", "sluice_cache_bytes", "sluice_catalog_unregistered_tables", `connector="web"`},
	} {
		for _, part := range parts {
			n.until(path, part)
		}
	}

	proc.Eventually(t, time.Minute, "the change and the commits are recorded", func() (bool, string) {
		text := string(expect.Must(os.ReadFile(audit)))
		return strings.Contains(text, "/connectors/web/config") && len(n.writes.Writes()) >= 2, text
	})

	for lake, want := range map[string]bool{n.o.Settings.LakeURL: true, otherLake: true, otherLake + "?profile=former": false} {
		expect.Equal(t, n.usesLake(lake), want, lake)
	}
}

func TestANodeAdmitsOneThatStillHasItsFormerProtection(t *testing.T) {
	t.Parallel()

	const former, present = "the former secret of the test", "the present secret of the test"

	for name, c := range map[string]struct{ changed, unchanged []string }{
		"another secret": {[]string{"cluster.secret.previous", former}, []string{"cluster.secret", former}},
		"no secret":      {[]string{"peer.tls.optional", "true"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			brokers, seed := broker.Start(t).Servers(), ports.Address(t)
			first := startNode(t, brokers, nil, append(c.changed, "cluster.secret", present, "peer.listen", seed)...)
			joining := []string{"node.id", "n2", "peer.listen", ports.Address(t), "cluster.join", seed, "lake.url", "file://" + first.lake}
			startNode(t, brokers, nil, append(joining, c.unchanged...)...)
			first.until("/sluice/v1/cluster/members", `"id":"n2"`)
		})
	}
}

func TestAStartLogsEachWarningAtTheConfiguredLevel(t *testing.T) {
	t.Parallel()

	for level, want := range map[slog.Level]int{slog.LevelWarn: 1, slog.LevelError: 0} {
		s := expect.Must(settings.Load(settings.Sources{Flags: map[string]string{"memory.limit": "512MiB", "access.required": "false"}}))
		s.Warnings = []string{"first typo", "second typo"}
		s.LogLevel = level

		var log strings.Builder
		_, err := newNode(Options{Settings: s, Log: slog.NewTextHandler(&log, nil)}).checkSettings()
		expect.NoError(t, err)
		for _, warning := range []string{"first typo", "second typo", "this node is open"} {
			expect.Equal(t, strings.Count(log.String(), warning), want, level, warning)
		}
	}
}

func TestConnectorsInheritTheLimitsOfTheirNode(t *testing.T) {
	t.Parallel()

	s := &settings.Settings{LakeURL: "mem://lake", SecretPaths: []string{"/secrets"}, QueryDialect: "postgres"}
	d := newNode(Options{Settings: s, VersionsMax: 7}).defaults()
	expect.Prints(t, []any{d.LakeURL, d.Secrets.Paths, d.Dialect, d.VersionsMax, d.Published}, "[mem://lake [/secrets] postgres 7 false]")
}
