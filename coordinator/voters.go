package coordinator

import (
	"context"
	"time"

	"sluice.io/sluice/coordinator/state"
)

// maxVoters limits the nodes that vote. More voters would make every write wait for more disks and protect against more
// failures than anybody needs.
const maxVoters = 5

// nearLog is how many entries a follower may lack when it gets a vote.
const nearLog = 256

// voter has the facts about a node that decide whether it votes.
type voter struct {
	id, address string
	votes       bool
	alive       bool
	stable      bool // alive long enough and near the end of the log: fit to vote
	deadFor     time.Duration
	leader      bool
}

// change is one step towards the right voters.
type change struct {
	promote, demote string
}

// nextVoter returns the next step: votes for healthy followers, up to an odd number of at most five, and no vote for
// dead nodes once there is a replacement or the rest is better off without them.
func nextVoter(all []voter, deadVoter time.Duration) (change, bool) {
	var votes, living, fit int
	for _, v := range all {
		if v.votes {
			votes++
			if v.alive {
				living++
			}
		} else if v.stable {
			fit++
		}
	}
	want := min(maxVoters, living+fit)
	if want%2 == 0 && want > 2 {
		want--
	}
	dead := -1
	for i, v := range all {
		if v.votes && !v.alive && v.deadFor >= deadVoter && (dead < 0 || v.deadFor > all[dead].deadFor) {
			dead = i
		}
	}
	// Add the new voter before removing the dead one, so that there are never fewer live votes.
	if living < want && fit > 0 && (votes < maxVoters || dead >= 0) {
		for _, v := range all {
			if !v.votes && v.stable {
				if votes >= maxVoters {
					return change{demote: all[dead].id}, living > (votes-1)/2
				}
				return change{promote: v.id}, true
			}
		}
	}
	if dead >= 0 && living >= 3 && votes > living {
		return change{demote: all[dead].id}, true
	}
	return change{}, false
}

// voters takes one step towards the right set of voters in each round.
func (l *leadership) voters(ctx context.Context) error {
	if time.Since(l.voted) < l.c.timing.Heartbeat {
		return nil
	}
	l.voted = time.Now()
	members := map[string]state.Member{}
	for _, m := range view(l.c.m, (*state.State).Members) {
		members[m.ID] = m
	}
	commit := l.c.node.CommitIndex()
	var all []voter
	for _, s := range l.c.node.Servers() {
		v := voter{id: s.ID, address: s.Address, votes: s.Voter, leader: s.ID == l.c.opts.NodeID}
		m, ok := members[s.ID]
		if ok {
			j := l.pulses.judge(ctx, m)
			v.alive = m.Alive && j.alive
			v.deadFor = j.silent
			fit := j.request != nil && time.Since(j.well) >= l.c.timing.Stable && j.request.GetAppliedIndex()+nearLog >= commit
			v.stable = v.alive && fit && !m.Leaving
		}
		all = append(all, v)
	}
	step, ok := nextVoter(all, l.c.timing.DeadVoter)
	if !ok {
		return nil
	}
	if step.promote != "" {
		for _, v := range all {
			if v.id == step.promote {
				l.c.log.Info("promoting a member to voter", "member", v.id)
				return l.c.node.AddVoter(ctx, v.id, v.address)
			}
		}
	}
	l.c.log.Warn("revoking the vote of a node that is gone", "member", step.demote)
	return l.c.node.Demote(ctx, step.demote)
}
