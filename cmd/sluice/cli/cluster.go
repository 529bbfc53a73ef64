package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
)

// condition is what a node reports about itself.
type condition struct {
	Node           string     `json:"node"`
	Problem        string     `json:"problem,omitempty"`
	AppliedIndex   uint64     `json:"applied_index"`
	Term           uint64     `json:"term"`
	HoldsLease     bool       `json:"holds_lease"`
	LeasesLost     int64      `json:"leases_lost"`
	LeaseLostMs    int64      `json:"lease_lost_ms"`
	RefusedCommits int64      `json:"refused_commits"`
	ClockAheadMs   int64      `json:"clock_ahead_ms"`
	Binary         string     `json:"binary"`
	CommandVersion uint32     `json:"command_version"`
	PeerVersion    uint32     `json:"peer_version"`
	SnapshotFormat uint32     `json:"snapshot_format"`
	Indexes        []keyIndex `json:"indexes,omitempty"`

	Zone    string          `json:"zone,omitempty"`
	Fitness cluster.Fitness `json:"fitness,omitzero"`
	Usage   cluster.Usage   `json:"usage,omitzero"`

	DiskProblem string `json:"disk_problem,omitempty"`
	Empty       bool   `json:"empty,omitempty"`
}

// keyIndex is the index that a node has for a task of another.
type keyIndex struct {
	Task      string `json:"task"`
	Table     string `json:"table"`
	Following bool   `json:"following"`
	Ready     bool   `json:"ready"`
	Percent   int    `json:"percent"`
	Problem   string `json:"problem,omitempty"`
}

// follows says how far a node is with the tables that it follows.
func (c condition) follows() (warming []string, ready string) {
	var tables []string
	failing := 0
	for _, x := range c.Indexes {
		switch {
		case x.Problem != "":
			failing++
			if failing == 1 {
				warming = append(warming, fmt.Sprintf("cannot follow %s: %.200s", x.Table, x.Problem))
			}
		case x.Ready:
			tables = append(tables, x.Table)
		case x.Following:
			warming = append(warming, fmt.Sprintf("is reading the keys of %s: %d %%", x.Table, x.Percent/10*10))
		}
	}

	if more := max(len(warming)-2, 0) + max(failing-1, 0); more > 0 {
		warming = append(warming[:min(len(warming), 2)], fmt.Sprintf("is not ready for %d more", more))
	}
	if len(tables) > 3 {
		tables = []string{fmt.Sprintf("%d tables", len(tables))}
	}
	if len(tables) > 0 {
		ready = "is ready to take over " + strings.Join(tables, ", ")
	}
	return warming, ready
}

// warming returns what the nodes do to become ready for tables, or "" if that is not known.
func (r *restClient) warming(ctx context.Context) (text string) {
	var st struct {
		Conditions []condition `json:"conditions"`
	}
	_, _ = r.do(ctx, "GET", "/sluice/v1/cluster", nil, &st) // the drain goes on without it

	for _, c := range st.Conditions {
		lines, _ := c.follows()
		for _, line := range lines {
			text += "; " + c.Node + " " + line
		}
	}

	return text
}

// remarks returns what an operator should know about the node; there are none for a healthy one.
func (c condition) remarks(now time.Time) []string {
	if c.Problem != "" {
		return []string{"does not answer: " + c.Problem}
	}

	if c.Empty {
		return []string{"has an empty data.dir, and waits for a leader to admit it"}
	}

	var out []string
	if c.DiskProblem != "" {
		out = append(out, c.DiskProblem)
	}
	if !c.Fitness.Fit() {
		out = append(out, c.Fitness.Problem())
	}
	if !c.HoldsLease {
		out = append(out, "has no contact with the leader and starts no tasks")
	}

	if c.LeasesLost > 0 {
		out = append(out, fmt.Sprintf("has lost contact with the leader %s since it started, most recently %s ago",
			plural(int(c.LeasesLost), "time"), now.Sub(time.UnixMilli(c.LeaseLostMs)).Round(time.Second)))
	}
	if c.RefusedCommits > 0 {
		out = append(out, fmt.Sprintf("%d of its commits were rejected because other nodes had taken over its tasks", c.RefusedCommits))
	}
	if d := time.Duration(c.ClockAheadMs) * time.Millisecond; d.Abs() > clockRemark {
		out = append(out, fmt.Sprintf("its clock differs by %s from that of the queried node", d.Abs().Round(100*time.Millisecond)))
	}
	return out
}

// clockRemark is the difference between two clocks from which the status mentions it. Requests also take time.
const clockRemark = 2 * time.Second

func roleOf(m apitypes.Member) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	}
	return "follower"
}

func memberState(m apitypes.Member) string {
	switch {
	case !m.Alive:
		return "dead"
	case m.Draining:
		return "draining"
	}
	return "alive"
}

func (a *app) clusterCommand() *cobra.Command {
	c := &cobra.Command{Use: "cluster", Short: "Inspect and manage the cluster"}
	client := a.restFlag(c)
	c.AddCommand(a.clusterStatus(client), a.clusterMembers(client), a.clusterDrain(client),
		a.clusterDo(client, "undrain NODE", "Allow a drained node to run tasks again", cobra.ExactArgs(1), func(args []string) (string, string) {
			return "DELETE", "/sluice/v1/cluster/members/" + url.PathEscape(args[0]) + "/drain"
		}),
		a.clusterDo(client, "remove NODE", "Remove a node from the cluster", cobra.ExactArgs(1),
			func(args []string) (string, string) {
				return "DELETE", "/sluice/v1/cluster/members/" + url.PathEscape(args[0])
			}),
		a.clusterDo(client, "transfer-leader [NODE]", "Hand leadership to a node, or to the most current one", cobra.MaximumNArgs(1),
			func(args []string) (string, string) {
				path := "/sluice/v1/cluster/leader"
				if len(args) > 0 {
					path += "/" + url.PathEscape(args[0])
				}
				return "PUT", path
			}),
		a.clusterSnapshot(client), a.clusterRestoreCommand(client), a.clusterRecover(), a.clusterAdopt(client),
		a.clusterAcceptLakeCommand(client))
	return c
}

func (a *app) clusterStatus(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:     "status",
		Short:   "Show the state of the cluster",
		Args:    cobra.NoArgs,
		Example: "  sluice cluster status",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			var st struct {
				ClusterID  string            `json:"cluster_id"`
				Node       string            `json:"node"`
				Leader     string            `json:"leader"`
				Members    []apitypes.Member `json:"members"`
				Connectors int               `json:"connectors"`
				Conditions []condition       `json:"conditions"`
				Remark     string            `json:"remark,omitempty"`
				Problems   []string          `json:"problems,omitempty"`
				MayFail    int               `json:"may_fail"`
				outage
			}
			if _, err := r.do(cmd.Context(), "GET", "/sluice/v1/cluster", nil, &st); err != nil {
				return err
			}

			st.outage = outageOf(st.Node, st.Leader, st.Members, st.Conditions)
			if st.explainsAll {
				st.Problems = nil
			}
			if st.Problem == "" {
				st.MayFail = spareVoters(st.Members, st.Conditions)
			}
			if a.output == "json" {
				return a.json(st)
			}

			voters := 0
			for _, m := range st.Members {
				if m.Voter {
					voters++
				}
			}

			leader := st.Leader
			if leader == "" {
				leader = "none"
			}
			nodes := fmt.Sprintf("%s, %d voters", countNodes(st.Members, st.Conditions, st.outage), voters)

			rows := [][]string{
				{"cluster", st.ClusterID}, {"leader", leader}, {"asked", st.Node},
				{"nodes", nodes}, {"may fail", describeSpare(st.MayFail, len(st.Members))},
				{"connectors", strconv.Itoa(st.Connectors)},
			}
			if st.Problem != "" {
				rows = append(rows, []string{"problem", st.Problem}, []string{"fix", st.Fix})
			}

			for _, p := range st.Problems {
				rows = append(rows, []string{"problem", p})
			}
			if stuck := stuckConnectors(cmd.Context(), r); len(stuck) > 0 {
				rows = append(rows, []string{"problem", "tasks of " + someOf(stuck) + " are stalled or have failed; `sluice status` shows why"})
			}

			for _, m := range st.Members {
				if m.Alive && m.Draining {
					rows = append(rows, []string{"node " + m.ID, "is drained, and gets no tasks until `sluice cluster undrain " + m.ID + "`"})
				}
			}

			for _, c := range st.Conditions {
				lines, ready := c.follows()
				if ready != "" {
					lines = append(lines, ready)
				}
				for _, text := range append(c.remarks(time.Now()), lines...) {
					rows = append(rows, []string{"node " + c.Node, text})
				}
			}

			if st.Remark != "" {
				rows = append(rows, []string{"node " + st.Node, "is open: " + st.Remark})
			}
			if err := a.columns(nil, rows); err != nil {
				return err
			}
			return a.printLoad(st.Conditions)
		},
	}
}

// stuckConnectors returns the names of the connectors that are stalled or have failed. A fault that all nodes share shows only there.
func stuckConnectors(ctx context.Context, r *restClient) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	all, _ := overviews(ctx, r) // The nodes are worth showing even if the connectors are not known.
	for _, c := range all {
		if cluster.ParseHealth(c.Health) >= cluster.HealthStalled {
			names = append(names, c.Name)
		}
	}
	return names
}

func (r *restClient) members(ctx context.Context) ([]apitypes.Member, error) {
	var ms []apitypes.Member
	_, err := r.do(ctx, "GET", "/sluice/v1/cluster/members", nil, &ms)
	return ms, err
}

func (a *app) clusterMembers(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:     "members",
		Short:   "List the nodes",
		Args:    cobra.NoArgs,
		Example: "  sluice cluster members",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			ms, err := r.members(cmd.Context())
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(ms)
			}

			var rows [][]string
			for _, m := range ms {
				rows = append(rows, []string{m.ID, roleOf(m), stateAmong(m, ms), strconv.Itoa(m.Tasks), m.RESTAddress, m.PeerAddress, m.Version})
			}
			return a.columns([]string{"NODE", "ROLE", "STATE", "TASKS", "REST", "PEER", "VERSION"}, rows)
		},
	}
}

// self is the node that is asked.
func (r *restClient) self(ctx context.Context) (string, error) {
	var st struct {
		Node string `json:"node"`
	}
	_, err := r.do(ctx, "GET", "/sluice/v1/cluster", nil, &st)
	return st.Node, err
}

func (a *app) clusterDrain(client clientFunc) *cobra.Command {
	var wait time.Duration
	var restart bool
	c := &cobra.Command{
		Use:     "drain [NODE]",
		Short:   "Move all of a node's tasks to other nodes",
		Args:    cobra.MaximumNArgs(1),
		Example: "  sluice cluster drain lake-2 --until-restart",
		Long: "Move all of a node's tasks to other nodes, and wait until they have moved. NODE defaults to the node at --url.\n" +
			"The node receives no tasks until you run `undrain` or, with --until-restart, until it restarts.\n" +
			"A table moves once its next owner has loaded its keys. Until then, the current owner keeps merging changes into it.",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			var node string

			if len(args) > 0 && args[0] == "" { // probably an unset variable in a script, which must not select the node at --url
				return usagef("NODE is empty; `sluice cluster members` lists the nodes")
			} else if len(args) > 0 {
				node = args[0]
			} else {
				node, err = r.self(ctx)
				if err != nil {
					return err
				}
			}

			if wait > 0 {
				if err := r.canDrain(ctx, node); err != nil {
					return err
				}
			}

			path := "/sluice/v1/cluster/members/" + url.PathEscape(node) + "/drain"
			if restart {
				path += "?until=restart"
			}
			if _, err := r.do(ctx, "PUT", path, nil, nil); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, wait)
			defer cancel()

			began := time.Now()
			for said := ""; wait > 0; {
				ms, err := r.members(cmd.Context())
				if err != nil {
					return err
				}

				now := 0
				for _, m := range ms {
					if m.ID == node {
						now = m.Tasks
					}
				}

				if now == 0 {
					break
				}
				if restart && !hasHeir(ms, node) { // all nodes are stopping
					return noHeirError(node)
				}

				if a.output == "text" {
					line := fmt.Sprintf("%d tasks left", now)
					if time.Since(began) > time.Second {
						line += r.warming(ctx)
					}
					if line != said {
						fmt.Fprintln(a.Out, line)
					}
					said = line
				}

				if !delay.Sleep(ctx, 200*time.Millisecond) {
					return fmt.Errorf("%s still has %d tasks after %s; it continues to hand them over; `sluice cluster undrain %s` cancels that",
						node, now, time.Since(began).Round(time.Second), node)
				}
			}

			if a.output == "json" {
				return a.json(map[string]string{"node": node, "done": "drain"})
			}
			if wait <= 0 {
				_, err = fmt.Fprintf(a.Out, "%s is handing over its tasks; `sluice cluster members` shows how many remain\n", node)
				return err
			}
			_, err = fmt.Fprintf(a.Out, "%s is drained; it can be stopped\n", node)
			return err
		},
	}

	c.Flags().BoolVar(&restart, "until-restart", false, "allow the node to run tasks again after it restarts")
	c.Flags().DurationVar(&wait, "wait", 2*time.Minute, "how long to wait; 0: do not wait")
	return c
}

// canDrain returns an error unless another node could take the tasks, since the drain would never end.
func (r *restClient) canDrain(ctx context.Context, node string) error {
	ms, err := r.members(ctx)
	if err != nil {
		return err
	}
	known := slices.ContainsFunc(ms, func(m apitypes.Member) bool { return m.ID == node })
	if !known || hasHeir(ms, node) { // the request itself reports an unknown node
		return nil
	}
	return noHeirError(node)
}

// hasHeir reports whether another node could take the tasks of a node.
func hasHeir(members []apitypes.Member, node string) bool {
	return slices.ContainsFunc(members, func(m apitypes.Member) bool { return m.ID != node && m.Alive && !m.Draining })
}

func noHeirError(node string) error {
	return fmt.Errorf("no other node could take the tasks of %s: all are dead or draining, or there is none; with --wait 0 it is drained "+
		"as soon as one is available", node)
}

func (a *app) clusterDo(client clientFunc, use, short string, args cobra.PositionalArgs,
	request func([]string) (string, string)) *cobra.Command {
	return &cobra.Command{
		Use:     use,
		Short:   short,
		Args:    args,
		Example: "  sluice cluster " + strings.Fields(use)[0] + " lake-2",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			if len(args) > 0 && args[0] == "" {
				return usagef("NODE is empty; `sluice cluster members` lists the nodes")
			}

			method, path := request(args)
			if _, err := r.do(cmd.Context(), method, path, nil, nil); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(map[string]string{"done": cmd.Name()})
			}
			_, err = fmt.Fprintln(a.Out, "done")
			return err
		},
	}
}

func (a *app) clusterSnapshot(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:     "snapshot FILE",
		Short:   "Save connectors and their states to a file",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice cluster snapshot connectors.snapshot",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			var body json.RawMessage
			if _, err := r.do(cmd.Context(), "GET", "/sluice/v1/cluster/snapshot", nil, &body); err != nil {
				return err
			}
			if err := os.WriteFile(args[0], append(body, '\n'), 0o600); err != nil {
				return fmt.Errorf("write the snapshot: %w", err)
			}
			if a.output == "json" {
				return a.json(map[string]string{"file": args[0]})
			}

			_, err = fmt.Fprintf(a.Out, "saved to %s; it contains the connectors' configurations as submitted, so protect it like them\n", args[0])
			return err
		},
	}
}
