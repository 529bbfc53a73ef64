package cdc

import (
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice/phrase"
)

// Finding describes the format of a record.
type Finding struct {
	// Format is a name of a registry, "tombstone" for a record without value, or "" if the format is not known.
	Format string
	// Encoding is json, json-schema (with embedded Connect schema), registry (a schema registry's framing) or unknown.
	Encoding string
	// Why is an explanation for people.
	Why string
}

// FormatTombstone is the Finding.Format of records without value, which exist in every format.
const FormatTombstone = "tombstone"

const (
	mOther = iota
	mMetadata
	mSpecversion
	mOp
	mSource
	mOpType
	mTable
	mPos
	mIsDDL
	mMysqlType
	mType
	mDatabase
	mTs
	mData
	mDeletedMark
	mOpMark
	mSchema
	mPayload
	mTableChanges
	mStatus
	mID
	mTsMs
	mAggregateType
	mReason
	mBefore
	mAfter
	mOperationType
	mNs
	mDocumentKey
	mCRDB
	mDocID
	mSCN
	mRowID
	mEventCount
	mAdditionalData
	mOpTs
	mOld
	mPkNames
	mDebeziumOp
)

var detectNames = []string{"metadata", "specversion", "op", "source", "op_type", "table", "pos", "isDdl", "mysqlType", "type", "database",
	"ts", "data", "__deleted", "__op", "schema", "payload", "tableChanges", "status", "id", "ts_ms", "aggregate_type", "reason", "before",
	"after", "operationType", "ns",
	"documentKey", "__crdb__", "_id", "scn", "row_id", "event_count", "additional_data", "op_ts", "old", "pkNames", "iodebeziumop"}

// controlEvent is the Finding.Why of transaction boundaries, schema changes, heartbeats and notifications.
const controlEvent = "it has the fields of a Debezium control event"

// flatMarks is the Finding.Why of a row that has the metadata of a flattened event.
const flatMarks = "__op, __deleted or __crdb__ is present"

// flatHeader is the header in which ExtractNewRecordState names the operation, if add.headers asks for it.
const flatHeader = "__op"

// Detect returns the format of one record. It looks only at the record's value and flatHeader, for members that a
// single format has. So the result for a record is always the same, whatever came before it.
func Detect(rec *connectors.Record) Finding { return newDetector(nil).detect(rec) }

// maxMembers is the number of names that a detector can tell apart.
const maxMembers = 64

// detector is Detect for many records. It expects their members in the order of the previous one, which only saves time.
type detector struct {
	// names reads the members of values, and payloadNames those of their payloads.
	names, payloadNames *js.Names
	// keys has the numbers of the key columns, or is empty if there are too many.
	keys []int

	// texts has the members of the last record. isRowText is false if those are of a payload that is only a column.
	texts     [maxMembers]string
	isRowText bool
}

func newDetector(keyColumns []string) *detector {
	if len(detectNames)+len(keyColumns) >= maxMembers {
		keyColumns = nil
	}

	d := new(detector)
	names := slices.Clone(detectNames)
	for _, column := range keyColumns {
		if !slices.Contains(names, column) {
			names = append(names, column)
		}
		d.keys = append(d.keys, slices.Index(names, column)+1)
	}

	d.names = js.NewNames(names...)
	d.payloadNames = js.NewNames(names...)
	return d
}

// sawKey reports whether the last record was an object with a value in each key column. If so, isRow need not read it again.
func (d *detector) sawKey() bool {
	isMissing := func(id int) bool { return d.texts[id] == "" || d.texts[id] == "null" }
	return d.isRowText && len(d.keys) > 0 && !slices.ContainsFunc(d.keys, isMissing)
}

func (d *detector) detect(rec *connectors.Record) Finding {
	d.isRowText = false
	s := valueText(rec)
	_, flat := rec.Header(flatHeader)
	none := func(encoding, why string) Finding {
		if flat {
			return Finding{Format: "debezium-flat", Encoding: encoding, Why: why + ", and a header __op is present"}
		}
		return Finding{Format: FormatTombstone, Encoding: encoding, Why: why}
	}

	switch {
	case len(s) == 0:
		return none("json", "there is no value")
	case s[0] <= 1 && len(s) >= 6:
		return Finding{
			Encoding: "registry",
			Why: "the value " + phrase.Framed + ": set value.converter (io.confluent.connect.avro.AvroConverter) and " +
				"value.converter.schema.registry.url",
		}
	}

	i := js.Space(s, 0)
	if i >= len(s) || s[i] != '{' || !utf8.ValidString(s) {
		if end := js.Null(s, i); end >= 0 && js.Space(s, end) == len(s) {
			return none("json", "the value is the text null")
		}
		return Finding{Encoding: "unknown", Why: "the value is not a JSON object"}
	}

	f := Finding{Encoding: "json"}
	texts := &d.texts
	set, n, ok := d.readMembers(d.names, s, i)
	if !ok {
		return Finding{Encoding: "unknown", Why: "the value is not JSON"}
	}

	isRowText := true
	if n == 2 && set&(1<<mSchema|1<<mPayload) == 1<<mSchema|1<<mPayload {
		isRowText = texts[mPayload][0] == '{' && js.MayBeSchema(texts[mSchema])
		if texts[mPayload] == "null" && js.MayBeSchema(texts[mSchema]) {
			return none("json-schema", "the payload is null")
		}

		if texts[mPayload][0] == '{' {
			f.Encoding = "json-schema"
			set, n, ok = d.readMembers(d.payloadNames, texts[mPayload], 0)
			if !ok {
				return Finding{Encoding: "unknown", Why: "the value is not JSON"}
			}
		}
	}

	d.isRowText = isRowText
	has := func(members ...int) bool {
		for _, m := range members {
			if set&(1<<m) == 0 {
				return false
			}
		}
		return true
	}

	begins := func(m int, with string) bool { return has(m) && strings.HasPrefix(texts[m], with) }
	object := func(m int) bool { return begins(m, "{") }

	// typed reports whether type is an operation, in any case. Flink and SeaTunnel write it beside nothing but the row.
	typed := func() bool {
		return set&^(1<<mType|1<<mData|1<<mOld|1<<mDatabase|1<<mTable|1<<mTs|1<<mPkNames) == 0 &&
			slices.Contains([]string{`"insert"`, `"update"`, `"delete"`}, strings.ToLower(texts[mType]))
	}

	switch {
	case object(mMetadata) && strings.Contains(texts[mMetadata], `"record-type"`):
		f.Format, f.Why = "dms", "metadata.record-type is present"
	case has(mSpecversion, mDebeziumOp):
		f.Format, f.Why = "cloudevents", "specversion and iodebeziumop are present"
	case has(mOp) && object(mSource) && strings.Contains(texts[mSource], `"connector"`):
		f.Format, f.Why = "debezium", "op and source.connector are present"
	case has(mTableChanges) && object(mSource), n == 1 && has(mTsMs), has(mAggregateType, mID, mType, mAdditionalData),
		has(mID, mEventCount) && (texts[mStatus] == `"BEGIN"` || texts[mStatus] == `"END"`):
		f.Format, f.Why = "debezium", controlEvent
	case has(mOpType, mSCN, mRowID) && !has(mPos):
		f.Format, f.Why = "debezium-flat", "op_type, scn and row_id are present, as Confluent's Oracle CDC source writes them"
	case has(mOpType, mTable) && (has(mPos) || has(mOpTs) || slices.Contains([]string{`"I"`, `"U"`, `"D"`, `"T"`}, texts[mOpType])):
		f.Format, f.Why = "goldengate", "op_type and table are present, with pos, op_ts or one of its operations"
	case has(mIsDDL) && (has(mMysqlType) || has(mType)):
		f.Format, f.Why = "canal", "isDdl is present"
	case has(mDatabase, mTable, mType, mTs) && maxwellType(texts[mType]) && !begins(mData, "["),
		has(mDatabase, mTable, mType, mTs) && maxwellType(strings.ToLower(texts[mType])) && object(mData),
		has(mDatabase, mTable, mReason) && n == 3:
		f.Format, f.Why = "maxwell", "database, table, type and ts are present"
	case flat: // must come before all cases that columns of a row may look like
		f.Format, f.Why = "debezium-flat", "a header __op is present"
	case has(mOpMark), has(mDeletedMark), has(mCRDB):
		f.Format, f.Why = "debezium-flat", flatMarks
	case has(mOpType) && (has(mBefore) || has(mAfter)):
		f.Format, f.Why = "goldengate", "op_type is present, with images"
	case (begins(mData, "[") || (begins(mOld, "[") && has(mPkNames) && !object(mData))) && typed():
		f.Format, f.Why = "canal", "data or old is a list of rows, and type an operation"
	case object(mData) && typed():
		f.Format, f.Why = "maxwell", "data is a row, and type an operation"
	case has(mOperationType) && (object(mNs) || object(mDocumentKey) || object(mDocID)), begins(mDocID, `{"$oid"`),
		begins(mDocID, `{"_id":{"$oid"`):
		f.Format, f.Why = "mongodb", "it is an event of a MongoDB change stream, or a document"
	default:
		f.Why = apitypes.PlainRecordReason
	}

	return f
}

// valueText returns the value of a record. If the value is a JSON string that holds an object, it returns that object.
func valueText(rec *connectors.Record) string {
	s := strings.TrimPrefix(js.Text(rec.Value), "\uFEFF")
	if inner, ok := js.TextInText(new(js.Reader), s); ok {
		return inner
	}
	return s
}

// readMembers sets texts to the members of the object at i. It returns the set of their numbers, and their count.
func (d *detector) readMembers(names *js.Names, s string, i int) (set uint64, n int, ok bool) {
	clear(d.texts[:])
	i, more := js.Open(s, i, '}')
	for more {
		id, at := names.Read(s, i, n)
		if at < 0 {
			return set, n, false
		}
		i = js.Skip(s, at)
		if i < 0 {
			return set, n, false
		}

		d.texts[id] = s[at:i]
		set |= 1 << id
		n++
		i, more = js.Next(s, i, '}')
		if i < 0 {
			return set, n, false
		}
	}

	return set, n, js.Space(s, i) == len(s)
}

// maxwellType reports whether a type is one of Maxwell's: insert, bootstrap-start, table-create, and so on.
func maxwellType(text string) bool {
	word, _, _ := strings.Cut(strings.Trim(text, `"`), "-")
	return slices.Contains([]string{"insert", "update", "delete", "bootstrap", "table", "database"}, word)
}
