// Package phrase has the words by which code recognizes a message that reaches it only as text: from a stored dead letter, from the trace
// of another node's task, or in a node's answer to the command line. Writers and readers share them, so the rest of each message can be
// reworded freely. The phrases themselves must not change, since earlier releases store, send and look for them.
package phrase

// These are in the reasons of dead letters.
const (
	Framed         = "was framed for a schema registry"
	NotInRegistry  = "does not exist in the registry"
	EventHasNoKey  = "the event has no key, but the table's key is"
	EventHas       = "the event has"
	ColumnOfTheKey = "a column of silver.keys"
)

// These are in the traces of tasks, and in the reasons for a health.
const (
	StopsAtLetter   = "is a dead letter, and errors.tolerance is none"
	Recreated       = "was deleted and created again"
	WaitingForTable = "waiting for a table"
	WaitingToRetry  = "waiting to retry"
	NoProgressSince = "no progress since"
	OnlyLetters     = "every record becomes a dead letter"
	MostlyLetters   = "most records become dead letters"
	WhichWrites     = "which writes"
	TaskIs          = "its task is"
	HasTheNotice    = "has the notice"
	InputMayAlso    = "its input may also be stale or wrong, because"
)

// These are in the errors and warnings of a validation.
const (
	OneWriter   = "a table has one writer"
	MatchesNo   = "matches no"
	NoSuchKey   = "no such key"
	NotAKeyOf   = "is not a key of"
	NodeSetting = "is a node setting"
	ForTopic    = "For the topic"
	OwnValueIs  = "its own value is"
	NotAppended = "remove this property, or use another format"
)
