package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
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
			Use: "get NAME", Short: "Print the next offset of each partition", Args: cobra.ExactArgs(1),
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
	var file string
	c := &cobra.Command{
		Use: "set NAME TOPIC/PARTITION=OFFSET…", Short: "Set the offsets of a stopped connector",
		Args: func(cmd *cobra.Command, args []string) error {
			if file != "" {
				return cobra.ExactArgs(1)(cmd, args)
			}
			return cobra.MinimumNArgs(2)(cmd, args)
		},
		Long: "Set the offsets from which a connector continues, skipping the records in between. The connector must be stopped.\n" +
			"Offsets can only move forward, because bronze already contains the earlier records and would store them twice.\n\n" +
			"With --file, the command reads offsets in the format that `offsets get --output json` prints. You can also set the\n" +
			"position of a source this way.",
		Example: "  sluice connector stop shop-lake\n" +
			"  sluice connector offsets set shop-lake shop.public.orders/0=1200 shop.public.orders/1=1350\n" +
			"  sluice connector resume shop-lake",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			if file != "" {
				body, err := a.readOffsetsFile(file)
				if err != nil {
					return err
				}
				return a.moveOffsets(cmd, r, "PATCH", args[0], body)
			}
			var entries []partitionOffset
			for _, arg := range args[1:] {
				o, err := parseOffset(arg)
				if err != nil {
					return err
				}
				entries = append(entries, o)
			}
			return a.moveOffsets(cmd, r, "PATCH", args[0], map[string]any{"offsets": entries})
		},
	}
	c.Flags().StringVar(&file, "file", "", "JSON file with the offsets, instead of arguments; - for standard input")
	return c
}

func (a *app) readOffsetsFile(file string) (json.RawMessage, error) {
	var data []byte
	var err error
	if file == "-" {
		data, err = io.ReadAll(a.In)
	} else {
		data, err = os.ReadFile(file)
	}
	if err != nil {
		return nil, fmt.Errorf("--file: %w", err)
	}
	if !json.Valid(data) {
		return nil, usagef("--file %s is not JSON: write it with `sluice connector offsets get NAME --output json`", file)
	}
	return data, nil
}

func parseOffset(arg string) (partitionOffset, error) {
	var o partitionOffset
	bad := func() (partitionOffset, error) {
		return o, usagef("%q is not of the form TOPIC/PARTITION=OFFSET, such as shop.public.orders/0=1200", arg)
	}
	place, next, ok := strings.Cut(arg, "=")
	i := strings.LastIndexByte(place, '/')
	if !ok || i <= 0 {
		return bad()
	}
	p, err := strconv.ParseInt(place[i+1:], 10, 32)
	if err != nil || p < 0 {
		return bad()
	}
	n, err := strconv.ParseInt(next, 10, 64)
	if err != nil || n < 0 {
		return bad()
	}
	o.Partition.Topic, o.Partition.Partition = place[:i], int32(p)
	o.Offset = &nextOffset{Next: n}
	return o, nil
}

func (a *app) offsetsReset(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use: "reset NAME", Short: "Reset the offsets of a stopped source, or of a stopped sink whose tables are still empty",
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
		Use: "continue NAME", Short: "Keep the tables of a stopped sink after its topics were recreated or Kafka was replaced",
		Args: cobra.ExactArgs(1),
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
			var done struct {
				Message   string   `json:"message"`
				Continued []string `json:"continued"`
				Missing   []string `json:"missing"`
			}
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
	var done struct {
		Message string `json:"message"`
	}
	if _, err := r.do(cmd.Context(), method, connectorPath(name, "/offsets"), body, &done); err != nil {
		return err
	}
	if a.output == "json" {
		return a.json(done)
	}
	_, err := fmt.Fprintln(a.Out, done.Message)
	return err
}
