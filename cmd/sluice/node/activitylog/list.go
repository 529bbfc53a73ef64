package activitylog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
)

// A sentence has at most namesInText names, and the list beside it namesListed.
const namesInText, namesListed = 3, 100

// List returns the lines of a connector, the newest first.
func (l *Log) List(ctx context.Context, connector string) (_ []apitypes.ActivityEvent, err error) {
	var ongoing []activity.Event
	var hidesList bool
	if l.Outages != nil {
		ongoing, hidesList = l.Outages(ctx, connector)
	}

	var d document
	if !hidesList {
		d, err = l.read(ctx, connector)
	}
	if err != nil {
		return nil, err
	}

	for _, e := range ongoing {
		d.Lines = append(d.Lines, line{Event: e, Open: e.Names, Count: 1})
	}

	d.Lines.trim()
	events := []apitypes.ActivityEvent{}
	for _, stored := range slices.Backward(d.Lines) {
		events = append(events, stored.show())
	}
	return events, nil
}

// read returns the stored list. It saves this node's news first, so callers see their own changes.
func (l *Log) read(ctx context.Context, connector string) (document, error) {
	ctx, cancel := context.WithTimeout(ctx, lakeTimeout)
	defer cancel()

	if err := l.save(ctx, connector); errors.Is(err, objstore.ErrPermission) { // After other errors, the news only appear later.
		return document{}, err
	}

	lake, err := l.Lake(ctx)
	if err != nil {
		return document{}, err
	}
	return load(ctx, lake, connector)
}

func (l *line) show() apitypes.ActivityEvent {
	e := apitypes.ActivityEvent{
		Time:  l.Time.Truncate(time.Millisecond),
		Open:  len(l.Open) > 0,
		Kind:  string(l.Kind),
		Level: cmp.Or(string(l.Level), "info"),
		By:    l.By,
		Count: l.Count,
	}
	if !e.Open && l.Until.After(l.Time) {
		e.Until = l.Until.Truncate(time.Millisecond)
	}

	text := l.Text
	if l.IsCondition && l.Kind == activity.Notice {
		text = fmt.Sprintf("The notice %q (%s) opened for {tables}", notice.Title(l.Text), l.Text)
	}

	names := slices.DeleteFunc(slices.Clone(l.Names), func(name string) bool { return name == "" })
	noun := "nodes"
	if strings.Contains(text, "{tables}") {
		noun = "tables"
		e.Tables = names[:min(len(names), namesListed)]
		e.MoreTables = len(names) - len(e.Tables) + l.MoreNames
	}

	e.Text = strings.Replace(text, "{"+noun+"}", l.enumerate(names, noun), 1) + l.ending()
	if len(l.Causes) > 0 {
		e.Text += " Cause: " + strings.Join(l.Causes, "; ") + "."
	}
	for _, c := range l.Changes {
		e.Changes = append(e.Changes, apitypes.ActivityChange{Change: c, Text: describe(c)})
	}
	return e
}

func (l *line) enumerate(names []string, noun string) string {
	switch last := len(names) - 1; {
	case last < 0 && strings.HasPrefix(l.Text, "{"):
		return "The connector"
	case last < 0:
		return "the connector"
	case last == 0:
		return names[0]
	case last < namesInText:
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}

	return fmt.Sprint(len(names)+l.MoreNames, " ", noun)
}

// ending completes the sentence with the duration and the repetitions. It does not depend on the present time, so all nodes agree on it.
func (l *line) ending() string {
	span := l.Until.Sub(l.Time)
	lasted := durationText(span - l.Gaps)
	repeated := ""
	if l.Count > 1 {
		lasted += " in total"
		repeated = fmt.Sprintf(" This happened %d times within %s.", l.Count, durationText(span))
	}

	switch {
	case len(l.Open) > 0 && len(l.Open) < len(l.Names):
		return fmt.Sprintf(".%s It has not ended for %d of them.", repeated, len(l.Open))
	case len(l.Open) > 0:
		return "." + repeated + " It has not ended."
	case l.IsCondition && l.Kind == activity.Notice:
		return ", and closed after " + lasted + "." + repeated
	case l.IsHalted:
		return " for " + lasted + ", until the connector was paused, stopped or deleted." + repeated
	case l.IsCondition && len(l.Names) > 1:
		return ", and the last of them recovered after " + lasted + "." + repeated
	case l.IsCondition:
		return ", and recovered after " + lasted + "." + repeated
	case l.Kind == activity.Outage:
		return " for " + lasted + "." + repeated
	case l.Count == 1 && span > joinWindow:
		return ", in the course of " + lasted + "."
	}

	return "." + repeated
}

func durationText(d time.Duration) string { return max(d.Round(time.Second), time.Second).String() }
