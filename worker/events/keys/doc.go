// Package keys keeps the keys by which the personal data in events is encrypted, one for each aggregate. An event store forgets nobody;
// what can be forgotten is a key, so keys are where records really go: in a compacted topic beside that of the events, with one
// partition.
//
// # Records
//
// The key of a record names an aggregate and one of its keys: customer/C1#0123456789abcdef. The value is the key, encrypted by a master
// key of the configuration. Owners of a partition that overlap may each make a key for an aggregate. Neither overwrites the other's, and
// events name theirs. Which one counts is decided where all is: by the event that lies at its offset.
//
// The name with zeros in the place of the key is a gravestone. It stays, and says for good that the aggregate has no keys: one that comes
// after it, by a node that was paused, is invalid, and is deleted by the next owner.
//
// # Ring
//
// A Ring is the topic as a node knows it, in memory, some hundred bytes for each aggregate. It looks for news once a second while it is
// used, and before it says that there is no such key. Who does not use it for a while does not keep the keys.
package keys
