package configcheck

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

// fakeCluster has two sinks, of which "a" has one further property. Its other nodes answer what a test says.
type fakeCluster struct {
	Cluster
	key, value string

	mu     sync.Mutex
	others []cluster.Condition
}

func (*fakeCluster) NodeID() string { return "self" }

func (c *fakeCluster) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	a := map[string]string{"connector.class": "LakehouseSink", "topics": "t", c.key: c.value}
	b := map[string]string{"connector.class": "LakehouseSink", "topics": "u"}
	return []cluster.Connector{
		{Name: "a", Version: 5, Target: cluster.TargetRunning, Config: a},
		{Name: "b", Version: 7, Target: cluster.TargetRunning, Config: b},
	}, nil, nil
}

func (*fakeCluster) Status(name string) (cluster.ConnectorStatus, error) {
	return cluster.ConnectorStatus{Tasks: []cluster.TaskStatus{{ID: cluster.TaskID{Connector: name}}}}, nil
}

func (c *fakeCluster) Conditions(context.Context) []cluster.Condition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.others
}

func loads(version uint64, except ...string) cluster.Condition {
	return cluster.Condition{Fitness: cluster.Fitness{Configs: &cluster.Configs{CheckedVersion: version, Unloadable: except}}}
}

func start(t *testing.T, c *fakeCluster) *Monitor {
	secrets := config.Secrets{Lookup: func(name string) (string, bool) { return "hush", name == "SET" }}
	defaults := config.Defaults{LakeURL: "file:///lake", Secrets: secrets}
	parse := func(c cluster.Connector) error {
		_, err := config.Parse(c.Named().Config, defaults.ForTasks())
		return err
	}

	m := &Monitor{}
	expect.Error(t, m.CheckStart(), "still loading")
	go m.Run(t.Context(), Options{Cluster: c, Defaults: defaults, Parse: parse, Log: slog.New(slog.DiscardHandler)})
	synctest.Wait()
	return m
}

func TestOnlyANodeThatIsKnownToLoadTheConnectorDelaysReadiness(t *testing.T) {
	type nodes = []cluster.Condition
	for name, x := range map[string]struct {
		others nodes
		// staysReady is the readiness after a node that loads everything has appeared.
		isFit, isReady, staysReady bool
	}{
		"one loads all":           {nodes{{}, loads(7, "a"), loads(7)}, false, false, false},
		"all that are running":    {nodes{loads(7, "stopped")}, false, false, false},
		"all share the fault":     {nodes{loads(7, "a"), loads(7, "a")}, true, true, true},
		"each is missing another": {nodes{loads(7, "a"), loads(7, "b")}, false, false, false},
		"older releases":          {nodes{{}, {}}, false, true, true},
		"one is still loading":    {nodes{loads(5)}, true, true, false},
		"one does not answer":     {nodes{{Problem: "timeout"}}, true, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &fakeCluster{key: "silver.columns.mask.salt", value: "${env:SALT}", others: x.others}
			m := start(t, c)

			var f cluster.Fitness
			m.AddTo(&f)
			expect.Equal(t, f.Configs, loads(7, "a").Fitness.Configs, name)
			expect.Equal(t, f.Fit(), x.isFit, name)
			expect.Equal(t, len(f.Blocked) == 0, x.isFit, name)
			expect.Equal(t, m.CheckStart() == nil, x.isReady, name)

			c.mu.Lock()
			c.others = nodes{loads(7)}
			c.mu.Unlock()
			time.Sleep(time.Minute)
			expect.Equal(t, m.CheckStart() == nil, x.staysReady, name)
		})
	}
}

func TestTheReasonNamesTheVariableOrFileButNoSecret(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	for _, x := range []struct{ key, value, want string }{
		{"silver.columns.mask.salt", "hush${env:SALT}", "SALT is not set"},
		{"silver.columns.mask.salt", "${directory:" + missing + ":salt}", missing},
		{"commit.interval.ms", "${env:SET}", "${env:SET}"},
		{"consumer.override.ssl.truststore.location", missing, missing},
		{"value.converter.schema.file", missing, missing},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := start(t, &fakeCluster{key: x.key, value: x.value, others: []cluster.Condition{loads(7)}}).CheckStart()
			expect.Error(t, err, x.want)
			expect.Equal(t, strings.Contains(err.Error(), "hush"), false, err)
		})
	}
}

func TestOnlyASaltThatAnotherNodeIsUsingDelaysReadiness(t *testing.T) {
	type nodes = []cluster.Condition
	uses := func(connector, reference, salt string) cluster.Condition {
		props := map[string]string{"connector.class": "LakehouseSink", "name": "x", "topics": "t", config.SaltKey: salt}
		sink := expect.Must(config.Parse(props, config.Defaults{LakeURL: "file:///lake"}))
		node := loads(7)
		node.Node = "other"
		node.Fitness.Configs.Salts = map[string]string{cluster.SaltName(connector, []string{reference}): sink.SaltFingerprint()}
		return node
	}
	same, different := uses("a", "${env:SET}", "hush"), uses("a", "${env:SET}", "pepper")

	for name, x := range map[string]struct {
		others  nodes
		isReady bool
	}{
		"the same":           {nodes{same}, true},
		"a different one":    {nodes{loads(7), different}, false},
		"tables differ":      {nodes{different, same}, true},
		"no evidence":        {nodes{{}, loads(7)}, true},
		"another connector":  {nodes{uses("b", "${env:SET}", "pepper")}, true},
		"another reference":  {nodes{uses("a", "${env:OTHER}", "pepper")}, true},
		"no node is running": {nil, true},
	} {
		for _, key := range []string{config.SaltKey, config.OverrideKey("t", config.SaltKey)} {
			synctest.Test(t, func(t *testing.T) {
				c := &fakeCluster{key: key, value: "${env:SET}", others: x.others}
				m := start(t, c)
				time.Sleep(time.Hour)

				var f cluster.Fitness
				m.AddTo(&f)
				expect.Equal(t, m.CheckStart() == nil, x.isReady, name)
				expect.Equal(t, len(f.Blocked) == 0, x.isReady, name)

				c.mu.Lock()
				c.others = nodes{different}
				c.mu.Unlock()
				time.Sleep(time.Minute)
				expect.Equal(t, m.CheckStart() == nil, x.isReady, name)
			})
		}
	}
}

func TestASaltIsComparedWithTasksThatHaveOnlyJustMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{key: config.SaltKey, value: "${env:SET}", others: []cluster.Condition{loads(7)}}
		m := start(t, c)
		expect.NoError(t, m.CheckStart())

		heir := loads(7)
		heir.Node = "heir"
		heir.Fitness.Configs.Salts = map[string]string{cluster.SaltName("a", []string{"${env:SET}"}): "other"}
		c.mu.Lock()
		c.others = []cluster.Condition{heir}
		c.mu.Unlock()

		time.Sleep(10 * time.Second)
		expect.Error(t, m.CheckStart(), "another salt in ${env:SET} than node heir")
	})
}
