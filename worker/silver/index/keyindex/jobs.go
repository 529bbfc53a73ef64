package keyindex

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/index/runs"
)

// task is what a job does.
type task int

const (
	coverTask    task = iota // writes a run for uncovered sources of the table
	expectTask               // does the same for the files of a compaction
	joinTask                 // replaces runs by one
	downloadTask             // copies runs to the local disk
	filterTask               // writes the filters of downloaded runs
	loadTask                 // reads the cold files into memory
	sweepTask                // deletes objects that nothing refers to
)

// job is work in the background. Its result may be used once done is closed.
type job struct {
	task   task
	inputs []*run // of a join or a load; no other job may replace them
	cancel context.CancelFunc
	done   chan struct{}
	moves  atomic.Int64 // counts its progress

	output *run
	again  bool // a sweep has spared objects
	// err is why the job has failed. If it has an output all the same, that is not uploaded.
	err error
}

// retryAfter is the time between a failure and the next job.
const retryAfter = 10 * time.Second

// start runs work in the background. Its context has the values of the one in use, and its folder reports progress to the job.
func (k *Index) start(j *job, work func(context.Context, runs.Folder) error) *job {
	ctx, cancel := context.WithCancel(context.WithoutCancel(k.lake.ctx))
	j.cancel, j.done = cancel, make(chan struct{})
	folder := k.opt.Folder
	folder.Progress = func() { j.moves.Add(1) }
	k.jobs = append(k.jobs, j)
	go func() {
		defer close(j.done)
		defer cancel()
		j.err = guard.Do(func() error { return work(ctx, folder) })
	}()
	return j
}

// startWriting starts a job that makes a run and, unless the Index only follows, uploads it.
func (k *Index) startWriting(j *job, write func(context.Context, runs.Folder) (*runs.Run, error)) *job {
	if len(k.runs) == 0 && len(k.jobs) == 0 {
		k.definition = k.define()
	}

	now, upload := k.opt.Now(), !k.opt.Follower
	return k.start(j, func(ctx context.Context, folder runs.Folder) error {
		r, err := write(ctx, folder)
		if err != nil {
			return err
		}

		r.WrittenMs = now.UnixMilli()
		j.output = &run{Run: r}
		if upload {
			err = r.Upload(ctx)
			j.output.uploaded = err == nil
		}
		return err
	})
}

// startCover starts writing a run of some sources. counted is as in reader, and may be nil.
func (k *Index) startCover(t task, sources []source, counted func(rows int64)) *job {
	j := &job{task: t}
	r := k.reader(func(rows int64) {
		j.moves.Add(1)
		if counted != nil {
			counted(rows)
		}
	})
	return k.startWriting(j, func(ctx context.Context, folder runs.Folder) (*runs.Run, error) { return r.cover(ctx, folder, sources) })
}

// startJoin starts replacing some runs by one that has only the wanted sources for which they count.
func (k *Index) startJoin(inputs []*run, wanted map[runs.SourceID]bool) *job {
	keep := map[runs.SourceID]bool{}
	var list []*runs.Run
	for _, r := range inputs {
		list = append(list, r.Run)
		for i := range r.Sources {
			if id := r.Sources[i].SourceID; wanted[id] && k.covered[id].run == r {
				keep[id] = true
			}
		}
	}

	return k.startWriting(&job{task: joinTask, inputs: inputs}, func(ctx context.Context, folder runs.Folder) (*runs.Run, error) {
		return folder.Join(ctx, list, func(id runs.SourceID) bool { return keep[id] })
	})
}

// running returns a job with a task that has not been harvested, or nil.
func (k *Index) running(t task) *job {
	if i := slices.IndexFunc(k.jobs, func(j *job) bool { return j.task == t }); i >= 0 {
		return k.jobs[i]
	}
	return nil
}

func (j *job) ended() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// await waits for a job, and reports its progress. It returns only the error of ctx.
func (k *Index) await(ctx context.Context, j *job) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	for moves := int64(0); ; {
		select {
		case <-j.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			if now := j.moves.Load(); now != moves {
				moves = now
				k.opt.Progress(0)
			}
		}
	}
}

// harvest takes the results of the jobs that have ended, and reports whether there were any. bind must follow.
func (k *Index) harvest() (some bool) {
	for _, j := range slices.Clone(k.jobs) {
		if !j.ended() {
			continue
		}

		some = true
		k.jobs = slices.DeleteFunc(k.jobs, func(other *job) bool { return other == j })
		if j.err != nil && !errors.Is(j.err, runs.ErrDamaged) { // dropUnusable reports that
			k.postpone(j.err)
		}
		if j.again {
			k.scheduleSweep()
		}

		switch {
		case j.output == nil:
		case j.task == joinTask && j.err != nil: // Its inputs may be in the lake, and it is not.
			j.output.Close()
		default: // The output comes first, so that it is the place of its sources.
			rest := slices.DeleteFunc(slices.Clone(k.runs), func(r *run) bool { return slices.Contains(j.inputs, r) })
			k.setRuns(slices.Insert(rest, 0, j.output))
			k.dirty = true
		}
	}

	return some
}

// postpone logs a failure that leaves the Index correct, and keeps further work from starting for a while.
func (k *Index) postpone(err error) {
	k.opt.Log.Warn("the key index is not stored completely, so it takes more memory and a takeover takes longer; retrying later",
		"error", err)
	k.retryAt = k.opt.Now().Add(retryAfter)
}

func (k *Index) mayStart() bool { return !k.opt.Now().Before(k.retryAt) }

func (k *Index) tryToPublish(ctx context.Context) {
	if !k.mayStart() {
		return
	}
	if err := k.publish(ctx); err != nil && ctx.Err() == nil {
		k.postpone(err)
	}
}

// cancelJobs ends all jobs and discards their results.
func (k *Index) cancelJobs() {
	k.cancelLoad()
	for len(k.jobs) > 0 {
		k.cancelJob(k.jobs[0])
	}
}

func (k *Index) cancelJob(j *job) {
	j.cancel()
	<-j.done
	if j.output != nil {
		j.output.Close()
	}
	k.jobs = slices.DeleteFunc(k.jobs, func(other *job) bool { return other == j })
}

const (
	// Runs are joined once there are joinFrom of which none is more than joinRatio times as large as the smaller ones together.
	joinFrom, joinRatio = 4, 2
	// mostJoins lets small runs be joined while a long join is under way.
	mostJoins = 2
	// mostRuns is the number of runs above which the caller waits for a join, since each lookup reads every run.
	mostRuns = 16
)

// joinIfDue drops the runs that nothing needs and starts a join if one is due. It reports whether it has done either.
func (k *Index) joinIfDue() bool {
	if len(k.runs) == 0 {
		return false
	}
	wanted := k.wanted()
	used, unused := map[*run]int64{}, map[*run]int64{}
	for _, r := range k.runs {
		used[r], unused[r] = k.usage(r, wanted)
	}

	busy, joins := map[*run]bool{}, 0
	for _, j := range k.jobs {
		for _, r := range j.inputs {
			busy[r] = true
		}
		if j.task == joinTask {
			joins++
		}
	}

	// The manifest of a follower's owner may be ahead of the follower's version, and its runs are not the follower's to join.
	foreign := func(r *run) bool { return k.opt.Follower && r.uploaded }
	dropped := k.dropRuns(func(r *run) bool { return used[r] == 0 && !busy[r] && !foreign(r) })

	// After another writer has replaced the manifest, the sources of a run may have been erased. The next commit shows which.
	overruled := k.overruled == k.Rows.Version+1
	if joins >= mostJoins || !k.mayStart() || overruled {
		return dropped
	}

	free := slices.DeleteFunc(slices.Clone(k.runs), func(r *run) bool { return busy[r] || foreign(r) })
	slices.SortStableFunc(free, func(a, b *run) int { return cmp.Compare(used[a], used[b]) })
	inputs := similar(free, used)
	for i := 0; inputs == nil && i < len(free); i++ {
		r := free[i]
		stale := unused[r] > 0 && k.opt.Now().Sub(time.UnixMilli(r.WrittenMs)) > runs.StaleAfter
		mostlyUnused := unused[r] > used[r]
		awaitsUpload := !r.uploaded && !k.opt.Follower // Joining it alone uploads it without the sources that the table has lost.
		if stale || mostlyUnused || awaitsUpload {
			inputs = free[i : i+1]
		}
	}

	if inputs == nil {
		return dropped
	}
	k.startJoin(inputs, wanted)
	return true
}

// similar returns runs that are due to be joined, or nil. sorted is in the order of their sizes.
func similar(sorted []*run, sizes map[*run]int64) []*run {
	// A run that is much larger than all smaller ones together begins a new group. Joining it with them would copy it for little gain.
	from, sum := 0, int64(0)
	for i, r := range sorted {
		if i > from && sizes[r] > joinRatio*sum {
			if i-from >= joinFrom {
				return sorted[from:i]
			}
			from = i
		}
		sum += sizes[r]
	}

	switch {
	case len(sorted)-from >= joinFrom:
		return sorted[from:]
	case len(sorted) > mostRuns:
		return sorted[:joinFrom]
	}
	return nil
}

// limitRuns waits for joins while there are too many runs.
func (k *Index) limitRuns(ctx context.Context) error {
	for len(k.runs) > mostRuns {
		k.joinIfDue()
		var last *job
		for _, j := range k.jobs {
			if j.task == joinTask {
				last = j
			}
		}

		if last == nil {
			return nil
		}
		if err := k.await(ctx, last); err != nil {
			return err
		}

		k.harvest()
		if last.err != nil {
			return nil
		}
	}

	return nil
}
