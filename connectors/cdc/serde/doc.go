// Package serde decodes keys and values that were written with a schema registry: Avro, Protobuf or JSON Schema data
// after the id of its schema. It returns the JSON text that Kafka Connect's JsonConverter would have sent for the same
// data, with the same Connect schema. The decoders of all formats read that text.
//
// Each key and each value is examined on its own: a topic may change its converter at any offset, and unframed data
// passes through.
//
// The package does not call a registry. Schemas come from a Source, which never blocks, or from bronze, with the
// record.
//
// A record whose bytes do not match its schema is a dead letter that names the schema, the subject, the member and the
// byte. So is a record whose schema does not exist. A record whose schema is not loaded yet is not a dead letter: the
// error of the Source says how to wait for it.
package serde
