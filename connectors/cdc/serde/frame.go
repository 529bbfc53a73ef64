package serde

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
)

// Kind is the way in which a Ref identifies a schema.
type Kind uint8

// Ways in which records identify their schemas.
const (
	// ByID is an id of 4 bytes: Confluent's, or a content id of Apicurio's.
	ByID Kind = iota
	// ByGUID is an id that is valid in all registries.
	ByGUID
	// ByLongID is an id of 8 bytes after the magic byte, as Apicurio writes it. A setting decides whether it is a
	// global id or a content id.
	ByLongID
	// ByGlobalID and ByContentID are ids in Apicurio's headers.
	ByGlobalID
	ByContentID
	// ByArtifact is a group, an artifact and a version in Apicurio's headers.
	ByArtifact
	// ByFile means that the configuration has the schema.
	ByFile
	// ByGlue is the UUID of a schema's version in AWS Glue.
	ByGlue
)

// Ref identifies the schema of a record. Refs are comparable.
type Ref struct {
	Kind Kind
	ID   uint64
	GUID [16]byte
	// Zlib reports whether the data is compressed, which only ByGlue allows.
	Zlib bool
	// Group, Artifact and Version are set for ByArtifact.
	Group, Artifact, Version string
	// Subject is the name under which the schema of such a record is usually registered. It selects the context in
	// which the registry looks up an id.
	Subject string
}

// String returns a description for people.
func (r Ref) String() string {
	id := strconv.FormatUint(r.ID, 10)
	switch r.Kind {
	case ByGUID, ByGlue:
		g := hex.EncodeToString(r.GUID[:])
		id = g[:8] + "-" + g[8:12] + "-" + g[12:16] + "-" + g[16:20] + "-" + g[20:]
	case ByGlobalID:
		id = "with global id " + id
	case ByContentID:
		id = "with content id " + id
	case ByFile:
		return "its schema (subject " + r.Subject + ")"
	case ByArtifact:
		id = strings.TrimPrefix(r.Group+"/", "/") + r.Artifact + " version " + r.Version
	}

	return "schema " + id + " (subject " + r.Subject + ")"
}

// frame describes how a record was framed.
type frame struct {
	ref  Ref
	skip int // bytes before the data
	end  int // bytes after the data
	// indexes are the message indexes in a header, for Protobuf.
	indexes []byte
}

// headerNames are the headers in which records identify their schemas; keys and values have their own.
type headerNames struct{ confluent, global, content, group, artifact, version string }

func namesOf(side string) headerNames {
	a := "apicurio." + side + "."
	return headerNames{"__" + side + "_schema_id", a + "globalId", a + "contentId", a + "groupId", a + "artifactId", a + "version"}
}

// frameOf looks for the id of a schema in the data and in the headers. ok is false if there is none.
func (c *Converter) frameOf(rec *connectors.Record, data []byte) (f frame, ok bool) {
	for i := len(rec.Headers) - 1; i >= 0; i-- { // the last header with a name counts
		h := &rec.Headers[i]
		if len(h.Key) < 10 || (h.Key[0] != 'a' && h.Key[0] != '_') || h.Value == nil {
			continue
		}

		switch h.Key {
		case c.names.confluent:
			f, ok = prefix(h.Value)
			if ok {
				f.indexes, f.skip = h.Value[f.skip:len(h.Value):len(h.Value)], 0
				return f, true
			}
		case c.names.global, c.names.content:
			if len(h.Value) == 8 {
				f.ref.Kind, f.ref.ID = ByGlobalID, binary.BigEndian.Uint64(h.Value)
				if h.Key == c.names.content {
					f.ref.Kind = ByContentID
				}
				return f, true
			}
		case c.names.artifact:
			f.ref.Kind, f.ref.Artifact = ByArtifact, string(h.Value)
			group, _ := rec.Header(c.names.group)
			version, _ := rec.Header(c.names.version)
			f.ref.Group, f.ref.Version = string(group), string(version)
			return f, true
		}
	}

	if c.glue {
		f, ok = glue(data)
		if ok {
			return f, true
		}
	}

	if c.wrapped {
		f, ok = wrapped(data)
		if ok {
			return f, true
		}
	}
	return prefix(data)
}

// wrapped parses {"schemaId":17,"payload":…}. Apicurio's first releases call the id "id".
func wrapped(b []byte) (f frame, ok bool) {
	const second = `,"payload":`
	first := `{"schemaId":`
	if !bytes.HasPrefix(b, []byte(first)) {
		first = `{"id":`
	}
	if !bytes.HasPrefix(b, []byte(first)) || b[len(b)-1] != '}' {
		return f, false
	}

	digits, _, ok := bytes.Cut(b[len(first):], []byte(second))
	id, err := strconv.ParseUint(string(digits), 10, 64)
	if !ok || err != nil {
		return f, false
	}

	f.ref.Kind = ByLongID
	f.ref.ID = id
	f.skip = len(first) + len(digits) + len(second)
	f.end = 1
	return f, true
}

// prefix reads the magic byte and the id. Ids start at 1, so 4 zero bytes are the first half of an 8-byte id.
func prefix(b []byte) (f frame, ok bool) {
	switch {
	case len(b) >= 5 && b[0] == 0:
		id := binary.BigEndian.Uint32(b[1:])
		if id == 0 && len(b) >= 9 {
			f.ref.Kind = ByLongID
			f.ref.ID = binary.BigEndian.Uint64(b[1:])
			f.skip = 9
			return f, true
		}
		f.ref.ID, f.skip = uint64(id), 5
		return f, true
	case len(b) >= 17 && b[0] == 1:
		f.ref.Kind, f.skip = ByGUID, 17
		copy(f.ref.GUID[:], b[1:])
		return f, true
	}

	return f, false
}

// rest returns what follows the id, in the data or in the header.
func (f frame) rest(data []byte) []byte {
	if f.indexes != nil {
		return f.indexes
	}
	return data[f.skip:]
}
