package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/cli/verify"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/eventstore/eventtable"
	"sluice.io/sluice/worker/silver"
)

func (a *app) tableVerify() *cobra.Command {
	var brokers string
	var sets []string
	c := &cobra.Command{
		Use:     "verify TABLE",
		Short:   "Check that a table contains every record or event exactly once",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice table verify bronze/shop.public.orders --kafka localhost:9092\n  sluice table verify gold/revenue",
		Long: "For a gold table, the command runs the query again on the source versions that the table reflects, and compares the\n" +
			"rows.\n\n" +
			"For the event table of an event store, it checks that each event in bronze occurs once and that no aggregate is\n" +
			"missing an event.\n\n" +
			"For a bronze table, it compares every (topic, partition, offset) with the progress recorded in the table's log. Each\n" +
			"offset below that progress must have one row, erased or not, unless bronze.retention.ms has deleted it. Some offsets\n" +
			"have no record in Kafka because of compaction, aborted transactions or control markers. With --kafka, the command asks\n" +
			"the broker about each gap to distinguish these offsets from lost records.\n\n" +
			"A silver table with bronze.enabled=false is checked in the same way, by the column _event_id. A record may have a dead\n" +
			"letter instead of a row, or neither if the connector's configuration leaves it out.\n\n" +
			"The command exits with status 3 if it finds problems.",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			t, err := openTable(ctx, args[0])
			if err != nil {
				return err
			}

			s, err := t.Snapshot(ctx)
			if err != nil {
				return tableError(args[0], err)
			}
			if ours, err := a.verifyGold(ctx, s); ours || err != nil {
				return err
			}
			if eventtable.Is(s) {
				return a.verifyEvents(ctx, s)
			}

			isSilver := silver.WithoutBronze(s)
			for _, col := range []string{"topic", "partition", "offset"} {
				if !isSilver && s.Schema().Index(col) < 0 {
					return fmt.Errorf("%s has no column %q, so it is not a bronze table; `sluice table fsck` checks tables of any kind", args[0], col)
				}
			}

			var report []*verify.Partition
			bar := a.progress("reading rows", countText)
			if isSilver {
				report, err = a.verifyRows(ctx, args[0], s, bar.set)
			} else {
				report, err = verify.Offsets(ctx, s, bar.set)
			}

			bar.done()
			if err != nil {
				return tableError(args[0], err)
			}

			if brokers != "" {
				props := kafka.Properties{"bootstrap.servers": brokers}
				for _, kv := range sets {
					k, v, ok := strings.Cut(kv, "=")
					if !ok {
						return usagef("--kafka-property is %q: use name=value", kv)
					}
					props[k] = v
				}

				if err := verify.AskBroker(ctx, props, report, isSilver); err != nil {
					return err
				}
			}

			if !isSilver {
				if err := a.explainSwitches(ctx, args[0], s, report); err != nil {
					return err
				}
			}
			return a.printVerify(report, brokers != "")
		},
	}

	c.Flags().StringVar(&brokers, "kafka", "", "brokers to ask about gaps, host:port")
	c.Flags().StringArrayVar(&sets, "kafka-property", nil,
		"Kafka client property as name=value, such as security.protocol=SSL; may be repeated")
	return c
}

func (a *app) printVerify(report []*verify.Partition, asked bool) error {
	bad := 0
	var rows [][]string
	for _, p := range report {
		gaps := int64(0)
		for _, m := range p.Missing {
			gaps += m.To - m.From
		}

		verdict := "every offset once"
		switch {
		case p.Doubled > 0:
			verdict = fmt.Sprintf("%d offsets are duplicated", p.Doubled)
		case p.Beyond > 0:
			verdict = fmt.Sprintf("%d rows lie beyond the progress", p.Beyond)
		case p.Lost > 0 && p.Omits != "":
			verdict = fmt.Sprintf("%d records have no row, which %s may explain", p.Lost, p.Omits)
		case p.Lost > 0:
			verdict = fmt.Sprintf("%d RECORDS ARE LOST", p.Lost)
		case gaps > 0 && !asked:
			verdict = "gaps; --kafka checks whether the broker has records there"
		case gaps > 0:
			verdict = "every record once; the broker has none in the gaps"
		}

		if p.Doubled+p.Beyond > 0 || (p.Lost > 0 && p.Omits == "") {
			bad++
		}
		if p.Splits {
			verdict = strings.Replace(verdict, " once", "", 1) + "; duplicates are not checked, since a record may have several rows"
		}
		if p.Letters > 0 {
			verdict += fmt.Sprintf("; dead letters: %d", p.Letters)
		}

		if p.Start > 0 {
			verdict += fmt.Sprintf("; it continues another writer at offset %d", p.Start)
		}
		if p.Begin > 0 {
			verdict += fmt.Sprintf("; it begins at offset %d, by bronze.retention.ms", p.Begin)
		}
		if p.Base > 0 {
			verdict += fmt.Sprintf("; the topic was recreated, and its offset 0 is %d here", p.Base)
		}
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition)), countText(p.Next), countText(p.Rows), countText(gaps), verdict})
	}

	if a.output == "json" {
		if report == nil {
			report = []*verify.Partition{}
		}
		if err := a.json(report); err != nil {
			return err
		}
	} else if err := a.columns([]string{"TOPIC", "PARTITION", "NEXT", "ROWS", "GAPS", ""}, rows); err != nil {
		return err
	}

	if bad > 0 {
		return foundError{errors.New("the table does not contain every record exactly once")}
	}
	return nil
}

// verifyEvents checks that an event table has every event once.
func (a *app) verifyEvents(ctx context.Context, s *delta.Snapshot) error {
	r, err := eventtable.Verify(ctx, s)
	if err != nil {
		return tableError(s.Table().URL(), err)
	}

	if a.output == "json" {
		err = a.json(r)
	} else {
		unseen := ""
		if r.Bronze == "" {
			unseen = "; its bronze table was not found next to it, so the latest events were not checked"
		}
		_, err = fmt.Fprintf(a.Out, "%s events of %s aggregates: %s are duplicated, %s lie beyond the progress, %s aggregates are missing "+
			"events%s\n",
			countText(r.Events), countText(r.Aggregates), countText(r.Doubled), countText(r.Beyond), countText(r.Incomplete), unseen)
	}

	if err != nil {
		return err
	}
	if r.Doubled+r.Beyond+r.Incomplete == 0 {
		return nil
	}

	text := "the table does not contain every event exactly once"
	if len(r.Examples) > 0 {
		text += ": look at " + strings.Join(r.Examples, ", ")
	}
	return a.advise(errors.New(text))
}
