package class

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/layout"
)

// This file tells users how fresh the tables on object storage are, what that costs, and how to change it.

const (
	day = 24 * time.Hour
	// readsPerWrite and publicationWrites are typical of a keyed table. The latter includes the catalog's own write, and a share for bronze.
	readsPerWrite, publicationWrites = 3, 7
	// maxPublicationGap is the longest time for which the publisher lets a cost limit delay a table.
	maxPublicationGap = 20 * time.Minute
	// leastGain is the time by which the grants must shorten a delay to be worth mentioning.
	leastGain = 3 * time.Second
)

// plan is a sink under a load.
type plan struct {
	sink        *config.Sink
	limit       barrier.CommitLimit
	load        barrier.CommitLoad
	isPublished bool
	// nodeInterval is the node's explicit catalog.interval, if that applies.
	nodeInterval time.Duration
	// isUnlimitedInNewLake has the same effect on publications as limit.PerTable.
	isUnlimitedInNewLake bool
}

// SinkPaceText returns sentences about a running sink. load is the zero value if no cost limit spaces its commits.
func SinkPaceText(sink *config.Sink, load barrier.CommitLoad) []string {
	if load.Writes == 0 {
		return storeNote(sink)
	}

	p := plan{sink: sink, limit: barrier.LimitOf(sink), load: load, isPublished: sink.PublicationCostLimit > 0}
	return slices.Concat([]string{"A busy table commits about every " + timeText(p.interval()) + "."}, p.advice(true), storeNote(sink))
}

// EstimatedPaceText returns sentences about a sink whose topics are all busy: the existing ones, and those that it lists. A directory has
// none.
func EstimatedPaceText(sink *config.Sink, node config.Defaults, existing []string) []string {
	topics := slices.Compact(slices.Sorted(slices.Values(slices.Concat(existing, sink.Topics))))
	if len(topics) == 0 || !Costs(sink.LakeURL) {
		return nil
	}

	isPublished := sink.Catalog != nil || (node.Published && sink.LakeURL == node.LakeURL)
	shared := plan{sink: sink, limit: barrier.LimitOf(sink), isPublished: isPublished}
	if sink.Catalog == nil {
		shared.nodeInterval = node.CatalogInterval
	}
	inNewLake := sink.LakeURL == node.LakeURL && node.NewLake != nil && node.NewLake()

	var plans []plan
	for _, topic := range topics {
		own := sink.For(topic)
		writes := usualWrites(own, topic)

		if own.CommitCostLimit == 0 {
			load := barrier.CommitLoad{Tables: 1, Writes: writes}
			plans = append(plans, plan{
				sink:                 own,
				load:                 load,
				isPublished:          isPublished,
				nodeInterval:         shared.nodeInterval,
				isUnlimitedInNewLake: inNewLake,
			})
			continue
		}

		shared.load.Tables++
		shared.load.Writes += writes
	}

	var advice []string
	if shared.load.Tables > 0 {
		plans = append(plans, shared)
		advice = shared.advice(shared.limit.HasGrown(shared.load))
	}

	text := fmt.Sprintf("If all topics (%d) were busy with one table each, %s.", len(topics), outcome(plans...))
	return slices.Concat([]string{text}, advice, storeNote(sink))
}

func usualWrites(sink *config.Sink, topic string) float64 {
	switch {
	case sink.TransactionsSource != "":
		return barrier.WritesPerCommit
	case sink.SilverEnabled && layout.Of(sink, topic).HasRawRecords():
		return barrier.UsualWrites
	}
	return barrier.UsualWritesWithoutBronze
}

// outcome returns a clause with the longest delays of some plans, and the sum of their prices.
func outcome(plans ...plan) string {
	var interval, delay time.Duration
	var dollars float64
	for _, p := range plans {
		interval = max(interval, p.interval())
		delay = max(delay, p.delay())
		dollars += p.dollars()
	}

	text := "a change would reach its table within about " + timeText(interval)
	if plans[0].isPublished {
		text += " and the catalog within about " + timeText(delay)
	}
	return fmt.Sprintf("%s, for about %.2f dollars a day", text, dollars)
}

func (p plan) interval() time.Duration {
	if p.limit.WritesADay == 0 {
		return p.sink.CommitInterval
	}

	interval := p.limit.Interval(p.load)
	if p.sink.TransactionsSource != "" {
		interval = min(interval, barrier.MaxSpacing)
	}
	return max(interval, p.sink.CommitInterval)
}

// publicationGap returns the least time between two publications of a table.
func (p plan) publicationGap() time.Duration {
	gap := cmp.Or(p.nodeInterval, barrier.FreshnessGoal)
	if p.sink.Catalog != nil {
		gap = cmp.Or(p.sink.Catalog.Interval, gap)
	}
	if p.limit.PerTable || p.sink.PublicationCostLimit == 0 {
		return gap
	}

	publications := barrier.CommitLoad{Writes: p.load.Tables * publicationWrites}
	return max(gap, min(publications.PaidIn(float64(p.sink.PublicationCostLimit)), maxPublicationGap))
}

// isPublishedAtOnce reports whether publications follow the commits. Otherwise they have their own rhythm, and the two waits add up.
func (p plan) isPublishedAtOnce() bool {
	hasInterval := p.sink.Raw[sinkcatalog.IntervalKey] != "" || p.nodeInterval > 0
	return !hasInterval && (p.limit.PerTable || p.isUnlimitedInNewLake)
}

// delay returns the time until all readers see a change.
func (p plan) delay() time.Duration {
	switch {
	case !p.isPublished:
		return p.interval()
	case p.isPublishedAtOnce():
		return max(p.interval(), p.publicationGap())
	}
	return p.interval() + p.publicationGap()
}

func (p plan) dollars() float64 {
	writes := p.load.Writes * float64(day) / float64(p.interval())
	if p.isPublished {
		writes += p.load.Tables * publicationWrites * float64(day) / float64(max(p.interval(), p.publicationGap()))
	}
	return writes * (barrier.WritePrice + readsPerWrite*barrier.ReadPrice) / 1e6
}

// advice explains a long delay, and names at most one change that shortens it. offersFaster allows one that the default would not pay for.
func (p plan) advice(offersFaster bool) (lines []string) {
	if p.limit.PerTable && p.interval() > barrier.FreshnessGoal+leastGain {
		lines = append(lines, "That is more than a minute, because "+excessReason(p.load)+".")
	}

	granted := p
	granted.limit.PerTable = true
	gains := p.interval() > granted.interval()+leastGain || p.delay() > granted.delay()+barrier.FreshnessGoal/2
	if gains && !p.sink.CommitCostGiven {
		lines = append(lines, "With commit.cost.mode=per-table, "+outcome(granted)+".")
	} else if offersFaster && p.interval() > p.sink.CommitInterval+leastGain {
		lines = append(lines, p.faster())
	}

	if gap := p.publicationGap(); p.sink.CommitCostGiven && gap > granted.publicationGap()+leastGain {
		lines = append(lines, "Publications may spend a quarter of commit.cost.limit, so a busy table is published about every "+
			timeText(gap)+".")
	}
	return lines
}

// faster returns the setting that halves the commit interval. That is not the limit unless the sink has set it: the default may have grown
// with the busy tables, so a value above the documented one can still delay readers.
func (p plan) faster() string {
	interval := max((p.interval() / 2).Round(time.Second), p.sink.CommitInterval)
	setting := fmt.Sprint("commit.interval.ms=", interval.Milliseconds())
	if p.sink.CommitCostGiven {
		withPublications := float64(p.sink.CommitCostLimit+p.sink.PublicationCostLimit) / float64(p.sink.CommitCostLimit)
		writes := p.load.Writes * float64(day) / float64(interval) * withPublications
		setting = fmt.Sprintf("commit.cost.limit=%.0f", math.Ceil(writes/1000)*1000)
	}

	return "For a commit about every " + timeText(interval) + ", at up to twice the price, set " + setting + "."
}

// excessReason returns the main reason why the grants do not pay for a commit in each minute.
func excessReason(load barrier.CommitLoad) string {
	each := load.Writes / load.Tables
	switch {
	case load.Tables/barrier.MaxTables > each/barrier.Grant:
		return fmt.Sprintf("about %.0f tables are busy, and the default cost limit stops growing at %d", load.Tables, barrier.MaxTables)
	case load.VectorWrites > (load.Writes-barrier.UsualWrites*load.Tables)/2:
		return fmt.Sprintf("keeping the deletion vectors of a commit costs as much as %.0f writes; versions.max or versions.retention.ms "+
			"lowers that", load.VectorWrites/load.Tables)
	}

	return fmt.Sprintf("a commit touches many partitions or files: it takes about %.0f writes for each table, and the default cost limit "+
		"grants %d a minute", each, barrier.Grant)
}

func storeNote(sink *config.Sink) []string { return priceNote(sink.LakeURL, sink.CommitCostLimit) }

// priceNote returns the caveat for a store that may not charge for requests at all.
func priceNote(lake string, costLimit int64) []string {
	if isInCloud(lake) {
		return nil
	}

	note := "The dollars are Amazon's prices, which may not apply to this store."
	if costLimit > 0 {
		note += " If its requests are free, lift the limit with commit.cost.limit=0."
	}
	return []string{note}
}

// cloudDomains are those of the endpoints of Amazon S3 and Google Cloud Storage.
var cloudDomains = []string{".amazonaws.com", ".amazonaws.com.cn", ".googleapis.com"}

// isInCloud reports whether a lake is with Amazon, Google or Microsoft, and not in a compatible service.
func isInCloud(lake string) bool {
	u, err := url.Parse(lake)
	if err != nil {
		return false
	}

	endpoint := u.Query().Get("endpoint")
	switch u.Scheme {
	case "s3":
		endpoint = cmp.Or(endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), os.Getenv("AWS_ENDPOINT"))
	case "gs":
		endpoint = cmp.Or(endpoint, os.Getenv("STORAGE_EMULATOR_HOST"))
	}

	host := strings.TrimSuffix(strings.TrimSuffix(endpoint, "/"), ":443")
	return host == "" || slices.ContainsFunc(cloudDomains, func(domain string) bool { return strings.HasSuffix(host, domain) })
}

func timeText(d time.Duration) string {
	switch {
	case d < 1500*time.Millisecond:
		return "1 second"
	case d < 3*time.Minute:
		return fmt.Sprintf("%.0f seconds", d.Seconds())
	}
	return fmt.Sprintf("%.0f minutes", d.Minutes())
}
