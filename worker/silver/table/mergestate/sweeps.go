package mergestate

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// Sweep is the end of a snapshot that lacks so many rows that it waits for an operator's answer.
type Sweep struct {
	Wait
	// Missing counts the rows that the snapshot does not contain, and Rows all rows of its source table.
	Missing, Rows int64
}

// ID identifies a snapshot by its last record, so that a rebuild finds the same.
func (w *Wait) ID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %x", w.End.Record.EventID(), w.End.SourceTsNs, w.Stamp.Pos))
	return hex.EncodeToString(sum[:6])
}

func encodeSweeps(e *enc, sweeps []Sweep) {
	for _, s := range sweeps {
		encodeWaits(e, []Wait{s.Wait})
		e.i(s.Missing)
		e.i(s.Rows)
	}
}

// Answer is what an operator has decided about a sweep. It is empty until then.
type Answer string

// The answers.
const (
	Confirm Answer = "confirm" // the missing rows are deleted
	Reject  Answer = "reject"  // they stay
)

// Question is the record of a sweep that had to wait. It is a separate object, which an operator changes while the table's owner merges,
// and it is kept, so that a rebuild neither asks again nor forgets to.
type Question struct {
	Version int    `json:"version"`
	Missing int64  `json:"missing"`
	Rows    int64  `json:"rows"`
	Answer  Answer `json:"answer,omitempty"`
}

const (
	// QuestionFolder holds the questions of a table.
	QuestionFolder = lakeformat.Sweeps
	// askEveryMs is how often a question without an answer is read again.
	askEveryMs = 2000
)

// Questions reads and writes the questions of one table. It is not safe for concurrent use.
type Questions struct {
	bucket objstore.Bucket
	root   string
	known  map[string]asked
}

type asked struct {
	answer Answer
	atMs   int64
}

// NewQuestions returns the Questions of the table at path.
func NewQuestions(b objstore.Bucket, path string) *Questions {
	return &Questions{bucket: b, root: strings.TrimPrefix(strings.Trim(path, "/")+"/", "/") + QuestionFolder, known: map[string]asked{}}
}

// Get returns the question about a snapshot, or nil if there is none.
func (q *Questions) Get(ctx context.Context, id string) (*Question, error) {
	return lakejson.Find[Question](ctx, lakejson.SweepQuestion, q.bucket, q.root+id)
}

// Answer returns the answer to a question as it was a moment ago.
func (q *Questions) Answer(ctx context.Context, id string, nowMs int64) (Answer, error) {
	if a, ok := q.known[id]; ok && (a.answer != "" || nowMs < a.atMs+askEveryMs) {
		return a.answer, nil
	}
	got, err := q.Get(ctx, id)
	if err != nil {
		return "", err
	}

	a := asked{atMs: nowMs}
	if got != nil {
		a.answer = got.Answer
	}
	q.known[id] = a
	return a.answer, nil
}

// Put stores the question about s with an answer. Without one it leaves an existing question as it is.
func (q *Questions) Put(ctx context.Context, s *Sweep, a Answer) error {
	question := Question{Version: lakejson.SweepQuestion.Version, Missing: s.Missing, Rows: s.Rows, Answer: a}
	if a != "" {
		return lakejson.SweepQuestion.Write(ctx, q.bucket, q.root+s.ID(), question)
	}
	return lakejson.SweepQuestion.Create(ctx, q.bucket, q.root+s.ID(), question)
}
