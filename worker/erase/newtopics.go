package erase

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
)

// Bans stay with their topics, since the key 7 of another tenant is another person. But a topic that joins a table later may also be a
// copy, such as MirrorMaker's, which brings the erased data back. Only an operator knows which it is, so such a topic gets a notice.

// receiptsPerStep limits the receipts that one step reads, since it runs between a table's merges.
const receiptsPerStep = 16

// NewTopicSearch finds the topics that have joined a silver table after its first erasure. Later erasures need no look, because each
// covers all topics that have fed the table until then.
type NewTopicSearch struct {
	Lake    objstore.Bucket
	Config  *config.Sink
	Notices notice.Reporter
	// Table is the table's path, and Topics are those that feed it.
	Table  string
	Topics []string

	unread []string // the ids of the remaining receipts, or nil before they are listed
}

// Step reads some receipts, and reports whether the search has ended and has raised its notices.
func (s *NewTopicSearch) Step(ctx context.Context) (done bool, err error) {
	if s.unread == nil {
		s.unread, err = ids(ctx, s.Lake, receiptFolder)
		if err != nil {
			return false, err
		}
	}

	for range min(receiptsPerStep, len(s.unread)) {
		r, err := get[Receipt](ctx, s.Lake, receiptFolder, s.unread[0])
		if err != nil {
			return false, err
		}
		if !r.tidies() && r.finished(s.Table) {
			err := s.reportMissedBy(ctx, r)
			return err == nil, err
		}
		s.unread = s.unread[1:]
	}

	return len(s.unread) == 0, nil
}

func (s *NewTopicSearch) reportMissedBy(ctx context.Context, r *Receipt) error {
	wasCleaned := func(topic string) bool { return r.finished(s.Config.BronzeTable(topic)) }
	for _, topic := range slices.DeleteFunc(slices.Clone(s.Topics), wasCleaned) {
		isBanned, err := s.hasBan(ctx, topic, r.ID)
		if err != nil {
			return err
		}
		if isBanned {
			continue
		}

		s.Notices.Raise(notice.Notice{
			Kind:     kindIncomplete,
			Subject:  "topic " + topic + " in " + s.Table,
			Standing: true,
			Repair: notice.Advise(notice.Command("sluice", "table", "erasures"),
				"If it contains such copies, repeat the erasures of this table once the sink has caught up.",
				"Then, or if it has other data, dismiss the notice."),
			Text: fmt.Sprintf("The topic %s began to feed %s after the erasure %s, which only applies to the topics that the table had at the "+
				"time. If the new topic contains copies of earlier records, as one from MirrorMaker does, erased data may be back.", topic, s.Table,
				r.ID),
		})
	}

	return nil
}

// hasBan reports whether an erasure has stored a ban for a topic. Without bronze, nothing else shows that it has covered the topic.
func (s *NewTopicSearch) hasBan(ctx context.Context, topic, id string) (bool, error) {
	folder := lakeformat.Erased + topic + "/"
	names, err := ids(ctx, s.Lake, folder)
	return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, id) }), err
}
