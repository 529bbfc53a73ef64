package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
)

// status is the state of a whole cluster.
type status struct {
	// Health is the worst of the connectors' and the nodes'.
	Health     string            `json:"health"`
	URL        string            `json:"url"`
	Lake       string            `json:"lake,omitempty"`
	Nodes      []apitypes.Member `json:"nodes"`
	Problems   []string          `json:"problems"` // of the nodes, and of the cluster as a whole
	Connectors []overview        `json:"connectors"`
	// Files is nil without connectors.dir.
	Files *apitypes.Files `json:"files,omitempty"`

	// outage is set without a leader, when nobody updates which nodes are alive.
	outage     outage
	conditions []condition
}

func (s *status) worsen(health cluster.Health) {
	s.Health = max(cluster.ParseHealth(s.Health), health).String()
}

func (a *app) statusCommand() *cobra.Command {
	var watch, check bool
	c := &cobra.Command{
		Use:   "status [NAME…]",
		Short: "Show whether data is flowing: health, nodes, connectors, and what needs attention",
		Long: "Show the health of the cluster, its nodes and its connectors. If you give connector names, the command is the same as\n" +
			"`sluice connector status`. A mirror appears as one entry, and its name shows the health and the notices of all its tables.",
		Example: "  sluice status\n  sluice status --check\n  sluice status shop",
	}

	client := a.restFlag(c)
	watchFlag(c, &watch)
	c.Flags().BoolVar(&check, "check", false, "exit with status 1 unless the health is ok")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		r, err := client()
		switch {
		case err != nil:
			return err
		case watch && check:
			return errWatchAndCheck
		case len(args) > 0:
			return a.namedStatus(ctx, r, args, watch, check)
		}

		var s *status
		if a.output == "json" {
			s, err = a.askCluster(ctx, r)
			if err == nil {
				err = a.json(s)
			}
		} else {
			err = a.watched(ctx, watch, func(ctx context.Context, size live.Size) (lines []string, err error) {
				s, err = a.askCluster(ctx, r)
				if err != nil {
					return nil, err
				}
				return s.lines(size.Width), nil
			})
		}

		switch {
		case err != nil || !check:
			return err
		case s == nil:
			return context.Cause(ctx)
		case s.Health != "ok":
			return fmt.Errorf("the health is %s", s.Health)
		}
		return nil
	}
	return c
}

// firstAnswerTimeout is how long the status waits for a node to list the members. That needs no leader and no lake, so a node that takes
// longer is probably frozen.
const firstAnswerTimeout = 15 * time.Second

// askCluster collects the status.
func (a *app) askCluster(ctx context.Context, r *restClient) (*status, error) {
	var coord struct {
		Node       string            `json:"node"`
		Leader     string            `json:"leader"`
		Members    []apitypes.Member `json:"members"`
		Conditions []condition       `json:"conditions"`
		Problems   []string          `json:"problems"`
	}

	first, cancel := context.WithTimeout(ctx, firstAnswerTimeout)
	defer cancel()
	if _, err := r.do(first, "GET", "/sluice/v1/cluster", nil, &coord); err != nil {
		return nil, err
	}

	s := &status{Health: "ok", URL: r.base, Nodes: coord.Members, Problems: []string{}, conditions: coord.Conditions}
	var err error
	s.Connectors, err = overviews(ctx, r)
	if err != nil && coord.Leader == "" && len(coord.Problems) > 0 {
		return nil, fmt.Errorf("the cluster has no leader: %s", strings.Join(coord.Problems, "; "))
	}
	if err != nil {
		return nil, err
	}

	s.Files, err = askFiles(ctx, r)
	if err != nil {
		return nil, err
	}
	s.Lake, err = a.nodeLake(ctx)
	if err != nil {
		return nil, err
	}

	s.Lake = config.Hide("lake.url", s.Lake)
	s.outage = outageOf(coord.Node, coord.Leader, coord.Members, coord.Conditions)
	if s.outage.Problem != "" {
		s.Problems = append(s.Problems, s.outage.Problem+": "+s.outage.Fix)
		s.worsen(cluster.HealthStalled)
	}

	for _, c := range s.Connectors {
		s.worsen(cluster.ParseHealth(c.Health))
	}
	if s.outage.explainsAll {
		return s, nil
	}

	for _, problem := range coord.Problems {
		s.Problems = append(s.Problems, problem)
		s.worsen(cluster.HealthAttention)
	}

	for _, m := range s.Nodes {
		at := slices.IndexFunc(coord.Conditions, func(c condition) bool { return c.Node == m.ID && c.needsAttention() })
		switch {
		case !m.Alive && (at < 0 || coord.Conditions[at].DiskProblem == ""):
			s.Problems = append(s.Problems, describeDeadNode(m.ID, s.outage))
		case at >= 0:
			remark := coord.Conditions[at].remarks(time.Now())[0]
			s.Problems = append(s.Problems, "node "+m.ID+" "+strings.TrimPrefix(remark, "it "))
		default:
			continue
		}

		s.worsen(cluster.HealthAttention)
	}

	return s, nil
}

// describeDeadNode returns the problem of a dead node. Only a leader can remove a node, so that is not suggested during an outage.
func describeDeadNode(id string, o outage) string {
	text := "node " + id + " is dead or cut off: start it, or check that the nodes can connect to each other"
	if o.Problem != "" {
		return text
	}
	return text + ". If it is gone for good, run `sluice cluster remove " + id + "`"
}

// needsAttention reports whether a live node cannot run tasks. Its first remark is then the reason.
func (c condition) needsAttention() bool {
	failed := func(r cluster.Reach) bool { return r != cluster.Reachable && r != cluster.NotProbed }
	unfit := failed(c.Fitness.Kafka) || failed(c.Fitness.Lake) || c.Fitness.TasksFail
	return c.Problem != "" || c.DiskProblem != "" || !c.HoldsLease || unfit
}

func (s *status) lines(width int) []string {
	var versions, resting []string
	for _, m := range s.Nodes {
		versions = append(versions, m.Version)
	}
	slices.Sort(versions)

	for _, c := range s.Connectors {
		if c.State == "PAUSED" || c.State == "STOPPED" {
			resting = append(resting, c.Name+" is "+strings.ToLower(c.State))
		}
	}

	health := s.Health
	if len(resting) > 0 {
		health += "; " + someOf(resting)
	}

	nodes := countNodes(s.Nodes, s.conditions, s.outage) + ", version " + strings.Join(slices.Compact(versions), " and ")
	rows := [][]string{{"health", health}, {"console", s.URL}, {"nodes", nodes}}
	if s.Lake != "" {
		rows = append(rows, []string{"lake", s.Lake})
	}
	if s.Files != nil {
		rows = append(rows, []string{"files", summarizeFiles(s.Files)})
	}

	out := aligned(rows)
	for _, p := range s.Problems {
		out = append(out, live.Wrap("  "+p, "    ", width)...)
	}
	out = append(out, "")
	if s.outage.Problem != "" && len(s.Connectors) > 0 {
		out = append(out, "These are the last states that the cluster agreed on. Only the tasks of nodes that answer may still be running.")
	}
	return append(out, listLines(joinMirrors(s.Connectors), width)...)
}
