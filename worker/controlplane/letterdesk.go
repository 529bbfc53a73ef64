package controlplane

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
)

// DeadLetters answers for the dead letters of all connectors, on any node. It is safe for concurrent use.
type DeadLetters struct {
	cs      *Connectors
	log     *slog.Logger
	indexes deadletter.Indexes
	lakes   sync.Map // letterLake, by connector
	// examined describes the letters of others that a connector has last tried to inherit, by connector.
	examined sync.Map
}

// letterLake is the lake in which a version of a connector keeps dead letters. url is empty if it keeps none.
type letterLake struct {
	version uint64
	url     string
}

// NewDeadLetters returns the DeadLetters of some connectors.
func NewDeadLetters(cs *Connectors, log *slog.Logger) *DeadLetters {
	return &DeadLetters{cs: cs, log: log}
}

func (d *DeadLetters) lakeOf(c cluster.Connector) string {
	if known, ok := d.lakes.Load(c.Name); ok && known.(letterLake).version == c.Version {
		return known.(letterLake).url
	}
	claims := d.cs.claims(c)
	url := lakeOf(slices.DeleteFunc(slices.Clone(claims), func(x lineage.Claim) bool { return x.Kind != lineage.DeadLettersClaim }))
	if len(claims) > 0 { // otherwise a reference may not be resolvable yet
		d.lakes.Store(c.Name, letterLake{c.Version, url})
	}
	return url
}

// index returns the dead letters of a connector's lake, and the URL of their table.
func (d *DeadLetters) index(ctx context.Context, c cluster.Connector) (*deadletter.Index, string, error) {
	url := d.lakeOf(c)
	if url == "" {
		return nil, "", class.Invalidf("connector %s does not merge records, so it has no dead letters", c.Name)
	}
	lake, err := d.cs.Lake(ctx, url)
	if err != nil {
		return nil, "", err
	}
	return d.indexes.Of(lake), lake.URL() + "/" + deadletter.Path, nil
}

func (d *DeadLetters) reporter(c cluster.Connector) notice.Reporter {
	return d.cs.Cluster.Reporter(c.Name, c.Version)
}

// ListLetters describes the selected letters, with the places of up to limit records for each reason.
func (d *DeadLetters) ListLetters(ctx context.Context, c cluster.Connector, s apitypes.DeadLetterSelection,
	limit int) (apitypes.DeadLetterReport, error) {
	index, table, err := d.index(ctx, c)
	if err != nil {
		return apitypes.DeadLetterReport{}, err
	}

	l, err := d.read(ctx, c, index, time.Now())
	if err == nil {
		err = d.checkSelection(c, l, s)
	}
	if err != nil {
		return apitypes.DeadLetterReport{}, err
	}

	report := l.Report(s, limit)
	report.Table = table
	report.Advice = d.advise(ctx, c, l, report.Groups)
	d.explain(c, report.Groups)
	return report, nil
}

// checkSelection returns an error if a selection names what cannot be meant.
func (d *DeadLetters) checkSelection(c cluster.Connector, l *deadletter.Letters, s apitypes.DeadLetterSelection) error {
	list := notice.Command("sluice", "connector", "letters", c.Name)
	for _, topic := range s.Topics {
		if len(l.All.Of(topic)) == 0 && !slices.Contains(d.cs.topics(c.Name), topic) {
			return class.Invalidf("connector %s has no dead letters for the topic %q; `%s` lists its dead letters", c.Name, topic, list)
		}
	}

	for _, p := range s.Records {
		if !l.All.Has(p) {
			return class.Invalidf("%s is not a dead letter of connector %s; `%s` lists them", p, c.Name, list)
		}
	}
	return nil
}

// countsAge is how old the counts of open letters may be, and countsWait how long a request waits for newer ones.
const countsAge, countsWait = time.Second, 500 * time.Millisecond

// CountLetters returns the open letters of a connector, and those of each of its tasks. A partition task has those that could not be
// decoded or transformed, and a table task the others. If the lake does not answer, the counts are the last known ones.
func (d *DeadLetters) CountLetters(ctx context.Context, c cluster.Connector) (apitypes.DeadLetterCount,
	map[cluster.TaskID]apitypes.DeadLetterCount) {
	ctx, cancel := context.WithTimeout(ctx, countsWait)
	defer cancel()

	index, _, err := d.index(ctx, c)
	if err != nil {
		return apitypes.DeadLetterCount{}, nil
	}

	l := index.Known(c.Name)
	if len(l.Open) > 0 || len(d.reporter(c).Keys(deadletter.KindOpen)) > 0 {
		l, _ = index.Read(ctx, c.Name, time.Now().Add(-countsAge)) // Run logs the error
	}
	if len(l.Open) == 0 {
		return apitypes.DeadLetterCount{}, nil
	}

	explained := d.explain(c, l.Report(apitypes.DeadLetterSelection{State: apitypes.LettersOpen}, 0).Groups)
	count := func(selects func(topic string, partition int32, stage string) bool) apitypes.DeadLetterCount {
		n := l.Count(selects)
		n.Reason = cmp.Or(explained[n.Reason], n.Reason)
		if n.Open > 0 && hiding.Mentioned(c.Config) { // What a reason quotes may be a hidden value, and a status is shown unasked.
			n.Reason = bans.ReasonWithoutValues(&connectors.DecodeError{Class: n.Class, Reason: n.Reason})
		}
		return n
	}

	tasks, _ := d.cs.Cluster.Tasks(c.Name) // there are none if it was deleted meanwhile
	byTask := map[cluster.TaskID]apitypes.DeadLetterCount{}
	for _, t := range tasks {
		byTask[t.ID] = count(func(topic string, partition int32, stage string) bool {
			if stage == string(connectors.StageApply) {
				return slices.Contains(t.Topics, topic)
			}
			return t.ID.Topic == topic && slices.Contains(t.Partitions, partition)
		})
	}

	return count(func(string, int32, string) bool { return true }), byTask
}

// DismissLetters dismisses those of the selected letters that are open, and returns their number. Tasks that have stopped at them
// are restarted.
func (d *DeadLetters) DismissLetters(ctx context.Context, c cluster.Connector, s apitypes.DeadLetterSelection) (n int64, err error) {
	index, _, err := d.index(ctx, c)
	if err != nil {
		return 0, err
	}
	if _, err := d.read(ctx, c, index, time.Now()); err != nil {
		return 0, err
	}

	var selected deadletter.Set
	l, err := index.Update(ctx, c.Name, func(l *deadletter.Letters, state *deadletter.State) error {
		selected = l.Select(s)
		open := selected.Among(l.Open)
		if s.Count != nil && *s.Count != open.Len() {
			return class.Invalidf("nothing was dismissed, because connector %s now has %d such dead letters instead of %d: look at them, "+
				"and try again", c.Name, open.Len(), *s.Count)
		}

		n, state.Dismissed = open.Len(), state.Dismissed.With(open)
		if len(s.Records) > 0 && stopsAtLetters(c) { // a rebuild may have stopped at a letter that the old table has resolved
			state.Dismissed = state.Dismissed.With(selected)
		}
		return d.checkSelection(c, l, s)
	})
	if err == nil {
		err = d.checkSelection(c, l, s) // a connector without letters has nothing to update
	}

	if err != nil {
		return 0, err
	}
	if err := d.restartStopped(ctx, c, selected); err != nil {
		return n, err
	}
	return n, d.keepNotices(ctx, c, time.Now())
}

// RetryLetters asks the table tasks to apply the selected letters, and returns the id of the retry.
func (d *DeadLetters) RetryLetters(ctx context.Context, c cluster.Connector, s apitypes.DeadLetterSelection) (id string, err error) {
	index, _, err := d.index(ctx, c)
	if err != nil {
		return "", err
	}

	if conn, err := able[class.Retrier](d.cs, c, "retries"); err != nil && !errors.Is(err, errCannot) {
		return "", err
	} else if err != nil || !conn.Retries() {
		return "", class.Invalidf("connector %s has no table that accepts late records: send their content again, and then run `%s`", c.Name,
			notice.Command("sluice", "connector", "letters", c.Name, "--dismiss"))
	}

	if c.Target != cluster.TargetRunning {
		return "", class.Invalidf("dead letters cannot be retried because the tasks of connector %s are not running: run `%s` first", c.Name,
			notice.Command("sluice", "connector", "resume", c.Name))
	}

	tasks, err := d.cs.Cluster.Tasks(c.Name)
	if err != nil {
		return "", err
	}
	if _, err := d.read(ctx, c, index, time.Now()); err != nil {
		return "", err
	}

	id = uuid.New().String()
	l, err := index.Update(ctx, c.Name, func(l *deadletter.Letters, state *deadletter.State) error {
		wanted := l.Select(s).Without(l.Resolved)
		left := wanted
		for _, t := range tasks {
			if own := wanted.Of(t.Topics...); t.ID.Kind == cluster.TableTask && len(own) > 0 {
				state.Retries[t.ID.Table] = deadletter.Retry{ID: id, Wanted: own.With(state.Retries[t.ID.Table].Wanted)}
				left = left.Without(own)
			}
		}

		if len(left) > 0 {
			topic := left.Topics()[0]
			return class.Invalidf("no task of connector %s is merging topic %s, so its dead letters cannot be retried: `%s` dismisses them", c.Name,
				topic, notice.Command("sluice", "connector", "letters", c.Name, "--topic", topic, "--dismiss"))
		}
		return d.checkSelection(c, l, s)
	})
	if err == nil {
		err = d.checkSelection(c, l, s)
	}

	if err != nil {
		return "", err
	}
	return id, d.keepNotices(ctx, c, time.Now())
}

// AwaitRetry waits until a retry has ended, or for a while. The outcome of one that has ended can be read once.
func (d *DeadLetters) AwaitRetry(ctx context.Context, c cluster.Connector, id string) (apitypes.DeadLetterRetry, error) {
	const polls, pause = 25, 200 * time.Millisecond
	index, _, err := d.index(ctx, c)
	if err != nil {
		return apitypes.DeadLetterRetry{}, err
	}

	for i := 0; ; i++ {
		l, err := index.Read(ctx, c.Name, time.Now())
		if err != nil {
			return apitypes.DeadLetterRetry{}, err
		}

		out := apitypes.DeadLetterRetry{ID: id, Done: true, Outcomes: []apitypes.RetryOutcome{}}
		for _, table := range slices.Sorted(maps.Keys(l.State.Retries)) {
			switch r := l.State.Retries[table]; {
			case r.ID != id:
			case r.Outcome != nil:
				out.Outcomes = append(out.Outcomes, *r.Outcome)
			default:
				out.Done, out.Outcomes = false, append(out.Outcomes, apitypes.RetryOutcome{Table: table, Waits: d.waitsFor(c, table)})
			}
		}

		if out.Done {
			return out, forgetRetries(ctx, index, c.Name, func(r deadletter.Retry) bool { return r.ID == id })
		}
		if i == polls || !delay.Sleep(ctx, pause) {
			return out, nil
		}
	}
}

// waitsFor returns why the task of a table has not ended a retry.
func (d *DeadLetters) waitsFor(c cluster.Connector, table string) string {
	st, _ := d.cs.Cluster.Status(c.Name) // it has no tasks if it was deleted meanwhile
	for _, t := range st.Tasks {
		if t.ID.Kind == cluster.TableTask && t.ID.Table == table {
			return strings.TrimSuffix(phrase.TaskIs+" "+string(t.State)+": "+t.Trace, ": ")
		}
	}
	return "it has no task"
}

func forgetRetries(ctx context.Context, index *deadletter.Index, connector string, forget func(deadletter.Retry) bool) error {
	if !slices.ContainsFunc(slices.Collect(maps.Values(index.Known(connector).State.Retries)), forget) {
		return nil
	}
	_, err := index.Update(ctx, connector, func(_ *deadletter.Letters, state *deadletter.State) error {
		maps.DeleteFunc(state.Retries, func(_ string, r deadletter.Retry) bool { return forget(r) })
		return nil
	})
	return err
}

// outcomeAge is how long the outcome of a retry waits to be read.
const outcomeAge = time.Minute

// keepNotices makes the notices of a connector match its letters as they are after since. Those who write or resolve a letter do that
// at once; this covers letters of earlier releases, crashes and races.
func (d *DeadLetters) keepNotices(ctx context.Context, c cluster.Connector, since time.Time) error {
	index, _, err := d.index(ctx, c)
	if err != nil {
		return err
	}

	reporter := d.reporter(c)
	open, retries := reporter.Keys(deadletter.KindOpen), reporter.Keys(deadletter.KindRetry)
	if len(open)+len(retries) > 0 {
		since = time.Now() // a notice may only be ended by what was read after it was raised
	}
	l, err := d.read(ctx, c, index, since)
	if err != nil {
		return err
	}

	tasks, _ := d.cs.Cluster.Tasks(c.Name) // there are none if it was deleted meanwhile
	var flows []*lineage.Writer
	if len(open) > 0 {
		flows = d.cs.planningGraph().Flows(c.Name)
	}

	unnoticed := l.Open
	for _, k := range open {
		about := l.Noticed(k, noticedTopics(k.Table, flows, l))
		// A rebuild also tells of letters that were stored under another name of the connector.
		unnoticed = unnoticed.Without(about)
		if len(about) == 0 && (k.Subject == "" || len(l.All) > 0) {
			reporter.Clear(k)
		}
	}

	for _, topic := range unnoticed.Topics() {
		n := deadletter.OpenNotice(c.Name, topic, []string{topic}, unnoticed.Of(topic).Len())
		if c.Config["errors.tolerance"] == "none" {
			n.Repair = deadletter.StopRepair(c.Name, []string{topic})
		}
		n.Standing = true // other nodes find it, too
		reporter.Raise(n)
	}

	for _, t := range tasks {
		if r, ok := l.State.Retries[t.ID.Table]; ok && r.Outcome == nil {
			n := deadletter.RetryNotice(c.Name, t.ID.Table)
			reporter.Raise(n)
			retries = slices.DeleteFunc(retries, func(k notice.Key) bool { return k == n.Key })
		}
	}

	for _, k := range retries {
		reporter.Clear(k)
	}
	return forgetRetries(ctx, index, c.Name, func(r deadletter.Retry) bool {
		return r.Outcome != nil && time.Since(time.UnixMilli(r.EndedMs)) > outcomeAge
	})
}

// noticedTopics returns the topics that a notice about a table or a topic concerns. If it is not known which feed a table, all do.
func noticedTopics(of string, flows []*lineage.Writer, l *deadletter.Letters) (topics []string) {
	for _, f := range flows {
		if !f.Output.IsTopic() && (f.Output.Path == of || (f.Matches != nil && f.Matches(of))) {
			topics = append(topics, f.Topics()...)
		}
	}

	switch {
	case len(l.All.Of(of)) > 0 || (len(topics) == 0 && !strings.Contains(of, "/")):
		return []string{of}
	case len(topics) == 0:
		return l.All.Topics()
	}
	return topics
}

// Intervals at which the notices of a connector are compared with its letters if they do not change: while it has some, and otherwise.
const noticedEvery, unnoticedEvery = 30 * time.Second, 5 * time.Minute

// Run keeps the notices about dead letters until ctx ends.
func (d *DeadLetters) Run(ctx context.Context) error {
	type summary struct {
		version uint64
		notices int
		topics  int
		at      time.Time
	}

	summaries := map[string]summary{}
	for delay.Sleep(ctx, time.Second) {
		began, last := time.Now(), summaries
		summaries = map[string]summary{}
		for _, c := range d.cs.Cluster.Connectors() {
			now := summary{c.Version, len(d.reporter(c).Keys(deadletter.KindOpen)), len(d.cs.Cluster.Topics(c.Name)), last[c.Name].at}
			every := unnoticedEvery
			if now.notices > 0 {
				every = noticedEvery
			}
			summaries[c.Name] = now
			if (now == last[c.Name] && began.Sub(now.at) < every) || d.lakeOf(c) == "" {
				continue
			}

			now.at = began
			limited, cancel := context.WithTimeout(ctx, time.Minute)
			if err := d.keepNotices(limited, c, began); err != nil && ctx.Err() == nil {
				d.log.Warn("cannot count the open dead letters; trying again later", "connector", c.Name, "error", err)
				now.at = began.Add(noticedEvery - every)
			}
			cancel()
			summaries[c.Name] = now
		}
	}

	return nil
}
