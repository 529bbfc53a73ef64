package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/coordinator/internal/votes"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// form makes this node part of a cluster: the one that it belonged to before, that of the seeds, or a new one.
//
// A new cluster is formed by the seed with the smallest address among those that answer. A majority of the seeds,
// including itself, must belong to no cluster and consent. Each node consents to one candidate and writes that down, so
// two clusters cannot form, in whatever order the nodes start. The others find the cluster and join it. If the lake knows
// an earlier cluster of these nodes, a majority is not enough: all seeds must be empty.
func (c *Coordinator) form(ctx context.Context) error {
	// A node abstains from elections while its data cannot be trusted: it is empty, it has not finished joining, or it has the only vote and
	// may have been restored from a backup.
	if !c.node.Abstains() {
		return c.rejoin(ctx)
	}

	enter := c.joinOrFound
	if c.node.Held() {
		enter = c.confirmSoleVote
	}
	if err := enter(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	if err := c.joining.end(); err != nil {
		return err
	}

	c.awaited.Store(nil)
	c.node.Vote()
	select {
	case <-c.ready:
	case <-time.After(c.timing.Lease):
	case <-ctx.Done():
		return nil
	}

	return c.rejoin(ctx)
}

// joinOrFound returns once a node without data has been admitted to a cluster or has formed one, or when ctx ends.
func (c *Coordinator) joinOrFound(ctx context.Context) error {
	if err := c.joining.begin(); err != nil {
		return err
	}

	for {
		done, wait, err := c.formStep(ctx)
		if done || err != nil {
			return err
		}
		c.awaited.Store(&wait)
		c.waitFor(wait)
		if !delay.Sleep(ctx, max(c.timing.Heartbeat/2, 10*time.Millisecond)) {
			return nil
		}
	}
}

// askTimeout limits a question to a seed or to the lake.
const askTimeout = 2 * time.Second

// seed is the answer of a node about itself.
type seed struct {
	address string
	self    bool
	status  *peerv1.StatusResponse
	err     error
}

// formStep asks the seeds once and takes the next step.
func (c *Coordinator) formStep(ctx context.Context) (done bool, wait string, err error) {
	seeds := c.askSeeds(ctx, c.opts.Join)
	var silent, empty []string
	var clusterID string
	for _, s := range seeds {
		switch {
		case s.err != nil:
			silent = append(silent, fmt.Sprintf("%s (%v)", s.address, rootCause(s.err)))
			continue
		case !s.self && s.status.GetNodeId() == c.opts.NodeID:
			return false, "", cluster.Errorf(cluster.ErrConflict, "the node at %s has the same node.id, %s, as this one: give each node its own",
				s.address, c.opts.NodeID)
		case s.status.GetFormed():
			if id := s.status.GetClusterId(); id != "" {
				if clusterID != "" && clusterID != id {
					return false, "", cluster.Errorf(cluster.ErrConflict,
						"the seeds in cluster.join belong to different clusters, %s and %s: list the nodes of only one cluster", clusterID, id)
				}
				clusterID = id
			}
		default:
			empty = append(empty, s.address)
		}
	}

	if agreeing, others := c.compareClocks(c.opts.NodeID, c.opts.Now(), seeds); agreeing <= len(others) {
		apart := fmt.Sprintf("the clocks of this node and of %s are %s apart (at most %s is allowed): synchronize them, with NTP if possible",
			others[0].address, c.skew(others[0].status.GetUnixMs()).Round(time.Second), c.timing.ClockSkew)
		if agreeing+len(silent) > len(others) {
			return false, "more seeds to answer, since " + apart, nil
		}
		return false, "", cluster.Errorf(cluster.ErrConflict, "%s", apart)
	}

	// An existing cluster always comes first, even one that has no leader now. Founding another beside it would give tables two owners.
	if joined, wait, err := c.joinAny(ctx, seeds); joined || wait != "" || err != nil {
		return joined, wait, err
	}
	if need := votes.Founders(len(seeds), false); len(empty) < need {
		return false, fmt.Sprintf("a majority of the seeds (%d of %d); no answer from %s", need, len(seeds), strings.Join(silent, ", ")), nil
	}

	// Empty seeds do not prove that there is no cluster: they may have lost their disks, or its nodes may not be seeds. The lake knows.
	past := c.recall(ctx, seeds)
	if joined, wait, err := c.joinAny(ctx, past.survivors); joined || wait != "" || err != nil {
		return joined, wait, err
	}
	if len(c.opts.Join) == 0 {
		c.setStage("forming a cluster of one")
		return true, "", c.node.Bootstrap()
	}

	need := votes.Founders(len(seeds), past.doubt != "")
	if len(empty) < need {
		return false, fmt.Sprintf("all seeds, since %s; no answer from %s. Start them, or take those that are lost for good out of cluster.join",
			past.doubt, strings.Join(silent, ", ")), nil
	}

	// seeds are sorted: the first empty one is the candidate.
	for _, s := range seeds {
		if s.err == nil && !s.status.GetFormed() {
			if !s.self {
				return false, "the node at " + s.address + " to form the cluster", nil
			}
			return c.stand(ctx, seeds, need)
		}
	}
	return false, "the seeds", nil
}

// joinAny joins the cluster of the first seed that has one with a leader. If no seed has a cluster, there is nothing to wait for.
func (c *Coordinator) joinAny(ctx context.Context, seeds []seed) (joined bool, wait string, err error) {
	for _, s := range seeds {
		if s.err != nil || !s.status.GetFormed() {
			continue
		}
		address := s.status.GetLeaderAddress()
		if address == "" || s.status.GetLeaderId() == s.status.GetNodeId() {
			address = s.address
		}

		joined, wait, err = c.join(ctx, address, true)
		if joined || err != nil {
			break
		}
	}

	return joined, wait, err
}

// stand asks the empty seeds for their consent and forms the cluster if a majority agrees.
func (c *Coordinator) stand(ctx context.Context, seeds []seed, need int) (done bool, wait string, err error) {
	if ok, other, err := c.vote.grant(c.opts.NodeID); err != nil || !ok {
		return false, "the node " + other + ", which this node has voted for, to form the cluster", err
	}

	consents := 1
	refused := ""
	for _, s := range seeds {
		if s.self || s.err != nil || s.status.GetFormed() {
			continue
		}
		vctx, cancel := context.WithTimeout(ctx, time.Second)
		resp, err := c.call(vctx, s.address, &peerv1.Request{Body: &peerv1.Request_Vote{Vote: &peerv1.VoteRequest{
			CandidateId:          c.opts.NodeID,
			CandidateIncarnation: c.incarnation,
		}}})

		cancel()
		switch {
		case err == nil && resp.GetVote().GetGranted():
			consents++
		case err == nil && resp.GetCode() == "":
			refused = resp.GetVote().GetVotedFor()
		}
	}

	if consents >= need {
		c.log.Info("forming the cluster", "votes", consents, "seeds", len(seeds))
		if err := c.node.Bootstrap(); err != nil {
			return false, "", err
		}
		return true, "", nil
	}

	// Too few: withdraw the consents, so that another candidate can have them.
	for _, s := range seeds {
		if s.self || s.err != nil {
			continue
		}

		vctx, cancel := context.WithTimeout(ctx, time.Second)
		_, _ = c.call(vctx, s.address, &peerv1.Request{Body: &peerv1.Request_Vote{Vote: &peerv1.VoteRequest{
			CandidateId:          c.opts.NodeID,
			CandidateIncarnation: c.incarnation,
			Withdraw:             true,
		}}}) // a node that misses this grants the same candidate again
		cancel()
	}

	if err := c.vote.withdraw(c.opts.NodeID); err != nil {
		return false, "", err
	}
	if refused != "" {
		return false, "the votes of more seeds: some have voted for " + refused, nil
	}
	return false, fmt.Sprintf("the votes of %d of %d seeds (%d so far)", need, len(seeds), consents), nil
}

// askSeeds asks nodes concurrently who they are. This node is one of them, whether it is listed or not. The result
// is sorted by address and has each node once.
func (c *Coordinator) askSeeds(ctx context.Context, addrs []string) []seed {
	addrs = slices.Clone(addrs)
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	out := make([]seed, len(addrs))
	ch := make(chan int)
	for i, a := range addrs {
		go func() {
			out[i] = c.askSeed(ctx, a)
			ch <- i
		}()
	}

	for range addrs {
		<-ch
	}

	seen := map[string]bool{}
	self := false
	out = slices.DeleteFunc(out, func(s seed) bool {
		if s.err != nil {
			return false
		}
		// A node may be listed under several addresses. Counted twice, it could make a majority that does not exist.
		dup := seen[s.status.GetIncarnation()]
		seen[s.status.GetIncarnation()] = true
		self = self || s.self
		return dup
	})
	if !self {
		out = append(out, seed{address: c.opts.PeerAdvertised, self: true, status: c.serveStatus().GetStatus()})
	}

	slices.SortFunc(out, func(a, b seed) int { return strings.Compare(a.address, b.address) })
	return out
}

func (c *Coordinator) askSeed(ctx context.Context, addr string) seed {
	if addr == c.opts.PeerAdvertised {
		return seed{address: addr, self: true, status: c.serveStatus().GetStatus()}
	}
	status, err := c.askStatus(ctx, addr)
	return seed{address: addr, status: status, err: err, self: status.GetIncarnation() == c.incarnation}
}

func (c *Coordinator) askStatus(ctx context.Context, addr string) (*peerv1.StatusResponse, error) {
	actx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	resp, err := c.call(actx, addr, &peerv1.Request{Body: &peerv1.Request_Status{Status: &peerv1.StatusRequest{}}})
	if err == nil && resp.GetCode() != "" {
		err = errors.New(resp.GetMessage())
	}
	return resp.GetStatus(), err
}

// join asks the node at addr, or the leader that it names, to admit this node. An error means that waiting does not
// help.
func (c *Coordinator) join(ctx context.Context, addr string, empty bool) (joined bool, wait string, err error) {
	for range 3 { // enough to follow a redirect or two; the caller tries again
		jctx, cancel := context.WithTimeout(ctx, c.timing.Write)
		resp, err := c.call(jctx, addr, &peerv1.Request{Body: &peerv1.Request_Join{Join: &peerv1.JoinRequest{
			NodeId:      c.opts.NodeID,
			Incarnation: c.incarnation,
			PeerAddress: c.opts.PeerAdvertised,
			RestAddress: c.opts.RESTAdvertised,
			Versions:    c.versions(),
			UnixMs:      c.opts.Now().UnixMilli(),
			ClusterId:   c.ClusterID(),
			Empty:       empty,
		}}})

		cancel()
		if err != nil {
			return false, fmt.Sprintf("the cluster of %s (%v)", addr, rootCause(err)), nil
		}

		switch resp.GetCode() {
		case "":
			// With less than the log that it may once have had, it could help a node with an outdated configuration to a majority.
			if c.node.Abstains() && !c.catchUp(ctx, resp.GetJoin().GetIndex()) {
				return false, "the log of the cluster of " + addr, nil
			}
			return true, "", nil
		case codeNotLeader:
			if resp.GetLeaderAddress() == "" {
				return false, "a leader in the cluster of " + addr + ". If most of its nodes have permanently lost their data.dir, follow " +
					cluster.LostMajorityRunbook, nil
			}
			addr = resp.GetLeaderAddress()
		case codeWrongCluster, codeClock, codeDuplicate, "too_new":
			kind := "conflict"
			if resp.GetCode() == "too_new" {
				kind = resp.GetCode()
			}
			return false, "", fmt.Errorf("join the cluster: %w", state.FromCode(kind, resp.GetMessage()))
		default:
			return false, fmt.Sprintf("the cluster of %s (%s)", addr, resp.GetMessage()), nil
		}
	}

	return false, "a leader that stays", nil
}

// catchUp waits for the log up to index, and reports whether it has arrived in time.
func (c *Coordinator) catchUp(ctx context.Context, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, c.timing.Write)
	defer cancel()
	for c.node.AppliedIndex() < index {
		if !delay.Sleep(ctx, 5*time.Millisecond) {
			return false
		}
	}
	return true
}

// compareClocks returns how many nodes agree with the clock of a node, including that node, and the answers of those that do not.
func (c *Coordinator) compareClocks(node string, clock time.Time, answers []seed) (agreeing int, others []seed) {
	agreeing = 1
	for _, s := range answers {
		switch ms := s.status.GetUnixMs(); {
		case s.err != nil, s.status.GetNodeId() == node:
		case ms != 0 && clock.Sub(time.UnixMilli(ms)).Abs() > c.timing.ClockSkew:
			others = append(others, s)
		default:
			agreeing++
		}
	}

	return agreeing, others
}

// mostMembersAgree reports whether the clock of a joining node is right, although it differs from the leader's.
func (c *Coordinator) mostMembersAgree(ctx context.Context, req *peerv1.JoinRequest) bool {
	var addresses []string
	for _, s := range c.node.Servers() {
		addresses = append(addresses, s.Address)
	}

	agreeing, others := c.compareClocks(req.GetNodeId(), time.UnixMilli(req.GetUnixMs()), c.askSeeds(ctx, addresses))
	return agreeing > len(others)
}

// skew is how far another clock is off this node's.
func (c *Coordinator) skew(unixMS int64) time.Duration {
	return c.opts.Now().Sub(time.UnixMilli(unixMS)).Abs()
}

func (c *Coordinator) skewed(unixMS int64) bool {
	return unixMS != 0 && c.skew(unixMS) > c.timing.ClockSkew
}

// rootCause returns the innermost error, which says what went wrong and not where.
func rootCause(err error) error {
	for {
		next := errors.Unwrap(err)
		if next == nil {
			return err
		}
		err = next
	}
}
