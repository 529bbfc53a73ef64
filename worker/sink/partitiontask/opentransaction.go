package partitiontask

import (
	"fmt"
	"strconv"
	"time"

	"sluice.io/sluice/internal/notice"
)

const kindTransactionOpen = "transaction-open"

// transactionWatch is what a reader's watcher knows of open transactions.
type transactionWatch struct {
	offset   int64 // of the last one
	met      bool  // there has been one in this run
	noNotice bool  // the partition is known to have no notice
}

// watchTransaction keeps a notice while a producer's open transaction blocks the partition. The task is healthy, so it does not stall.
func (p *partitionReader) watchTransaction() {
	reader := p.reader.Load()
	if reader == nil || reader.HighWater() < 0 { // the broker has not answered yet
		return
	}
	open, w := reader.Hold(), &p.transaction
	partition := strconv.Itoa(int(p.partition))
	key := notice.Key{Kind: kindTransactionOpen, Table: p.topic.Name, Subject: partition}

	// The first transaction of a run may be the one about which an earlier run has raised the notice.
	ended := open.Since.IsZero() || (w.met && w.offset != open.Offset)
	if ended && !w.noNotice {
		p.env.Notices.Clear(key)
		w.noNotice = true
	}
	if open.Since.IsZero() {
		return
	}

	w.offset, w.met = open.Offset, true
	limit := p.env.Runner.Options.HoldLimit()
	if time.Since(open.Since) < limit {
		return
	}

	w.noNotice = false
	tool := func(words ...string) string {
		return "# " + notice.Command(append([]string{"kafka-transactions.sh", "--bootstrap-server", "BROKER"}, words...)...)
	}
	p.env.Notices.Raise(notice.Notice{
		Key:            key,
		Standing:       true,
		EndsWithConfig: true,
		Text: fmt.Sprintf("A producer's transaction at offset %d of %s-%d has been open for more than %g seconds. Kafka holds back all later "+
			"records of the partition until it ends, so its tables are not being updated.",
			open.Offset, p.topic.Name, p.partition, limit.Seconds()),
		Repair: "# Commit or abort the transaction, or restart the producer. To find it:\n" +
			tool("describe-producers", "--topic", p.topic.Name, "--partition", partition) +
			"\n# If the producer no longer exists, this command discards the transaction's records:\n" +
			tool("abort", "--topic", p.topic.Name, "--partition", partition, "--start-offset", strconv.FormatInt(open.Offset, 10)),
	})
}
