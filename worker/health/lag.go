package health

import (
	"slices"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
)

// measuredLag is the lag of a task that may not know its own.
type measuredLag struct {
	// lag is cluster.LagUnmeasured if it cannot be measured.
	lag int64
	// overrides reports that the task's own number is out of date, if it has one.
	overrides bool
}

// storedLag returns the number of offsets that the task's table lacks, or cluster.LagUnmeasured and false.
func (w *watch) storedLag() (lag int64, ok bool) {
	r := w.stored.reading
	if r == nil || w.stored.err != nil || w.ends == nil {
		return cluster.LagUnmeasured, false
	}

	for p, offsets := range w.ends {
		from, known := r.next[p]
		if !known || w.stage.Kind == lineage.BronzeClaim { // other tables can get from bronze what Kafka has deleted
			from = r.from(p, offsets)
		}
		if from > offsets.End { // the topic was recreated or truncated
			return cluster.LagUnmeasured, false
		}
		lag += offsets.End - from
	}

	return lag, true
}

// measureLag returns the lag of a task, unless its own number is all that there is to know.
func (w *watch) measureLag() (m measuredLag, ok bool) {
	if w.stage == nil || w.stage.Kind == lineage.GoldClaim {
		return m, false
	}

	lag, known := w.storedLag()
	stands := len(w.stored.awaited) > 0 || (w.stored.err != nil && !w.resting)
	switch {
	case w.endsLost(), stands:
		return measuredLag{lag: lag, overrides: true}, true
	case w.running:
		return m, false
	}

	// A table that has just started does not know its lag if other nodes read its partitions. That must not hide the lag of its connector.
	return measuredLag{lag: lag}, known || w.resting || w.stage.Kind == lineage.BronzeClaim
}

// CorrectLags replaces the lags that tasks have reported where the Observer knows better, and adds figures for the tasks of a connector
// that have reported none. An empty connector stands for all.
func (ob *Observer) CorrectLags(connector string, figures []cluster.TaskFigures) []cluster.TaskFigures {
	f, blind := ob.found()
	if len(f.lags) == 0 {
		return figures
	}
	index := make(map[cluster.TaskID]int, len(figures))
	for i, x := range figures {
		index[x.ID] = i
	}

	corrected := map[cluster.TaskID]int64{}
	for id, m := range f.lags {
		if connector != "" && id.Connector != connector {
			continue
		}
		i, reported := index[id]
		if !reported {
			i = len(figures)
			index[id] = i
			figures = append(figures, cluster.TaskFigures{ID: id, Lag: -1, Rows: -1})
		}

		if figures[i].Lag >= 0 && !m.overrides {
			continue
		}
		if blind {
			m.lag = cluster.LagUnmeasured
		}
		figures[i].Lag = m.lag
		corrected[id] = m.lag
	}

	for id, lag := range f.unread(corrected) {
		if i, reported := index[id]; reported {
			figures[i].Lag = withUnread(figures[i].Lag, lag)
		}
	}
	slices.SortFunc(figures, func(a, b cluster.TaskFigures) int { return a.ID.Compare(b.ID) })
	return figures
}

// unread returns for each table task whose own lag is not corrected the sum of the corrected lags of the tasks that read its topics. A
// running table learns the ends of partitions only from those tasks.
func (f *findings) unread(corrected map[cluster.TaskID]int64) map[cluster.TaskID]int64 {
	out := map[cluster.TaskID]int64{}
	for reader, lag := range corrected {
		for _, table := range f.tables[topicOf{reader.Connector, reader.Topic}] {
			if _, measured := corrected[table]; measured {
				continue
			}
			if lag < 0 || out[table] < 0 {
				out[table] = cluster.LagUnmeasured
			} else {
				out[table] += lag
			}
		}
	}

	return out
}

// withUnread returns the lag of a table that has reported own, and whose topics have unread offsets.
func withUnread(own, unread int64) int64 {
	if unread < 0 {
		return unread
	}
	return max(own, unread)
}
