package eventmodel

import (
	"encoding/json"
	"time"
)

// Command is a wish that the rules accept or refuse.
type Command struct {
	// Name is the name in the model, such as ChangeAddress. Model.Append ignores it.
	Name string
	// Data is a JSON object, as is Metadata, which every event of the command gets; nil is an empty one.
	Data, Metadata json.RawMessage
	ID             CommandID
	// Now is the time of the command.
	Now time.Time
	// Forgets means that personal data is omitted if that of the aggregate was erased. Otherwise the command is
	// refused.
	Forgets bool

	// What Model.Check read, and by which command of a model.
	data, metadata map[string]any
	checked        *command
}

// Reason is the reason why a command was refused.
type Reason uint8

const (
	// Unknown means that the model has no such aggregate type, command or event.
	Unknown Reason = iota + 1
	// Invalid means that the data is not a JSON object, or does not match the schema.
	Invalid
	// Rule means that a rule is violated, or that its evaluation failed.
	Rule
)

// Refused is the error of a command that was refused. Its text is written for the sender of the command.
type Refused struct {
	Reason Reason
	Text   string
}

func (r *Refused) Error() string { return r.Text }
