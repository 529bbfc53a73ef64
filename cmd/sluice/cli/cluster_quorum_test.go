package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestStatusWithoutLeader(t *testing.T) {
	const members = `[{"id":"n1","voter":true,"alive":true},{"id":"n2","voter":true,"alive":true},{"id":"n3","voter":true,"alive":true}]`
	for _, c := range []struct {
		name, leader, conditions string
		want                     []string
	}{
		{"healthy", "n1", `{"node":"n1","holds_lease":true},{"node":"n2","holds_lease":true},{"node":"n3","holds_lease":true}`,
			[]string{"3 of 3 alive", "!problem"}},
		{"just after a kill", "n1", `{"node":"n1","holds_lease":true},{"node":"n2","holds_lease":true},{"node":"n3","problem":"refused"}`,
			[]string{"!3 of 3", "2 of 3 answer", "n3 +does not answer"}},
		{"quorum lost", "", `{"node":"n1"},{"node":"n2","problem":"refused"},{"node":"n3","problem":"refused"}`,
			[]string{"!3 of 3", "1 of 3 answer", "quorum is lost", "a leader needs 2", "start n2, n3", "lost-majority.md"}},
		{"the lost leader is still remembered", "n2", `{"node":"n1"},{"node":"n2","problem":"refused"},{"node":"n3","problem":"refused"}`,
			[]string{"!3 of 3", "quorum is lost"}},
		{"only this node is cut off", "", `{"node":"n1"},{"node":"n2","holds_lease":true},{"node":"n3","holds_lease":true}`,
			[]string{"n1 has no contact with the leader that other nodes have", "!there is no leader", "!1 node"}},
		{"two disks lost", "", `{"node":"n1"},{"node":"n2","empty":true},{"node":"n3","empty":true}`,
			[]string{"quorum is lost: the data.dir of n2, n3 is empty", "lost-majority.md", "!election", "!until one is elected"}},
		{"one disk and one node lost", "", `{"node":"n1"},{"node":"n2","empty":true},{"node":"n3","problem":"refused"}`,
			[]string{"quorum is lost", "start n3", "lost-majority.md", "!election"}},
		{"election", "", `{"node":"n1"},{"node":"n2"},{"node":"n3","problem":"refused"}`,
			[]string{"2 of 3 answer", "!quorum is lost", "no leader", "start n3"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/sluice/v1/cluster/members" {
					fmt.Fprint(w, members)
					return
				}
				fmt.Fprintf(w, `{"node":"n1","leader":%q,"members":%s,"conditions":[%s]}`, c.leader, members, c.conditions)
			}))
			defer node.Close()

			o := &operator{t: t, env: []string{"SLUICE_URL=" + node.URL}}
			o.run(0, "cluster status", c.want...)
			if c.leader == "" {
				o.run(0, "cluster status -o json", `(?m)^  "problem": `, `(?m)^  "fix": `)
				o.run(0, "cluster members", "n2 +voter +unknown")
			}
		})
	}
}

func TestRemovingADeadNodeIsOnlySuggestedWithALeader(t *testing.T) {
	t.Parallel()

	const members = `[{"id":"a","alive":true,"voter":true},{"id":"b","voter":true},{"id":"c","alive":true,"voter":true}]`
	for leader, want := range map[string]string{"a": "cluster remove b", "": "!cluster remove"} {
		cluster := fmt.Sprintf(`{"node":"a","leader":%q,"members":%s}`, leader, members)
		n := newScriptedNode(script{
			"GET /sluice/v1/cluster":                                      {cluster},
			"GET /sluice/v1/connectors":                                   {`[]`},
			"GET /sluice/v1/connector-files":                              {`null`},
			"GET /connector-plugins/" + config.LakehouseClass + "/config": {`[]`},
		})
		wantParts(t, n.run(t, exitOK, "status"), "node b is dead", want)
	}
}

// frozenNode accepts requests and answers none.
type frozenNode struct{}

func (frozenNode) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestStatusGivesUpOnAFrozenNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &restClient{base: "http://n1:8083", http: &http.Client{Transport: frozenNode{}}}
		_, err := new(app).askCluster(t.Context(), client)
		expect.Error(t, err, "may be frozen")
	})
}

func TestStatusSaysHowManyNodesMayFail(t *testing.T) {
	// A node is a voter (v), a follower without a vote (f), or a voter that is dead (d), does not answer (s) or has a full disk (x).
	for nodes, want := range map[string]int{"v": 0, "vv": 0, "vvv": 1, "vvvf": 1, "vvvvv": 2, "vvd": 0, "vvs": 0, "vvvvx": 1, "vss": 0} {
		var members []apitypes.Member
		var conditions []condition
		for i, kind := range nodes {
			id := fmt.Sprintf("n%d", i+1)
			members = append(members, apitypes.Member{ID: id, Voter: kind != 'f', Alive: kind != 'd' && kind != 'x'})
			conditions = append(conditions, condition{
				Node:        id,
				HoldsLease:  true,
				Problem:     map[rune]string{'s': "refused"}[kind],
				DiskProblem: map[rune]string{'x': "disk is full"}[kind],
			})
		}

		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(map[string]any{"node": "n1", "leader": "n1", "members": members, "conditions": conditions})
		}))
		defer node.Close()

		o := &operator{t: t, env: []string{"SLUICE_URL=" + node.URL}}
		o.run(0, "cluster status", "may fail +"+[]string{"none", "1 node", "2 nodes"}[want])
		o.run(0, "cluster status -o json", fmt.Sprintf(`"may_fail": %d`, want))
		if nodes == "vvvvx" {
			o.run(0, "cluster status", "node n5 +disk is full")
		}
	}
}

func TestNodesAreCountedByTheirAnswersWhileTheMembersAreOutOfDate(t *testing.T) {
	t.Parallel()

	members := []apitypes.Member{{ID: "a", Alive: true}, {ID: "b", Alive: true}, {ID: "c"}}
	conditions := []condition{{Node: "a"}, {Node: "b"}, {Node: "c", Problem: "refused"}}
	expect.Equal(t, countNodes(members, conditions, outage{}), "2 of 3 alive")
	expect.Equal(t, countNodes(members, conditions, outage{Problem: "there is no leader"}), "2 of 3 answer")

	conditions[1].Problem = "refused"
	expect.Equal(t, countNodes(members, conditions, outage{}), "1 of 3 answer")
}

func TestTheStatusOfAClusterNamesTheConnectorsThatAreStuck(t *testing.T) {
	t.Parallel()

	for healths, want := range map[string]string{
		"ok attention":      "!tasks of",
		"stalled":           "problem tasks of c0 are stalled or have failed",
		"failed ok stalled": "problem tasks of c0, c2 are stalled or have failed",
	} {
		var all []overview
		for i, word := range strings.Fields(healths) {
			all = append(all, overview{Name: fmt.Sprint("c", i), Health: word})
		}

		n := newScriptedNode(script{
			"GET /sluice/v1/cluster":    {`{"leader":"a","members":[{"id":"a","alive":true,"voter":true},{"id":"b"}]}`},
			"GET /sluice/v1/connectors": {all},
		})
		wantParts(t, n.run(t, exitOK, "cluster status"), want, "1 of 2 alive, 1 voters")
	}
}

func TestEachFaultOfANodeNeedsAttention(t *testing.T) {
	t.Parallel()

	expect.Equal(t, condition{HoldsLease: true}.needsAttention(), false)
	for _, c := range []condition{
		{HoldsLease: false},
		{HoldsLease: true, Problem: "refused"},
		{HoldsLease: true, DiskProblem: "full"},
		{HoldsLease: true, Fitness: cluster.Fitness{Kafka: cluster.Partial}},
		{HoldsLease: true, Fitness: cluster.Fitness{Lake: cluster.DifferentLake}},
		{HoldsLease: true, Fitness: cluster.Fitness{TasksFail: true}},
	} {
		expect.Equal(t, c.needsAttention(), true, c)
	}
}

func TestOnlyAnotherLiveNodeThatIsNotDrainedCanTakeTasks(t *testing.T) {
	t.Parallel()

	members := []apitypes.Member{{ID: "dead"}, {ID: "live", Alive: true}, {ID: "drained", Alive: true, Draining: true}}
	expect.Equal(t, hasHeir(members, "live"), false)
	expect.Equal(t, hasHeir(members, "drained"), true)
}

func TestTheStateOfAMemberIsUnknownWithoutALeader(t *testing.T) {
	t.Parallel()

	follower := apitypes.Member{Alive: true}
	expect.Equal(t, stateAmong(follower, []apitypes.Member{follower, follower}), "unknown")
	expect.Equal(t, stateAmong(follower, []apitypes.Member{follower, {Leader: true}, follower}), "alive")
}
