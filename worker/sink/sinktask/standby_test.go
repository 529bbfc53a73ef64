package sinktask_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

// follower is a node that follows the table task of another one. It takes the places of the node's coordinator and runtime.
type follower struct {
	*sinktest.Cluster
	sinktask.Host

	node    *sinktest.Node
	wanted  []cluster.Standby
	isOwner bool
}

func (f *follower) Standbys() []cluster.Standby { return f.wanted }
func (f *follower) HasTask(cluster.TaskID) bool { return f.isOwner }

// Lake is that of the Host, whose name the Cluster also has.
func (f *follower) Lake(ctx context.Context, url string) (objstore.Bucket, error) {
	return f.Host.Lake(ctx, url)
}

// followFor gives the node its present orders, and returns its indexes after some time.
func (f *follower) followFor(d time.Duration) []cluster.KeyIndex {
	f.node.Follow([]cluster.Connector{f.Connector()})
	sinktest.Pass(d)

	return f.node.KeyIndexes()
}

// withFollower runs a test in which another node has merged changes of the source tables a, b and c.
func withFollower(t *testing.T, settings string, test func(*testing.T, *follower)) {
	onNode(t, settings, func(t *testing.T, c *sinktest.Cluster, owner *sinktest.Node) {
		owner.Append("t", 0, "a1 b2")
		owner.Append("u", 0, "c3")
		startMerging(c, owner).Stop()

		n := c.NewNode("n2")
		n.Options.Parse = classes.Parse
		defer n.StopFollowing()

		f := &follower{Cluster: c, Host: n.Host, node: n, wanted: []cluster.Standby{{Task: c.TableTask()}}}
		n.Host = f
		n.Options.Ownership = f
		test(t, f)
	})
}

func TestWhichTablesAFollowerReads(t *testing.T) {
	for name, c := range map[string]struct {
		settings string
		isNext   bool
		target   cluster.TargetState
		want     string
	}{
		"a standby":                       {"", false, cluster.TargetRunning, "[s/a]"},
		"the standby of a paused sink":    {"", false, cluster.TargetPaused, "[s/a]"},
		"the next owner":                  {"", true, cluster.TargetRunning, "[bronze/t bronze/u s/a]"},
		"the next owner of a paused sink": {"", true, cluster.TargetPaused, "[]"},
		"many tables":                     {sinktest.ManyTables, false, cluster.TargetRunning, "[bronze/t bronze/u s/a s/b s/c]"},
	} {
		withFollower(t, c.settings, func(t *testing.T, f *follower) {
			f.wanted[0].Next = c.isNext
			f.SetTarget(c.target)
			expect.Equal(t, f.followFor(0), []cluster.KeyIndex{{Task: f.TableTask().ID, Following: true, Ready: true, Percent: 100}}, name)

			read := map[string]bool{}
			for _, request := range f.node.Requests.TakeRequests() {
				expect.Equal(t, request.Changes(), false, name, request.Key)
				if path, _, isLog := strings.Cut(request.Key, "/_delta_log/"); isLog {
					read[path] = true
				}
			}
			expect.Prints(t, slices.Sorted(maps.Keys(read)), c.want, name)
		})
	}
}

func TestAFollowerOutlastsAChangeOfTheLeader(t *testing.T) {
	withFollower(t, "", func(t *testing.T, f *follower) {
		f.followFor(sinktask.UnwantedFor)
		f.wanted = nil
		expect.Equal(t, len(f.followFor(time.Second)), 1)
		expect.Equal(t, f.followFor(0), nil, "no leader has named it again")
	})
}

func TestAFollowerFinishesItsStepWhenTheTaskComesToItsNode(t *testing.T) {
	withFollower(t, "", func(t *testing.T, f *follower) {
		release := f.node.Requests.Block(func(storetest.Request) bool { return true })
		f.followFor(sinktask.UnwantedFor + time.Second)
		f.isOwner = true
		expect.Equal(t, len(f.followFor(0)), 1)

		release()
		synctest.Wait()
		expect.Equal(t, f.followFor(0), nil)
	})
}
