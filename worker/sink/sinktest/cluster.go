// Package sinktest runs the tasks of a sink in memory and in simulated time. The test takes the place of the coordinator and of the
// runtime: it starts and stops each run itself. A scenario takes some milliseconds. Production code must not import it.
//
// The sink is called c, and reads the topics t and u. Settings are words of the form name=value, and an empty value removes the property.
package sinktest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sync/atomic"
)

// Without further settings, both topics have Debezium's events for the table s/a. These choose other layouts, and can be concatenated.
const (
	ManyTables   = " silver.path=s/${table} "
	Appended     = " cdc.format=append "
	ManyAppended = Appended + ManyTables + " format.append.table.field=kind "
	NoBronze     = Appended + " bronze.enabled=false "

	// Billed gives the lake the URL of object storage. It is still in memory.
	Billed = " lake.url=s3://bucket/lake "
	// RefusesEven makes a dead letter of each record with an even id.
	RefusesEven = " silver.filter=1/(int(after.id)%2)>0 "
)

const defaults = "name=c connector.class=LakehouseSink topics=t,u lake.url=mem://lake bronze.path=bronze/${topic} silver.path=s/a " +
	"commit.interval.ms=1000 cdc.format=debezium value.converter.schemas.enable=false errors.tolerance=all "

// Partitions is the number of partitions of each topic.
const Partitions = 3

// Cluster is what the nodes share. Its methods fail the test on an error.
type Cluster struct {
	T       *testing.T
	Lake    objstore.Bucket
	Notices notice.List
	Config  *config.Sink
	// IsUpgrading makes a node of the previous release a member, and MayRollBack keeps the way back to it open.
	IsUpgrading, MayRollBack atomic.Bool
	// Broker is nil until StartBroker is called.
	Broker *broker.Simulated

	settings string
	position int // of the last change event

	mu          sync.Mutex
	connector   cluster.Connector
	assignments []cluster.Assignment
	epoch       uint64
}

// Simulate runs a test in simulated time, with a sink that has some settings.
func Simulate(t *testing.T, settings string, test func(*Cluster)) {
	t.Helper()

	synctest.Test(t, func(t *testing.T) {
		c := &Cluster{T: t, settings: settings, connector: cluster.Connector{Name: "c", Target: cluster.TargetRunning}}
		c.Configure("")
		c.Lake = storetest.Wrap(mem.New("lake")).WithURL(c.Config.LakeURL)
		test(c)
	})
}

// Pass lets simulated time pass, and returns when the tasks have done all that they can until then.
func Pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Patch converts settings to a patch.
func Patch(settings string) apitypes.ConfigPatch {
	patch := apitypes.ConfigPatch{}
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		patch[name] = &value
		if value == "" {
			patch[name] = nil
		}
	}
	return patch
}

// Must ends the test if there is an error.
func (c *Cluster) Must(err error) {
	c.T.Helper()
	expect.NoError(c.T, err)
}

// Configure stores a new version of the sink, which has the settings of Simulate and some more. It restarts no run.
func (c *Cluster) Configure(settings string) {
	c.T.Helper()

	props := apitypes.Patched(map[string]string{}, Patch(defaults+c.settings+" "+settings))
	cfg, err := config.Parse(props, config.Defaults{})
	c.Must(err)
	c.Config = cfg

	c.mu.Lock()
	defer c.mu.Unlock()
	c.connector.Config = props
	c.connector.Version++
}

// SetTarget pauses, stops or resumes the sink. It ends no run.
func (c *Cluster) SetTarget(target cluster.TargetState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connector.Target = target
}

// Connector returns the newest version of the sink.
func (c *Cluster) Connector() cluster.Connector {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connector
}

// Assignments returns the tasks that have a Run.
func (c *Cluster) Assignments() []cluster.Assignment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.assignments)
}

// Patch implements cluster.Coordinator. No task of a sink calls it.
func (c *Cluster) Patch(context.Context, string, map[string]*string) (cluster.Connector, error) {
	return cluster.Connector{}, errors.ErrUnsupported
}

// SplitTopic implements cluster.Coordinator. The simulated sink has a silver.path, so its tasks do not call it.
func (*Cluster) SplitTopic(context.Context, string, string) error { return errors.ErrUnsupported }

// Owned implements cluster.Coordinator.
func (c *Cluster) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	return c.Connectors(), c.Assignments(), nil
}

// Connectors returns the sink.
func (c *Cluster) Connectors() []cluster.Connector { return []cluster.Connector{c.Connector()} }

// Standbys names none.
func (*Cluster) Standbys() []cluster.Standby { return nil }

// Members lists none.
func (*Cluster) Members() []cluster.Member { return nil }

// ReleaseAll does nothing, since a task is released when its Run ends.
func (*Cluster) ReleaseAll(context.Context, map[cluster.TaskID]uint64) error { return nil }

// Status reports all assigned tasks as running.
func (c *Cluster) Status(string) (status cluster.ConnectorStatus, _ error) {
	for _, a := range c.Assignments() {
		status.Tasks = append(status.Tasks, cluster.TaskStatus{ID: a.Task.ID, State: cluster.Running})
	}
	return status, nil
}

// Topics returns the topics of the sink.
func (*Cluster) Topics(string) []cluster.Topic {
	return []cluster.Topic{{Name: "t", Partitions: Partitions}, {Name: "u", Partitions: Partitions}}
}

// ClusterID returns the id that fences contain.
func (*Cluster) ClusterID() string { return "cluster" }

// UsedVersion implements cluster.Coordinator. Usually this release has founded the cluster.
func (c *Cluster) UsedVersion() uint32 {
	if c.MayRollBack.Load() {
		return cluster.NextVersion - 1
	}
	return cluster.NextVersion
}

// CanRequire implements cluster.Coordinator.
func (c *Cluster) CanRequire(uint32) bool { return !c.IsUpgrading.Load() }

// Require implements cluster.Coordinator.
func (*Cluster) Require(context.Context, uint32) error { return nil }

// assign gives a node a task until release is called.
func (c *Cluster) assign(node string, task cluster.Task) (epoch uint64, release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.epoch++
	c.assignments = append(c.assignments, cluster.Assignment{Task: task, Node: node, Epoch: c.epoch})

	return c.epoch, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.assignments = slices.DeleteFunc(c.assignments, func(a cluster.Assignment) bool { return a.Epoch == epoch })
	}
}

// TableTask returns the task of the tables that the topic t feeds.
func (c *Cluster) TableTask() cluster.Task {
	path := c.Config.SilverTable("t")
	topics := slices.DeleteFunc(slices.Clone(c.Config.Topics), func(topic string) bool { return c.Config.SilverTable(topic) != path })
	return cluster.Task{ID: cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: path}, Topics: topics}
}

// PartitionTask returns the task that reads some partitions.
func PartitionTask(topic string, partitions ...int32) cluster.Task {
	id := cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: topic, Group: partitions[0]}
	return cluster.Task{ID: id, Partitions: partitions}
}

// Notice returns the open notice of a kind about a table, or the zero value.
func (c *Cluster) Notice(kind, table string) notice.Notice {
	for _, n := range c.Notices.All() {
		if n.Kind == kind && n.Table == table {
			return n
		}
	}
	return notice.Notice{}
}

// WantNotices checks all open notices, which are sorted words of the form KIND:TABLE.
func (c *Cluster) WantNotices(want string) {
	c.T.Helper()

	var words []string
	for _, n := range c.Notices.All() {
		words = append(words, n.Kind+":"+n.Table)
	}
	slices.Sort(words)
	expect.Equal(c.T, strings.Join(words, " "), want, c.Notices.All())
}
