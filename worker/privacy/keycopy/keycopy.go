// Package keycopy reports hidden values that the keys of records carry into a table.
//
// Suppose that a sink masks mail, and that its topic is keyed by the same address. The table then shows the address in _key, or in
// whichever column the key gets. No configuration shows that, so a Detector compares a sample of the records
// before and after the transforms.
//
// It raises a notice, whose fix masks those columns in all rows, and a new table waits for that if there is no doubt. A key cannot be
// hidden in some rows only: a tombstone has no row to compare it with, and must still find its own.
package keycopy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
)

const (
	kindReadable = "values-readable"
	// subjectPrefix begins the subject of a notice. The hidden field and the columns that repeat it follow, separated by commas.
	subjectPrefix = "key:"
	// inBronze stands for such a column if bronze has the key.
	inBronze = "bronze.kafka_key"
)

// The sample has the first rows of each topic, and then one of every sampleEvery.
const sampleFirst, sampleEvery = 100, 1000

// Detector examines the records of a sink. It belongs to one goroutine.
type Detector struct {
	sink     *config.Sink
	reporter notice.Reporter
	// plain decodes records without the transforms.
	plain *scrub.Scrubber
	// rows counts the records with a row, by topic.
	rows    map[string]*int
	samples *Samples
	// Certain has the columns that repeat a hidden field beyond doubt: the first ten distinct keys have matched, or a key with its name has.
	Certain []string
}

// New returns a Detector that raises its notices through a reporter.
func New(sink *config.Sink, plain *scrub.Scrubber, reporter notice.Reporter, samples *Samples) *Detector {
	return &Detector{sink: sink, reporter: reporter, plain: plain, rows: map[string]*int{}, samples: samples}
}

// Examine compares a record as Kafka has it with its changes after the transforms, if it belongs to the sample. stored is the record as
// bronze keeps it.
func (d *Detector) Examine(original, stored *connectors.Record, changes []connectors.Change) {
	if len(changes) == 0 || changes[0].Kind != connectors.RowChange || changes[0].After.IsZero() {
		return
	}

	n := d.rows[original.Topic]
	if n == nil {
		n = new(int)
		d.rows[strings.Clone(original.Topic)] = n
	}

	*n++
	if *n > sampleFirst && *n%sampleEvery != 0 {
		return
	}

	plain, err := d.plain.Decode(new(*original)) // A decoder may add schemas to its record.
	if err == nil && len(plain) > 0 {
		d.Compare(&plain[0], &changes[0], stored)
	}
}

// Compare raises the notices about one change, given before and after the transforms.
func (d *Detector) Compare(plain, final *connectors.Change, stored *connectors.Record) {
	topic := strings.Clone(stored.Topic)
	policy := hiding.PolicyOf(d.sink, topic)
	fields := d.sourceFields(plain.After)
	keys := slices.AppendSeq([]string{string(plain.Record.Key)}, maps.Values(columnsOf(final.Key)))

	d.samples.mu.Lock()
	defer d.samples.mu.Unlock()

	for _, field := range slices.Sorted(maps.Keys(fields)) {
		value := fields[field]
		cover := policy.FieldCover(field)
		if !isEvidence(value) || cover == hiding.Visible {
			continue
		}

		seen := d.samples.of(d.sink.Name, topic, field)
		isInKey := slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(key, value) })
		if !seen.note(value, isInKey, d.reporter) {
			continue
		}

		// A field that is left out because another one repeats it, such as _id beside id, is no secret.
		if cover == hiding.Omitted && showsValue(policy, fields, value) {
			continue
		}

		if copies := d.copiesOf(value, final, policy); len(copies) > 0 {
			seen.raise(d.copiesNotice(final, field, copies), d.reporter)
			hasItsName := slices.Contains(copies, field[strings.LastIndexByte(field, '.')+1:])
			if !seen.hasDiffered && (hasItsName || len(seen.matches) == certainKeys) && policy.HidesByName(field) {
				d.Certain = slices.Compact(slices.Sorted(slices.Values(append(d.Certain, copies...))))
			}
		}

		if !d.sink.SkipsBronze() && neverStores(d.sink, topic, field) && repeats(strings.Trim(string(stored.Key), `"`), value) {
			seen.raise(bronzeNotice(topic, field), d.reporter)
		}
	}
}

// sourceFields returns the texts of a row's fields by their paths, without the columns that Sluice makes of the record.
func (d *Detector) sourceFields(row connectors.Row) map[string]string {
	metadata, _ := props.ParseMetadata(d.sink.Raw[config.AppendMetadataKey]) // The configuration is valid.
	fields := map[string]string{}
	for path, text := range fieldsOf(row) {
		isMetadata := slices.ContainsFunc(metadata, func(c props.MetadataColumn) bool { return spelling.Covers([]string{c.Name}, path) })
		if d.plain.OpensEnvelopes() {
			path = strings.TrimPrefix(strings.TrimPrefix(path, "after."), "data.")
		}
		if !isMetadata {
			fields[path] = text
		}
	}

	return fields
}

func showsValue(policy hiding.Policy, fields map[string]string, value string) bool {
	for path, text := range fields {
		if text == value && !strings.HasPrefix(path, "before.") && policy.FieldCover(path) == hiding.Visible {
			return true
		}
	}
	return false
}

func neverStores(sink *config.Sink, topic, field string) bool {
	names := hiding.NeverStoredIn(sink, topic)
	return spelling.Covers(names, field) || spelling.Covers(names, strings.ReplaceAll(field, ".", hiding.Separator(sink)))
}

// copiesOf returns the sorted columns and members in which silver would show a value.
func (d *Detector) copiesOf(value string, c *connectors.Change, policy hiding.Policy) (copies []string) {
	for path, text := range fieldsOf(c.After) {
		if repeats(text, value) && policy.Shows(path) {
			copies = append(copies, path)
		}
	}

	// The table reports the key columns that the configuration itself names.
	for name, text := range columnsOf(c.Key) {
		isNamed := spelling.Covers(hiding.ListsOf(d.sink).Excluded, name) ||
			(identifiesByKey(d.sink) && policy.HidesKey(name, cdc.HadInRow(c, name)))
		isStored := identifiesByKey(d.sink) || (spelling.Covers(d.sink.SilverKeys, name) && spelling.Index(c.After.Shape.Names, name) < 0)
		if isStored && !isNamed && repeats(text, value) {
			copies = append(copies, name)
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(copies)))
}

// identifiesByKey reports whether the tables of a sink are keyed by the keys of the records.
func identifiesByKey(sink *config.Sink) bool { return len(sink.SilverKeys) == 0 && !sink.Appends() }

func (d *Detector) copiesNotice(c *connectors.Change, field string, copies []string) notice.Notice {
	topic := strings.Clone(c.Record.Topic)
	path := config.ResolvePath(d.sink.SilverPath, c.Topic(), c.Source, d.sink.Name)
	masks := strings.Join(slices.Concat(hiding.ListsOf(d.sink).Masked, copies), ",")

	return notice.Notice{
		Key: notice.Key{Kind: kindReadable, Table: topic, Subject: subjectPrefix + field + "," + strings.Join(copies, ",")},
		Text: fmt.Sprintf("The configuration hides %s, but the record keys of %s contain its values, so %s shows them in %s. Add that to %s.",
			field, topic, path, strings.Join(copies, ", "), config.MaskKey),
		Repair:   hiding.SaltedRebuild(d.sink, notice.Rebuild(d.sink.LakeURL, path, d.sink.Name), config.MaskKey+"="+masks),
		Standing: true,
	}
}

func bronzeNotice(topic, field string) notice.Notice {
	return notice.Notice{
		Key: notice.Key{Kind: kindReadable, Table: topic, Subject: subjectPrefix + field + "," + inBronze},
		Text: fmt.Sprintf("%s lists %s, but the record keys of %s contain its values, and bronze must keep those keys.",
			config.BronzeExcludeKey, field, topic),
		Repair:   "# Have the producer use another key, and let the earlier records expire with bronze.retention.ms. Then dismiss this notice.",
		Standing: true,
	}
}

// ClearSettled ends the notices whose fields a sink no longer hides, or whose copies it hides too. The tables then report their older rows.
func ClearSettled(sink *config.Sink, reporter notice.Reporter) {
	notice.ClearIf(reporter, kindReadable, func(k notice.Key) bool {
		list, isOwn := strings.CutPrefix(k.Subject, subjectPrefix)
		if !isOwn {
			return false
		}

		names, own, policy := strings.Split(list, ","), sink.For(k.Table), hiding.PolicyOf(sink, k.Table)
		isReadable := func(column string) bool {
			if column == inBronze {
				return neverStores(own, k.Table, names[0])
			}
			mayBeKey := identifiesByKey(own) || spelling.Covers(own.SilverKeys, column)
			isShown := mayBeKey || (policy.Shows(column) && column != "_key")
			return isShown && !spelling.Covers(hiding.ListsOf(own).Masked, column)
		}
		return policy.FieldCover(names[0]) == hiding.Visible || !slices.ContainsFunc(names[1:], isReadable)
	})
}
