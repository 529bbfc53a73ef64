package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/text/usertime"
)

type partitionOffset struct {
	Partition struct {
		Topic     string `json:"kafka_topic"`
		Partition int32  `json:"kafka_partition"`
		Table     string `json:"table,omitempty"` // instead of them: one that a gold table reads
	} `json:"partition"`
	Offset *nextOffset `json:"offset"`
}

type nextOffset struct {
	Next    int64  `json:"kafka_offset"`
	Version *int64 `json:"version,omitempty"` // of Table
}

func (a *app) connectorOffsets(client clientFunc) *cobra.Command {
	c := &cobra.Command{Use: "offsets", Short: "Show or change a connector's offsets"}
	c.AddCommand(
		&cobra.Command{
			Use:     "get NAME",
			Short:   "Print the next offset of each partition",
			Args:    cobra.ExactArgs(1),
			Example: "  sluice connector offsets get shop-lake",
			RunE: func(cmd *cobra.Command, args []string) error {
				r, err := client()
				if err != nil {
					return err
				}

				var raw json.RawMessage
				if _, err := r.do(cmd.Context(), "GET", connectorPath(args[0], "/offsets"), nil, &raw); err != nil {
					return err
				}
				if a.output == "json" {
					return a.json(raw)
				}

				rows, err := offsetRows(raw)
				if err != nil {
					return err
				}
				if len(rows) == 0 {
					_, err := fmt.Fprintln(a.Out, "nothing has been read yet")
					return err
				}

				head := []string{"TOPIC", "PARTITION", "NEXT OFFSET"}
				if sourceOffsetRows(raw) != nil {
					head = nil
				} else if len(rows[0]) == 2 {
					head = []string{"TABLE", "VERSION"}
				}

				return a.columns(head, rows)
			},
		},
		a.offsetsSet(client), a.offsetsReset(client), a.offsetsContinue(client),
	)
	return c
}

// offsetRows returns topic, partition and next offset, or, of a gold table, its sources and their versions, or the members
// of a source's offset.
func offsetRows(raw json.RawMessage) ([][]string, error) {
	if rows := sourceOffsetRows(raw); rows != nil {
		return rows, nil
	}
	var doc struct {
		Offsets []partitionOffset `json:"offsets"`
	}
	if err := json.Unmarshal(raw, &doc); err != nil {
		return nil, fmt.Errorf("the node's response has no offsets: %w", err)
	}

	var rows [][]string
	for _, o := range doc.Offsets {
		if o.Offset != nil && o.Offset.Version != nil {
			rows = append(rows, []string{o.Partition.Table, strconv.FormatInt(*o.Offset.Version, 10)})
			continue
		}
		next := "-"
		if o.Offset != nil {
			next = strconv.FormatInt(o.Offset.Next, 10)
		}
		rows = append(rows, []string{o.Partition.Topic, strconv.Itoa(int(o.Partition.Partition)), next})
	}

	return rows, nil
}

func (a *app) offsetsSet(client clientFunc) *cobra.Command {
	var file, at string
	c := &cobra.Command{
		Use:   "set NAME TOPIC/PARTITION=OFFSET…",
		Short: "Set the offsets of a stopped connector",
		Args: func(cmd *cobra.Command, args []string) error {
			if file != "" || at != "" {
				return cobra.ExactArgs(1)(cmd, args)
			}
			return cobra.MinimumNArgs(2)(cmd, args)
		},
		Long: "Set the offsets from which a stopped connector continues. A higher offset skips the records in between. After a lower\n" +
			"one, the sink fetches the records that bronze has never stored, and then rebuilds silver. No record is stored twice.\n\n" +
			"Instead of an offset, you can give a time, such as 2030-01-31T08:00:00Z, or a date, which means midnight in UTC. It\n" +
			"selects the first record from then on. TOPIC=TIME sets all partitions of a topic, and --time those of all topics.\n\n" +
			"With --file, the command reads offsets in the format that `offsets get --output json` prints. You can also set the\n" +
			"position of a source this way.",
		Example: "  sluice connector stop shop-lake\n" +
			"  sluice connector offsets set shop-lake shop.public.orders/0=1200 shop.public.orders/1=1350\n" +
			"  sluice connector offsets set shop-lake --time 2030-01-31T08:00:00Z\n" +
			"  sluice connector resume shop-lake",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			if file != "" && at != "" {
				return usagef("--file cannot be combined with --time")
			}

			if file != "" {
				body, err := a.readOffsetsFile(file)
				if err != nil {
					return err
				}
				return a.moveOffsets(cmd, r, "PATCH", args[0], body)
			}

			targets, err := parseTargets(args[1:], at)
			if err != nil {
				return err
			}

			entries, err := expandTargets(cmd.Context(), r, args[0], targets)
			if err != nil {
				return err
			}
			if err := a.moveOffsets(cmd, r, "PATCH", args[0], map[string]any{"offsets": entries}); err != nil {
				return err
			}
			warnOfFutureTime(a.Err, targets, time.Now())
			return nil
		},
	}

	c.Flags().StringVar(&file, "file", "", "JSON file with the offsets, instead of arguments; - for standard input")
	c.Flags().StringVar(&at, "time", "", "set all partitions to their first record from this time on")
	return c
}

func (a *app) readOffsetsFile(file string) (json.RawMessage, error) {
	data, err := a.readInput(file)
	if err != nil {
		return nil, fmt.Errorf("--file: %w", err)
	}
	if !json.Valid(data) {
		return nil, usagef("--file %s is not JSON: write it with `sluice connector offsets get NAME --output json`", file)
	}
	return data, nil
}

// offsetTarget is where some partitions are to continue.
type offsetTarget struct {
	topic     string // empty for all
	partition int32  // or allPartitions
	// offset is the member of that name in the request.
	offset map[string]any
}

const allPartitions = -1

// parseTargets parses the arguments of offsets set, or its flag --time if that is not empty.
func parseTargets(args []string, at string) (targets []offsetTarget, err error) {
	if at != "" {
		t, err := usertime.Parse(at)
		if err != nil {
			return nil, usagef("--time %v", err)
		}
		return []offsetTarget{{partition: allPartitions, offset: map[string]any{"timestamp": t}}}, nil
	}

	for _, arg := range args {
		target, err := parseTarget(arg)
		if err != nil {
			return nil, usagef("%q is not of the form TOPIC/PARTITION=OFFSET or TOPIC=TIME, such as shop.public.orders/0=1200: %v", arg, err)
		}
		targets = append(targets, target)
	}
	return targets, nil
}

func parseTarget(arg string) (offsetTarget, error) {
	place, value, _ := strings.Cut(arg, "=")
	topic, number, hasPartition := strings.Cut(place, "/")
	target := offsetTarget{topic: topic, partition: allPartitions}
	if topic == "" {
		return target, errors.New("the topic is missing")
	}

	if hasPartition {
		partition, err := strconv.ParseInt(number, 10, 32)
		if err != nil || partition < 0 {
			return target, fmt.Errorf("%q is not a partition", number)
		}
		target.partition = int32(partition)
	}

	if next, err := strconv.ParseInt(value, 10, 64); err == nil && hasPartition && next >= 0 {
		target.offset = map[string]any{"kafka_offset": next}
		return target, nil
	}
	t, err := usertime.Parse(value)
	target.offset = map[string]any{"timestamp": t}
	return target, err
}

// warnOfFutureTime says what a time in the future has done, since it is more often a mistake than a wish to skip everything.
func warnOfFutureTime(w io.Writer, targets []offsetTarget, now time.Time) {
	for _, target := range targets {
		if at, ok := target.offset["timestamp"].(time.Time); ok && at.After(now) {
			fmt.Fprintf(w, "warning: %s is in the future, so partitions without a later record were moved to their end, and their unread "+
				"records are skipped. To read those, set an earlier time.\n", at.Format(time.RFC3339))
			return
		}
	}
}

// expandTargets returns the entries of a request, one for each partition. It asks the node for the partitions only if it has to.
func expandTargets(ctx context.Context, r *restClient, connector string, targets []offsetTarget) (entries []map[string]any, err error) {
	var all []struct {
		Topic     string
		Partition int32
	}
	if slices.ContainsFunc(targets, func(t offsetTarget) bool { return t.partition == allPartitions }) {
		if _, err := r.do(ctx, "GET", "/sluice/v1"+connectorPath(connector, "/partitions"), nil, &all); err != nil {
			return nil, err
		}
	}

	for _, t := range targets {
		before := len(entries)
		add := func(topic string, partition int32) {
			place := map[string]any{"kafka_topic": topic, "kafka_partition": partition}
			entries = append(entries, map[string]any{"partition": place, "offset": t.offset})
		}
		if t.partition != allPartitions {
			add(t.topic, t.partition)
			continue
		}

		for _, p := range all {
			if t.topic == "" || t.topic == p.Topic {
				add(p.Topic, p.Partition)
			}
		}

		if len(entries) == before {
			return nil, fmt.Errorf("found no partitions of %s for connector %s: check that it reads the topic, and that Kafka has it",
				cmp.Or(t.topic, "any topic"), connector)
		}
	}

	return entries, nil
}

func (a *app) offsetsReset(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:   "reset NAME",
		Short: "Reset the offsets of a stopped connector",
		Long: "Reset the offsets of a stopped connector. A sink goes back to the beginning, or as far as\n" +
			"auto.offset.reset=by_duration says. It fetches the records that bronze has never stored, and then rebuilds silver.",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice connector offsets reset shop-lake",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			return a.moveOffsets(cmd, r, "DELETE", args[0], nil)
		},
	}
}

func (a *app) offsetsContinue(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:   "continue NAME",
		Short: "Keep the tables of a stopped sink after its topics were recreated or Kafka was replaced",
		Args:  cobra.ExactArgs(1),
		Long: "Keep the tables of a stopped sink after its topics were recreated or Kafka was replaced. The sink continues from the\n" +
			"start of each new topic. Topics that were not recreated are not affected, so you can safely repeat the command.\n\n" +
			"The old topic may have contained records that were never read. The sink therefore reports a bronze-gap notice until a\n" +
			"complete snapshot arrives or you dismiss the notice. All nodes must be upgraded first, and nodes that run earlier\n" +
			"releases cannot join afterwards.",
		Example: "  sluice connector stop shop-lake\n  sluice connector offsets continue shop-lake\n  sluice connector resume shop-lake",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			var done apitypes.Continued
			if _, err := r.do(cmd.Context(), "POST", "/sluice/v1"+connectorPath(args[0], "/offsets/continue"), nil, &done); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(done)
			}

			_, err = fmt.Fprintln(a.Out, done.Message)
			return err
		},
	}
}

func (a *app) moveOffsets(cmd *cobra.Command, r *restClient, method, name string, body any) error {
	var done apitypes.Result
	if _, err := r.do(cmd.Context(), method, connectorPath(name, "/offsets"), body, &done); err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(done)
	}

	_, err := fmt.Fprintln(a.Out, done.Message)
	return err
}
