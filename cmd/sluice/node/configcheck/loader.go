package configcheck

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/guard"
)

// fileProperty matches the properties that name a file which only a running task opens, so parsing does not notice that it is missing.
var fileProperty = regexp.MustCompile(`\.(ssl\.\w+\.location|kerberos\.keytab|converter\.schema\.file)$|^database\.ssl(rootcert|cert|key)$`)

// loader has the results of the last round, by connector. Parsing is expensive, so it is repeated only after a change or a failure.
type loader struct {
	Options
	results            map[string]result
	comparesSaltsUntil time.Time
}

type result struct {
	version uint64
	secrets []string // the resolved values of the properties with references
	salts   []salt
	// cause is why the connector cannot be loaded, or "". It contains no secret, since /readyz shows it to everybody.
	cause string
	// needsRestart is set from a failure until what has failed meanwhile is restarted.
	needsRestart bool
}

func (l *loader) loadAll(connectors []cluster.Connector) (configs cluster.Configs) {
	results := make(map[string]result, len(connectors))
	for _, c := range connectors {
		results[c.Name] = l.load(c)
		configs.CheckedVersion = max(configs.CheckedVersion, c.Version)
		if results[c.Name].cause != "" {
			configs.Unloadable = append(configs.Unloadable, c.Name)
		}
	}

	l.results = results
	slices.Sort(configs.Unloadable)
	return configs
}

func (l *loader) load(c cluster.Connector) result {
	before := l.results[c.Name]
	if before.version != c.Version {
		before = result{}
	}

	secrets, cause := l.resolve(c)
	salts := before.salts
	err := l.checkFiles(c)
	if err != nil {
		cause = err.Error()
	} else if before.version == 0 || before.cause != "" || !slices.Equal(secrets, before.secrets) {
		err = guard.Do(func() error { return l.Parse(c) })
		salts = l.saltsOf(c)
	}

	if err == nil {
		return result{version: c.Version, secrets: secrets, salts: salts, needsRestart: before.needsRestart}
	}

	if cause != before.cause {
		l.Log.Warn("this node cannot load the configuration of a connector; it keeps trying", "connector", c.Name, "error", err)
	}
	return result{version: c.Version, cause: cause, needsRestart: true}
}

// resolve returns the values of the properties with references, and the cause to report if the configuration cannot be parsed.
func (l *loader) resolve(c cluster.Connector) (secrets []string, likelyCause string) {
	var missing []string
	inputs := []string{"this node's settings"}
	for _, key := range slices.Sorted(maps.Keys(c.Config)) {
		if !config.HasReference(c.Config[key]) {
			continue
		}

		value, err := l.Defaults.Secrets.Resolve(c.Config[key])
		if err != nil {
			missing = append(missing, err.Error())
			continue
		}
		secrets = append(secrets, value)
		inputs = append(inputs, props.SecretReferencesIn(c.Config[key])...)
	}

	if len(missing) > 0 {
		return secrets, strings.Join(missing, "; ")
	}
	return secrets, "it is invalid with " + strings.Join(inputs, " and ") + ", as the node's log explains"
}

// checkFiles returns an error without secrets if a certificate, a key or a schema is missing.
func (l *loader) checkFiles(c cluster.Connector) error {
	for _, key := range slices.Sorted(maps.Keys(c.Config)) {
		if !strings.Contains(c.Config[key], "/") || !fileProperty.MatchString(key) { // A value may also be a keyword, such as "system".
			continue
		}

		path, _ := l.Defaults.Secrets.Resolve(c.Config[key]) // If that fails, the file is missing, too.
		if _, err := os.Stat(strings.TrimSpace(path)); err != nil {
			return fmt.Errorf("the file %s in %s cannot be read on node %s", config.Hide(key, c.Config[key]), key, l.Cluster.NodeID())
		}
	}

	return nil
}

// restartRecovered restarts what has failed while this node could not load its connector, once it can.
func (l *loader) restartRecovered(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()

	for name, r := range l.results {
		if r.cause != "" || !r.needsRestart {
			continue
		}
		if err := l.restartFailed(ctx, name); err != nil {
			l.Log.Warn("cannot restart a connector whose configuration loads again; trying again later", "connector", name, "error", err)
			continue
		}

		l.Log.Info("this node loads the configuration of a connector again", "connector", name)
		r.needsRestart = false
		l.results[name] = r
	}
}

// restartFailed leaves the tasks of other nodes alone, and also those without an owner, which wait for an operator's decision.
func (l *loader) restartFailed(ctx context.Context, name string) error {
	status, err := l.Cluster.Status(name)
	if err != nil {
		return err
	}

	for number, task := range status.Tasks {
		if task.State != cluster.Failed || task.Node != l.Cluster.NodeID() {
			continue
		}
		if err := l.Cluster.RestartTask(ctx, name, number); err != nil {
			return err
		}
	}

	if status.State == cluster.Failed {
		_, err = l.Cluster.Restart(ctx, name, cluster.RestartOptions{OnlyFailed: true})
	}
	return err
}
