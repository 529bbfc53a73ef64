package cli

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/text/jsontext"
)

// conditions are what a command requires of the aggregate, and the metadata for its events.
type conditions struct {
	version  int64
	new      bool
	key      string
	metadata []string
}

func (x *conditions) flags(c *cobra.Command) {
	c.Flags().Int64Var(&x.version, "version", 0, "succeed only if the aggregate is at this version")
	c.Flags().BoolVar(&x.new, "new", false, "succeed only if the aggregate does not exist yet")
	c.Flags().StringVar(&x.key, "key", "", "idempotency key: commands with the same key take effect only once")
	c.Flags().StringArrayVar(&x.metadata, "metadata", nil, "metadata of the events, as name=value; may be repeated")
}

// headers returns the same for REST.
func (x *conditions) headers() (map[string]string, error) {
	out := map[string]string{"Idempotency-Key": x.key}
	switch {
	case x.new && x.version != 0:
		return nil, usagef("--new and --version cannot be combined")
	case x.new:
		out["If-None-Match"] = "*"
	case x.version < 0:
		return nil, usagef("--version is %d, but versions start at 1", x.version)
	case x.version > 0:
		out["If-Match"] = strconv.Quote(strconv.FormatInt(x.version, 10))
	}

	if len(x.metadata) > 0 {
		text, err := dataOf(x.metadata)
		if err != nil {
			return nil, err
		}
		out["Sluice-Metadata"] = string(text)
	}
	return out, nil
}

// dataOf converts arguments to an object: either a single JSON text, or members as name=text and name:=JSON.
func dataOf(args []string) (json.RawMessage, error) {
	if len(args) == 1 && strings.HasPrefix(strings.TrimSpace(args[0]), "{") {
		if !json.Valid([]byte(args[0])) {
			return nil, usagef("%s is not valid JSON", args[0])
		}
		return json.RawMessage(args[0]), nil
	}

	data := map[string]any{}
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok || name == "" || name == ":" {
			return nil, usagef(`%q is neither JSON nor name=text nor name:=5`, arg)
		}

		plain, written := strings.CutSuffix(name, ":")
		switch {
		case !written:
			data[name] = value
		case !json.Valid([]byte(value)):
			return nil, usagef("%s is not valid JSON: := is for numbers, true, false, null, lists and objects, and = for text", arg)
		default:
			data[plain] = json.RawMessage(value)
		}
	}

	return jsontext.MarshalReadable(data)
}

// aggregatePath returns the path of an aggregate, followed by tail.
func aggregatePath(names []string, tail ...string) string {
	var path strings.Builder
	path.WriteString("/sluice/v1/events")
	for _, name := range slices.Concat(names, tail) {
		path.WriteString("/" + url.PathEscape(name))
	}
	return path.String()
}

// written is the answer to a write.
type written struct {
	Version  int64 `json:"version"`
	Repeated bool  `json:"repeated"`
	Events   []struct {
		Type    string `json:"event_type"`
		Version int64  `json:"event_version"`
	} `json:"events"`
}

func (a *app) eventsSend(client clientFunc) *cobra.Command {
	var x conditions
	c := &cobra.Command{
		Use: "send STORE TYPE ID COMMAND [name=value …]",
		Short: "Send a command to an event store, which accepts or rejects " +
			"it",
		Args: cobra.MinimumNArgs(4),
		Example: "  sluice events send crm customer C101 CreateCustomer name=Ana email=ana@example.org city=Lisbon\n" +
			"  sluice events send crm customer C101 ChangeAddress '{\"city\": \"Porto\", \"reason\": \"a new job\"}' --version 1\n" +
			"  sluice events send bank account A7 Deposit amount:=12.5 --key 6d0c11",
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := dataOf(args[4:])
			if err != nil {
				return err
			}
			return a.write(cmd, client, &x, args[:3], aggregatePath(args[:3], "commands", args[3]), data)
		},
	}

	x.flags(c)
	return c
}

func (a *app) eventsAppend(client clientFunc) *cobra.Command {
	var x conditions
	c := &cobra.Command{
		Use:     "append STORE TYPE ID EVENT [name=value …]",
		Short:   "Append an event directly, without a command",
		Args:    cobra.MinimumNArgs(4),
		Example: "  sluice events append crm customer C101 CustomerAddressChanged new_city=Faro floor:=2 --version 3",
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := dataOf(args[4:])
			if err != nil {
				return err
			}
			return a.write(cmd, client, &x, args[:3], aggregatePath(args[:3], "events"), map[string]any{"event_type": args[3], "event_data": data})
		},
	}

	x.flags(c)
	return c
}

// write sends a request that results in events, and prints the events.
func (a *app) write(cmd *cobra.Command, client clientFunc, x *conditions, names []string, path string, body any) error {
	headers, err := x.headers()
	if err != nil {
		return err
	}
	r, err := client()
	if err != nil {
		return err
	}

	resp, err := r.open(cmd.Context(), "POST", path, body, headers)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	var raw json.RawMessage
	if err := json.NewDecoder(resp.Body).Decode(&raw); err != nil {
		return fmt.Errorf("read the answer of %s: %w", r.base, err)
	}
	if a.output == "json" {
		return a.json(raw)
	}

	var out written
	if err := json.Unmarshal(raw, &out); err != nil {
		return fmt.Errorf("read the answer of %s: %w", r.base, err)
	}

	for _, e := range out.Events {
		again := ""
		if out.Repeated {
			again = " (already stored)"
		}
		fmt.Fprintf(a.Out, "%d  %s%s\n", e.Version, e.Type, again)
	}

	if len(out.Events) == 0 {
		fmt.Fprintf(a.Out, "accepted, with no events: %s %s is at version %d\n", names[1], names[2], out.Version)
	}
	return nil
}

func (a *app) eventsShow(client clientFunc) *cobra.Command {
	var at string
	var version, limit int64
	c := &cobra.Command{
		Use:   "show STORE TYPE ID",
		Short: "Show the state of an aggregate, and its events",
		Args:  cobra.ExactArgs(3),
		Example: "  sluice events show crm customer C101\n  sluice events show crm customer C101 --at 2026-03-01T00:00:00Z\n  sluice events " +
			"show crm customer C101 --version 1",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			query := url.Values{}
			if at != "" {
				query.Set("at", at)
			}
			if version > 0 {
				query.Set("version", strconv.FormatInt(version, 10))
			}

			var state struct {
				Version int64           `json:"version"`
				State   json.RawMessage `json:"state"`
			}

			var raw json.RawMessage
			if _, err := r.do(cmd.Context(), "GET", aggregatePath(args)+"?"+query.Encode(), nil, &raw); err != nil {
				return err
			}
			if err := json.Unmarshal(raw, &state); err != nil {
				return err
			}

			var list []eventmodel.Event
			from := max(1, state.Version-limit+1)
			for next := from; next <= state.Version; {
				var some []eventmodel.Event
				path := fmt.Sprintf("%s?from=%d&limit=%d", aggregatePath(args, "events"), next, min(state.Version-next+1, 1000))
				if _, err := r.do(cmd.Context(), "GET", path, nil, &some); err != nil {
					return err
				}
				if len(some) == 0 {
					break
				}
				list, next = append(list, some...), next+int64(len(some))
			}

			if a.output == "json" {
				return a.json(map[string]any{"aggregate": raw, "events": list})
			}
			if len(state.State) == 0 {
				state.State = json.RawMessage("no row")
			}

			fmt.Fprintf(a.Out, "%s %s at version %d: %s\n", args[1], args[2], state.Version, state.State)
			if from > 1 {
				fmt.Fprintf(a.Out, "the last %d events (--limit shows more):\n", len(list))
			}
			rows := make([][]string, len(list))
			for i, e := range list {
				rows[i] = []string{strconv.FormatInt(e.Version, 10), timeText(e.CreatedAt), e.Type, string(e.Data)}
			}
			return a.columns(nil, rows)
		},
	}

	c.Flags().StringVar(&at, "at", "", "show the state as of this time, such as 2026-03-01T00:00:00Z")
	c.Flags().Int64Var(&version, "version", 0, "show the state as of this version")
	c.Flags().Int64Var(&limit, "limit", 100, "number of most recent events to show")
	return c
}
