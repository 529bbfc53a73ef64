package apitypes

import (
	"fmt"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
)

// DeadLetterStop is the error with which a task ends at a dead letter if errors.tolerance is none.
type DeadLetterStop struct {
	Connector string
	RecordPlace
	// Class is the error_class of the letter. Its reason may quote the record, so it must not become part of a task's trace.
	Class string
}

// Error implements error. It ends with the command that skips the record.
func (e *DeadLetterStop) Error() string {
	show := notice.Command("sluice", "connector", "letters", e.Connector, "--record", e.RecordPlace.String())
	return fmt.Sprintf("record %s-%d-%d "+phrase.StopsAtLetter+": its error class is %s, and `%s` shows the reason. "+
		"To skip it: %[5]s --dismiss", e.Topic, e.Partition, e.Offset, e.Class, show)
}
