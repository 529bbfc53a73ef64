package scenarios

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
)

// This file has the commands that search the lake, or take something out of it.

// objects returns the keys that match a pattern, in which * stands for any text.
func (f *fixture) objects(pattern string) (keys []string) {
	matcher := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "$")
	for info, err := range f.lake.List(f.ctx, "", "") {
		f.must(err)
		if matcher.MatchString(info.Key) {
			keys = append(keys, info.Key)
		}
	}
	return keys
}

func (f *fixture) objectsWith(pattern, text string) (keys []string) {
	pass(0) // The node deletes no object between the listing and the reads.
	for _, key := range f.objects(pattern) {
		if bytes.Contains(expect.Must(f.lake.Get(f.ctx, key)), []byte(text)) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (f *fixture) listObjects(args []string) string { return sortedLines(f.objects(args[0]), "none") }

func (f *fixture) searchLake(args []string) string {
	return sortedLines(f.objectsWith(args[1], args[0]), "none")
}

// expire does at once what retention would do after days. It takes "log PATH", or "bronze" and optionally topics.
func (f *fixture) expire(args []string) {
	future := time.Now().AddDate(1, 0, 0)
	if args[0] == "log" {
		s := f.snapshot(args[1])
		expect.Must(s.Table().Checkpoint(f.ctx, s, delta.CheckpointOptions{}))
		expect.Must(s.Table().Cleanup(f.ctx, expect.Must(s.Table().PlanCleanup(f.ctx, s, future))))
		return
	}

	topics := args[1:]
	if len(topics) == 0 {
		topics = []string{"web", "app"}
	}
	for _, topic := range topics {
		if s := f.snapshot("bronze/" + topic); s != nil {
			expect.Must(bronze.Expire(f.ctx, s, topic, future, bronze.Offsets(s, sinkName, topic)))
		}
	}
}

// lose deletes the objects that match a pattern, or the file of a table that has an id. With --truncate, their first halves stay.
func (f *fixture) lose(args []string) {
	options, args := cutOptions(args)
	keys := f.objects(args[0])
	if len(args) > 1 {
		s := f.snapshot("silver/" + args[0])
		keys = []string{expect.Must(s.Table().ObjectKey(f.fileWith(s, args[1]).Path))}
	}
	if len(keys) == 0 {
		f.t.Fatalf("no object matches %s", args[0])
	}

	for _, key := range keys {
		if options["truncate"] == "" {
			f.must(f.lake.Delete(f.ctx, key))
			continue
		}

		data := expect.Must(f.lake.Get(f.ctx, key))
		f.must(f.lake.Put(f.ctx, key, data[:len(data)/2]))
	}
}

func (f *fixture) fileWith(s *delta.Snapshot, id string) *delta.Add {
	for file := range s.Files() {
		exists := len(f.objects(expect.Must(s.Table().ObjectKey(file.Path)))) > 0
		if exists && slices.Contains(f.idsIn(s, file), expect.Must(strconv.Atoi(id))) {
			return file
		}
	}

	f.t.Fatalf("no file of %s has the id %s", s.Table().Path(), id)
	return nil
}
