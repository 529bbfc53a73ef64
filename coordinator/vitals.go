package coordinator

import (
	"time"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// vitals returns what this node tells others about itself.
func (c *Coordinator) vitals() *peerv1.Vitals {
	v := &peerv1.Vitals{Zone: clip(c.opts.Zone, maxNoticeName)}
	if c.opts.Fitness != nil {
		f := c.opts.Fitness()
		v.Kafka = string(f.Kafka)
		v.Lake = string(f.Lake)
		v.KafkaOutageMs = f.KafkaOutage.Milliseconds()
		v.LakeOutageMs = f.LakeOutage.Milliseconds()
		v.Reason = clip(f.Reason, maxNoticeText)
		for _, id := range f.Blocked {
			v.Blocked = append(v.Blocked, state.TaskIDToProto(id))
		}

		v.TasksFail = f.TasksFail
		if f.Configs != nil {
			v.ChecksConfigs = true
			v.CheckedVersion = f.Configs.CheckedVersion
			v.Unloadable = f.Configs.Unloadable
			v.Salts = f.Configs.Salts
		}
	}

	// An unfit node loses its tasks to the others, and the status of every node shows the reason, whatever release it runs.
	if problem := c.floorProblem(); problem != "" {
		v.TasksFail = true
		v.Reason = clip("it "+problem, maxNoticeText)
	}

	return v
}

func fitnessOf(v *peerv1.Vitals) cluster.Fitness {
	return cluster.Fitness{
		Kafka:     cluster.Reach(v.GetKafka()),
		Lake:      cluster.Reach(v.GetLake()),
		TasksFail: v.GetTasksFail(),
		Reason:    v.GetReason(),
		Configs:   configsOf(v),

		KafkaOutage: time.Duration(v.GetKafkaOutageMs()) * time.Millisecond,
		LakeOutage:  time.Duration(v.GetLakeOutageMs()) * time.Millisecond,
	}
}

func configsOf(v *peerv1.Vitals) *cluster.Configs {
	if !v.GetChecksConfigs() {
		return nil
	}
	return &cluster.Configs{CheckedVersion: v.GetCheckedVersion(), Unloadable: v.GetUnloadable(), Salts: v.GetSalts()}
}

// reachOf returns what the sender of a heartbeat reaches. Single brokers that it misses are a matter for addBars.
func reachOf(req *peerv1.HeartbeatRequest) cluster.Reached {
	f := fitnessOf(req.GetVitals())
	return cluster.Reached{Kafka: f.Kafka == cluster.Reachable || f.Kafka == cluster.Partial, Lake: f.Lake == cluster.Reachable}
}

// zone returns the zone of a member, or "" if it has none or has not sent a heartbeat in this term.
func (v verdict) zone() string { return v.request.GetVitals().GetZone() }

// othersReach returns what the live nodes other than this one reach.
func (p *pulses) othersReach(node string) (reached cluster.Reached) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for id, b := range p.byID {
		if id == node || b.request == nil || b.gone || time.Since(b.last) >= p.c.timing.Dead {
			continue
		}
		its := reachOf(b.request)
		reached.Kafka = reached.Kafka || its.Kafka
		reached.Lake = reached.Lake || its.Lake
	}
	return reached
}
