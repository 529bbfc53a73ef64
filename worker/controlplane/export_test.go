package controlplane

// ClearDeletedSources is the part of Discover that ends notices about deleted sources.
var ClearDeletedSources = (*Connectors).clearDeletedSources

// These decide who serves a rebuild, and what a notice about dead letters counts.
var (
	NextWriter    = (*Connectors).nextWriter
	NoticedTopics = noticedTopics
)

// NoteGoneTopics is the part of Discover that reports the topics which the broker no longer lists.
var NoteGoneTopics = (*Connectors).noteGoneTopics

// UnreachableReaders is what an erasure asks at its end.
var UnreachableReaders = (*Connectors).unreachableReaders
