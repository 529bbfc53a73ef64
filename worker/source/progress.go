package source

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
)

// progressVersion is the version of the records in the topic of progress. Their keys are "owner", "progress", and "table " or "excluded "
// followed by a JSON array of a table's schema and name. Members are only added; testdata/progress-v1.txt has examples.
const progressVersion = 1

const (
	ownerKey       = "owner"
	headKey        = "progress"
	tablePrefix    = "table "
	excludedPrefix = "excluded "
)

// head is the part of the progress that belongs to no table.
type head struct {
	Version int `json:"version"`
	// Log is the id of the log, which only grows. It is 0 before the first start.
	Log uint64 `json:"log"`
	// Position is where the log is read on. It is nil before the first start, and after the offsets were cleared.
	Position *capture.Position `json:"position,omitempty"`
	// Adopt means that an operator has set the position: the topics already have the rows of the tables that are found next.
	Adopt bool `json:"adopt,omitempty"`
	// Format identifies the options that decide what a row's columns and values are.
	Format string `json:"format,omitempty"`
	// Gap describes the last gap, and Mending means that the copies which it made necessary are not complete.
	Gap     string `json:"gap,omitempty"`
	Mending bool   `json:"mending,omitempty"`
	// Finished means that snapshot.mode=initial_only has done its work.
	Finished bool `json:"finished,omitempty"`
	// Matched has the entries of column.exclude.list that have matched a column at some time, and are therefore not mistyped.
	Matched []string `json:"matched,omitempty"`
	// Outlived has the entries of the table and schema lists, as PROPERTY=ENTRY, that match nothing now but have matched before.
	Outlived []string `json:"outlived,omitempty"`
}

// renumber begins a log with a new id.
func (h *head) renumber() { h.Log = max(uint64(time.Now().Unix()), h.Log+1) }

// tableState is the progress of one table.
type tableState struct {
	Topic string `json:"topic"`
	// Key and Stamp are those of the table's last capture.Entry.
	Key   []string `json:"key,omitempty"`
	Stamp string   `json:"stamp,omitempty"`
	// Format identifies the table's columns, and what the options in head.Format make of them. It is empty if that is unknown.
	Format string `json:"format,omitempty"`
	// Copy says why the table is being copied, and is empty if it is not. Cursor is empty before the first rows.
	Copy   string `json:"copy,omitempty"`
	Cursor string `json:"cursor,omitempty"`
	// From is the commit of the first rows of the last copy. In a table without a key it is stored before they are sent.
	From uint64 `json:"from,omitempty,string"`
	// To is the commit of the newest cut from which rows may have been sent under the present log id. It is noLimit if that is unknown.
	To   uint64 `json:"to,omitempty,string"`
	Rows int64  `json:"rows,omitempty"`
	// Stale says why the topic lacks changes that no copy is going to bring.
	Stale string `json:"stale,omitempty"`
	// Losses has the columns of which a value was sent only in part, since the last copy began.
	Losses []capture.Loss `json:"losses,omitempty"`
	// Reset means that the table counts as new, because the offsets were replaced or the catalog has never listed it. It keeps its topic,
	// and is missed if it is gone.
	Reset bool `json:"reset,omitempty"`
	// Unsent means that the table has been skipped since it got its name, and is stored only for its ancestry.
	Unsent bool `json:"unsent,omitempty"`
	// Blank means that the source has added the table, and has since sent neither a change nor a complete copy with its columns.
	Blank bool `json:"blank,omitempty"`
	// Gone means that the table is no longer captured, and Absence says why.
	Gone    bool    `json:"gone,omitempty"`
	Absence absence `json:"absence,omitempty"`
	// MaskedIn has the sinks to which the source has added overrides for this child.
	MaskedIn []string `json:"masked_in,omitempty"`
	generationState
	repairState
	ancestry
}

// progress is all that a source has stored.
type progress struct {
	head     head
	tables   map[capture.TableID]tableState
	excluded excludedTables
	owner    string
}

var notInTopics = regexp.MustCompile(`[^A-Za-z0-9._-]`)

// ProgressTopic returns the topic with the progress of a source. It is also the source's transactional id.
func ProgressTopic(name string) string {
	topic := "_sluice.source." + notInTopics.ReplaceAllString(name, "_")
	if len(topic) > maxPlainTopic || notInTopics.MatchString(name) {
		return withHash(topic, name)
	}
	return topic
}

// maxPlainTopic leaves room for a hash in the name of a topic.
const maxPlainTopic = 240

// withHash returns a topic that tells name from the others which would have the same one.
func withHash(topic, name string) string {
	return fmt.Sprintf("%s-%08x", topic[:min(len(topic), maxPlainTopic)], crc32.ChecksumIEEE([]byte(name)))
}

func marshal(v any) []byte {
	b, _ := json.Marshal(v) // these types always have JSON
	return b
}

func headRecord(h head) connectors.Record {
	h.Version = progressVersion
	return connectors.Record{Key: []byte(headKey), Value: marshal(h)}
}

func tableKey(prefix string, id capture.TableID) []byte {
	return append([]byte(prefix), marshal([2]string{id.Schema, id.Name})...)
}

func parseTableKey(name string) (capture.TableID, error) {
	var parts [2]string
	err := json.Unmarshal([]byte(name), &parts)
	return capture.TableID{Schema: parts[0], Name: parts[1]}, err
}

// tableRecord returns the record for a table's state. With nil it removes the state.
func tableRecord(id capture.TableID, state *tableState) connectors.Record {
	r := connectors.Record{Key: tableKey(tablePrefix, id)}
	if state != nil {
		r.Value = marshal(state)
	}
	return r
}

// apply adds a record to the progress. It ignores keys that it does not know.
func (p *progress) apply(key, value []byte) error {
	name, isTable := strings.CutPrefix(string(key), tablePrefix)
	switch {
	case string(key) == ownerKey:
		p.owner = string(value)
	case string(key) == headKey:
		p.head = head{}
		if err := json.Unmarshal(value, &p.head); value != nil && p.head.Version <= progressVersion {
			return err
		}
	case strings.HasPrefix(string(key), excludedPrefix):
		return p.applyExcluded(string(key[len(excludedPrefix):]), value)
	case isTable:
		id, err := parseTableKey(name)
		if err != nil {
			return err
		}

		var state tableState
		delete(p.tables, id)
		if value == nil {
			return nil
		}
		if err := json.Unmarshal(value, &state); err != nil {
			return err
		}
		p.tables[id] = state
	}

	return nil
}

func (p *progress) applyExcluded(name string, value []byte) error {
	id, err := parseTableKey(name)
	if err != nil || value == nil {
		delete(p.excluded, id)
		return err
	}

	var x excludedTable
	if err := json.Unmarshal(value, &x); err != nil {
		return err
	}
	if p.excluded == nil {
		p.excluded = excludedTables{}
	}
	p.excluded[id] = x
	return nil
}

// readProgress returns what a source has stored, which may be nothing.
func readProgress(ctx context.Context, c Broker, name string) (*progress, error) {
	topic, p := ProgressTopic(name), &progress{tables: map[capture.TableID]tableState{}}
	offsets, err := c.AllOffsets(ctx, topic)
	if errors.Is(err, kafka.ErrUnknownTopic) {
		return p, nil
	} else if err != nil {
		return nil, err
	}

	if len(offsets) != 1 {
		return nil, permanentError{fmt.Errorf("topic %s has %d partitions, but must have one: delete the topic so that the source recreates it "+
			"and copies all tables again", topic, len(offsets))}
	}

	err = c.Scan(ctx, topic, 0, offsets[0].Start, offsets[0].End, func(records []connectors.Record) error {
		for i := range records {
			if err := p.apply(records[i].Key, records[i].Value); err != nil {
				return permanentError{fmt.Errorf("the record at offset %d of topic %s is not a source's progress (%w): delete the topic so that the "+
					"source copies all tables again", records[i].Offset, topic, err)}
			}
		}
		return nil
	})
	if err == nil && p.head.Version > progressVersion {
		err = permanentError{fmt.Errorf("a newer release has stored the progress in topic %s (version %d): upgrade this node", topic,
			p.head.Version)}
	}
	return p, err
}

// takeOver fences all former owners of a source, and returns what they have stored. The caller must close the Writer.
func takeOver(ctx context.Context, c Broker, name string) (_ Writer, _ *progress, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	topic := ProgressTopic(name)
	if _, err = c.AllOffsets(ctx, topic); errors.Is(err, kafka.ErrUnknownTopic) {
		err = c.CreateProgress(ctx, topic)
	}
	if err != nil && !errors.Is(err, kafka.ErrTopicExists) {
		return nil, nil, err
	}

	w, err := c.Writer(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			w.Close()
		}
	}()

	if err := w.Open(ctx, topic, kafka.TopicSpec{Partitions: 1, Settings: map[string]string{"cleanup.policy": "compact"}}); err != nil {
		return nil, nil, err
	}
	owner := marshal(map[string]string{"id": rand.Text(), "since": time.Now().UTC().Format(time.RFC3339)})
	if err := save(ctx, w, name, connectors.Record{Key: []byte(ownerKey), Value: owner}); err != nil {
		return nil, nil, err
	}

	p, err := readProgress(ctx, c, name)
	if err == nil && p.owner != string(owner) {
		err = fmt.Errorf("read topic %s: %w", topic, kafka.ErrFenced)
	}
	return w, p, err
}

// save writes records of progress and waits for them. The head goes last: if the batch is split and only a part is written, tables
// are ahead of the position, which repeats changes but loses none.
func save(ctx context.Context, w Writer, name string, records ...connectors.Record) error {
	if direct, ok := w.(*directWriter); ok {
		return direct.save(ctx, records)
	}
	if err := w.Add(ctx, ProgressTopic(name), records...); err != nil {
		return err
	}
	return w.Flush(ctx)
}
