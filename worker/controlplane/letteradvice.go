package controlplane

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/reveal"
	"sluice.io/sluice/worker/sink/dryrun"
)

// maxAdvised limits the topics that get advice at a time, since each may cost requests to the lake.
const maxAdvised = 20

// AdviseOnLetters returns the advice for the letters that this node has last read. Run keeps those up to date, so a client that polls
// causes no further reads of them.
func (d *DeadLetters) AdviseOnLetters(ctx context.Context, c cluster.Connector) map[string]apitypes.DeadLetterAdvice {
	index, _, err := d.index(ctx, c)
	if err != nil { // Run logs it.
		return nil
	}

	known := index.Known(c.Name)
	return d.advise(ctx, c, known, known.Report(apitypes.DeadLetterSelection{State: apitypes.LettersOpen}, 0).Groups)
}

// advise returns the next step for each topic whose plain records or windows are open letters, given the connector's present configuration.
func (d *DeadLetters) advise(ctx context.Context, c cluster.Connector, all *deadletter.Letters, groups []apitypes.DeadLetterGroup,
) map[string]apitypes.DeadLetterAdvice {
	cfg, err := config.Parse(c.Named().Config, d.cs.Defaults.ForTasks())
	if err != nil { // It is not a sink, or its tasks report the error.
		return nil
	}

	advice := map[string]apitypes.DeadLetterAdvice{}
	for _, g := range groups {
		if _, isAdvised := advice[g.Topic]; isAdvised || len(advice) == maxAdvised {
			continue
		}
		if g.State != apitypes.LettersOpen || !cfg.Reads(g.Topic) {
			continue
		}

		if all.AreWindows(g.Topic) && dryrun.WindowSettings(cfg, g.Topic) != nil {
			advice[g.Topic] = d.adviseOnWindows(ctx, cfg, all, g.Topic)
		} else if needsAdvice(cfg.For(g.Topic), g.Reason) {
			advice[g.Topic] = d.adviseOnPlainRecords(ctx, cfg.For(g.Topic), g.Topic)
		}
	}

	return advice
}

// explain updates the advice in the reasons for which merges have refused letters. It returns the new reasons by the stored ones.
func (d *DeadLetters) explain(c cluster.Connector, groups []apitypes.DeadLetterGroup) map[string]string {
	if len(groups) == 0 {
		return nil
	}

	cfg, err := config.Parse(c.Named().Config, d.cs.Defaults.ForTasks())
	if err != nil { // It is not a sink, or its tasks report the error.
		return nil
	}

	explained := map[string]string{}
	for i, g := range groups {
		if g.State == apitypes.LettersOpen && g.Stage == string(connectors.StageApply) {
			groups[i].Reason = presentReason(cfg.For(g.Topic), g)
			explained[g.Reason] = groups[i].Reason
		}
	}

	return explained
}

var (
	// storedConnector matches the connector in a stored rebuild command. It may have been deleted since.
	storedConnector = regexp.MustCompile(`--connector \S+ --yes`)

	// These match the causes that another silver.keys removes.
	missingKey       = regexp.MustCompile(`^` + phrase.EventHasNoKey + ` \([^)]*\)`)
	missingKeyColumn = regexp.MustCompile(`^` + phrase.EventHas + ` \(.*?\) but not (.+?), ` + phrase.ColumnOfTheKey)
)

func presentReason(cfg *config.Sink, g apitypes.DeadLetterGroup) string {
	cause := correctedCause(g.Reason, cfg.At(cfg.SilverTable(g.Topic)).SilverKeys)
	if cause == "" || cfg.RoutesRows() { // Each table of such a topic may have its own key.
		return storedConnector.ReplaceAllLiteralString(g.Reason, notice.Command("--connector", cfg.Name, "--yes"))
	}

	retry := notice.Command("sluice", "connector", "letters", cfg.Name, "--topic", g.Topic, "--retry")
	return cause + ". silver.keys has changed since then, so run: " + retry
}

// correctedCause returns the beginning of a reason if the present key no longer has that fault, or else "".
func correctedCause(reason string, keys []string) string {
	m := missingKeyColumn.FindStringSubmatch(reason)
	if m != nil && !slices.ContainsFunc(keys, func(key string) bool { return spelling.Matches(key, m[1]) }) {
		return m[0]
	}
	if len(keys) > 0 {
		return missingKey.FindString(reason)
	}
	return ""
}

// needsAdvice reports whether letters with a reason are plain records. Those that a retry may have refused under the chosen format keep the
// general advice, since another retry alone would not help them.
func needsAdvice(cfg *config.Sink, reason string) bool {
	cause, wasRetried := strings.CutPrefix(reason, deadletter.AtLastRetry)
	if wasRetried && isFormatChosen(cfg) {
		return false
	}
	return cfg.SilverEnabled && apitypes.IsPlainRecordReason(cause)
}

func isFormatChosen(cfg *config.Sink) bool {
	return cfg.Format != cdc.AutoName || dryrun.ChoosesKey(cfg)
}

func (d *DeadLetters) adviseOnPlainRecords(ctx context.Context, cfg *config.Sink, topic string) apitypes.DeadLetterAdvice {
	list := notice.Command("sluice", "connector", "letters", cfg.Name, "--topic", topic)
	if isFormatChosen(cfg) {
		return apitypes.DeadLetterAdvice{Text: "The configuration has changed since they failed, so retry them.", Repair: list + " --retry"}
	}

	put := notice.Command("sluice", "connector", "put", cfg.Name, "--patch") + " "
	appending := dryrun.AppendSettings(cfg, topic)
	keepLatest := put + notice.Command(dryrun.Property(cfg, topic, "silver.keys")+"=COLUMNS")

	// A few stray records among change events are no reason to change the table, so pasting this does not change it. The topic may
	// also have letters with other causes, whose changes must not be dismissed unseen.
	if d.mayHaveRows(ctx, cfg, topic) {
		repair := deadletter.Repair(cfg.Name, []string{topic})
		if cfg.ErrorsTolerance == "none" {
			repair = deadletter.StopRepair(cfg.Name, []string{topic})
		}

		return apitypes.DeadLetterAdvice{
			Text: apitypes.GeneralDeadLetterAdvice,
			Repair: repair + "\n# If every record of the topic is an event, such as a click: " + put + notice.Command(appending...) +
				"\n# If every record is the latest state of a row: " + keepLatest,
		}
	}

	byRecordKey := put + notice.Command(reveal.Confirmed(cfg.Raw, dryrun.Property(cfg, topic, "cdc.format")+"=debezium-flat")...)
	lines := []string{put + notice.Command(reveal.Confirmed(cfg.Raw, appending...)...)}
	if cfg.ErrorsTolerance != "none" { // A task that has stopped reads the record again after the change.
		lines = append(lines, list+" --retry")
	}

	lines = append(lines, "# To keep only the latest record of each key, begin with this instead: "+keepLatest,
		"# If the records' own keys identify the rows, for example in tombstones, begin with this: "+byRecordKey)
	return apitypes.DeadLetterAdvice{
		Text:   "They are not change events, so set cdc.format to append to keep each as a row.",
		Repair: strings.Join(lines, "\n"),
	}
}

// adviseOnWindows returns the advice for a windowed topic. Its commands are comments if they could give stored rows other keys.
func (d *DeadLetters) adviseOnWindows(ctx context.Context, cfg *config.Sink, all *deadletter.Letters,
	topic string) apitypes.DeadLetterAdvice {
	const text = "Their keys end in a time, as in a windowed table of ksqlDB or Kafka Streams."
	effect := "To keep the latest row of each window, use cdc.format=debezium-flat and key.converter=" + config.ByteArrayConverter + "."

	put := notice.Command("sluice", "connector", "put", cfg.Name, "--patch")
	lines := []string{put + " " + notice.Command(reveal.Confirmed(cfg.Raw, dryrun.WindowSettings(cfg, topic)...)...)}
	if cfg.ErrorsTolerance != "none" {
		lines = append(lines, notice.Command("sluice", "connector", "letters", cfg.Name, "--topic", topic, "--retry"))
	}

	hasOtherKeys := slices.ContainsFunc(slices.Concat(cfg.Topics, d.cs.topics(cfg.Name)), func(t string) bool { return !all.AreWindows(t) })
	repair := strings.Join(lines, "\n")
	switch {
	case hasOtherKeys && cfg.KeyConverter.Class != config.ByteArrayConverter:
		effect += " The converter applies to all topics of a sink, so move this topic to its own sink, unless the others have JSON objects as " +
			"keys."
		repair = "# If the keys of all other topics are JSON objects: " + strings.Join(lines, " && ")
	case d.mayHaveRows(ctx, cfg.For(topic), topic):
		repair = "# If every record of the topic is a window: " + strings.Join(lines, " && ")
	}

	return apitypes.DeadLetterAdvice{Text: text, Repair: notice.Advise(repair, effect)}
}

// mayHaveRows reports whether any record of a topic may have reached silver.
func (d *DeadLetters) mayHaveRows(ctx context.Context, cfg *config.Sink, topic string) bool {
	if layout.Of(cfg, topic).HasManyTables() {
		return true
	}

	table, err := d.cs.Snapshot(ctx, cfg.LakeURL, cfg.SilverTable(topic))
	if err != nil {
		return !errors.Is(err, delta.ErrNotTable)
	}
	return table.NumFiles() > 0
}
