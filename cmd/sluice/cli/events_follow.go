package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/sys/delay"
)

// follower reads the stream of a store, and continues at the same position when a connection ends.
type follower struct {
	a     *app
	r     *restClient
	path  string
	types []string
	// last has the last positions, by store and partition; none: start at after.
	last  map[string]string
	after string
	ends  bool // stop after the last existing event
}

func (a *app) eventsFollow(client clientFunc) *cobra.Command {
	var all, now bool
	var types []string
	c := &cobra.Command{
		Use:   "follow STORE",
		Short: "Show the events of a store as they are written",
		Args:  cobra.ExactArgs(1),
		Example: "  sluice events follow crm\n  sluice events follow crm --all --type CustomerCreated -o json\n  sluice events follow crm " +
			"--until-now > events.txt",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			unlimited := *r.http
			unlimited.Timeout = 0
			r.http = &unlimited
			f := follower{a: a, r: r, path: aggregatePath(args, "events"), types: types, last: map[string]string{}, after: "now", ends: now}
			if all || now {
				f.after = ""
			}
			return f.run(cmd.Context())
		},
	}

	c.Flags().BoolVar(&all, "all", false, "start with the first event of the store")
	c.Flags().BoolVar(&now, "until-now", false, "show all existing events, and exit")
	c.Flags().StringArrayVar(&types, "type", nil, "only events of this type; may be repeated")
	return c
}

// run prints events until ctx ends. It continues if a node stops, since the next connection may reach another node, or
// the same one again.
func (f *follower) run(ctx context.Context) error {
	var warnedBlocked bool
	for warned := false; ; {
		n, err := f.listen(ctx)
		var no *restError
		switch {
		case ctx.Err() != nil:
			return nil
		case f.ends && err == nil:
			return nil
		case (errors.As(err, &no) && no.Status < 500) || errors.Is(err, errPrint):
			return err
		case f.ends && errors.Is(err, errBlocked):
			return err
		case len(f.last) == 0 && err != nil:
			return err // it has never worked
		}

		isBlocked := errors.Is(err, errBlocked)
		if !warned || n > 0 || isBlocked != warnedBlocked {
			f.warn(err)
			warned, warnedBlocked = true, isBlocked
		}
		if !delay.Sleep(ctx, time.Second) {
			return nil
		}
	}
}

func (f *follower) warn(err error) {
	if errors.Is(err, errBlocked) {
		fmt.Fprintln(f.a.Err, "sluice:", err)
		return
	}
	fmt.Fprintln(f.a.Err, "sluice: the connection was lost; events are shown when it is restored")
}

var (
	errPrint   = errors.New("the events cannot be printed")
	errBlocked = errors.New("the stream is blocked")
)

// listen prints the events of one connection and returns their number.
func (f *follower) listen(ctx context.Context) (n int, err error) {
	query := url.Values{"type": f.types}
	if !f.ends {
		query.Set("follow", "true")
	}
	for _, at := range f.last {
		query.Add("after", at)
	}

	if len(f.last) == 0 && f.after != "" {
		query.Set("after", f.after)
	}
	resp, err := f.r.open(ctx, "GET", f.path+"?"+query.Encode(), nil, nil)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	for at := range strings.SplitSeq(resp.Header.Get("Sluice-Position"), ", ") {
		f.note(at)
	}

	in := bufio.NewReader(resp.Body)
	for ; ; n++ {
		text, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(text) == 0 {
			return n, nil
		}

		if err != nil {
			if reason, found := strings.CutPrefix(string(text), apitypes.StreamErrorPrefix); found {
				return n, fmt.Errorf("%w: %s", errBlocked, reason)
			}
			return n, err
		}

		var e struct {
			Position string `json:"position"`
			eventmodel.Event
		}
		if err := json.Unmarshal(text, &e); err != nil {
			return n, fmt.Errorf("%s sends something that is not an event: %w", f.r.base, err)
		}

		if f.a.output == "json" {
			_, err = f.a.Out.Write(text)
		} else {
			_, err = fmt.Fprintf(f.a.Out, "%s  %s/%s %d  %s  %s\n", timeText(e.CreatedAt), e.AggregateType, e.AggregateID, e.Version, e.Type, e.Data)
		}

		if err != nil {
			return n, errors.Join(errPrint, err)
		}
		f.note(e.Position)
	}
}

// note remembers the last position of a partition.
func (f *follower) note(position string) {
	if i := strings.LastIndexByte(position, '@'); i > 0 {
		f.last[position[:i]] = position
	}
}
