package node

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// plan decides which connectors are created, and validates them. It changes nothing. If resumed is set, an earlier attempt may have
// created some of the connectors and dashboards. Otherwise their names must be free.
func (a *adoption) plan(ctx context.Context, set map[string]map[string]string, resumed bool) error {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if a.saved.Connector(name) == nil {
			names := convertAll(a.saved.Connectors, func(c mirrorstate.Connector) string { return c.Name })
			return cluster.Errorf(cluster.ErrInvalid, "the mirror %s has no connector %s: choose one of %s", a.mirror, name,
				strings.Join(names, ", "))
		}
	}

	if !resumed {
		if err := a.checkNamesFree(); err != nil {
			return err
		}
	}

	for _, saved := range a.saved.Connectors {
		if _, err := a.n.coord.Connector(saved.Name); err == nil {
			continue
		}

		c, err := a.forCluster(saved, set[saved.Name])
		if err != nil {
			return err
		}
		if err := a.validate(ctx, c); err != nil {
			return err
		}
		a.connectors = append(a.connectors, c)
	}

	return nil
}

// plugin returns the class of a configuration, or nil if it is unknown.
func (a *adoption) plugin(props map[string]string) *config.Plugin {
	return a.n.connectors.Defaults.Registry.Connector(props["connector.class"])
}

func (a *adoption) checkNamesFree() error {
	for _, c := range a.saved.Connectors {
		if _, err := a.n.coord.Connector(c.Name); err == nil {
			return cluster.Errorf(cluster.ErrConflict, "the cluster and the mirror both have a connector named %s: delete the cluster's "+
				"connector with `%s`", c.Name, notice.Command("sluice", "connector", "delete", c.Name))
		}
	}

	for _, d := range a.saved.Dashboards {
		if existing, err := a.n.coord.Dashboard(d.Name); err == nil && existing.Spec != d.Spec {
			return cluster.Errorf(cluster.ErrConflict, "the cluster and the mirror have different dashboards named %s: delete the cluster's "+
				"dashboard with `%s`", d.Name, notice.Command("sluice", "dashboard", "delete", d.Name))
		}
	}
	return nil
}

// forCluster returns a saved connector with the operator's changes. If a password was not saved, the connector is stopped without it.
func (a *adoption) forCluster(saved mirrorstate.Connector, set map[string]string) (cluster.Connector, error) {
	c := saved.ForCluster().Named()
	c.Target = saved.Target
	a.keepVersionLimit(c.Config)

	for key, value := range set {
		if value == "" {
			delete(c.Config, key)
		} else {
			c.Config[key] = value
		}
	}

	missing := mirrorstate.Missing(c.Config)
	for _, key := range missing {
		// Without a password a connector fails. Without any other secret, such as a salt or a URL, it might run and do something else.
		if !strings.HasSuffix(key, ".password") || c.Config[key] != mirrorstate.NotSaved {
			return c, cluster.Errorf(cluster.ErrInvalid, "%s of connector %s had a literal secret, which the lake does not store. Set the "+
				"property again, preferably as a reference: %s", key, c.Name, a.command(c.Name, key+"=${env:VARIABLE}"))
		}
		delete(c.Config, key)
	}

	if len(missing) > 0 {
		c.Target = cluster.TargetStopped
		a.remarks = append(a.remarks, stoppedRemark(c.Name, "passwords", missing))
	}
	return c, nil
}

// command returns the command that adopts the mirror with a changed property.
func (a *adoption) command(connector, pair string) string {
	return notice.Command("sluice", "cluster", "adopt", a.mirror, connector+":"+pair)
}

// keepVersionLimit writes the mirror's default for versions.max into a configuration that has inherited it. A cluster may have no such
// default, and would remove the limit from the tables.
func (a *adoption) keepVersionLimit(props map[string]string) {
	defaults := a.n.connectors.Defaults
	plugin := a.plugin(props)
	if a.saved.VersionsMax == 0 || plugin == nil || props[config.VersionsMaxKey] != "" || config.OwnLake(props) != "" {
		return
	}
	isLimit := func(d config.Definition) bool { return d.Name == config.VersionsMaxKey }
	if slices.ContainsFunc(defaults.Registry.Definitions(plugin, defaults), isLimit) {
		props[config.VersionsMaxKey] = strconv.FormatInt(a.saved.VersionsMax, 10)
	}
}

// validate checks a connector as if those before it had been created. A source that is going to run must reach its database.
func (a *adoption) validate(ctx context.Context, c cluster.Connector) error {
	others := slices.Concat(a.n.coord.Connectors(), a.connectors)
	defaults := a.n.connectors.Defaults
	defaults.Current = c.Config // It was stored, possibly by an earlier release.
	defaults.Secrets.Reserved = func(props map[string]string, key, variable string) error {
		return checkMirrorPassword(a.n.o.Settings, others, props, key, variable)
	}
	props := map[string]*string{}
	for key, value := range c.Config {
		props[key] = &value
	}

	if c.Target == cluster.TargetRunning {
		ctx = config.WithConnections(ctx)
	}

	var problems []string
	if plugin := a.plugin(c.Config); plugin != nil {
		problems = config.Check(ctx, plugin, props, defaults, a.n.reach).Errors()
	}
	if err := a.n.connectors.Validate(ctx, c, others); err != nil && len(problems) == 0 {
		problems = []string{err.Error()}
	}
	if len(problems) == 0 {
		return nil
	}

	return cluster.Errorf(cluster.ErrInvalid, "connector %s cannot run in this cluster:\n%s\nStart the nodes with the settings that it "+
		"requires, or change a property with: %s", c.Name, strings.Join(problems, "\n"), a.command(c.Name, "KEY=VALUE"))
}
