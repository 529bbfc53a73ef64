package delta

import (
	"encoding/json/jsontext"
	"slices"
	"strconv"

	"sluice.io/sluice/internal/lake/delta/dv"
)

// actionEncoder writes the JSON of actions: members in the order of PROTOCOL.md, exact integers, no HTML escapes, and every
// required member, whatever its value is.
type actionEncoder struct{ b []byte }

// key starts a member: comma, name and colon. Names are plain ASCII.
func (e *actionEncoder) key(name string) {
	if c := e.b[len(e.b)-1]; c != '{' && c != '[' {
		e.b = append(e.b, ',')
	}
	e.b = append(e.b, '"')
	e.b = append(e.b, name...)
	e.b = append(e.b, '"', ':')
}

func (e *actionEncoder) raw(s string) { e.b = append(e.b, s...) }

func (e *actionEncoder) str(name, v string) { e.key(name); e.b = appendJSONString(e.b, v) }

func (e *actionEncoder) strOpt(name, v string) {
	if v != "" {
		e.str(name, v)
	}
}

func (e *actionEncoder) int(name string, v int64) { e.key(name); e.b = strconv.AppendInt(e.b, v, 10) }

func (e *actionEncoder) intOpt(name string, v *int64) {
	if v != nil {
		e.int(name, *v)
	}
}

func (e *actionEncoder) bool(name string, v bool) { e.key(name); e.b = strconv.AppendBool(e.b, v) }

func (e *actionEncoder) list(name string, v []string) {
	e.key(name)
	e.raw("[")
	for i, s := range v {
		if i > 0 {
			e.raw(",")
		}
		e.b = appendJSONString(e.b, s)
	}
	e.raw("]")
}

// strings writes a map with sorted keys, so that equal commits have equal bytes.
func (e *actionEncoder) strings(name string, m map[string]string) {
	e.key(name)
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	e.raw("{")

	for i, k := range keys {
		if i > 0 {
			e.raw(",")
		}
		e.b = appendJSONString(e.b, k)
		e.raw(":")
		e.b = appendJSONString(e.b, m[k])
	}

	e.raw("}")
}

func (e *actionEncoder) stringsOpt(name string, m map[string]string) {
	if len(m) > 0 {
		e.strings(name, m)
	}
}

func (e *actionEncoder) partition(p Partition) {
	e.key("partitionValues")
	e.raw("{")
	first := true
	for v := range p.All() {
		if !first {
			e.raw(",")
		}
		first = false
		e.b = appendJSONString(e.b, v.Name)
		e.raw(":")

		if v.Null {
			e.raw("null")
		} else {
			e.b = appendJSONString(e.b, v.Value)
		}
	}

	e.raw("}")
}

func (e *actionEncoder) dv(d *dv.Descriptor) {
	if d == nil {
		return
	}

	e.key("deletionVector")
	e.raw("{")
	e.str("storageType", d.StorageType)
	e.str("pathOrInlineDv", d.PathOrInlineDv)
	if d.Offset != nil {
		e.int("offset", int64(*d.Offset))
	}

	e.int("sizeInBytes", int64(d.SizeInBytes))
	e.int("cardinality", d.Cardinality)
	e.raw("}")
}

func (e *actionEncoder) begin(kind string) {
	e.raw(`{"`)
	e.raw(kind)
	e.raw(`":{`)
}

func (e *actionEncoder) end() { e.raw("}}\n") }

func (e *actionEncoder) addFields(a *Add) {
	e.str("path", a.Path)
	e.partition(a.PartitionValues)
	e.int("size", a.Size)
	e.int("modificationTime", a.ModificationTime)
	e.bool("dataChange", a.DataChange)
	e.strOpt("stats", a.Stats)
	e.stringsOpt("tags", a.Tags)
	e.dv(a.DeletionVector)
	e.intOpt("baseRowId", a.BaseRowID)
	e.intOpt("defaultRowCommitVersion", a.DefaultRowCommitVersion)
	e.strOpt("clusteringProvider", a.ClusteringProvider)
}

func (e *actionEncoder) add(a *Add) { e.begin("add"); e.addFields(a); e.end() }

func (e *actionEncoder) remove(r *Remove, stats bool) {
	e.begin("remove")
	e.str("path", r.Path)
	if r.DeletionTimestamp != 0 {
		e.int("deletionTimestamp", r.DeletionTimestamp)
	}

	e.bool("dataChange", r.DataChange)
	e.bool("extendedFileMetadata", r.ExtendedFileMetadata)
	e.partition(r.PartitionValues)
	if r.Size >= 0 {
		e.int("size", r.Size)
	}
	if stats {
		e.strOpt("stats", r.Stats)
		e.stringsOpt("tags", r.Tags)
	}

	e.dv(r.DeletionVector)
	e.intOpt("baseRowId", r.BaseRowID)
	e.intOpt("defaultRowCommitVersion", r.DefaultRowCommitVersion)
	e.end()
}

func (e *actionEncoder) cdc(c *AddCDC) {
	e.begin("cdc")
	e.str("path", c.Path)
	e.partition(c.PartitionValues)
	e.int("size", c.Size)
	e.bool("dataChange", false)
	e.stringsOpt("tags", c.Tags)
	e.end()
}

func (e *actionEncoder) txnFields(t *Txn) {
	e.str("appId", t.AppID)
	e.int("version", t.Version)
	if t.LastUpdated != 0 {
		e.int("lastUpdated", t.LastUpdated)
	}
}

func (e *actionEncoder) txn(t *Txn) { e.begin("txn"); e.txnFields(t); e.end() }

func (e *actionEncoder) domainFields(d *DomainMetadata) {
	e.str("domain", d.Domain)
	e.str("configuration", d.Configuration)
	e.bool("removed", d.Removed)
}

func (e *actionEncoder) domain(d *DomainMetadata) {
	e.begin("domainMetadata")
	e.domainFields(d)
	e.end()
}

func (e *actionEncoder) protocolFields(p *Protocol) {
	e.int("minReaderVersion", int64(p.MinReaderVersion))
	e.int("minWriterVersion", int64(p.MinWriterVersion))
	if p.MinReaderVersion >= 3 {
		e.list("readerFeatures", p.ReaderFeatures)
	}
	if p.MinWriterVersion >= 7 {
		e.list("writerFeatures", p.WriterFeatures)
	}
}

func (e *actionEncoder) protocol(p *Protocol) { e.begin("protocol"); e.protocolFields(p); e.end() }

func (e *actionEncoder) metadataFields(m *Metadata) {
	e.str("id", m.ID)
	e.strOpt("name", m.Name)
	e.strOpt("description", m.Description)
	e.key("format")
	e.raw("{")
	e.str("provider", m.Format.Provider)
	e.strings("options", m.Format.Options)
	e.raw("}")
	e.str("schemaString", m.SchemaString)
	e.list("partitionColumns", m.PartitionColumns)
	e.strings("configuration", m.Configuration)
	if m.CreatedTime != 0 {
		e.int("createdTime", m.CreatedTime)
	}
}

func (e *actionEncoder) metadata(m *Metadata) { e.begin("metaData"); e.metadataFields(m); e.end() }

func (e *actionEncoder) commitInfo(c *CommitInfo) {
	e.begin("commitInfo")
	if c.InCommitTimestamp != nil {
		e.int("inCommitTimestamp", *c.InCommitTimestamp)
	}

	e.int("timestamp", c.Timestamp)
	e.str("operation", c.Operation)
	e.strings("operationParameters", c.OperationParameters)
	e.intOpt("readVersion", c.ReadVersion)
	e.strOpt("isolationLevel", c.IsolationLevel)
	if c.IsBlindAppend != nil {
		e.bool("isBlindAppend", *c.IsBlindAppend)
	}

	e.stringsOpt("operationMetrics", c.OperationMetrics)
	e.strOpt("userMetadata", c.UserMetadata)
	e.stringsOpt("tags", c.Tags)
	e.strOpt("engineInfo", c.EngineInfo)
	e.strOpt("txnId", c.TxnID)
	e.end()
}

func (e *actionEncoder) sidecar(s *Sidecar) {
	e.begin("sidecar")
	e.str("path", s.Path)
	e.int("sizeInBytes", s.SizeInBytes)
	e.int("modificationTime", s.ModificationTime)
	e.stringsOpt("tags", s.Tags)
	e.end()
}

func (e *actionEncoder) checkpointMetadata(c *CheckpointMetadata) {
	e.begin("checkpointMetadata")
	e.int("version", c.Version)
	e.stringsOpt("tags", c.Tags)
	e.end()
}

// actions writes a commit. commitInfo comes first, as in-commit timestamps require.
func (e *actionEncoder) actions(a *Actions) {
	if a.CommitInfo != nil {
		e.commitInfo(a.CommitInfo)
	}
	if a.Protocol != nil {
		e.protocol(a.Protocol)
	}
	if a.Metadata != nil {
		e.metadata(a.Metadata)
	}

	for _, t := range a.Txns {
		e.txn(t)
	}

	for _, d := range a.Domains {
		e.domain(d)
	}
	for _, r := range a.Removes {
		e.remove(r, true)
	}

	for _, x := range a.Adds {
		e.add(x)
	}
	for _, c := range a.CDC {
		e.cdc(c)
	}
}

// appendJSONString appends a quoted string. Invalid UTF-8 becomes U+FFFD, as in encoding/json.
func appendJSONString(dst []byte, s string) []byte {
	dst, _ = jsontext.AppendQuote(dst, s) // The error only reports such a replacement.
	return dst
}
