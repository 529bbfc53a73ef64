package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
)

func (s *Server) letterRoutes(on func(path string, methods ...method)) {
	const path = "/sluice/v1/connectors/{connector}/letters"
	on(path, get(access.Read, s.withLetters(s.listLetters)))
	on(path+"/dismiss", does(http.MethodPost, access.Operate, s.withLetters(s.dismissLetters)))
	on(path+"/retry", does(http.MethodPost, access.Operate, s.withLetters(s.retryLetters)))
}

// withLetters returns a handler for the letters that ?state=, ?topic= and ?record= select.
func (s *Server) withLetters(h func(request, cluster.Connector, apitypes.DeadLetterSelection) (answer, error)) handler {
	return func(r request) (answer, error) {
		c, err := s.found(r, notFound)
		if err != nil {
			return answer{}, err
		}

		q := r.URL.Query()
		for name := range q { // a misspelt one would select all letters
			if !slices.Contains([]string{"state", "topic", "record", "limit", "id", "count"}, name) {
				return answer{}, fail(http.StatusBadRequest, "Unknown parameter %q: filter dead letters with state, topic and record", name)
			}
		}

		selected := apitypes.DeadLetterSelection{State: apitypes.LettersOpen, Topics: q["topic"]}
		for _, text := range q["record"] {
			p, err := apitypes.ParseRecordPlace(text)
			if err != nil {
				return answer{}, fail(http.StatusBadRequest, "%s", err)
			}
			selected.State, selected.Records = apitypes.AllLetters, append(selected.Records, p)
		}

		selected.State = cmp.Or(q.Get("state"), selected.State)
		if !slices.Contains([]string{apitypes.LettersOpen, apitypes.LettersResolved, apitypes.LettersDismissed, apitypes.AllLetters},
			selected.State) {
			return answer{}, fail(http.StatusBadRequest, "The state is %q: use open, resolved, dismissed or all", selected.State)
		}
		doing(r.Context(), "reading the dead letters of connector %s", c.Name)
		return h(r, c, selected)
	}
}

// maxListedLetters limits the records that are named for each reason.
const maxListedLetters = 10_000

func (s *Server) listLetters(r request, c cluster.Connector, selected apitypes.DeadLetterSelection) (answer, error) {
	limit, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("limit"), "5"))
	if err != nil || limit < 0 || limit > maxListedLetters {
		return answer{}, fail(http.StatusBadRequest, "The limit must be a number from 0 to %d", maxListedLetters)
	}

	report, err := s.Lake.ListLetters(r.Context(), c, selected, limit)
	if err != nil {
		return answer{}, err
	}
	if !s.operates(r.Context()) {
		report.Table = deadLetters // the lake may be a secret
	}
	if !s.seesRows(r.Context(), c) {
		for i := range report.Groups {
			report.Groups[i].Reason = withheld
		}
	}
	return ok(report)
}

func (s *Server) dismissLetters(r request, c cluster.Connector, selected apitypes.DeadLetterSelection) (answer, error) {
	if q := r.URL.Query(); q.Has("count") {
		count, err := strconv.ParseInt(q.Get("count"), 10, 64)
		if err != nil {
			return answer{}, fail(http.StatusBadRequest, "The count is %q: use the number of open dead letters", q.Get("count"))
		}
		selected.Count = &count
	}

	n, err := s.Lake.DismissLetters(r.Context(), c, selected)
	if err != nil {
		return answer{}, err
	}
	if n > 0 {
		s.note(r, c.Name, activity.Notice, "Dead letters were dismissed")
	}
	return ok(map[string]int64{"dismissed": n})
}

// retryLetters starts a retry and waits for it. If the answer is 202, the same request with ?id= waits again.
func (s *Server) retryLetters(r request, c cluster.Connector, selected apitypes.DeadLetterSelection) (_ answer, err error) {
	r.needsNoLine() // Waiting again changes nothing.
	id := r.URL.Query().Get("id")
	if id == "" {
		id, err = s.Lake.RetryLetters(r.Context(), c, selected)
		if err != nil {
			return answer{}, err
		}
		s.note(r, c.Name, activity.Notice, "A retry of dead letters was requested")
	}

	out, err := s.Lake.AwaitRetry(r.Context(), c, id)
	if err != nil {
		return answer{}, err
	}
	if !out.Done {
		return answer{status: http.StatusAccepted, body: out}, nil
	}
	return ok(out)
}

// adviceWait is how long a list of notices waits for the lake, before it keeps their general advice.
const adviceWait = 2 * time.Second

// adviseOnLetters gives the notices about dead letters the next step for the present configuration, which a stored notice cannot know.
func (s *Server) adviseOnLetters(ctx context.Context, connector string, notices []apitypes.Notice) {
	isAboutLetters := func(n apitypes.Notice) bool { return n.Kind == "dead-letters" }
	if !slices.ContainsFunc(notices, isAboutLetters) {
		return
	}
	c, err := s.Cluster.Connector(connector)
	if err != nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, adviceWait)
	defer cancel()

	byTopic := s.Lake.AdviseOnLetters(ctx, c)
	for i, n := range notices {
		if advice, ok := byTopic[n.Table]; ok && isAboutLetters(n) {
			notices[i].Text = strings.Replace(n.Text, apitypes.GeneralDeadLetterAdvice, advice.Text, 1)
			notices[i].Repair = advice.Repair
			if !strings.Contains(notices[i].Text, advice.Text) { // A warning has taken the place of the general advice.
				notices[i].Repair = notice.Advise(advice.Repair, advice.Text)
			}
		}
	}
}

// countLetters replaces the letters that tasks have counted since their start by the open ones.
func (s *Server) countLetters(ctx context.Context, figures map[cluster.TaskID]*taskFigures) {
	counts := map[string]map[cluster.TaskID]apitypes.DeadLetterCount{}
	for id, f := range figures {
		byTask, known := counts[id.Connector]
		if c, err := s.Cluster.Connector(id.Connector); !known && err == nil {
			_, byTask = s.Lake.CountLetters(ctx, c)
			counts[id.Connector] = byTask
		}
		f.DeadLetters, f.Reason = byTask[id].Open, byTask[id].Reason
	}
}

// summaryFor is summary with the health of the connector and its open letters, which it also has while no task runs.
func (s *Server) summaryFor(ctx context.Context, g *lineage.Graph, c cluster.Connector, st cluster.ConnectorStatus,
	tasks []ownTask, lags lagSum) overview {
	out := summary(c, st, tasks)
	out.Lag = lags.lag()
	out.health = s.healthOf(g, st)

	all, _ := s.Lake.CountLetters(ctx, c)
	out.DeadLetters = all.Open
	out.Reason = all.Reason
	if all.Reason != "" && !s.seesRows(ctx, c) {
		out.Reason = withheld
	}

	return out
}
