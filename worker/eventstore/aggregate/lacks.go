package aggregate

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
)

// RestoreAdvice returns the way out for a store whose topic lacks events.
func RestoreAdvice(store string) string {
	return "run `" + notice.Command("sluice", "events", "restore", store) + "` to restore the topic from the lake"
}

// Lacks makes the owner refuse to write, because its topic lacks events for the given reason. nil ends that.
func (p *Partition) Lacks(reason error) {
	if reason == nil {
		p.lacks.Store(nil)
		return
	}
	p.lacks.Store(p.refusal(reason))
}

func (p *Partition) refusal(reason error) *ask.Fault {
	f := ask.Faultf(ask.Unavailable, "event store %s is rejecting commands, and nothing was written: %v", p.o.Store, reason)
	f.Lasting = true
	return f
}

// sameTopic returns an ErrLog if the topic was deleted and created again while this owner was running. It would not know the aggregates.
func (p *Partition) sameTopic(ctx context.Context) error {
	if p.o.TopicID == "" {
		return nil
	}
	found, err := p.o.Client.Topics(ctx, p.o.Topic)
	if err == nil && len(found) > 0 && found[0].ID != p.o.TopicID {
		return fmt.Errorf("%w: topic %s "+phrase.Recreated+"; %s", ErrLog, p.o.Topic, RestoreAdvice(p.o.Store))
	}
	return err
}
