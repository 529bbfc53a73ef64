// Package eventkeys stores the keys that encrypt the personal data in events, one for each aggregate. An event store never deletes
// events, so personal data is erased by deleting its key. Keys are therefore kept where records can really be removed: in a
// compacted topic beside the topic of the events. Sluice creates it with one partition, and it may have more.
//
// # Records
//
// The key of a record names an aggregate and one of its keys: customer/C1#0123456789abcdef. The value is the key, encrypted with
// a master key from the configuration. Overlapping owners of a partition may each create a key for an aggregate. Neither
// overwrites the other's, and each event names its key. As everywhere in the store, the event that is at the offset it names
// decides which one counts.
//
// A name with zeros in place of the key is a gravestone. It is never deleted, and records that the aggregate has no keys: a key
// written after it, by a node that was paused, is invalid, and the next owner deletes it.
//
// # Ring
//
// A Ring is a node's in-memory copy of the topic, a few hundred bytes for each aggregate. It polls for new records once a second
// while it is in use, and before it reports that a key does not exist. A Ring that is unused for a while drops its keys.
package eventkeys
