package source

import (
	"context"
	"slices"

	"sluice.io/sluice/worker/privacy/renames"
)

// lakeTopic is a topic in the lake with a URL.
type lakeTopic struct{ lake, topic string }

// recordRenames writes the former names and the parents of the tables into the lakes of their sinks. What fails is repeated after the
// next poll.
func (r *session) recordRenames(ctx context.Context) {
	if r.OpenLake == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.pace.catalogue)
	defer cancel()

	if r.recorded == nil {
		r.recorded = map[lakeTopic][]renames.Former{}
	}

	for _, t := range r.tables {
		var former []renames.Former
		for _, f := range t.Former {
			if !f.Lookalike && f.Topic != t.Topic {
				former = append(former, renames.Former{Topic: f.Topic, Certain: f.Certain})
			}
		}

		for _, parent := range without(t.Parents, []string{t.Topic}) {
			former = append(former, renames.Former{Topic: parent, Parent: true})
		}

		for _, sink := range r.sinks {
			key := lakeTopic{sink.LakeURL, t.Topic}
			if slices.Equal(r.recorded[key], former) || !sink.Reads(t.Topic) {
				continue
			}

			lake, err := r.OpenLake(ctx, sink.LakeURL)
			if err == nil {
				err = renames.Save(ctx, lake, t.Topic, former)
			}
			if err != nil {
				r.Log.Warn("cannot record the former names of a table; trying again", "table", t.id.String(), "sink", sink.Name, "error", err)
				continue
			}
			r.recorded[key] = former
		}
	}
}
