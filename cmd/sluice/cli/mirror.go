package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/mirror"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/sys/guard"
)

// mirrorDefaults are the settings in which a mirror differs from a node.
var mirrorDefaults = map[string]string{
	"rest.listen": "127.0.0.1:8083",
	"peer.listen": "127.0.0.1:8093",
	"node.id":     "mirror",
	"log.level":   "warn",
}

// mirrorData returns the data directory of a mirror, given the value of --data.
func mirrorData(m *mirror.Mirror, flag string) (string, error) {
	return filepath.Abs(cmp.Or(flag, m.Settings.Mirror.Data, filepath.Join("data", "mirror-"+m.Name)))
}

func (a *app) mirrorCommand() *cobra.Command {
	m := mirror.Mirror{Program: os.Args[0]}
	var data string
	var drop bool
	c := &cobra.Command{
		Use:   "mirror [URL] [key=value …]",
		Short: "Keep live Delta tables of a PostgreSQL, MySQL, MariaDB or MongoDB database",
		Long: "Copy the tables of a database into Delta tables, and keep them up to date. You do not need Kafka, but you can use your\n" +
			"own with --kafka-bootstrap-servers. If the database is missing a setting or privilege, the command prints the\n" +
			"statements that fix it.\n\n" +
			"The password is taken from the URL, PGPASSWORD, MYSQL_PWD or .pgpass, or from a prompt. Each key=value argument sets a\n" +
			"property of the source or the sink, whichever defines it. All data is stored in the --data directory, and the next run\n" +
			"continues where this one stopped.\n\n" +
			"If you omit the URL, the command uses the settings mirror.url and mirror.databases.NAME.url. Set them in the settings\n" +
			"file or in the environment, for example as SLUICE_MIRROR_URL. See docs/mirror-service.md.",
		Example: "  sluice mirror postgres://app@localhost/shop\n" +
			"  sluice mirror mysql://app@db:3306/shop table.exclude.list=shop.sessions silver.scd.type=2\n" +
			"  sluice mirror --config mirror.yaml\n" +
			"  sluice mirror postgres://app@localhost/shop --drop",
	}

	load := a.settingFlags(c, mirrorDefaults, "data.dir", "cluster.join")
	referToServe(c, "rest-listen", "lake-url", "kafka-bootstrap-servers")
	c.Flags().StringVar(&data, "data", "", "directory that stores all data (default data/mirror-NAME, where NAME is the database name)")
	c.Flags().BoolVar(&drop, "drop", false, "remove the replication slots and the publications of all sources of the mirror, and exit")
	c.Flags().StringVar(&m.BrokerListen, "broker-listen", "",
		"start the embedded broker at this address; it is for trials and has no authentication, and port 0 selects a free one")
	c.Flags().DurationVar(&m.For, "for", 0, "stop after this time")
	c.Flags().DurationVar(&m.Every, "every", 5*time.Second, "interval between status lines for each table when the output is not a terminal")
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		m.Settings, err = load()
		if err != nil {
			return err
		}
		if err := a.describeMirror(cmd, &m, args); err != nil {
			return err
		}
		if m.Settings.Kafka["bootstrap.servers"] != "" && cmd.Flags().Changed("broker-listen") {
			return usagef("--broker-listen applies to the embedded broker, so it cannot be combined with --kafka-bootstrap-servers")
		}

		if err := node.CheckBrokerListen(m.Settings, m.BrokerListen); err != nil {
			return usageError{err}
		}

		m.Data, err = mirrorData(&m, data)
		if err != nil {
			return err
		}
		m.Version, m.Out = a.version, a.Out
		m.LoadStored(cmd.Context())
		if !drop {
			a.warnOfUnpublishedPort(m.Settings)
		}

		for _, d := range m.Databases {
			d.Findings, err = a.checkMirrored(cmd.Context(), d)
			if err != nil {
				return err
			}
		}

		if err := m.FindSlots(cmd.Context(), drop); err != nil {
			return err
		}
		if drop {
			return m.Drop(cmd.Context())
		}
		if err := a.refuseUnready(m.Databases); err != nil {
			return err
		}

		var closer io.Closer
		m.Log, closer, err = a.devLog(m.Data, m.Settings.LogFormat)
		if err != nil {
			return err
		}
		defer closer.Close()

		if a.size().Width > 0 {
			m.Size = a.size
		}
		m.Settings.FitMemory()
		node.Prepare(m.Settings.MemoryLimit)
		return m.Run(cmd.Context())
	}
	return c
}

// sinkPrefixes begin the keys of a sink that have no definition of their own.
var sinkPrefixes = []string{"silver.", "bronze.", "lake.", "cdc.", "format.", "commit.", "schema.evolution", "errors.", "topic.override.",
	"transforms.", "predicates.", "consumer.override.", "admin.override."}

// sourceOfURL returns the source for a URL and pairs of key=value, and the pairs that are the sink's.
func (a *app) sourceOfURL(url string, pairs []string) (source *database.Source, sink map[string]string, err error) {
	source, err = database.FromURL(url, func(name string) string { return lookup(a.environ, name) })
	if err != nil {
		return nil, nil, usageError{err}
	}

	for _, remark := range source.Remarks {
		fmt.Fprintln(a.Err, "warning: "+remark)
	}
	given, err := a.readConfig("", pairs)
	if err != nil {
		return nil, nil, err
	}

	plugins := config.NewRegistry("")
	sinkKeys := plugins.Definitions(plugins.Connector(config.LakehouseClass), config.Defaults{})
	sink = map[string]string{}
	for key, value := range given.Config {
		switch {
		case key == "connector.class":
			return nil, nil, usagef("the URL determines connector.class: remove that property")
		case key == "unavailable.value.placeholder":
			source.Config[key], sink[key] = value, value
		case key == "name" || strings.Contains(key, "converter"),
			key == config.FollowKey || strings.HasPrefix(key, "verify."): // A sink has these only behind Debezium.
			source.Config[key] = value
		case slices.ContainsFunc(sinkKeys, func(d config.Definition) bool { return d.Name == key }),
			slices.ContainsFunc(sinkPrefixes, func(p string) bool { return strings.HasPrefix(key, p) }):
			sink[key] = value
		default:
			source.Config[key] = value
		}
	}

	source.Given = slices.Sorted(maps.Keys(given.Config))
	if _, given := given.Config["topic.prefix"]; !given {
		source.Config["topic.prefix"] = source.Config["name"]
	}
	report := config.Validate(source.Config)
	if report.ErrorCount > 0 {
		return nil, nil, usageError{errors.New(strings.Join(report.Errors(), "\n"))}
	}

	for _, key := range slices.Sorted(maps.Keys(given.Config)) {
		if client, property, found := strings.Cut(key, ".override."); found && client != "topic" {
			if why := kafka.NoEffect(client, property); why != "" {
				fmt.Fprintf(a.Err, "warning: %s: %s\n", key, why)
			}
		}

		for _, w := range report.Warnings {
			if strings.HasPrefix(w, key+" "+phrase.NotAKeyOf) || strings.HasPrefix(w, key+" "+phrase.NodeSetting) {
				return nil, nil, usagef("%s is not a property of the source or the sink: see docs/databases.md and docs/configuration.md", key)
			}
			if strings.HasPrefix(w, key+" is ignored") {
				fmt.Fprintln(a.Err, "warning: "+w)
			}
		}
	}

	return source, sink, nil
}

// checkMirrored is checkDatabase with the properties that a mirror keeps from earlier starts.
func (a *app) checkMirrored(ctx context.Context, d *mirror.Database) ([]capture.Finding, error) {
	source := *d.Source
	var sink map[string]string
	source.Config, sink = d.Checked()
	key := source.PasswordKey()
	before := source.Config[key]
	found, err := a.checkDatabase(ctx, &source, sink)
	if typed := source.Config[key]; typed != before {
		d.Source.Config[key] = typed
	}
	return d.WithoutKeptExclusions(found), err
}

// checkDatabase checks a source. If the database wants a password that was not given, it asks for it on a terminal.
func (a *app) checkDatabase(ctx context.Context, s *database.Source, sink map[string]string) ([]capture.Finding, error) {
	found, err := database.CheckMirror(ctx, s.Config, sink)
	in, isFile := a.In.(*os.File)
	if err != nil || s.Config[s.PasswordKey()] != "" || !database.WantsPassword(found) || !isFile || !term.IsTerminal(int(in.Fd())) {
		return found, err
	}

	fmt.Fprintf(a.Err, "Password for %s: ", s.Shown)
	password, err := readPassword(ctx, int(in.Fd()))
	fmt.Fprintln(a.Err)
	if err != nil {
		return nil, fmt.Errorf("read the password: %w", err)
	}
	s.Config[s.PasswordKey()] = string(password)
	return database.CheckMirror(ctx, s.Config, sink)
}

// readPassword reads a line from a terminal without showing it. A read cannot be interrupted, so if ctx ends it stays until the process
// exits.
func readPassword(ctx context.Context, fd int) ([]byte, error) {
	state, err := term.GetState(fd)
	if err != nil {
		return nil, err
	}

	var password []byte
	done := make(chan error, 1)
	go func() {
		done <- guard.Do(func() (err error) {
			password, err = term.ReadPassword(fd)
			return err
		})
	}()

	select {
	case err := <-done:
		return password, err
	case <-ctx.Done():
		return nil, errors.Join(errors.New("interrupted"), term.Restore(fd, state))
	}
}
